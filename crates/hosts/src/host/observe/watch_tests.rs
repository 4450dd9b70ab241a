//! An observation that watches the member's process for a while.

use super::tests::script_below;
use common::testing::{SHELLS, command, shells};
use model::host::HostFacts;

/// Starts a process, which `systemctl` reports as the member. The stand-in for `sleep` ends it if `$CRASHES` is set, but only
/// after the observation has reached its last program.
const HOST: &str = r#"
mkfifo observed
sh -c 'sleep 60 & echo $! >pid; wait; : >ended' >/dev/null 2>&1 &
until [ -s pid ]; do sleep 0.01; done
echo '#!/bin/sh
echo "MainPID=$(cat pid)"' >systemctl
echo '#!/bin/sh' >systemd-run
ip() { echo >observed; }
chmod +x systemctl systemd-run
PATH=$PWD:$PATH
trap 'kill "$(cat pid)" 2>/dev/null || :' EXIT
(
sleep() {
  if [ "$1" != 0.15 ]; then return 0; fi
  read -r _ <observed
  if [ -z "$CRASHES" ]; then return 0; fi
  kill "$(cat pid)"
  until [ -e ended ]; do command sleep 0.01; done
}
"#;

#[test]
fn facts_count_only_if_the_process_outlasts_the_watch() {
    for shell in shells(&SHELLS) {
        for (crashes, status) in [("", 0), ("yes", 1)] {
            let top = tempfile::tempdir().unwrap();
            // This machine need not run systemd.
            let observe = script_below(top.path().to_str().unwrap()).replace("-d /run/systemd/system", "-d .");
            let observe = observe.replace("WATCH_SECONDS=''", "WATCH_SECONDS=0.15");
            let mut run = command(shell);
            run.args(["-euc", &format!("{HOST}{observe})")]).current_dir(top.path());
            let output = run.env("CRASHES", crashes).output().unwrap();
            assert_eq!(output.status.code(), Some(status), "{shell}: {output:?}");
            assert_ne!(HostFacts::of(&output.stdout).unit.main_pid, 0, "{shell}");
        }
    }
}
