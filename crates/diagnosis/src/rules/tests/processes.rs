//! The state and the limits of a member's process.

use super::scenes::*;
use crate::explain::Explanation;
use crate::remedy::Fix;
use common::text::Style;
use etcd::api::CallError;
use model::cluster::health::ClusterHealth;
use model::cluster::testing::State::*;
use model::cluster::testing::probes;
use model::host::HostFacts;
use std::sync::Arc;
use std::time::Duration;

/// Gives the host the state and the limits in these lines of an observation.
fn with_observed(host: TestHost, lines: &str) -> TestHost {
    let observed = HostFacts::of(lines.as_bytes());
    host.with(move |facts| {
        facts.runtime = observed.runtime.clone();
        facts.limits = observed.limits.clone();
        facts.service.drop_ins = observed.service.drop_ins.clone();
        facts.service.stays_frozen = observed.service.stays_frozen;
        facts.mounts.read_only.clone_from(&observed.mounts.read_only);
        facts.mounts.space.extend(observed.mounts.space.clone());
        facts.unit.result.clone_from(&observed.unit.result);
    })
}

/// Explains a cluster whose third member does not answer in time.
fn explain_silent_member(host: TestHost) -> Explanation {
    let states = [Leads, Follows, Down];
    let mut answers = probes(&states);
    answers[2].report = Err(CallError::Timeout { call: "status", limit: Duration::from_secs(5) });
    let health = Arc::new(ClusterHealth::assess(answers));
    explain(&View { health, ..view(&states, vec![Ok(runs()), Ok(runs()), Ok(host)]) })
}

#[test]
fn a_silent_member_is_restarted_only_if_nothing_explains_it() {
    let many_clients = "usage-max-open-files 1024\nusage-open-files 901\nusage-connections 900 [::ffff:10.0.0.7]";
    for (observed, kind, fix, words) in [
        ("", "silent", Some(Fix::Restart), "it is frozen"),
        ("runtime-tracer 77", "silent", Some(Fix::Restart), "debugger"),
        ("runtime-stopped yes", "silent", Some(Fix::Resume), "a signal"),
        ("runtime-frozen yes\nruntime-waits-for-disk yes", "silent", Some(Fix::Resume), "control group"),
        ("runtime-stopped yes\nruntime-deleted-files yes", "files-gone", Some(Fix::SaveOpenFiles), "do not stop"),
        ("runtime-deleted-files yes", "files-gone", Some(Fix::SaveOpenFiles), "`kill -STOP "),
        ("runtime-defragments yes\nruntime-waits-for-disk yes", "defragmenting", Some(Fix::Wait), "do not restart"),
        ("runtime-waits-for-disk yes", "silent", None, "waits for its disk"),
        (many_clients, "open-files", None, "10.0.0.7"),
        ("usage-max-open-files 1024\nusage-open-files 800", "silent", Some(Fix::Restart), "it is frozen"),
        (
            "unit MemoryHigh=104857600\nunit MemoryMax=infinity\nusage-memory-kib 99000",
            "out-of-memory",
            None,
            "MemoryHigh",
        ),
        ("unit MemoryMax=1073741824\nusage-memory-kib 99000", "silent", Some(Fix::Restart), "of memory"),
        ("unit CPUQuotaPerSecUSec=10ms", "cpu-quota", None, "only 1 %"),
        ("unit CPUQuotaPerSecUSec=2s", "silent", Some(Fix::Restart), "it is frozen"),
    ] {
        let explanation = explain_silent_member(with_observed(runs(), observed));
        assert_eq!(kinds(&explanation), [("node03", kind)], "{observed}");
        assert_eq!(explanation.findings[0].fix(), fix, "{observed}");
        assert!(text(&explanation).contains(words), "{}", text(&explanation));
    }
}

#[test]
fn a_crash_at_a_limit_has_a_known_reason() {
    for (message, observed, kind) in [
        ("out of luck", "read-only /var/lib/etcd", "read-only-disk"),
        ("out of luck", "read-only /opt/etcd", "unknown"),
        ("open /var/lib/etcd/.touch: read-only file system", "", "read-only-disk"),
        ("out of luck", "space-of /var/lib/etcd\nspace 9000000 0 4096 ext4 /", "disk-full"),
        ("out of luck", "space-of /var/lib/etcd\nspace 9000000 0 0 btrfs /", "unknown"),
        ("out of luck", "unit Result=oom-kill\nunit MemoryMax=1000000", "out-of-memory"),
        ("fatal error: newosproc", "unit TasksMax=3", "task-limit"),
        ("write 0.tmp: file too large", "unit LimitFSIZESoft=1000000", "file-size-limit"),
        ("write 0.tmp: file too large", "unit LimitFSIZESoft=infinity", "unknown"),
        ("file descriptor limit of etcd process is too low", "unit LimitNOFILESoft=100", "open-files"),
    ] {
        let hosts = vec![Ok(runs()), Ok(runs()), Ok(with_observed(crashing(message), observed))];
        assert_eq!(kinds(&explain(&view(&[Leads, Follows, Down], hosts))), [("node03", kind)], "{message}: {observed}");
    }
}

#[test]
fn an_oom_loop_names_the_limit_that_was_reached_and_advises_no_repair() {
    let drop_in = "drop-in /etc/limits.conf\ndrop-in-memory MemoryMax=20M\nunit MemoryMax=20971520";
    for (observed, words) in [
        ("usage-oom-kill unit 20480", "raise or remove `MemoryMax` in /etc/limits.conf"),
        ("unit Result=oom-kill", "raise or remove `MemoryMax` in /etc/limits.conf"),
        ("usage-oom-kill outer 10240", "its slice or container"),
        ("usage-oom-kill host", "the host ran out of memory"),
    ] {
        let host = with_observed(crashing("out of luck"), &format!("{drop_in}\n{observed}"));
        let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
        assert_eq!(kinds(&explanation), [("node03", "out-of-memory")], "{observed}");
        assert!(text(&explanation).contains(words), "{}", text(&explanation));
        assert!(explanation.findings[0].steps().all(|step| step.command().is_none()), "{}", text(&explanation));
    }
}

#[test]
fn a_limit_is_blamed_only_for_a_kill_at_that_limit() {
    for (observed, words) in [
        ("usage-oom-kill unit 20480\nunit MemoryMax=1073741824", "has been raised since"),
        ("usage-oom-kill unit 20480\nunit MemoryMax=infinity", "has been raised since"),
        // The kernel has rounded the limit down.
        ("usage-oom-kill unit 19528\nunit MemoryLimit=20000000", "raise `MemoryMax`"),
        ("unit MemoryMax=20971520\ndrop-in /etc/own.conf\ndrop-in-memory MemoryMax=20M", "/etc/own.conf)"),
    ] {
        let host = with_observed(crashing("out of luck"), observed);
        let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
        let unwrapped_text = explanation.text(1000, Style::new(false));
        assert!(unwrapped_text.contains(words), "{unwrapped_text}");
    }
}

#[test]
fn a_unit_that_stays_frozen_needs_a_reboot() {
    let host = with_observed(unit("failed", "auto-restart", 0), "stays-frozen yes");
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert_eq!(kinds(&explanation), [("node03", "frozen-unit")]);
    assert_eq!(explanation.findings[0].fix(), None);
    assert!(text(&explanation).contains("reboot the host"), "{}", text(&explanation));
}

#[test]
fn an_unexplained_hang_quotes_the_last_error_of_this_process() {
    let error = r#"{"level":"warn","msg":"failed to apply","error":"out of luck"}"#;
    for (age, is_quoted) in [(20.0, true), (40.0, false)] {
        let host = says(runs(), &[(age, error), (2.0, r#"{"level":"info","msg":"compacted"}"#)]);
        assert_eq!(text(&explain_silent_member(host)).contains("failed to apply: out of luck"), is_quoted, "{age}");
    }
}

#[test]
fn a_member_that_was_killed_once_is_started() {
    let killed = unit("failed", "failed", 0).with(|facts| {
        facts.unit.result = "signal".into();
        facts.unit.exit_status = 9;
        (facts.unit.started_at, facts.unit.ready_at) = (5, 6);
    });
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(killed)]));
    assert_eq!(kinds(&explanation), [("node03", "killed")]);
    assert_eq!(explanation.findings[0].fix(), Some(Fix::Start));
}

#[test]
fn a_timeout_beside_a_serving_quorum_is_no_missing_quorum() {
    let timeout = r#"{"level":"warn","msg":"failed to publish local member to cluster through raft","error":"etcdserver: request timed out"}"#;
    let starting = says(unit("activating", "start", 77), &[(2.0, timeout)]);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(starting)]));
    assert_eq!(explanation.findings[0].cause, crate::cause::Cause::OutsideQuorum, "{}", text(&explanation));
}

#[test]
fn a_member_whose_data_was_put_back_is_started() {
    for message in ["etcd is not started: there is no write-ahead log in /wal", "panic: tocommit(9) is out of range"] {
        let stopped = crashing(message).with(|facts| {
            facts.unit.active = "inactive".into();
            facts.unit.sub = "dead".into();
        });
        let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(stopped)]));
        assert_eq!(explanation.findings[0].fix(), Some(Fix::Start), "{message}");
    }
}
