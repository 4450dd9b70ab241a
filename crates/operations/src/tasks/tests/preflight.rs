//! Hosts that cannot run a member, how a refusal ends, and warnings.

use super::{Case, all, case, fails, not_yet, nothing, refusal};
use crate::tasks::HostTask as _;
use common::error::ExitStatus;
use model::cluster::bootstrap::{BootstrapError, DataProblem};
use model::cluster::health::ClusterHealth;
use model::cluster::scene::{Scene, crash, stop};
use model::cluster::testing::State::*;
use model::cluster::testing::probes;
use model::host::facts::System;
use model::host::{HostFacts, Space};
use std::sync::Arc;

fn unfit(what: &'static str, change: impl FnOnce(&mut HostFacts), words: &str) -> Case {
    case("preflight", what, Scene::fresh().facts(change), fails(words))
}

/// Members with 3.5.33 that should run 3.6.14, and the answer of the probe.
fn before_3_6(probe: i64) -> Scene {
    let mut probes = probes(&[Leads, Follows, Follows]);
    probes.iter_mut().for_each(|probe| probe.report.as_mut().unwrap().status.version = "3.5.33".into());
    let members = Some(Arc::new(ClusterHealth::assess(probes)));
    Scene { probe: Some(probe), members, ..Scene::deployed().wanting_version("3.6.14") }
}

pub(super) fn data_error(host: &str, problem: DataProblem) -> BootstrapError {
    BootstrapError { host: host.to_owned(), data_dir: "/var/lib/etcd".to_owned(), problem }
}

fn space(facts: &mut HostFacts, path: &str, mib: u64, inodes: u64) {
    let space = Space { free: mib << 20, mount: "/srv".into(), in_memory: false, free_inodes: Some(inodes) };
    facts.mounts.space.insert(path.into(), space);
}

/// The desired quota of the members. They run with 2 GiB, and their databases have 25,000 bytes.
fn lower_quota(bytes: u64) -> Scene {
    let mut scene = Scene::deployed();
    for host in &mut scene.inventory.hosts {
        host.settings.insert("quota-backend-bytes".into(), bytes.to_string());
    }
    scene
}

pub(super) fn cases() -> Vec<Case> {
    vec![
        case("preflight", "a fresh host", Scene::fresh(), nothing()),
        case("preflight", "a host that is as it should be", Scene::deployed(), nothing()),
        case("preflight", "its member is down", Scene::deployed().facts(stop), nothing()),
        case(
            "preflight",
            "its data marks the second member as removed",
            before_3_6(101),
            fails(
                "its data says that member `node02` was removed, which is a fault of etcd 3.5: etcd 3.6.14 would turn `node02` away",
            ),
        ),
        case("preflight", "its data marks no member as removed", before_3_6(0), nothing()),
        case("preflight", "its member crashes", Scene::deployed().facts(crash), nothing()),
        case(
            "preflight",
            "its member runs, and the unit file is gone",
            Scene::deployed().facts(|facts| (facts.unit.fragment, facts.service.unit_text) = (String::new(), None)),
            nothing(),
        ),
        case(
            "preflight",
            "nothing is known of the membership, since another host is down",
            Scene { membership: None, ..Scene::fresh() },
            nothing(),
        ),
        unfit(
            "no Linux",
            |facts| facts.system.kernel = "FreeBSD".into(),
            "it runs `FreeBSD`; etcd-ha deploys to Linux",
        ),
        unfit(
            "an architecture without releases",
            |facts| facts.system.machine = "riscv64".into(),
            "there is no etcd release for its architecture `riscv64`",
        ),
        unfit(
            "no systemd",
            |facts| facts.system.booted_by_systemd = false,
            "the host was not booted by systemd (/run/systemd/system is not there)",
        ),
        unfit("an old systemd", |facts| facts.system.systemd = Some(237), "its systemd 237 is older than 239"),
        case(
            "preflight",
            "3.4 on arm64",
            Scene::fresh().wanting_version("3.4.30").facts(|facts| facts.system.machine = "aarch64".into()),
            fails("etcd 3.4 refuses to start on arm64"),
        ),
        unfit("no privilege", |facts| facts.login.uid = Some(1000), "the user who logs in is not root"),
        unfit("nobody knows who it is", |facts| facts.login.uid = None, "the user who logs in is not root"),
        unfit(
            "commands are missing",
            |facts| facts.programs.missing_required = vec!["tar".into(), "gzip".into()],
            "commands are missing: tar, gzip",
        ),
        case(
            "preflight",
            "an mv that replaces no link",
            Scene { probe: Some(65), ..Scene::fresh() },
            fails("its `mv` cannot replace a link, which every change needs"),
        ),
        case("preflight", "an ss that closes nothing", Scene { probe: Some(66), ..Scene::fresh() }, nothing()),
        unfit(
            "read-only places",
            |facts| facts.mounts.read_only = vec!["/opt/etcd".into()],
            "`/opt/etcd` cannot be written",
        ),
        unfit(
            "no room for the release",
            |facts| space(facts, "/opt/etcd", 149, 1_000_000),
            "149 MiB are free on /srv for the release, 150 MiB are needed",
        ),
        unfit(
            "no room for the data",
            |facts| space(facts, "/var/lib/etcd", 511, 1_000_000),
            "511 MiB are free on /srv for etcd's data, 512 MiB are needed",
        ),
        unfit("no inodes", |facts| space(facts, "/var/lib/etcd", 9000, 999), "inodes are nearly used up on /srv"),
        unfit(
            "a wrong clock",
            |facts| facts.system.clock_skew = Some(-7200.4),
            "its clock is 7200 s behind the controller's; certificates would not be valid there",
        ),
        unfit(
            "several at once",
            |facts| {
                facts.system.booted_by_systemd = false;
                facts.programs.missing_required = vec!["tar".into()];
            },
            "the host was not booted by systemd (/run/systemd/system is not there)\n    commands are missing: tar",
        ),
        case(
            "preflight",
            "a machine that is there twice",
            {
                let mut scene = Scene::fresh();
                let twin = scene.facts["node01"].clone();
                scene.facts.insert("node03".into(), twin);
                scene
            },
            fails("the host is the same machine as `node03`"),
        ),
        case(
            "preflight",
            "a clone's machine id",
            {
                let mut scene = Scene::fresh();
                let clone = HostFacts {
                    system: System { boot_id: "another".into(), ..scene.facts["node01"].system.clone() },
                    ..(*scene.facts["node01"]).clone()
                };
                scene.facts.insert("node03".into(), Arc::new(clone));
                scene
            },
            nothing(),
        ),
        case(
            "preflight",
            "two minor versions at once",
            Scene::deployed().wanting_version("3.7.1"),
            fails("its member runs etcd 3.5.16; 3.7.1 is more than one minor version away"),
        ),
        case(
            "preflight",
            "a version back",
            Scene::deployed().wanting_version("3.4.45"),
            fails("its member runs etcd 3.5.16; going down to 3.4.45 is not possible by exchanging the binary"),
        ),
        case(
            "preflight",
            "one minor version on",
            Scene::deployed().running(["3.5.32"; 3]).agreed("3.5.0").wanting_version("3.6.14"),
            nothing(),
        ),
        case(
            "preflight",
            "one minor version on from a patch that must not",
            Scene::deployed().wanting_version("3.6.14"),
            fails("its member runs etcd 3.5.16; before 3.6.14 it has to run 3.5.26 or later"),
        ),
        case(
            "preflight",
            "one minor version on before the members have agreed on the last",
            Scene::deployed().running(["3.5.32"; 3]).agreed("3.4.0").wanting_version("3.6.14"),
            not_yet("the members have agreed on etcd 3.4, not on 3.5 yet"),
        ),
        case(
            "preflight",
            "the rollback of an interrupted upgrade",
            Scene::deployed().running(["3.5.16", "3.4.23", "3.4.23"]).agreed("3.4.0").wanting_version("3.4.23"),
            nothing(),
        ),
        // An unpacked release and existing data need no more space.
        case(
            "preflight",
            "a full disk under a member that is deployed",
            Scene::deployed().facts(|facts| {
                space(facts, "/opt/etcd", 1, 1);
                space(facts, "/var/lib/etcd", 1, 1);
            }),
            nothing(),
        ),
        case(
            "preflight",
            "a file system that counts no inodes",
            Scene::fresh().facts(|facts| {
                let space = Space { free: 60 << 30, mount: "/".into(), in_memory: false, free_inodes: None };
                facts.mounts.space.insert("/var/lib/etcd".into(), space);
            }),
            nothing(),
        ),
        case("preflight", "a lower quota that has room", lower_quota(1 << 30), nothing()),
        case(
            "preflight",
            "a lower quota than the database has",
            lower_quota(20_000),
            fails(
                "the inventory lowers its quota to 19.53 KiB, and the database has 24.41 KiB already: \
                 no more writes would be accepted",
            ),
        ),
        case(
            "preflight",
            "another host's data",
            Scene { membership: Some(Err(vec![data_error("node02", DataProblem::NotEtcd)])), ..Scene::fresh() },
            nothing(),
        ),
    ]
}

#[test]
fn how_a_run_ends_and_what_to_do_next() {
    let mut facts = 0;
    for case in
        all().iter().filter(|case| case.task.name() == "preflight" && matches!(case.want, super::Want::Fails(_)))
    {
        let cluster = case.scene.cluster();
        let (exit, hint) = refusal(case, &cluster);
        let stop_and_move = "etcd-ha touches nothing that it did not set up: stop and disable what is there before you move it aside, \
                             or choose other `paths` and ports; `etcd-ha adopt` writes an inventory for an etcd that is to stay";
        let want = match case.what {
            "no privilege" | "nobody knows who it is" => {
                (ExitStatus::Failed, Some("log in as root, or set `become: sudo` or `become: doas`"))
            }
            "commands are missing" => (ExitStatus::Failed, Some("install gzip, tar on the host")),
            "several at once" => (
                ExitStatus::Failed,
                Some("use a host, or a container, with systemd as its init system; install tar on the host"),
            ),
            "read-only places" => (ExitStatus::Failed, Some("mount it writable, or set another `paths.install`")),
            "an mv that replaces no link" => {
                (ExitStatus::Failed, Some("install GNU coreutils, or uutils 0.2 or later"))
            }
            "a wrong clock" => (ExitStatus::Failed, Some("set the clocks by NTP")),
            "the distribution's etcd runs"
            | "another etcd without a unit file"
            | "someone else's unit"
            | "someone else's environment file"
            | "a masked unit"
            | "a binary"
            | "a link elsewhere"
            | "taken ports" => (ExitStatus::Refused, Some(stop_and_move)),
            "another etcd with its own unit"
            | "another etcd without a unit"
            | "another etcd that uses the data, for which the member waits"
            | "the etcd of kubeadm" => (
                ExitStatus::Refused,
                Some(
                    "do not stop it or move its data if anything needs it: `etcd-ha adopt` writes an inventory for it. \
                     For a second cluster on the same hosts, set \
                     `service: etcd-NAME` and other ports in `etcd` in the inventory",
                ),
            ),
            "the distribution's package, whose etcd is stopped" => (
                ExitStatus::Refused,
                Some(
                    "to keep that etcd, `etcd-ha adopt` writes an inventory for it; \
                     if nothing needs it and its data, run `apt-get purge etcd-server` on the host, then deploy again",
                ),
            ),
            "no service can be kept from files" => (
                ExitStatus::Failed,
                Some(
                    "set `hardening: minimal` in the inventory. etcd can then read whatever its user `etcd` may; it still \
                     has no privileges, and changes only its own files",
                ),
            ),
            "an architecture without releases" => (ExitStatus::Failed, Some("use a host with amd64 or arm64")),
            "no systemd" => (ExitStatus::Failed, Some("use a host, or a container, with systemd as its init system")),
            "an old systemd" => (ExitStatus::Failed, Some("upgrade the host's distribution")),
            "no room for the release" | "no room for the data" | "no inodes" => {
                (ExitStatus::Failed, Some("delete files there, or choose another disk with `paths` in the inventory"))
            }
            "a machine that is there twice" => (
                ExitStatus::Failed,
                Some("correct `address` or `ssh.address`, so that each member has a machine of its own"),
            ),
            "programs cannot be run" => {
                (ExitStatus::Failed, Some("choose another `paths.install`, or mount it without `noexec`"))
            }
            "an address of another host" => (
                ExitStatus::Failed,
                Some(
                    "`ip address` on the host lists its addresses, and `listen: 0.0.0.0` includes those that it gets later",
                ),
            ),
            "something in the data dir" => (
                ExitStatus::Refused,
                Some(
                    "a deploy never deletes data: look at `/var/lib/etcd` on `node01`. Set another `paths.data`; or \
                     stop and disable any unit of etcd there, and then move the folder aside",
                ),
            ),
            "data of the cluster without our file" => (
                ExitStatus::Refused,
                Some(
                    "leave `/var/lib/etcd` on `node01` as it is, and restore `active/etcd.conf` in its config folder; \
                     without a backup, copy that of `node02` (`active` links to a folder in `generations`). The next deploy \
                     writes the rest",
                ),
            ),
            "data of another cluster" => (
                ExitStatus::Refused,
                Some(
                    "leave every data dir as it is, and check the addresses in the inventory: `node01` may be a host of another \
                     cluster. If all hosts are this cluster's, `etcd-ha recover --from HOST` gives them the data of that one",
                ),
            ),
            "data of a foreign member" => (
                ExitStatus::Refused,
                Some(
                    "to keep that cluster, `etcd-ha adopt` writes an inventory for it, with which `restore` works, too; \
                     a deploy never deletes data: if the member on `node01` is no longer needed, stop and disable any \
                     unit of etcd there, then move `/var/lib/etcd` aside and run again",
                ),
            ),
            "the same member twice" => (
                ExitStatus::Refused,
                Some(
                    "do not start either: one of the data dirs is a copy; stop and disable any unit of etcd there, then move the copy aside",
                ),
            ),
            "a bootstrap with other members" => (
                ExitStatus::Refused,
                Some(
                    "no data was ever written to it: stop and disable any unit of etcd there, then \
                     move `/var/lib/etcd` on `node01` aside and run again, or restore \
                     the inventory",
                ),
            ),
            "a lower quota than the database has" => (
                ExitStatus::Refused,
                Some(
                    "if this is an older copy of the inventory, get the current one; else write `quota-backend-bytes: 1GiB` \
                     into its `etcd.settings`",
                ),
            ),
            "a drop-in for another program" => (
                ExitStatus::Failed,
                Some(
                    "delete its `ExecStart=` lines, or the whole file, and run `systemctl daemon-reload` on the host; options of \
                     etcd belong into the inventory's `etcd.settings`",
                ),
            ),
            "the member has lost its data" => (
                ExitStatus::Refused,
                Some(
                    "if the disk is not mounted, mount it; if the data is gone, `etcd-ha replace node01` has the other members \
                     send it again",
                ),
            ),
            "its host is added again with the rest of the old data" => (
                ExitStatus::Refused,
                Some(
                    "a deploy never deletes data: look at `/var/lib/etcd` on `node01`. Set another `paths.data`; or \
                     stop and disable any unit of etcd there, and then move the folder aside",
                ),
            ),
            "it was removed" => (
                ExitStatus::Refused,
                Some(
                    "`etcd-ha replace node01` puts the old data aside, and adds a new member; or take the host out of the \
                     inventory",
                ),
            ),
            "it is down, but has its data" | "it is starting, as it did before it crashed" => (
                ExitStatus::Refused,
                Some(
                    "`etcd-ha start --limit node01` starts it, and `etcd-ha explain` says why it is down. To replace it \
                     nevertheless, move its data aside first: `etcd-ha exec node01 -- mv /var/lib/etcd/member \
                     /var/lib/etcd/member.old-1`",
                ),
            ),
            "its data marks the second member as removed" => (
                ExitStatus::Refused,
                Some(
                    "leave `etcd.version` at 3.5.33, and have `node02` join again, with a new ID: `etcd-ha stop --limit node02`, then `etcd-ha exec node02 -- mv \
                     /var/lib/etcd/member /var/lib/etcd/member.old-1`, then `etcd-ha replace node02`",
                ),
            ),
            "no room beside the old data" => {
                (ExitStatus::Refused, Some("free some space; the old data is kept beside the new"))
            }
            "a member of ours with another paths.config" => (ExitStatus::Refused, Some(stop_and_move)),
            "two minor versions at once" => {
                (ExitStatus::Refused, Some("deploy 3.6.18 first: etcd upgrades one minor version at a time"))
            }
            "one minor version on from a patch that must not" => (ExitStatus::Refused, Some("deploy 3.5.37 first")),
            "a version back" => (
                ExitStatus::Refused,
                Some(
                    "set `etcd.version` to 3.5.16 or a later patch of it; etcd does not start below its cluster's \
                     version, so the only way back is a new cluster from a snapshot",
                ),
            ),
            "a retired member" => (
                ExitStatus::Refused,
                Some(
                    "if this inventory is an old copy, get the current one, in which `etcd-ha replace node01` gives the host a new member. \
                     Only if no other cluster has taken the place of this one: `etcd-ha exec node01 -- rm /mark`, then `etcd-ha start`",
                ),
            ),
            "a drop-in overrides the edit" => (
                ExitStatus::Refused,
                Some(
                    "delete that line from `/own.conf` on the host; options of etcd belong into the inventory's `etcd.settings`",
                ),
            ),
            "a lower quota for members that are down" => (
                ExitStatus::Refused,
                Some(
                    "if this is an older copy of the inventory, get the current one; else write `quota-backend-bytes: 1GiB` into its `etcd.settings`",
                ),
            ),
            "3.4 on arm64" => (ExitStatus::Failed, Some("set `etcd.version` to 3.5 or later")),
            _ => (ExitStatus::Failed, None),
        };
        assert_eq!((exit, hint.as_deref()), want, "{}", case.what);
        facts += 1;
    }
    assert!(facts > 25, "only {facts} refusals found");
}

#[test]
fn warnings() {
    let small = |facts: &mut HostFacts| space(facts, "/var/lib/etcd", 2047, 1_000_000);
    for (what, scene, want) in [
        ("all is well", Scene::fresh(), vec![]),
        (
            "a clock ahead",
            Scene::fresh().facts(|facts| facts.system.clock_skew = Some(2.56)),
            vec!["its clock is 2.6 s ahead of the controller's"],
        ),
        (
            "a clock behind",
            Scene::fresh().facts(|facts| facts.system.clock_skew = Some(-61.0)),
            vec!["its clock is 61.0 s behind the controller's"],
        ),
        ("a clock that nobody minds", Scene::fresh().facts(|facts| facts.system.clock_skew = Some(-2.0)), vec![]),
        (
            "a host that does not know its own name",
            Scene::fresh().facts(|facts| facts.login.own_name_unknown = true),
            vec!["sudo does not find the host's own name, and may wait for DNS every time: put it into /etc/hosts"],
        ),
        (
            "data in memory",
            Scene::fresh().facts(|facts| {
                space(facts, "/var/lib/etcd", 9000, 1_000_000);
                facts.mounts.space.values_mut().for_each(|space| space.in_memory = true);
            }),
            vec!["`/var/lib/etcd` is in memory (/srv): the member loses its data when the host reboots"],
        ),
        ("an unknown clock", Scene::fresh().facts(|facts| facts.system.clock_skew = None), vec![]),
        (
            "a small disk",
            Scene::fresh().facts(small),
            vec!["only 2047 MiB are free on /srv for etcd's data, whose quota is 2.00 GiB"],
        ),
        ("a small disk that holds data already", Scene::deployed().facts(small), vec![]),
        (
            "a change that was tried and rolled back",
            Scene::deployed().facts(|facts| facts.config.rolled_back = Some("1763953537 0123abcd failed".into())),
            vec![
                "it rolled back its last change at 2025-11-24 03:05:37 UTC: its member did not become healthy with it",
            ],
        ),
        (
            "a change that was not even tried",
            Scene::deployed().facts(|facts| facts.config.rolled_back = Some("1763953537 0123abcd untried".into())),
            vec![
                "it rolled back its last change at 2025-11-24 03:05:37 UTC: the run that made it ended before the member was \
                 restarted",
            ],
        ),
        (
            "a note that somebody cut",
            Scene::deployed().facts(|facts| facts.config.rolled_back = Some(String::new())),
            vec![],
        ),
    ] {
        let cluster = scene.cluster();
        let said = crate::tasks::check::preflight::Preflight::default().warnings(&scene.node(&cluster));
        assert_eq!(said, want, "{what}");
    }
}

/// The cluster version is requested only if another minor version is involved.
#[test]
fn the_cluster_version_is_looked_up_when_it_matters() {
    for (what, scene, want) in [
        ("no member runs", Scene::fresh(), false),
        ("nothing is to be done", Scene::deployed(), false),
        ("another patch", Scene::deployed().wanting_version("3.5.33"), false),
        ("another minor version", Scene::deployed().wanting_version("3.6.14"), true),
    ] {
        assert_eq!(scene.cluster().has_other_minors(), want, "{what}");
    }
}

#[test]
fn protections_that_are_not_available_cause_warnings() {
    let without_semanage = |scene: Scene| scene.facts(|facts| facts.selinux.lacks_semanage = true);
    let without_ss = Scene::deployed()
        .facts(|facts| (facts.programs.missing_optional, facts.programs.installer) = (vec!["ss"], Some("dnf".into())));
    for (scene, want) in [
        (Scene { probe: Some(66), ..Scene::fresh() }, Some("`ss -K` closes no connections there")),
        (without_ss, Some("run `dnf install iproute` on the host")),
        (without_semanage(Scene::fresh()), Some("install policycoreutils-python-utils")),
        (without_semanage(Scene::deployed()), None),
    ] {
        let cluster = scene.cluster();
        let warnings = crate::tasks::check::preflight::Preflight::default().warnings(&scene.node(&cluster));
        assert_eq!(warnings.len(), usize::from(want.is_some()), "{warnings:?}");
        assert!(want.is_none_or(|want| warnings[0].contains(want)), "{warnings:?}");
    }
}
