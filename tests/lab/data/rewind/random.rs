//! Compares rewinds with snapshots that were taken at the same revisions of a random history. `ETCD_HA_REWIND_SEED` chooses another.

use super::{LIMIT, rewind};
use crate::fixture::{Lab, skip};
use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use crate::writer::connect;
use etcd::snapshot::Keyspace;
use etcd_client::{Client, Compare, CompareOp, DeleteOptions, PutOptions, Txn, TxnOp};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const REQUESTS: usize = 80;

#[derive(Debug, Clone, Copy)]
enum Event {
    Backup,
    LeaderChange,
    /// The leader logs a write that it cannot commit, and a later one replaces it.
    LeaderCutOff,
    PowerCut,
    PowerCutOfAll,
    /// etcd begins a new WAL file.
    ManyBytes,
}

struct History {
    chance: StdRng,
    leases: Vec<i64>,
}

impl History {
    fn key(&mut self) -> String {
        format!("{}/{}", self.chance.random_range(0..6), self.chance.random_range(0..8))
    }

    /// It may fail: for a lease that has ended, or a key that it writes twice.
    fn transaction(&mut self, depth: u8) -> Txn {
        let condition = Compare::version(self.key(), CompareOp::Less, self.chance.random_range(0..4));
        let mut branch = || (0..self.chance.random_range(0..3)).map(|_| self.operation(depth)).collect::<Vec<_>>();
        Txn::new().when([condition]).and_then(branch()).or_else(branch())
    }

    fn operation(&mut self, depth: u8) -> TxnOp {
        let (key, value) = (self.key(), self.chance.random::<u64>().to_string());
        match self.chance.random_range(0..8) {
            0 => TxnOp::delete(key, None),
            1 => TxnOp::get(key, None),
            2 if depth < 2 => TxnOp::txn(self.transaction(depth + 1)),
            3 | 4 => {
                TxnOp::put(key, value, self.leases.choose(&mut self.chance).map(|id| PutOptions::new().with_lease(*id)))
            }
            _ => TxnOp::put(key, value, None),
        }
    }

    async fn request(&mut self, client: &mut Client) -> Result<(), etcd_client::Error> {
        match self.chance.random_range(0..30) {
            0..3 => {
                self.leases.push(client.lease_grant(*[2, 3600].choose(&mut self.chance).unwrap(), None).await?.id())
            }
            3 => _ = client.lease_revoke(*self.leases.choose(&mut self.chance).unwrap_or(&1)).await?,
            4 => _ = client.delete(&self.key()[..2], Some(DeleteOptions::new().with_prefix())).await?,
            5 => {
                let revision = client.get("0", None).await?.header().unwrap().revision();
                client.compact(revision - self.chance.random_range(0..5), None).await?;
            }
            6 => _ = client.role_add(self.key()).await?,
            7..12 => _ = client.put(self.key(), "plain", None).await?,
            _ => _ = client.txn(self.transaction(0)).await?,
        }
        Ok(())
    }
}

fn cause(event: Event, members: &Members<'_>, host: usize) {
    let (site, leader) = (members.site, members.leader());
    let on = |command: &str, host: usize| site.lab.run(&[command, &node(host)]);
    let writes = |host: usize, key: &str| {
        let put = format!("{} --command-timeout 2s put {key} x", members.etcdctl_line(host));
        site.lab.exec(&node(host), &put).status.success()
    };
    match event {
        Event::Backup => _ = site.run("backup").exits(0),
        Event::LeaderChange => _ = site.lab.read(&node(leader), "systemctl restart etcd"),
        Event::LeaderCutOff => {
            on("cut", leader);
            assert!(!writes(leader, "never"));
            eventually("the others have a leader", LIMIT, || writes(leader % 3 + 1, "instead"));
            on("heal", leader);
        }
        Event::PowerCut | Event::PowerCutOfAll => {
            let (hosts, _writer) =
                (if matches!(event, Event::PowerCut) { host..=host } else { 1..=3 }, members.writer("cut"));
            hosts.clone().for_each(|host| on("kill", host));
            hosts.for_each(|host| on("start", host));
        }
        Event::ManyBytes => {
            let put =
                format!("head -c 1400000 /dev/urandom | {} --command-timeout 1m put large", members.etcdctl_line(host));
            site.lab.read(&node(host), &format!("set -e; for _ in $(seq 47); do {put}; done"));
        }
    }
    site.wait_until_healthy();
}

/// The hash covers the history, and each key's revisions, version and lease.
fn assert_same(snapshot: &Path, rewound: &Path) {
    let [want, got] = [snapshot, rewound].map(|path| Keyspace::open(path).unwrap());
    let state = |keys: &Keyspace| (keys.count(), keys.compacted, keys.hash(keys.compacted).unwrap(), keys.auth.clone());
    assert_eq!(state(&got), state(&want), "{}", rewound.display());
    // A short lease without keys can end between the snapshot and the next revision.
    let long = |keys: &Keyspace| keys.leases().unwrap().into_iter().filter(|(_, ttl)| *ttl != 2).collect::<Vec<_>>();
    assert_eq!(long(&got), long(&want), "{}", rewound.display());
}

pub fn rewinds_equal_the_snapshots_of_a_random_history() {
    use Event::{Backup, LeaderChange, LeaderCutOff, ManyBytes, PowerCut, PowerCutOfAll};
    let seed = std::env::var("ETCD_HA_REWIND_SEED").map_or(1, |seed| seed.parse().unwrap());
    if !Command::new("losetup").arg("--find").output().is_ok_and(|output| output.status.success()) {
        skip("there is no loop device");
    }
    // On these disks, a power cut loses what was not synced.
    let lab = Lab::empty();
    lab.start(3, "bookworm", &[("LAB_DISK", "loop")]);
    let site = Site::on(lab, 3);
    site.run("deploy").exits(0);
    let (members, runtime) = (Members::of(&site, 3), tokio::runtime::Runtime::new().unwrap());
    let mut history = History { chance: StdRng::seed_from_u64(seed), leases: Vec::new() };
    let mut events = vec![LeaderChange, LeaderCutOff, PowerCut, PowerCutOfAll];
    events.shuffle(&mut history.chance);
    // The first rewinds begin with an empty database.
    events.insert(2, Backup);
    events.push(ManyBytes);
    let mut snapshots = Vec::new();
    for event in events {
        let host = history.chance.random_range(1..=3);
        eprintln!("seed {seed}: {event:?}, then requests to {}", node(host));
        cause(event, &members, host);
        runtime.block_on(async {
            let mut client = connect(&members.pki, &site.lab.address(host)).await.unwrap();
            let mut accepted = 0;
            for _ in 0..REQUESTS {
                let answer = tokio::time::timeout(Duration::from_secs(20), history.request(&mut client)).await;
                accepted += usize::from(matches!(answer, Ok(Ok(()))));
            }
            assert!(accepted > REQUESTS / 3, "only {accepted} requests succeeded");
        });
        snapshots.push(reference(&site));
        members.etcdctl(host, "put next revision");
    }
    super::compact(&members);
    for (revision, name) in snapshots {
        assert_same(&site.path(&name), &site.path(&rewind(&site, &format!("--before-revision {}", revision + 1))));
    }
}

/// Takes a snapshot where no rewind looks for a base. Returns its revision and its name.
fn reference(site: &Site) -> (i64, String) {
    let taken = super::json_of(site, "backup --to references");
    (taken["proof"]["revision"].as_i64().unwrap(), taken["backup"].as_str().unwrap().to_owned())
}
