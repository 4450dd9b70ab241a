//! A unit's main process before it becomes etcd.

use super::tests::script_below;
use crate::host::script::MEMBER_FUNCTIONS;
use common::testing::{SHELLS, command, shells};
use model::host::HostFacts;
use std::process::{Command, Stdio};

/// Gives the shell the name `$NAME`. `systemctl` reports the shell as the main process once, and `$ETCD` from then on.
const SYSTEMD: &str = r#"
printf %s "$NAME" >/proc/$$/comm
echo $$ >pid
echo '#!/bin/sh
case $* in *--value) cat pid;; *MainPID*) echo "MainPID=$(cat pid)"; echo "$ETCD" >pid;; esac' >systemctl
echo '#!/bin/sh' >systemd-run
chmod +x systemctl systemd-run
PATH=$PWD:$PATH UNIT=etcd UNIT_FILE=none
"#;

#[test]
fn systemd_is_not_taken_for_a_foreign_etcd() {
    let mut etcd = Command::new("cat").env("HA_GENERATION", "ours").stdin(Stdio::piped()).spawn().unwrap();
    for (names, generation, running) in [
        (&["systemd", "systemd-executo", "9", "16", "(etcd)"][..], Some("ours"), "\n"),
        (&["etcd", "etcd3", "10-etcd.sh"][..], None, "found\n"),
    ] {
        for shell in shells(&SHELLS) {
            for name in names {
                let top = tempfile::tempdir().unwrap();
                let run = |script: &str| {
                    let mut shell = command(shell);
                    shell.args(["-euc", &[SYSTEMD, script].concat()]).current_dir(top.path());
                    let output = shell.env("NAME", name).env("ETCD", etcd.id().to_string()).output().unwrap();
                    assert!(output.status.success(), "{output:?}");
                    output.stdout
                };
                // This machine need not run systemd.
                let observe = script_below(top.path().to_str().unwrap()).replace("-d /run/systemd/system", "-d .");
                let facts = HostFacts::of(&run(&observe));
                assert_eq!(facts.process.unwrap().generation.as_deref(), generation, "{shell}, {name}");
                assert_eq!(run(&[&MEMBER_FUNCTIONS, "running"].concat()), running.as_bytes(), "{shell}, {name}");
            }
        }
    }
    etcd.wait().unwrap();
}
