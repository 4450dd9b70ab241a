//! The scripts for layout 1, in a real shell and a temporary folder.

use super::*;
use crate::host::{MemberSection, member_script};
use common::testing::{SHELLS, command, run_in, shells};
use model::host::Installation;
use model::inventory::{Host, Inventory};
use std::path::Path;

/// The files of a member in layout 1, with a last change and the rest of an interrupted run.
const FILES: &str = r#"umask 022
mkdir -p programs units bin opt/releases/3.5.16 opt/releases/3.5.30 etc/.previous etc/.next etc/.ssl-a etc/.ssl-b
touch opt/releases/3.5.16/etcd opt/releases/3.5.30/etcd
ln -s "$PWD/opt/releases/3.5.30/etcd" bin/etcd
ln -s "$PWD/opt/releases/3.5.16/etcd" etc/.previous/binary
printf '%s\n' "$MARK" "EnvironmentFile=$PWD/etc/etcd.conf" "ExecStart=$PWD/bin/etcd" | tee etc/.previous/etcd.service >units/etcd.service
cd etc
for name in ca server peer; do echo "old $name" >.ssl-a/$name.pem; echo "new $name" >.ssl-b/$name.pem; done
ln -s .ssl-a .previous/ssl
ln -s .ssl-b ssl
printf '%s\n' "$MARK" HA_CLUSTER_ID=1 HA_GENERATION=aa >.previous/etcd.conf
printf '%s\n' "$MARK" ETCD_INITIAL_CLUSTER_STATE=existing HA_CLUSTER_ID=1 HA_GENERATION=bb >etcd.conf
cd ../programs
printf '#!/bin/sh\n' >systemctl
# Ends the script after as many moves as the file `moves` allows.
printf '#!/bin/sh\nread -r left <%s/moves\n[ "$left" != 0 ] || exit 1\necho $((left - 1)) >%s/moves\nexec %s "$@"\n' \
  "$PWD" "$PWD" "$(which mv)" >mv
chmod +x systemctl mv
"#;

struct OldHost {
    folder: tempfile::TempDir,
    host: Host,
}

impl OldHost {
    /// `more` is a script that changes the files in the config folder.
    fn with(more: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().display();
        let ran = run_in("sh", &format!("MARK='{LAYOUT1_MARK}'\ncd {top}\n{FILES}cd ../etc\n{more}"), b"", None);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        let inventory =
            Inventory::parse(Path::new("a.yaml"), "cluster: a\nhosts: [{ name: a, address: 10.19.0.55 }]", None);
        let mut host = inventory.unwrap().hosts.remove(0);
        let [install, config, data, bin] = ["opt", "etc", "data", "bin"].map(|name| format!("{top}/{name}"));
        host.paths = Paths { install, config, data, bin, wal: None, wal_name: "wal".to_owned() };
        Self { folder, host }
    }

    fn here(&self, script: &str) -> String {
        script.replace("/etc/systemd/system", &self.folder.path().join("units").display().to_string())
    }

    fn facts(&self, shell: &str) -> HostFacts {
        let observer = Observer { layout: HostLayout::of(&self.host), ports: vec![], addresses: vec![], earlier: None };
        let text = self.here(&observer.script("root", std::time::Duration::ZERO));
        let output = command(shell).args(["-euc", &text]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        HostFacts::of(self.with_root_as_owner(&String::from_utf8_lossy(&output.stdout)).as_bytes())
    }

    /// On a host, root runs the scripts and owns what they create. Here, the user of the test has that part.
    fn with_root_as_owner(&self, facts: &str) -> String {
        let owner = command("stat -c |%U|%G|").arg(self.folder.path()).output().unwrap();
        facts.replace(String::from_utf8_lossy(&owner.stdout).trim_end(), "|root|root|")
    }

    /// Runs a script on the member, which may move so many files. Returns whether it came to its end.
    fn change(&self, shell: &str, moves: usize) -> bool {
        let programs = self.folder.path().join("programs");
        std::fs::write(programs.join("moves"), format!("{moves}\n")).unwrap();
        run_in(shell, &self.here(&member_script(&self.host, MemberSection::empty())), b"", Some(&programs)).status == 0
    }
}

fn generations_of(facts: HostFacts) -> impl PartialEq + std::fmt::Debug {
    (
        facts.config.active,
        facts.config.previous,
        facts.config.generations,
        facts.config.environment,
        facts.tls.certificates,
        facts.config.join,
    )
}

#[test]
fn the_facts_stay_the_same_wherever_the_move_is_interrupted() {
    for shell in shells(&SHELLS) {
        let old = OldHost::with("");
        let found = old.facts(shell);
        assert!(found.installation() == Installation::Layout1 && !found.has_leftovers() && found.config.join.is_none());
        assert_eq!(found.active_version().unwrap().to_string(), "3.5.30");
        assert_eq!(found.version_of(found.config.previous.as_ref().unwrap()).unwrap().to_string(), "3.5.16");
        let found = generations_of(found);
        let read = |path: &str| std::fs::read_to_string(old.folder.path().join(path)).unwrap();
        let mut moves = 0;
        while !old.change(shell, moves) {
            assert_eq!(generations_of(old.facts(shell)), found, "{shell}, after {moves} moves");
            assert_eq!([read("etc/ssl/ca.pem"), read("bin/etcd")], ["new ca\n", ""]);
            moves += 1;
            assert!(moves < 20, "{shell}");
        }
        // Busybox has its own `mv`.
        assert!(moves > 3 || shell.starts_with("busybox"), "{shell}: {moves}");
        assert_eq!(generations_of(old.facts(shell)), found, "{shell}");
        let mut names: Vec<_> =
            std::fs::read_dir(&old.host.paths.config).unwrap().map(|at| at.unwrap().file_name()).collect();
        names.sort();
        assert_eq!(names, ["active", "etcd.conf", "generations", "previous", "ssl"], "{shell}");
    }
}

#[test]
fn unfinished_runs_of_the_first_release_are_understood() {
    for (what, more, previous, is_new) in [
        ("a finished rollback", "touch .previous/newer", None, false),
        (
            "an interrupted one",
            "cp -a .previous t; mv t .previous/target; cp etcd.conf .previous; touch .previous/newer",
            Some("aa"),
            false,
        ),
        ("an unconfirmed change", "touch .previous/unconfirmed", Some("aa"), false),
        ("a first deploy", "rm -r .previous; sed -i /HA_CLUSTER_ID/d etcd.conf", None, true),
        ("a destroy that kept the data", "rm -r .previous ssl .ssl-* ../bin/etcd ../units/*", None, false),
    ] {
        let old = OldHost::with(more);
        let found = old.facts("sh");
        assert_eq!(found.config.active.as_deref().map(model::host::digest_of), Some("bb"), "{what}");
        assert_eq!(
            (found.config.previous.as_deref().map(model::host::digest_of), found.is_new()),
            (previous, is_new),
            "{what}"
        );
        assert!(old.change("sh", 99), "{what}");
        assert_eq!(generations_of(old.facts("sh")), generations_of(found), "{what}");
    }
}

#[test]
fn a_foreign_environment_file_is_left_alone() {
    let old = OldHost::with("echo ETCD_NAME=other >etcd.conf");
    assert!(old.change("sh", 0));
    assert_eq!(old.facts("sh").config.active, None);
}
