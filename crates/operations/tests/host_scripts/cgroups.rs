//! The scripts that observe and stop a member, on recorded hosts with each version of cgroups.

use crate::recorded_host::{RecordedHost, V1, V2};
use common::script::ScriptDefinition;
use common::testing::{SHELLS, shells};
use hosts::host::scripts::ObserveScript;
use model::host::facts::{Limits, OomKill, Suspension};
use model::host::{HostFacts, UnitState};
use operations::tasks::scripts::{CrashScript, KillMemberScript, RestartScript, ResumeScript, StopScript};

/// The `MemoryMax` of the recordings.
const LIMIT: u64 = 10 << 20;
const UNIT_GROUP: &str = "/system.slice/etcd.service";

/// Returns the facts of a host, on which all shells have to agree.
fn observe(host: &RecordedHost) -> HostFacts {
    let inputs = format!("DELIMITER=END PROPERTIES={},{}", UnitState::PROPERTIES, Limits::PROPERTIES);
    let mut all_facts: Vec<HostFacts> = Vec::new();
    for shell in shells(&SHELLS) {
        let output = host.run(shell, &ObserveScript::DEFINITION, &inputs);
        assert!(output.status.success(), "in {shell}: {output:?}");
        all_facts.push(HostFacts::of(&output.stdout));
    }
    let facts = all_facts.pop().unwrap();
    for other in all_facts {
        assert_eq!((&other.limits, &other.runtime), (&facts.limits, &facts.runtime));
        assert_eq!((&other.service, &other.neighbours), (&facts.service, &facts.neighbours));
    }
    facts
}

#[test]
fn a_member_that_waits_for_its_quorum_is_no_other_etcd() {
    for system in [V1, V2] {
        let host = RecordedHost::load(system, "waiting");
        let facts = observe(&host);
        assert!(facts.unit.comes_up() && facts.runtime.pid == facts.unit.main_pid, "{system}: {:?}", facts.unit);
        assert_eq!((facts.neighbours.process, facts.runtime.suspension), (None, None), "{system}");

        // The main process of an adopted unit may be a script.
        let etcd_pid = host.main_pid();
        host.replace("properties", &format!("MainPID={etcd_pid}\n"), "MainPID=1\n");
        host.write("/proc/1/comm", "start.sh\n");
        assert_eq!(observe(&host).neighbours.process, None, "{system}");

        host.replace(&format!("/proc/{etcd_pid}/cgroup"), "/etcd.service", "/old-etcd.service");
        let other = observe(&host).neighbours.process.unwrap();
        assert!(other.group.ends_with("/old-etcd.service") && other.uses_data, "{system}");
        assert_eq!(other.service(), None, "{system}: the service has another main process");
    }
}

#[test]
fn an_oom_kill_is_seen_with_its_drop_in_also_during_the_next_start() {
    for (system, drop_in) in [
        (V1, "/etc/systemd/system/etcd.service.d/limits.conf"),
        (V2, "/etc/systemd/system.control/etcd.service.d/50-MemoryMax.conf"),
    ] {
        for state in ["oom-killed", "started-after-oom-kill"] {
            let host = RecordedHost::load(system, state);
            let facts = observe(&host);
            assert_eq!(facts.limits.oom_kill, Some(OomKill::Unit { limit: LIMIT }), "{system}, {state}");
            assert_eq!(facts.limits.max_memory, Some(LIMIT), "{system}, {state}");
            let path = host.path(drop_in);
            assert_eq!(facts.service.drop_ins.find_memory_limits(), [("MemoryMax", path.to_str().unwrap())].into());
        }
    }
}

#[test]
fn an_oom_kill_counts_only_if_it_has_ended_the_last_process_of_the_unit() {
    let own_limit = format!("oom_memcg={UNIT_GROUP}");
    for (case, file, old_text, new_text, expected) in [
        ("a slice", "kernel-log", &*own_limit, "oom_memcg=/system.slice", Some(OomKill::OuterGroup { limit: LIMIT })),
        ("the host", "kernel-log", &own_limit, "global_oom", Some(OomKill::Host)),
        ("another unit", "kernel-log", UNIT_GROUP, "/system.slice/old-etcd.service", None),
        ("a kill by a user", "kernel-log", "oom-kill:", "other:", None),
        ("a later crash", "last-exit", "EXIT_CODE=killed", "EXIT_CODE=exited", None),
        (
            "it has served since",
            "properties",
            "\nActiveEnterTimestampMonotonic=",
            "\nActiveEnterTimestampMonotonic=999",
            None,
        ),
        ("it is ready again", "properties", "\nActiveState=activating", "\nActiveState=active", None),
    ] {
        for system in [V1, V2] {
            let host = RecordedHost::load(system, "oom-killed");
            host.replace(file, old_text, new_text);
            assert_eq!(observe(&host).limits.oom_kill, expected, "{case}, {system}");
        }
    }
}

#[test]
fn the_drop_in_with_the_last_word_on_memory_is_named() {
    for (file, line, expected) in [
        ("system/etcd.service.d/10-early.conf", "MemoryMax=1G", &[("MemoryMax", "50-MemoryMax.conf")][..]),
        ("system/etcd.service.d/50-MemoryMax.conf", "MemoryMax=", &[("MemoryMax", "50-MemoryMax.conf")]),
        ("system/service.d/late.conf", "MemoryMax = 5M", &[("MemoryMax", "late.conf")]),
        ("system/etcd.service.d/late.conf", "MemoryMax=infinity\nMemoryLimit=5M", &[("MemoryLimit", "late.conf")]),
    ] {
        let host = RecordedHost::load(V2, "oom-killed");
        host.write(&format!("/etc/systemd/{file}"), &format!("[Service]\n{line}\n"));
        let drop_ins = observe(&host).service.drop_ins;
        let limits = drop_ins.find_memory_limits().into_iter();
        let names: Vec<_> = limits.map(|(setting, path)| (setting, path.rsplit('/').next().unwrap())).collect();
        assert_eq!(names, expected, "{file}: {line}");
        assert!(!drop_ins.affect_variables());
    }
}

/// Returns a frozen host for each way to freeze a process.
fn load_frozen_hosts() -> [(&'static str, RecordedHost); 4] {
    let partly_frozen = RecordedHost::load(V1, "frozen");
    partly_frozen.replace("/sys/fs/cgroup/freezer/paused/freezer.state", "FROZEN", "FREEZING");
    let frozen_by_hand = RecordedHost::load(V2, "frozen");
    frozen_by_hand.replace("properties", "FreezerState=frozen", "FreezerState=running");
    [
        ("the freezer of v1", RecordedHost::load(V1, "frozen")),
        ("the freezer of v1, with a busy thread", partly_frozen),
        ("systemctl freeze", RecordedHost::load(V2, "frozen")),
        ("cgroup.freeze", frozen_by_hand),
    ]
}

#[test]
fn a_frozen_member_is_seen() {
    for (way, host) in load_frozen_hosts() {
        let facts = observe(&host);
        assert_eq!((facts.runtime.suspension, facts.service.stays_frozen), (Some(Suspension::Freezer), false), "{way}");
    }
}

/// Runs a script on each frozen host, and compares the signals and the stops that it requests.
#[track_caller]
fn assert_steps_on_frozen_hosts(script: &ScriptDefinition, expected_steps: &str) {
    for shell in shells(&SHELLS) {
        for (way, host) in load_frozen_hosts() {
            let output = host.run(shell, script, "LIMIT=60");
            assert_eq!(host.read("steps"), expected_steps, "{way}, in {shell}: {output:?}");
            assert!(output.status.success(), "{way}, in {shell}: {output:?}");
        }
    }
}

#[test]
fn a_frozen_member_is_thawed_before_a_stop() {
    assert_steps_on_frozen_hosts(&StopScript::DEFINITION, "stop while thawed\n");
}

#[test]
fn a_frozen_member_is_thawed_before_a_restart() {
    assert_steps_on_frozen_hosts(&RestartScript::DEFINITION, "restart while thawed\n");
}

#[test]
fn a_frozen_member_is_thawed_before_a_kill() {
    assert_steps_on_frozen_hosts(&KillMemberScript::DEFINITION, "kill while thawed\nstop while thawed\n");
    assert_steps_on_frozen_hosts(&CrashScript::DEFINITION, "kill while thawed\nstop while thawed\n");
}

#[test]
fn a_frozen_member_is_thawed_before_the_signal_that_continues_it() {
    assert_steps_on_frozen_hosts(&ResumeScript::DEFINITION, "kill while thawed\n");
}

#[test]
fn a_unit_that_was_killed_while_frozen_is_down_for_good() {
    let host = RecordedHost::load(V2, "killed-while-frozen");
    let facts = observe(&host);
    assert!(facts.service.stays_frozen && facts.unit.is_down() && !facts.unit.comes_up(), "{:?}", facts.unit);

    let output = host.run("sh", &StopScript::DEFINITION, "");
    assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains("frozen unit"), "{output:?}");
    assert_eq!(host.read("steps"), "stop while frozen\n", "the stop is not requested again");

    let active_without_main_process = RecordedHost::load(V2, "killed-while-frozen");
    active_without_main_process.replace("properties", "\nActiveState=activating", "\nActiveState=active");
    assert!(!observe(&active_without_main_process).service.stays_frozen);

    // Earlier versions thaw a unit when they start it.
    host.replace("version", "systemd 257", "systemd 255");
    assert!(!observe(&host).service.stays_frozen);
}
