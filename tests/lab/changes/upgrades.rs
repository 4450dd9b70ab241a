//! Upgrades and downgrades of etcd, also over several minor versions.

use crate::fixture::{release_url, releases};
use crate::members::{HEALTH, Members, node};
use crate::program::REPOSITORY;
use crate::site::{HostState, Inventory, Site, shell};
use crate::versions::{at_hand, late_3_5, newest_of, version_of};
use crate::waiting::eventually;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

fn deploy_playbook() -> String {
    fs::read_to_string(format!("{REPOSITORY}/playbooks/deploy.yaml")).unwrap()
}

/// Checks that every member runs this version.
#[track_caller]
fn assert_version(members: &Members<'_>, version: &str) {
    for &host in &members.hosts {
        let said = members.tls(host, 2379, members.admin(), "GET /version HTTP/1.0\r\n\r\n");
        assert!(said.contains(&format!("\"etcdserver\":\"{version}\"")), "{}: {said}", node(host));
        let exe = members.binary(host);
        assert_eq!(exe, format!("/opt/etcd/releases/{version}/etcd"), "{}", node(host));
    }
}

/// The state that a refused or planned upgrade must not change: the hosts and the inventory.
fn state(site: &Site) -> (Vec<HostState>, String) {
    (site.host_states(1..=3), fs::read_to_string(site.path("lab.yaml")).unwrap())
}

#[track_caller]
fn assert_same_state((hosts, inventory): &(Vec<HostState>, String), site: &Site) {
    site.assert_unchanged(hosts);
    assert_eq!(fs::read_to_string(site.path("lab.yaml")).unwrap(), *inventory);
}

/// The expected text of the inventory after an upgrade: with the new version and the digest of its archive.
fn upgraded(text: &str, from: &str, version: &str) -> String {
    let sums = fs::read_to_string(releases().join(format!("v{version}/SHA256SUMS"))).unwrap();
    let (digest, name) = sums.trim().split_once("  ").unwrap();
    let arch = name.rsplit_once('-').unwrap().1.trim_end_matches(".tar.gz");
    let text = text.replace(&format!("version: {from}\n"), &format!("version: {version}\n"));
    let pin = format!("{version}: {{ {arch}: {digest} }}");
    if text.contains("sha256: { ") {
        text.replace("sha256: { ", &format!("sha256: {{ {pin}, "))
    } else {
        text.replace("release: { ", &format!("release: {{ sha256: {{ {pin} }}, "))
    }
}

/// A folder with the archive of `version`, compressed differently. It has another digest and a matching `SHA256SUMS`.
fn repack(site: &Site, version: &str) -> String {
    let script = format!(
        "set -e; cd {}/v{version}; mkdir {folder}; for f in *.tar.gz; do gzip -dc $f | gzip -1 >{folder}/$f; done; \
         cd {folder}; sha256sum *.tar.gz >SHA256SUMS",
        releases().display(),
        folder = site.path("repacked").display(),
    );
    shell(&site.path(""), &script);
    site.path("repacked").display().to_string()
}

pub fn newest_at_hand() -> String {
    newest_releases(&Version::new(3, 0, 0)).pop().unwrap().to_string()
}

/// The newest release of each minor version that this machine has, if it is later than `old`.
pub fn newest_releases(old: &Version) -> Vec<Version> {
    let newest: BTreeMap<u64, Version> = at_hand().into_iter().map(|version| (version.minor, version)).collect();
    newest.into_values().filter(|version| version > old).collect()
}

/// Clusters that grew from one member, have data, and whose `/health` is polled. All of that leaves entries in the raft log that
/// a later minor version of etcd does not understand.
pub fn a_used_cluster_reaches_the_newest_series() {
    for suite in ["bookworm", "trixie"] {
        let site = Site::up(3).with_releases(&[&version_of(suite), &late_3_5()]);
        let old = version_of(suite);
        let mut steps = newest_releases(&old.parse().unwrap());
        let newest = steps.pop().unwrap();
        (newest.minor + 1..=7).for_each(|minor| eprintln!("skipped: there is no release of etcd 3.{minor}"));
        for hosts in [1, 3] {
            let mut inventory = site.inventory(1..=hosts);
            inventory.version.clone_from(&old);
            site.write(&inventory);
            site.run("deploy").exits(0).is_healthy(hosts);
        }
        let members = Members::of(&site, 3);
        for key in 0..50 {
            members.etcdctl(1, &format!("put before{key} kept"));
        }
        if suite == "bookworm" {
            // etcdctl 3.4 leaves the former members in the database, where 3.6 would find them.
            site.run("backup").exits(0);
            site.run("restore latest --yes-restore lab")
                .exits(0)
                .says(&["cannot bump the revision", "miss changes until"]);
        }
        let writer = members.writer("during");
        let over = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                while !over.load(Ordering::Relaxed) {
                    for host in 1..=3 {
                        members.tls(host, 2379, members.admin(), HEALTH);
                    }
                    thread::sleep(Duration::from_millis(200));
                }
            });
            let via: String = steps.iter().map(|step| format!(" --via {step}")).collect();
            let ran = site.run(&format!("upgrade {newest}{via} --probe"));
            over.store(true, Ordering::Relaxed);
            ran.exits(0).is_healthy(3).served_clients();
        });
        assert!(writer.stop() > 10);
        assert_version(&members, &newest.to_string());
        assert_eq!(members.etcdctl(3, "get before49 --print-value-only"), "kept");
        members.assert_healthy();
        site.run("deploy").exits(0).is_unchanged(3);
    }
}

/// etcd 3.5 marks members as removed if it reads how 3.4 added them. `upgrade` prevents that by raft snapshots.
pub fn a_member_that_is_marked_as_removed_joins_again_before_3_6() {
    let site = Site::up(3).with_releases(&[&version_of("bookworm"), &late_3_5()]);
    let (old, marking) = (version_of("bookworm"), late_3_5());
    let mut inventory = site.inventory(1..=3);
    inventory.version = old;
    site.write(&inventory);
    site.run("deploy").exits(0);
    let own = deploy_playbook().replace("tasks: [take_raft_snapshots]", "tasks: [health]");
    site.write_file("own.yaml", &own);
    inventory.version = marking;
    site.write(&inventory);
    site.run("deploy --playbook own.yaml").exits(0).is_healthy(3);

    let members = Members::of(&site, 3);
    let newest = newest_releases(&inventory.version.parse().unwrap()).into_iter().find(|version| version.minor == 6);
    let has_next = newest.is_some();
    let next = newest.unwrap_or(Version::new(3, 6, 14));
    if has_next {
        // Without the check, the first member with 3.6 turns others away. It is rolled back at once.
        let unchecked = deploy_playbook().replace("[preflight, ", "[");
        site.write_file("unchecked.yaml", &unchecked);
        site.write(&Inventory { version: next.to_string(), ..inventory.clone() });
        let ran = site.run("deploy --playbook unchecked.yaml --one-pass --probe").exits(6).served_clients();
        ran.says(&["since this member was changed, etcd on `node", "exits: it is taken for a removed member"]);
        site.write(&inventory);
        eventually("all members are up again", Duration::from_secs(30), || site.run("health").code == Some(0));
    }
    let before = state(&site);
    let mut joined = BTreeSet::new();
    loop {
        let ran = site.run(&format!("upgrade {next} --one-pass --no-snapshot --dry-run"));
        let stderr = ran.stderr.clone();
        let Some((_, advice)) = stderr.split_once("have `").filter(|_| ran.code == Some(4)) else { break };
        ran.says(&["was removed, which is a fault of etcd 3.5"]);
        if joined.is_empty() {
            assert_same_state(&before, &site);
        }
        // Follow the advice.
        let commands: Vec<&str> =
            advice.split("`etcd-ha ").skip(1).take(3).filter_map(|text| text.split('`').next()).collect();
        let [stop, aside, replace] = commands[..] else { panic!("{advice}") };
        assert!(joined.insert(replace.to_owned()), "{replace} a second time: {advice}");
        for command in [stop, aside, replace] {
            site.run_with(&command.replacen(' ', " -i lab.yaml ", 1)).exits(0);
        }
    }
    assert!(!joined.is_empty(), "no member was marked");
    members.assert_healthy();
    if has_next {
        site.run(&format!("upgrade {next} --one-pass")).exits(0).is_healthy(3);
        assert_version(&members, &next.to_string());
    } else {
        eprintln!("skipped: there is no release of etcd 3.6");
    }
}

pub fn upgrade_writes_the_version_once_all_members_run_it() {
    let site = Site::up(3).with_releases(&[&version_of("bookworm")]);
    let (old, next, newest) = (version_of("bookworm"), version_of("trixie"), late_3_5());
    let mut inventory = site.inventory(1..=3);
    inventory.version.clone_from(&old);
    // etcd 3.4 has another name for this option.
    inventory.settings = "backend-bbolt-freelist-type: map".to_owned();
    inventory.sections = "# The members, in the order of their racks.\n".to_owned();
    site.write(&inventory);
    let renamed = "option `backend-bbolt-freelist-type` is written as `experimental-backend-bbolt-freelist-type`";
    site.run("deploy").exits(0).says(&[renamed]);
    let members = Members::of(&site, 3);
    assert_eq!(members.variable(1, "ETCD_EXPERIMENTAL_BACKEND_BBOLT_FREELIST_TYPE").as_deref(), Some("map"));
    members.etcdctl(1, "put before kept");
    assert_version(&members, &old);

    let before = state(&site);
    let plan = site.run(&format!("upgrade {next} --dry-run --detailed-exitcode")).exits(10);
    plan.says(&["nothing was changed"]).never_says(&["pass ", renamed]);
    assert_same_state(&before, &site);

    // An upgrade that stopped after the first member can be undone: deploy the old version.
    let one = "name: one\nplays:\n  - { name: Look, tasks: [preflight] }\n  - { name: Here, hosts: controller, \
               tasks: [fetch_release, certificates] }\n  - { name: Stage, hosts: node01, tasks: [prepare_host, \
               stage_release, stage_config] }\n  - { name: Activate, hosts: node01, mode: rolling, tasks: [activate, restart] }\n";
    site.write_file("one.yaml", one);
    inventory.version.clone_from(&next);
    site.write(&inventory);
    site.run("deploy --playbook one.yaml").exits(0);
    assert_version(&Members { hosts: vec![1], ..members.clone() }, &next);
    assert_version(&Members { hosts: vec![2, 3], ..members.clone() }, &old);
    inventory.version.clone_from(&old);
    site.write(&inventory);
    site.run("deploy").exits(0).says(&["node01 restart: changed"]).never_says(&["node02 restart: changed"]);
    assert_version(&members, &old);
    members.assert_healthy();

    let written = format!("wrote version {next} and the digest of its archive into lab.yaml");
    site.run(&format!("upgrade {next}")).exits(0).is_healthy(3).says(&[&written]).never_says(&["pass 1"]);
    assert_version(&members, &next);
    assert_eq!(members.variable(1, "ETCD_BACKEND_BBOLT_FREELIST_TYPE").as_deref(), Some("map"));
    let text = upgraded(&before.1, &old, &next);
    assert_eq!(fs::read_to_string(site.path("lab.yaml")).unwrap(), text);
    site.run("deploy").exits(0).is_unchanged(3);

    // On another controller without a cache, a mirror with a different archive of this version is refused.
    let repacked = repack(&site, &next);
    let before_repacked = state(&site);
    let mut elsewhere = site.command(&format!("deploy --release {repacked} -i lab.yaml"));
    let output = elsewhere.env("XDG_CACHE_HOME", site.path("other")).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && said.contains("correct `release.sha256`"), "{said}");
    assert_same_state(&before_repacked, &site);

    // A lower minor version is refused.
    let before = state(&site);
    for words in [format!("upgrade {old}"), format!("upgrade {old} --dry-run")] {
        site.run(&words).exits(4).says(&[
            &format!("the members run etcd {next}; going down to {old} is not possible by exchanging the binary"),
            "nothing was changed",
        ]);
        assert_same_state(&before, &site);
    }

    // Upgrade a single member first.
    let text = fs::read_to_string(site.path("lab.yaml")).unwrap();
    let kept = format!("the inventory keeps its version until all members run {newest}");
    site.run(&format!("upgrade {newest} --limit node01")).exits(0).says(&["3 of 3 members", &kept]);
    assert_version(&Members { hosts: vec![1], ..members.clone() }, &newest);
    assert_version(&Members { hosts: vec![2, 3], ..members.clone() }, &next);
    assert_eq!(fs::read_to_string(site.path("lab.yaml")).unwrap(), text);
    // The last ones: now all of them run it.
    let written = format!("wrote version {newest} and the digest of its archive into lab.yaml");
    site.run(&format!("upgrade {newest} --limit node02,node03")).exits(0).says(&[&written]);
    assert_version(&members, &newest);
    let text = upgraded(&text, &next, &newest);
    assert_eq!(fs::read_to_string(site.path("lab.yaml")).unwrap(), text);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
    // A downgrade to an earlier patch release needs no agreement of the cluster.
    site.run(&format!("upgrade {next} --allow-downgrade")).exits(0);
    assert_version(&members, &next);
    members.assert_healthy();
}

/// A mirror that has only these releases, as the value of `release`.
fn mirror_of(site: &Site, versions: &[&str]) -> String {
    let folder = site.path("mirror");
    fs::create_dir_all(&folder).unwrap();
    for name in versions.iter().map(|version| format!("v{version}")) {
        std::os::unix::fs::symlink(releases().join(&name), folder.join(&name)).unwrap();
    }
    format!("{{ url: \"{}\" }}", release_url(&folder))
}

pub fn an_upgrade_over_two_minor_versions_takes_two_passes() {
    let (old, stop, wanted) = (version_of("bookworm"), late_3_5(), newest_of(6));
    let site = Site::up(3).with_releases(&[&old]);
    let mut inventory = site.inventory(1..=3);
    inventory.version.clone_from(&old);
    site.write(&inventory);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");

    // The new version has a feature gate where older versions have an option. Only the new version has `max-learners`.
    inventory.version.clone_from(&wanted);
    inventory.settings = "feature-gates: InitialCorruptCheck=true\nmax-learners: 2".to_owned();
    site.write(&inventory);
    let before = state(&site);
    let chosen = &etcd::version::series(&semver::Version::new(3, 5, 0)).unwrap().newest;
    site.run("deploy --one-pass").exits(4).says(&[
        &format!("the upgrade from etcd {old} to {wanted} takes more than one pass, with {chosen} in between"),
        &format!("deploy {chosen} first, or leave `--one-pass` out"),
    ]);
    site.run(&format!("deploy --via {stop} --limit node01,node02")).exits(4).says(&[
        &format!("stops over at {stop}, which all members have to run first, but `--limit` excludes node03"),
        &format!("`etcd-ha upgrade {stop}`"),
        "nothing was changed",
    ]);
    site.run(&format!("plan --detailed-exitcode --via {stop}")).exits(10).says(&[
        &format!("2 passes: etcd {stop}, then {wanted}"),
        &format!("upload and unpack etcd {stop}"),
        "+ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true",
        "nothing was changed",
    ]);
    // The mirror does not have the default stopover version.
    site.write(&Inventory { release: mirror_of(&site, &[&old, &wanted]), ..inventory.clone() });
    site.run("deploy").exits(2).ends(
        "in pass 1 of 2 (etcd 3.5.37); nothing was changed; `--via VERSION` selects another intermediate release",
    );
    site.write(&inventory);
    assert_same_state(&before, &site);

    // The run is killed during the upgrade. The next run continues from the members' current versions.
    let mut first = site.start(&format!("deploy --via {stop}"));
    first.read_until(" restart: changed");
    let first = first.kill();
    let writer = members.writer("hops");
    let second = site.run(&format!("deploy --via {stop}")).exits(0);
    assert!(writer.stop() > 10);
    for words in [
        format!("pass 1 of 2: etcd {stop}"),
        "option `max-learners` is left out during the upgrade".to_owned(),
        format!(
            "feature gate `InitialCorruptCheck=true` is written as `experimental-initial-corrupt-check: true` for etcd {stop}"
        ),
    ] {
        assert!(first.stderr.contains(&words), "expected {words:?} in\n{}", first.stderr);
    }
    second.is_healthy(3);
    assert_version(&members, &wanted);
    members.assert_variable("ETCD_FEATURE_GATES", Some("InitialCorruptCheck=true"));
    members.assert_variable("ETCD_MAX_LEARNERS", Some("2"));
    members.assert_variable("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", None);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn a_downgrade_needs_the_user_s_consent() {
    let (lower, higher) = (late_3_5(), newest_of(6));
    let site = Site::deployed_with(&higher);
    let mut inventory = site.inventory(1..=3);
    let members = Members::of(&site, 3);
    let minor = |version: &str| version.rsplit_once('.').unwrap().0.to_owned();
    let agreed = format!("\"etcdcluster\":\"{}.0\"", minor(&higher));
    eventually("the members have agreed on their version", Duration::from_secs(30), || {
        members.tls(1, 2379, members.admin(), "GET /version HTTP/1.0\r\n\r\n").contains(&agreed)
    });

    inventory.version.clone_from(&lower);
    site.write(&inventory);
    let before = state(&site);
    let agree = format!("have the cluster agree on a downgrade from etcd {} to {}", minor(&higher), minor(&lower));
    site.run("deploy").exits(4).says(&[
        &format!("the members run etcd {higher}; going down to {lower} requires a downgrade of the whole cluster"),
        "or add `--allow-downgrade`: the data stays",
        "nothing was changed",
    ]);
    // A custom playbook needs the option, too.
    let own = "name: own\nplays:\n  - { name: Look, tasks: [preflight] }\n  - { name: Agree, hosts: controller, tasks: [downgrade] }\n";
    site.write_file("own.yaml", own);
    site.run("playbook run own.yaml").exits(4).says(&["requires a downgrade of the whole cluster"]);
    site.run("plan --allow-downgrade --detailed-exitcode").exits(10).says(&[
        &agree,
        "take a snapshot of member `",
        "nothing was changed",
    ]);
    let ready = |host: usize| {
        let said = "journalctl -u etcd -o cat | grep -c 'The server is ready to downgrade' || true";
        site.lab.read(&node(host), said)
    };
    assert_eq!([1, 2, 3].map(ready), ["0"; 3]);
    assert_same_state(&before, &site);

    // A run may be killed right after the agreement, so the second run must accept it.
    for words in [agree.as_str(), "controller downgrade"] {
        site.run("deploy --allow-downgrade --playbook own.yaml").exits(0).says(&[words]);
        assert_eq!([1, 2, 3].map(ready), ["1"; 3]);
    }
    assert_same_state(&before, &site);
    members.assert_healthy();

    members.etcdctl(1, "put before kept");
    site.run("deploy --allow-downgrade").exits(0).is_healthy(3);
    assert_version(&members, &lower);
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    members.assert_healthy();
}

pub fn empty_entries_are_added_only_behind_older_ones() {
    let (first, second, third) = (late_3_5(), newest_of(6), newest_of(7));
    for (start, steps) in [(&second, vec![(&third, false)]), (&first, vec![(&second, false), (&third, true)])] {
        let site = Site::deployed_with(start);
        let members = Members::of(&site, 3);
        members.etcdctl(1, "put key kept");
        let index = || {
            let status: serde_json::Value =
                serde_json::from_str(&members.etcdctl(1, "endpoint status -w json")).unwrap();
            status[0]["Status"]["raftIndex"].as_u64().unwrap()
        };
        for (version, adds_entries) in steps {
            site.run(&format!("upgrade {version} --one-pass")).exits(0);
            assert_version(&members, version);
            // The lab's members take a raft snapshot after 1000 entries.
            assert_eq!(index() > 1000, adds_entries, "{start} to {version}: {}", index());
            assert_eq!(members.etcdctl(3, "get key --print-value-only"), "kept");
        }
    }
}
