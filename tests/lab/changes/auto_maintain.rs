//! The members keep their databases below the quota without a command.

use crate::maintain::{Clients, MIB, defragmentations, keys};
use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use crate::waiting::eventually;
use serde_json::Value;
use std::time::{Duration, Instant};

/// With this quota, the members look at their databases each second.
const QUOTA: u64 = 32 * MIB;
const LIMIT: Duration = Duration::from_secs(120);

fn write_inventory(site: &Site, hosts: usize, settings: &str, sections: &str) {
    let settings = format!("quota-backend-bytes: {QUOTA}\n{settings}");
    site.write(&Inventory { settings, sections: sections.to_owned(), ..site.inventory(1..=hosts) });
}

/// Panics if the members' own logs show two defragmentations at the same time.
fn assert_one_defragmentation_at_a_time(site: &Site) {
    let script = "journalctl --sync; journalctl -u etcd -o short-unix --no-pager |
        sed -n 's/ .*\"msg\":\"defragmenting\".*/ begins/p; s/ .*\"msg\":\"finished defragmenting directory\".*/ ends/p'";
    let logs: Vec<String> = (1..=3).map(|host| site.lab.read(&node(host), script)).collect();
    let mut events: Vec<&str> = logs.iter().flat_map(|log| log.lines()).collect();
    events.sort_unstable();
    assert!(!events.is_empty());
    for pair in events.chunks(2) {
        assert!(pair[0].ends_with("begins") && pair[1].ends_with("ends"), "{events:#?}");
    }
}

fn list_actions_in_history(site: &Site) -> Vec<String> {
    let history = site.run("history -o json").exits(0).stdout;
    let entries = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let of_members = entries.filter(|entry| entry["command"] == "auto-maintain");
    of_members.map(|entry| entry["actions"][0]["text"].as_str().unwrap().to_owned()).collect()
}

fn count_actions(site: &Site, beginning: &str) -> usize {
    list_actions_in_history(site).iter().filter(|action| action.starts_with(beginning)).count()
}

fn accepts_writes(site: &Site) -> bool {
    let put = format!("{} put probe x", Members::of(site, 1).etcdctl_line(1));
    site.lab.exec("node01", &put).status.success()
}

/// Overwrites the key `big` until its values alone take 72 % of a quota of 32 MiB. The size in use would also count pages that etcd
/// is about to free.
pub fn fill_with_history(site: &Site) {
    let clients = Clients::of(site);
    let mut client = clients.all[0].clone();
    for _ in 0..QUOTA * 72 / 100 / (64 << 10) {
        clients.runtime.block_on(client.put("big", vec![b'x'; 64 << 10], None)).unwrap();
    }
}

pub fn has_oldest_history(site: &Site) -> bool {
    site.lab.exec("node01", &format!("{} get big --rev 2", Members::of(site, 1).etcdctl_line(1))).status.success()
}

pub fn a_full_cluster_whose_keys_were_deleted_accepts_writes_again() {
    let site = Site::up(3).with_release();
    // The maintenance needs no backups.
    write_inventory(&site, 3, "", "backup: { schedule: never }\n");
    site.run("deploy").exits(0);
    let (members, clients, pids) = (Members::of(&site, 3), Clients::of(&site), site.pids());
    members.etcdctl(1, "put kept first");
    members.etcdctl(1, "put kept second");
    clients.grow_to(QUOTA * 85 / 100, "live/");
    std::thread::sleep(Duration::from_secs(4));
    assert_eq!(members.etcdctl(1, "get kept --print-value-only --rev 2"), "first", "a compaction would free nothing");

    let on_all = |script: &str| (1..=3).for_each(|host| _ = site.lab.read(&node(host), script));
    on_all("systemctl stop etcd-ha-maintain");
    assert!(clients.fill(keys("more/", 2000)));
    // A burst of writes leaves free pages. Without a second round, a defragmentation alone might make room.
    site.run("maintain --yes");
    assert!(clients.fill(keys("last/", 2000)));
    // Each lock stands for a run.
    on_all("systemd-run -q --unit run-with-lock flock /run/etcd-ha/lock sleep infinity");
    on_all("systemctl start etcd-ha-maintain");
    let count_defragmentations = || [1, 2, 3].map(|host| defragmentations(&site, host));
    let before = count_defragmentations();
    clients.delete("live/");
    let has_met_lock = |host| site.lab.read(&node(host), "journalctl -u etcd-ha-maintain").contains("a run of etcd-ha");
    eventually("a member finds the lock", LIMIT, || (1..=3).any(has_met_lock));
    assert_eq!(count_defragmentations(), before);
    on_all("systemctl stop run-with-lock");

    eventually("the cluster accepts writes", LIMIT, || accepts_writes(&site));
    assert!(clients.sizes().iter().all(|size| *size < QUOTA / 2), "{:?}", clients.sizes());
    assert!(count_defragmentations().iter().zip(before).all(|(count, earlier)| *count > earlier));
    assert_one_defragmentation_at_a_time(&site);
    assert_eq!(members.etcdctl(2, "get kept --print-value-only"), "second");
    assert_eq!(site.pids(), pids);
    for action in ["compact the history", "defragment the database", "hand over the leadership", "disarm the alarm"] {
        assert!(count_actions(&site, action) > 0, "{:#?}", list_actions_in_history(&site));
    }

    // A run waits for a member that is at work, and a rescue does not.
    site.lab.read("node02", "systemd-run -q --unit at-work flock /run/etcd-ha/maintenance sleep infinity");
    site.run("repair --yes").exits(0).never_says(&["is defragmenting"]);
    site.lab.read("node02", "systemd-run -q --on-active=5 --timer-property=AccuracySec=1s systemctl stop at-work");
    write_inventory(&site, 3, "", "auto_maintain: false\nbackup: { schedule: never }\n");
    site.run("deploy").exits(0).says(&["is defragmenting"]).never_says(&["has not ended"]);
    assert_eq!(site.lab.read("node02", "ls /etc/systemd/system | grep etcd-ha; pgrep -f 'run[.]sh' || :"), "");
    assert_eq!(site.pids(), pids);
}

pub fn the_history_of_kubernetes_and_a_written_retention_are_left_alone() {
    let site = Site::up(1).with_release();
    let members = Members::of(&site, 1);
    let has_history = || has_oldest_history(&site);
    write_inventory(&site, 1, "auto-compaction-retention: 24h", "");
    site.run("deploy").exits(0);
    fill_with_history(&site);
    std::thread::sleep(Duration::from_secs(4));
    assert!(has_history());

    members.etcdctl(1, "put compact_rev_key 1");
    write_inventory(&site, 1, "", "");
    site.run("deploy --allow-outage").exits(0);
    std::thread::sleep(Duration::from_secs(4));
    assert!(has_history());

    members.etcdctl(1, "del compact_rev_key");
    eventually("the oldest history is gone", LIMIT, || !has_history());
    assert_eq!(members.etcdctl(1, "get big --keys-only --rev 300"), "big", "the newest history stays");
    assert_eq!(defragmentations(&site, 1), 0, "the only member pauses only if it refuses writes");
}

/// Several writers keep up the rate while one of them waits for a member.
const WRITERS: u64 = 4;

/// The writers overwrite one key until they have written 20 times the quota, at 1.7 % of the quota between two looks. With the default
/// quota, 200 KiB per second are 0.3 %. Like a client that knows all endpoints, a writer asks the next member if one is down.
fn write_share_of_twenty_quotas(clients: &Clients) {
    const VALUE_BYTES: u64 = 8 << 10;
    let writes_per_quota = QUOTA / VALUE_BYTES / WRITERS;
    let pause = Duration::from_secs(60) / u32::try_from(writes_per_quota).unwrap();
    for number in 0..20 * writes_per_quota {
        let begun = Instant::now();
        let mut errors = Vec::new();
        for mut client in clients.all.iter().cycle().skip(usize::try_from(number % 3).unwrap()).take(3).cloned() {
            let put = client.put("state", vec![b'x'; usize::try_from(VALUE_BYTES).unwrap()], None);
            match clients.runtime.block_on(async { tokio::time::timeout(Duration::from_secs(3), put).await }) {
                Ok(Ok(_)) => break,
                Ok(Err(error)) => errors.push(error.to_string()),
                Err(_) => errors.push("no answer".to_owned()),
            }
        }
        let is_full = errors.iter().any(|error| error.contains("space exceeded"));
        assert!(errors.len() < 3 && !is_full, "write {number} has failed: {errors:?}");
        std::thread::sleep(pause.saturating_sub(begun.elapsed()));
    }
}

fn write_through_a_rolling_deploy(sections: &str) {
    let site = Site::up(3).with_release();
    write_inventory(&site, 3, "snapshot-count: 200\nmax-wals: 1", sections);
    site.run("deploy").exits(0);
    let (clients, pids) = (Clients::of(&site), site.pids());
    std::thread::scope(|scope| {
        for _ in 0..WRITERS {
            scope.spawn(|| write_share_of_twenty_quotas(&clients));
        }
        eventually("the members compact", LIMIT, || count_actions(&site, "compact") > 0);
        write_inventory(&site, 3, "snapshot-count: 201\nmax-wals: 1", sections);
        site.run("deploy").exits(0).is_healthy(3);
    });
    assert!(site.pids().iter().all(|pid| !pids.contains(pid)));
}

pub fn history_never_stops_writes() {
    write_through_a_rolling_deploy("");
}

pub fn history_never_stops_writes_with_authentication() {
    write_through_a_rolling_deploy("auth: { enabled: true }\n");
}
