//! The scripts that restart a member and manage its rollback timer, with a stand-in for `systemctl`.

use super::Root;

/// `systemctl restart` runs into its time limit in each case. The old process has the ID 7.
#[test]
fn a_restart_is_requested_again_only_if_systemd_has_not_begun_it() {
    Root::in_each_shell(|root| {
        root.program("timeout", "exit 124");
        let script = format!(
            "IS_NEW_LEARNER= RENEW= WANTS_SAMPLE= LIMIT=1 UNIT=etcd; reload() {{ :; }}; hasten_stop() {{ :; }}; drain() {{ pid=7; }}
            thaw_unit() {{ :; }}; stop_dependents() {{ :; }}; queue_dependents() {{ :; }}; unblock_start() {{ :; }}\n{}",
            include_str!("../../service/restart.sh")
        );
        for (case, job, pid, state, expected) in [
            ("the old process still runs", "", 7, "running", 1),
            ("the member was stopped before", "", 0, "dead", 1),
            ("the start is held back", "12", 0, "auto-restart", 1),
            ("the new process is starting", "12", 8, "start", 0),
            ("the new process has just become ready", "", 8, "running", 0),
        ] {
            root.program(
                "systemctl",
                &format!("case $* in *Job*) echo {job};; *MainPID*) echo {pid};; *SubState*) echo {state};; esac"),
            );
            assert_eq!(root.run(&script, b"").status, 0, "{case}");
            assert_eq!(
                root.log().iter().filter(|call| call.contains("--no-block restart")).count(),
                expected,
                "{case}"
            );
        }
    });
}

#[test]
fn a_restart_skips_its_preparation_only_if_systemd_reports_nothing_to_prepare() {
    let usual =
        "MainPID=7 NeedDaemonReload=no Result=success NRestarts=0 StartLimitIntervalUSec=0 RequiredBy= BoundBy=";
    for (case, (old, new), setup, is_prepared) in [
        ("the usual unit", ("", ""), ":", false),
        ("our own unit for time marks", ("BoundBy=", "BoundBy=etcd-ha-marks.service"), ":", false),
        ("a user's unit beside that", ("BoundBy=", "BoundBy=etcd-ha-marks.service app.service"), ":", true),
        ("a user's unit", ("RequiredBy=", "RequiredBy=app.service"), ":", true),
        ("a changed unit file", ("Reload=no", "Reload=yes"), ":", true),
        ("a failure", ("success", "exit-code"), ":", true),
        ("a restart by systemd", ("NRestarts=0", "NRestarts=2"), ":", true),
        ("a limit on starts", ("USec=0", "USec=10min"), ":", true),
        ("no answer", (usual, ""), ":", true),
        ("a list of stopped units", ("", ""), "touch dependents", true),
        ("the unit from before a takeover", ("", ""), "mkdir active/drop-ins", true),
        ("an adopted unit", ("", ""), "rm active", true),
    ] {
        Root::in_each_shell(|root| {
            root.program("timeout", "");
            root.program("systemctl", &format!("case $1 in show) echo {};; esac", usual.replace(old, new)));
            let script = format!(
                "cd '{}'; exec >&2; mkdir own; ln -s own active; {setup}; IS_NEW_LEARNER= RENEW= WANTS_SAMPLE= LIMIT=1 UNIT=etcd
                reload() {{ echo reload; }}; stop_dependents() {{ echo dependents; }}; drain() {{ echo \"drain:$1\"; }}
                find_frozen_group() {{ false; }}; thaw_unit() {{ :; }}
                hasten_stop() {{ :; }}; queue_dependents() {{ :; }}; unblock_start() {{ :; }}; stop_member() {{ :; }}\n{}",
                root.at("etc").display(),
                include_str!("../../service/restart.sh")
            );
            let ran = root.run(&script, b"");
            let expected = if is_prepared { "reload\ndependents\ndrain:\n" } else { "drain:7\n" };
            assert_eq!((ran.status, ran.stderr.as_str()), (0, expected), "{case}");
            assert_eq!(root.log().iter().any(|call| call.contains("reset-failed")), is_prepared, "{case}");
        });
    }
}

#[test]
fn systemd_is_asked_only_about_rollback_units_that_may_exist() {
    for (files, expected) in [
        ("", ""),
        ("undo.timer", "stop"),
        ("undo.timer undo.service", "stop is-active reset-failed"),
        ("undo-now.service", "is-active"),
    ] {
        Root::in_each_shell(|root| {
            let functions = hosts::host::scripts::MemberScript::DEFINITION.code();
            let functions = functions.replace("/run/systemd/transient", ".");
            let script = format!(
                "cd '{}'; touch other.timer {files}; TIMER=undo RUN_ROLLBACK=: UNIT=etcd UNIT_FILE=none CONFIG=.\n{functions}\nstop_timer; start_timer 9",
                root.at("etc").display()
            );
            assert_eq!(root.run(&script, b"").status, 0, "{files}");
            let log = root.log();
            let verbs = log.iter().filter_map(|call| call.strip_prefix("systemctl ")?.split(' ').next());
            assert_eq!(verbs.collect::<Vec<_>>().join(" "), expected, "{files}");
        });
    }
}

#[test]
fn a_learner_is_restarted_only_if_it_idles_after_a_snapshot() {
    for (case, files, pause, restarts) in [
        ("it idles", "join member/snap/1.snap", ":", 1),
        ("it gets the log instead of a snapshot", "join", ":", 0),
        ("it has not opened the received database", "join member/snap/1.snap member/snap/1.snap.db", ":", 0),
        ("it loads the database", "join member/snap/1.snap", "ticks=$((ticks + 5))", 0),
        ("it becomes ready meanwhile", "join member/snap/1.snap", "rm -f join", 0),
    ] {
        Root::in_each_shell(|root| {
            let script = format!(
                "cd '{}'; DATA=. UNIT=etcd ticks=0; mkdir -p member/snap; touch {files}
                work() {{ echo $ticks; }}; sleep() {{ {pause}; }}\n{}\nrestart_learner_if_stalled",
                root.at("etc").display(),
                include_str!("../../service/stalled_learner.sh")
            );
            assert_eq!(root.run(&script, b"").status, 0, "{case}");
            assert_eq!(root.log().iter().filter(|call| call.contains("restart")).count(), restarts, "{case}");
        });
    }
}

#[test]
fn a_failure_of_systemd_does_not_mean_that_a_member_stays_stopped() {
    let script = crate::tasks::scripts::WouldBeStartedScript { unit: &"etcd.service" }.text();
    for (systemctl, status) in [("true", 1), ("false", 2), ("case $3 in WantedBy*) false;; esac", 2)] {
        let ran = common::testing::sh(&format!("systemctl() {{ {systemctl}; }}\n{script}"), b"", None);
        assert_eq!(ran.status, status, "{systemctl}");
    }
}
