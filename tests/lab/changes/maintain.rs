//! `etcd-ha maintain`

use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use crate::writer::connect;
use etcd_client::{Client, CompactionOptions, DeleteOptions};
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

pub const MIB: u64 = 1 << 20;

/// A client of each member.
pub struct Clients {
    pub all: Vec<Client>,
    pub runtime: Runtime,
}

impl Clients {
    pub fn of(site: &Site) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let client = |host| runtime.block_on(connect(&site.path("lab.pki"), &site.lab.address(host))).unwrap();
        Self { all: (1..=3).map(client).collect(), runtime }
    }

    /// Writes 64 KiB to each key, until the database is full. Returns whether it is.
    pub fn fill(&self, keys: impl Iterator<Item = String>) -> bool {
        let mut client = self.all[0].clone();
        let results = keys.map(|key| self.runtime.block_on(client.put(key, vec![b'x'; 64 << 10], None)));
        results.filter_map(Result::err).any(|error| error.to_string().contains("database space exceeded"))
    }

    /// Writes keys until every member's file has this size. How many that takes depends on when the members commit.
    pub fn grow_to(&self, size: u64, prefix: &str) {
        let mut keys = keys(prefix, u64::MAX);
        while self.sizes().iter().any(|member| *member < size) {
            assert!(!self.fill(keys.by_ref().take(4)), "the database is full: {:?}", self.sizes());
        }
    }

    /// Deletes a prefix, and returns the revision.
    pub fn delete(&self, prefix: &str) -> i64 {
        let mut client = self.all[0].clone();
        let deleted = self.runtime.block_on(client.delete(prefix, Some(DeleteOptions::new().with_prefix())));
        deleted.unwrap().header().unwrap().revision()
    }

    /// Turns the keys of a prefix into free pages.
    pub fn discard(&self, prefix: &str) {
        let revision = self.delete(prefix);
        // A member counts pages as free some commits later. It refuses the repeated calls, but waits and commits.
        for mut client in self.all.iter().cycle().take(12).cloned() {
            let compacted =
                self.runtime.block_on(client.compact(revision, Some(CompactionOptions::new().with_physical())));
            drop(compacted);
        }
    }

    pub fn sizes(&self) -> Vec<u64> {
        let size = |client: &Client| self.runtime.block_on(client.clone().status()).unwrap().db_size().unsigned_abs();
        self.all.iter().map(size).collect()
    }
}

pub fn keys(prefix: &str, count: u64) -> impl Iterator<Item = String> {
    (0..count).map(move |number| format!("{prefix}{number:06}"))
}

fn deploy(quota: u64) -> Site {
    let site = Site::up(3).with_release();
    // Otherwise the members would free the space before the command does.
    let sections = "auto_maintain: false\n".to_owned();
    site.write(&Inventory { settings: format!("quota-backend-bytes: {quota}"), sections, ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    site
}

/// The number of defragmentations in a member's own log. Panics if one began while the member led.
pub fn defragmentations(site: &Site, host: usize) -> usize {
    let log = site
        .lab
        .read(&node(host), "journalctl --sync; journalctl -u etcd -o cat --no-pager | grep -E 'became|defragment'");
    let (mut leads, mut count) = (false, 0);
    for entry in log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        match entry["msg"].as_str().unwrap_or_default() {
            "defragmenting" => {
                assert!(!leads, "{} was defragmented while it led:\n{log}", node(host));
                count += 1;
            }
            message if message.contains(" became ") => leads = message.contains(" became leader "),
            _ => {}
        }
    }
    count
}

pub fn space_is_freed_without_a_restart() {
    let quota = 64 * MIB;
    let site = deploy(quota);
    let (members, clients, pids) = (Members::of(&site, 3), Clients::of(&site), site.pids());
    let counts = || (1..=3).map(|host| defragmentations(&site, host)).collect::<Vec<_>>();
    let maintain = || site.run("maintain --yes -v");
    let are_small = || clients.sizes().iter().all(|size| *size < 8 * MIB);
    // Neither of these changes is applied, and the quota that counts is that of the running members.
    site.write_settings("quota-backend-bytes: 1GiB\nmax-request-bytes: 2097152");

    // Free pages, near the quota. The history stays.
    clients.grow_to(quota * 81 / 100, "old/");
    clients.discard("old/");
    members.etcdctl(1, "put kept first");
    let first: Value = serde_json::from_str(&members.etcdctl(1, "get kept -w json")).unwrap();
    members.etcdctl(1, "put kept second");
    let states = site.host_states(1..=3);
    site.run("maintain --dry-run").exits(0).says(&["defragment the database", "3 members to change"]);
    assert_eq!(counts(), [0; 3]);
    site.assert_unchanged(&states);
    maintain().exits(0).never_says(&["compact the"]);
    assert_eq!(counts(), [1; 3]);
    assert!(are_small(), "{:?}", clients.sizes());
    let earlier = format!("get kept --print-value-only --rev {}", first["header"]["revision"]);
    assert_eq!(members.etcdctl(1, &earlier), "first");
    maintain().exits(0).says(&["nothing to do"]);
    assert_eq!(counts(), [1; 3]);
    site.run("history").exits(0).says(&["maintain"]);

    // Full of live data.
    assert!(clients.fill(keys("live/", 2000)));
    let hint = ["live keys fill it", "`quota-backend-bytes: 1GiB`", "`etcd-ha usage`"];
    maintain().fails(3, "cluster.still-full").says(&hint);
    site.run("health").exits(3).says(&["NOSPACE"]);

    // Full of history. The run is killed after the first member.
    clients.delete("live/");
    site.run("maintain --dry-run").exits(0).says(&["compact the whole history", "defragment the database"]);
    site.start("maintain --yes -v").kill_at("defragment: changed");
    maintain().exits(0);
    assert!(are_small(), "{:?}", clients.sizes());
    assert!(counts().iter().all(|count| *count >= 3), "{:?}", counts());
    members.assert_healthy();
    assert_eq!(members.etcdctl(2, "get kept --print-value-only"), "second");
    assert_eq!(site.pids(), pids, "a member was restarted");
    members.assert_variable("ETCD_MAX_REQUEST_BYTES", None);
}

/// The size of the benchmark's database in MiB. Without it, the benchmark does not run.
pub fn bench_size() -> Option<u64> {
    std::env::var("LAB_DATABASE_MIB").ok()?.parse().ok()
}

/// Describes what a client notices during `work`. It writes every 20 ms, tries the next member after 250 ms, and gives a write up
/// after 5 s.
fn noticed(site: &Site, work: impl FnOnce()) -> String {
    let (Clients { all, runtime }, done) = (Clients::of(site), AtomicBool::new(false));
    let write = async || {
        let (mut last, mut gap, mut writes, mut failed, mut member) = (Instant::now(), Duration::ZERO, 0, 0, 0);
        while !done.load(Ordering::Relaxed) {
            let begun = Instant::now();
            writes += 1;
            loop {
                let mut client = all[member % 3].clone();
                let put = tokio::time::timeout(Duration::from_millis(250), client.put("probe", "x", None));
                if matches!(put.await, Ok(Ok(_))) {
                    (gap, last) = (gap.max(last.elapsed()), Instant::now());
                    break;
                }
                member += 1;
                if begun.elapsed() > Duration::from_secs(5) {
                    failed += 1;
                    break;
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        format!("longest gap {} ms, {failed} of {writes} writes failed, {member} retries", gap.as_millis())
    };
    std::thread::scope(|scope| {
        let (writer, begun) = (scope.spawn(|| runtime.block_on(write())), Instant::now());
        let worked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        done.store(true, Ordering::Relaxed);
        worked.unwrap();
        format!("{:.1} s, {}", begun.elapsed().as_secs_f64(), writer.join().unwrap())
    })
}

/// Compares `maintain` with `etcdctl defrag --cluster`, for a database of which half is free.
pub fn benchmark() {
    let mib = bench_size().unwrap();
    let site = deploy(4 * mib * MIB);
    let (members, clients) = (Members::of(&site, 3), Clients::of(&site));
    assert!(!clients.fill(keys("live/", 8 * mib)));
    let maintain = || drop(site.run("maintain --yes").exits(0));
    let etcdctl = || drop(members.etcdctl(1, "defrag --cluster --command-timeout=600s"));
    for (name, work) in [("etcd-ha maintain", &maintain as &dyn Fn()), ("etcdctl defrag --cluster", &etcdctl)] {
        assert!(!clients.fill(keys("old/", 8 * mib)));
        clients.discard("old/");
        let before = clients.sizes()[0] / MIB;
        let rest = noticed(&site, || std::thread::sleep(Duration::from_secs(3)));
        let during = noticed(&site, work);
        let after = clients.sizes().into_iter().max().unwrap() / MIB;
        eprintln!("at rest: {rest}\n{name}: {before} to {after} MiB in {during}");
    }
}
