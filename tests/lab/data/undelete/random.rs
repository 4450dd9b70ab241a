//! Mixes writes, routine deletions, one accident and compactions, and compares the keys after `undelete` with a ledger.
//! Each seed also has a loop over several folders, with pauses and expiring leases, after which the printed commands are followed.
//! `ETCD_HA_UNDELETE_SEEDS=FIRST..END` chooses other histories.

use super::{find_advice, follow_advice};
use crate::site::Site;
use crate::waiting::eventually;
use crate::writer::connect;
use etcd_client::{Client, DeleteOptions, GetOptions, PutOptions};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::runtime::Runtime;

type Ledger = BTreeMap<String, String>;

struct History {
    client: Client,
    chance: StdRng,
    prefix: String,
    ledger: Ledger,
}

impl History {
    async fn put(&mut self, key: String) {
        let value = self.chance.random::<u32>().to_string();
        self.client.put(&*key, &*value, None).await.unwrap();
        self.ledger.insert(key, value);
    }

    async fn delete(&mut self, key: &str) -> String {
        self.client.delete(key, None).await.unwrap();
        self.ledger.remove(key).unwrap()
    }

    fn keys_in(&self, folder: &str) -> Vec<String> {
        self.ledger.keys().filter(|key| key.starts_with(&format!("{}{folder}", self.prefix))).cloned().collect()
    }

    async fn write_in(&mut self, folder: &str) {
        let number = self.chance.random_range(0..40);
        self.put(format!("{}{folder}{number}", self.prefix)).await;
    }

    /// A queue is used, or the history is compacted.
    async fn background(&mut self, compacts: bool) {
        let revision = self.client.put("/queue/job", "", None).await.unwrap().header().unwrap().revision();
        if self.chance.random_bool(0.5) {
            self.client.delete("/queue/job", None).await.unwrap();
        }
        if compacts {
            self.client.compact(revision, None).await.unwrap();
        }
    }

    async fn routine(&mut self) {
        for _ in 0..self.chance.random_range(20..120) {
            match self.chance.random_range(0..30) {
                0 => self.background(true).await,
                1..4 => {
                    if let Some(key) = self.keys_in("").into_iter().choose(&mut self.chance) {
                        self.delete(&key).await;
                    }
                }
                4..10 => self.background(false).await,
                10..15 => self.write_in("tokens/").await,
                _ => self.write_in("settings/").await,
            }
        }
        // Without times, only other requests set a deletion apart from the accident.
        for _ in 0..self.chance.random_range(10..30) {
            self.write_in("settings/").await;
        }
    }

    /// Returns the keys with their last values.
    async fn accident(&mut self) -> Ledger {
        let (keys, mut lost) = (self.keys_in("settings/"), Ledger::new());
        if self.chance.random_bool(0.3) {
            self.client
                .delete(format!("{}settings/", self.prefix), Some(DeleteOptions::new().with_prefix()))
                .await
                .unwrap();
            return keys.iter().map(|key| self.ledger.remove_entry(key).unwrap()).collect();
        }
        for (index, key) in keys.iter().enumerate() {
            match self.chance.random_range(0..40) {
                0 => self.background(true).await,
                1..8 => self.background(false).await,
                8..14 => {
                    let later = self.chance.random_range(index..keys.len());
                    self.put(keys[later].clone()).await;
                }
                _ => {}
            }
            lost.insert(key.clone(), self.delete(key).await);
        }
        lost
    }

    /// Returns whether clients have left all lost keys alone.
    async fn play(&mut self) -> bool {
        self.routine().await;
        let mut lost = self.accident().await;
        if self.chance.random_bool(0.3) {
            self.write_in("settings/").await;
        }
        let compacts = self.chance.random_bool(0.4);
        self.background(compacts).await;
        let all = lost.len();
        lost.retain(|key, _| !self.ledger.contains_key(key));
        let is_whole = lost.len() == all;
        self.ledger.extend(lost);
        is_whole
    }

    /// Deletes several top-level folders, with pauses. The ledger keeps the keys, since all have to come back.
    async fn lose_folders(&mut self) {
        let folders: Vec<_> = (0..self.chance.random_range(2..6)).map(|number| format!("{number}/")).collect();
        for folder in &folders {
            for _ in 0..self.chance.random_range(1..25) {
                self.write_in(folder).await;
            }
        }
        for folder in &folders {
            if self.chance.random_bool(0.3) {
                let options = DeleteOptions::new().with_prefix();
                self.client.delete(format!("{}{folder}", self.prefix), Some(options)).await.unwrap();
                self.maybe_pause(0.5).await;
                continue;
            }
            for key in self.keys_in(folder) {
                self.client.delete(key, None).await.unwrap();
                self.maybe_pause(0.05).await;
            }
        }
    }

    async fn maybe_pause(&mut self, probability: f64) {
        if self.chance.random_bool(probability) {
            for _ in 0..self.chance.random_range(1..120) {
                self.background(false).await;
            }
        }
    }

    /// Writes keys with leases that expire as soon as etcd allows, and returns those keys.
    async fn start_sessions(&mut self) -> Ledger {
        let mut sessions = Ledger::new();
        for number in 0..self.chance.random_range(0..4) {
            let key = format!("{}sessions/{number}", self.prefix);
            let lease = self.client.lease_grant(1, None).await.unwrap().id();
            self.client.put(&*key, "alive", Some(PutOptions::new().with_lease(lease))).await.unwrap();
            sessions.insert(key, "alive".to_owned());
        }
        sessions
    }

    async fn in_cluster(&mut self) -> Ledger {
        let all = self.client.get(&*self.prefix, Some(GetOptions::new().with_prefix())).await.unwrap();
        all.kvs().iter().map(|one| (one.key_str().unwrap().to_owned(), one.value_str().unwrap().to_owned())).collect()
    }
}

fn undo_a_loop_by_the_printed_commands(site: &Site, runtime: &Runtime, mut history: History) {
    let sessions = runtime.block_on(history.start_sessions());
    runtime.block_on(history.lose_folders());
    eventually("the leases have expired", Duration::from_secs(60), || {
        runtime.block_on(history.in_cluster()).is_empty()
    });
    let compacts = history.chance.random_bool(0.25);
    runtime.block_on(history.background(compacts));

    let mut ran = site.run(&format!("undelete {} --yes", history.prefix)).exits(0);
    let absent = history.ledger.len() - runtime.block_on(history.in_cluster()).len();
    if absent > 0 {
        ran = ran.says(&[&format!("still absent: {absent} key")]);
        ran = follow_advice(site, &ran, "ordinary").exits(0);
    }
    assert_eq!(runtime.block_on(history.in_cluster()), history.ledger, "{}", ran.report());
    if !sessions.is_empty() {
        ran = follow_advice(site, &ran, "expired").exits(0);
        history.ledger.extend(sessions);
        assert_eq!(runtime.block_on(history.in_cluster()), history.ledger, "{}", ran.report());
    }
    assert_eq!(find_advice(&ran, "undelete"), None, "{}", ran.report());
}

pub fn the_keys_equal_a_ledger_after_a_random_history() {
    let site = super::one_member();
    let runtime = Runtime::new().unwrap();
    let client = runtime.block_on(connect(&site.path("lab.pki"), &site.lab.address(1))).unwrap();
    let seeds = std::env::var("ETCD_HA_UNDELETE_SEEDS").unwrap_or("0..24".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    let mut failed = Vec::new();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let (chance, prefix) = (StdRng::seed_from_u64(seed), format!("/app-{seed}/"));
        let mut history = History { client: client.clone(), chance, prefix, ledger: Ledger::new() };
        let is_whole = runtime.block_on(history.play());
        let ran = site.run(&format!("undelete {} --yes", history.prefix));
        let keys = runtime.block_on(history.in_cluster());
        let wrong: Vec<_> =
            keys.keys().chain(history.ledger.keys()).filter(|key| keys.get(*key) != history.ledger.get(*key)).collect();
        if !wrong.is_empty() || ran.code != Some(i32::from(!is_whole)) {
            eprintln!("seed {seed}: {wrong:?} differ from the ledger\n{}", ran.report());
            failed.push(seed);
        }
        let history = History { prefix: format!("/loop-{seed}-"), ledger: Ledger::new(), ..history };
        undo_a_loop_by_the_printed_commands(&site, &runtime, history);
    }
    assert!(failed.is_empty(), "seeds {failed:?}");
}
