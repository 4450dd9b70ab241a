//! The tests of `prerequisites.sh` on real folders. Stand-ins play what only root could set up.

use super::{FIRST_STATUS, RestorePrerequisitesScript, Swap, build_calls, list_prerequisites, read_status};
use common::testing::{SHELLS, run_in, shells};
use etcd::identity::ClusterId;
use model::cluster::scene::Scene;
use model::host::StaticPod;
use model::host::Supervisor::{Kubelet, OtherUnit, OwnUnit};
use model::host::{OtherUnit::Adopted as AdoptedUnit, Supervisor};
use model::inventory::Adopted;

const HOST: &str = r#"
exec >/dev/null
umask 022
mkdir -p data/member/wal data/restore-1/new wal/wal wal/restore-1/new config/restore config/generations/new bin opt/pod
mkdir -p units/etcd.service.d kubernetes/manifests
for file in data/member/wal/0.wal units/etcd.service units/etcd.service.d/old.conf config/generations/new/etcd.service \
  kubernetes/manifests/etcd.yaml mountinfo; do : >"$file"; done
systemctl() { :; }
as_user() { if [ "$1 ${6:-}" = "${DENIED:-}" ]; then return 1; fi; shift; "$@"; }
# lock PATH: `lsattr` shows the immutable flag for that path.
lock() {
  mkdir programs
  export LOCKED="$PWD/$1"
  printf '%s\n' '#!/bin/sh' 'for name; do if [ "$name" -ef "$LOCKED" ]; then echo "----i---- $name"; fi; done' >programs/lsattr
  chmod +x programs/lsattr
  PATH=$PWD/programs:$PATH
  lsattr() { "$TOP/programs/lsattr" "$@"; }
}
mount_at() { echo "1 1 0:1 / $PWD/$1 rw - tmpfs tmpfs rw" >mountinfo; }
"#;

/// Returns the objection to a host with staged data, after the shell code `set_up`. Its paths begin at the top of the host.
fn find_problem(shell: &str, owner: Supervisor, set_up: &str) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let top = folder.path().canonicalize().unwrap().display().to_string();
    let mut scene = Scene::deployed().facts(|facts| {
        facts.service.supervisor = owner;
        facts.path_problems.not_owned = (owner == OtherUnit(AdoptedUnit)).then(|| "member".to_owned());
        let pod = StaticPod { folder: format!("{top}/kubernetes/manifests"), user_id: 7, ..StaticPod::default() };
        facts.service.pod = (owner == Kubelet).then(|| Box::new(pod));
    });
    if owner == Kubelet {
        let supervisor = Supervisor::Kubelet;
        let adopted = Adopted { cluster_id: ClusterId(1), read_only: false, unread: false, supervisor };
        scene.inventory.hosts[0].adopted = Some(adopted);
    }
    let paths = &mut scene.inventory.hosts[0].paths;
    [paths.install, paths.config, paths.data, paths.bin] =
        ["opt", "config", "data", "bin"].map(|name| format!("{top}/{name}"));
    paths.wal = Some(format!("{top}/wal"));
    let cluster = scene.cluster_for(model::cluster::Needs::default());
    let swap = Swap { folder: "restore-1".to_owned(), is_undo: false, is_staged: true, has_final_owners: true };
    let list = list_prerequisites(&scene.node(&cluster), &swap);
    assert!(FIRST_STATUS + i64::try_from(list.len()).unwrap() < 120, "the shell needs the higher statuses");

    let functions = RestorePrerequisitesScript {}.text();
    let script = format!("{functions}\nTOP={top}; cd {top}\n{HOST}{set_up}\n{}", build_calls(&list));
    let script = script.replace("/etc/systemd/system", &format!("{top}/units"));
    let ran = run_in(shell, &script.replace("/proc/self/mountinfo", &format!("{top}/mountinfo")), b"", None);
    let objection = read_status(&list, ran.status.into());
    assert!(ran.status == 0 || objection.is_some(), "{set_up}: {}", ran.stderr);
    objection.map(|objection| objection.message.replace(&top, ""))
}

#[test]
fn each_obstacle_is_named_with_its_path() {
    let table = [
        (OwnUnit, "", None),
        (OtherUnit(AdoptedUnit), "", None),
        (Kubelet, "", None),
        (OwnUnit, "rm -r data wal config bin", None),
        (OwnUnit, "mount_at data", None),
        (OwnUnit, "mv data disk; ln -s disk data", None),
        (OwnUnit, "lock units/etcd.service", None),
        (OwnUnit, "lock data/member/wal/0.wal", None),
        (Kubelet, "lock units", None),
        (OwnUnit, r#"command() { [ "$2" != sync ]; }"#, Some("the command `sync` is missing")),
        (OwnUnit, "mv data/member disk; ln -s ../disk data/member", Some("`/data/member` cannot be exchanged")),
        (OwnUnit, "mount_at data/member/wal", Some("`/data/member` cannot be moved: a file system")),
        (OwnUnit, "mount_at wal/wal", Some("`/wal/wal` cannot be moved: a file system")),
        (OwnUnit, "findmnt() { echo ro,relatime; }", Some("`/data` cannot be changed: its file system is read-only")),
        (OwnUnit, "lock data", Some("`/data` cannot be changed: it is immutable")),
        (OwnUnit, "lock wal/restore-1/new", Some("`/wal/restore-1/new` cannot be moved: it is immutable")),
        (OwnUnit, r#"DENIED="etcd $PWD/data/member""#, Some("`/data/member` cannot be moved: its owner")),
        (OwnUnit, "DENIED='etcd '", Some("no command can be run as etcd's user `etcd`")),
        (OwnUnit, "chmod 777 config", Some("another user than root can change `/config`")),
        (OwnUnit, "stat() { echo 100 0 4096 100 50; }", Some("no file can be written in `/config`")),
        (OwnUnit, "lock units/etcd.service.d", Some("`/etc/systemd/system/etcd.service.d` cannot be changed")),
        (
            OwnUnit,
            "lock units/etcd.service; echo old >units/etcd.service",
            Some("`/etc/systemd/system/etcd.service` cannot"),
        ),
        (OtherUnit(AdoptedUnit), "mkdir bin/etcdctl", Some("`/bin/etcdctl` cannot be replaced")),
        (
            OtherUnit(AdoptedUnit),
            "lock data/member/wal/0.wal",
            Some("`/data/member` cannot be given to the user `etcd`"),
        ),
        (OtherUnit(AdoptedUnit), "mv data disk; ln -s disk data", Some("`/data` cannot be given to the user `etcd`")),
        (
            OtherUnit(AdoptedUnit),
            "lock units/etcd.service.d/old.conf",
            Some("`/etc/systemd/system/etcd.service.d` has a file"),
        ),
        (Kubelet, r#"DENIED="7:0 $PWD/data""#, Some("etcd's user `7:0` may not change `/data`")),
        (Kubelet, "lock kubernetes", Some("`/kubernetes` cannot be changed")),
        (Kubelet, "lock kubernetes/manifests/etcd.yaml", Some("`/kubernetes/manifests/etcd.yaml` cannot be moved")),
        (
            Kubelet,
            "ln -sf .real kubernetes/manifests/etcd.yaml",
            Some("`/kubernetes/manifests/etcd.yaml` cannot be moved"),
        ),
        (OwnUnit, "exit 137", Some("the test of whether its data can be moved ended with the status 137")),
    ];
    for shell in shells(&SHELLS) {
        for (owner, set_up, expected) in table {
            let problem = find_problem(shell, owner, set_up);
            let is_as_expected = match (&problem, expected) {
                (Some(problem), Some(beginning)) => problem.starts_with(beginning),
                (problem, expected) => problem.is_none() && expected.is_none(),
            };
            assert!(is_as_expected, "{owner:?}, `{set_up}`, in {shell}: {problem:?}");
        }
    }
}
