//! Clients that write to the cluster, and a record of their writes.

use super::schedule::HOSTS;
use crate::waiting::eventually;
use etcd_client::{Client, GetOptions, SortOrder, SortTarget};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

/// The timeout of a write. An election takes less.
const LIMIT: Duration = Duration::from_secs(2);

/// The pause between two writes to a member.
const PAUSE: Duration = Duration::from_millis(30);

/// All writes to one cluster, by key.
#[derive(Default)]
pub struct Ledger {
    entries: BTreeMap<String, Entry>,
    /// The times of the writes that were acknowledged in this round.
    acknowledged: Vec<Instant>,
    /// The last acknowledgement that each client got, and the number of that write.
    last: [Option<(Ack, usize)>; HOSTS],
    jumps: Vec<Jump>,
}

/// What a client learns from an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ack {
    pub cluster: u64,
    pub revision: i64,
}

/// Two successive writes of a client, of which the second went to another cluster or got no higher revision.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Jump {
    pub client: usize,
    pub from: Ack,
    pub to: Ack,
}

struct Entry {
    value: String,
    /// The number of writes before it.
    number: usize,
    ack: Option<Ack>,
    /// Whether an operation had to lose it.
    discarded: bool,
}

/// A key in a member's data.
#[derive(Clone, Debug)]
pub struct Found {
    pub value: String,
    pub created: i64,
    pub modified: i64,
}

impl Ledger {
    /// Starts a new round. The ledger keeps the writes of earlier rounds.
    pub fn start_round(&mut self) {
        self.acknowledged.clear();
        self.jumps.clear();
    }

    fn attempt(&mut self, key: &str, value: &str) {
        let entry = Entry { value: value.to_owned(), number: self.attempts(), ack: None, discarded: false };
        self.entries.insert(key.to_owned(), entry);
    }

    fn acknowledge(&mut self, client: usize, key: &str, ack: Ack, at: Instant) {
        let entry = self.entries.get_mut(key).unwrap();
        entry.ack = Some(ack);
        if let Some((from, _)) = self.last[client - 1].replace((ack, entry.number))
            && (from.cluster != ack.cluster || from.revision >= ack.revision)
        {
            self.jumps.push(Jump { client, from, to: ack });
        }
        self.acknowledged.push(at);
    }

    /// The number of all writes so far, acknowledged or not.
    pub fn attempts(&self) -> usize {
        self.entries.len()
    }

    /// Whether a client has succeeded with a write that came after so many `attempts`.
    fn has_written(&self, client: usize, attempts: usize) -> bool {
        self.last[client - 1].is_some_and(|(_, number)| number >= attempts)
    }

    /// The cluster that acknowledged the first client's last write.
    pub fn cluster(&self) -> u64 {
        self.last[0].unwrap().0.cluster
    }

    /// The jumps of this round.
    pub fn jumps(&self) -> &[Jump] {
        &self.jumps
    }

    /// From now on, the writes that this cluster acknowledged after so many `attempts` must be gone. Returns their keys.
    pub fn discard(&mut self, cluster: u64, attempts: usize) -> Vec<String> {
        let mut keys = Vec::new();
        for (key, entry) in &mut self.entries {
            if entry.number >= attempts && entry.ack.is_some_and(|ack| ack.cluster == cluster) {
                entry.discarded = true;
                keys.push(key.clone());
            }
        }
        keys
    }

    /// These discarded keys must exist again.
    pub fn bring_back(&mut self, keys: &[String]) {
        for key in keys {
            self.entries.get_mut(key).unwrap().discarded = false;
        }
    }

    /// The number of writes that were acknowledged in this round.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// When the first write of this round was acknowledged.
    pub fn first(&self) -> Option<Instant> {
        self.acknowledged.iter().min().copied()
    }

    /// The gaps between acknowledged writes: the start and the length of each.
    pub fn gaps(&self, end: Instant) -> Vec<(Instant, Duration)> {
        let mut all = self.acknowledged.clone();
        all.push(end);
        all.sort_unstable();
        all.windows(2).map(|pair| (pair[0], pair[1] - pair[0])).collect()
    }

    /// The keys of acknowledged writes that are missing.
    pub fn lost(&self, there: &BTreeMap<String, Found>) -> Vec<String> {
        let acknowledged = self.entries.iter().filter(|(_, entry)| entry.ack.is_some() && !entry.discarded);
        acknowledged.filter(|(key, _)| !there.contains_key(*key)).map(|(key, _)| key.clone()).collect()
    }

    /// Keys that no client wrote, that must be gone, or that have a wrong value or revision.
    pub fn wrong(&self, there: &BTreeMap<String, Found>) -> Vec<String> {
        let mut wrong = Vec::new();
        for (key, found) in there {
            let why = match self.entries.get(key) {
                None => Some("nobody wrote it"),
                Some(entry) if entry.discarded => Some("it must be gone"),
                Some(entry) if entry.value != found.value => Some("another value"),
                Some(_) if found.created != found.modified => Some("written twice"),
                Some(entry) if entry.ack.is_some_and(|ack| ack.revision != found.modified) => {
                    Some("acknowledged at another revision")
                }
                Some(_) => None,
            };
            wrong.extend(why.map(|why| format!("{key}: {why}: {found:?}")));
        }
        wrong
    }
}

/// The addresses of the members, and the folder with the client's certificate.
#[derive(Clone)]
pub struct Access {
    pub addresses: [String; HOSTS],
    pub pki: PathBuf,
}

impl Access {
    /// Reads the certificates each time, because a first deploy creates them while the clients already run.
    async fn connect(&self, member: usize) -> Option<Client> {
        crate::writer::connect(&self.pki, &self.addresses[member - 1]).await
    }

    /// All keys of the ledger. With `own`, the member returns its local data without asking the others.
    async fn read(&self, member: usize, own: bool) -> Result<BTreeMap<String, Found>, String> {
        let mut client = self.connect(member).await.ok_or("no connection")?;
        let mut there = BTreeMap::new();
        let mut from = b"soak/".to_vec();
        loop {
            let mut options = GetOptions::new()
                .with_range(b"soak0".to_vec())
                .with_limit(5000)
                .with_sort(SortTarget::Key, SortOrder::Ascend);
            if own {
                options = options.with_serializable();
            }
            let read = client.get(from.clone(), Some(options)).await.map_err(|error| error.to_string())?;
            for one in read.kvs() {
                let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                let (created, modified) = (one.create_revision(), one.mod_revision());
                there.insert(text(one.key()), Found { value: text(one.value()), created, modified });
            }
            let Some(last) = read.kvs().last().filter(|_| read.more()) else { return Ok(there) };
            from = [last.key(), &[0]].concat();
        }
    }
}

/// One writer for each member.
pub struct Writers {
    runtime: Runtime,
    ledger: Arc<Mutex<Ledger>>,
    access: Access,
    stop: Arc<AtomicBool>,
    writing: Vec<JoinHandle<()>>,
}

impl Writers {
    pub fn begin(access: Access, ledger: Arc<Mutex<Ledger>>, round: usize) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        ledger.lock().unwrap().start_round();
        let write = |member| runtime.spawn(write(access.clone(), ledger.clone(), stop.clone(), round, member));
        let writing = (1..=HOSTS).map(write).collect();
        Self { ledger, access, stop, writing, runtime }
    }

    /// Waits until each of these members has acknowledged a write that begins after this call.
    #[track_caller]
    pub fn wait_for(&self, members: &[usize]) {
        let attempts = self.ledger.lock().unwrap().attempts();
        eventually("the members acknowledge writes", Duration::from_secs(60), || {
            members.iter().all(|member| self.ledger.lock().unwrap().has_written(*member, attempts))
        });
    }

    /// Stops the writers, and returns the time.
    pub fn stop(&mut self) -> Instant {
        self.stop.store(true, Ordering::Relaxed);
        for writing in self.writing.drain(..) {
            self.runtime.block_on(writing).unwrap();
        }
        Instant::now()
    }

    /// Reads all keys through every member, and from its local data. Returns the lost and the wrong ones.
    pub fn audit(&self) -> Result<(BTreeSet<String>, BTreeSet<String>), String> {
        let ledger = self.ledger.lock().unwrap();
        let (mut lost, mut wrong) = (BTreeSet::new(), BTreeSet::new());
        for member in 1..=HOSTS {
            // The first read waits until the member's local data is up to date.
            for own in [false, true] {
                let reading = async {
                    let reading = self.access.read(member, own);
                    tokio::time::timeout(Duration::from_secs(20), reading).await.map_err(|_| "no answer".to_owned())?
                };
                let there = self.runtime.block_on(reading);
                let there = there.map_err(|error| format!("node{member:02} cannot be read: {error}"))?;
                lost.extend(ledger.lost(&there));
                wrong.extend(ledger.wrong(&there));
            }
        }
        Ok((lost, wrong))
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Each write has its own key, so no key is written twice.
async fn write(access: Access, ledger: Arc<Mutex<Ledger>>, stop: Arc<AtomicBool>, round: usize, member: usize) {
    let mut client = None;
    // A round may start its writers several times.
    let mut count = ledger.lock().unwrap().attempts();
    while !stop.load(Ordering::Relaxed) {
        if client.is_none() {
            client = access.connect(member).await;
        }
        if let Some(connected) = &mut client {
            count += 1;
            let (key, value) = (format!("soak/{round:05}/{member}/{count:07}"), format!("{round} {member} {count}"));
            ledger.lock().unwrap().attempt(&key, &value);
            match tokio::time::timeout(LIMIT, connected.put(key.clone(), value, None)).await {
                Ok(Ok(put)) => {
                    let (cluster, revision) = put.header().map_or((0, 0), |one| (one.cluster_id(), one.revision()));
                    ledger.lock().unwrap().acknowledge(member, &key, Ack { cluster, revision }, Instant::now());
                }
                Ok(Err(_)) | Err(_) => client = None,
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

pub fn lost_duplicate_and_changed_writes_are_found() {
    let mut ledger = Ledger::default();
    let start = Instant::now();
    let at = |second: u64| start + Duration::from_secs(second);
    for (key, revision) in [("a", Some(2)), ("b", None), ("c", Some(4)), ("d", None)] {
        ledger.attempt(key, &format!("value of {key}"));
        if let Some(revision) = revision {
            ledger.acknowledge(1, key, Ack { cluster: 1, revision }, at(revision.unsigned_abs()));
        }
    }
    let found = |value: &str, created, modified| Found { value: format!("value of {value}"), created, modified };
    // A write that was not acknowledged may still exist.
    let right = BTreeMap::from([("a", found("a", 2, 2)), ("b", found("b", 3, 3)), ("c", found("c", 4, 4))]);
    let there = |change: Option<(&'static str, Option<Found>)>| {
        let mut there = right.clone();
        match change {
            Some((key, Some(found))) => drop(there.insert(key, found)),
            Some((key, None)) => drop(there.remove(key)),
            None => {}
        }
        let there = there.into_iter().map(|(key, found)| (key.to_owned(), found)).collect();
        (ledger.lost(&there).concat(), ledger.wrong(&there).concat())
    };
    assert_eq!(there(None), (String::new(), String::new()));
    assert_eq!(there(Some(("b", None))), (String::new(), String::new()));
    assert_eq!(there(Some(("c", None))), ("c".to_owned(), String::new()));
    for (key, found, why) in [
        ("a", found("b", 2, 2), "a: another value"),
        ("a", found("a", 2, 7), "a: written twice"),
        ("b", found("b", 3, 7), "b: written twice"),
        ("a", found("a", 7, 7), "a: acknowledged at another revision"),
        ("e", found("e", 8, 8), "e: nobody wrote it"),
    ] {
        let (lost, wrong) = there(Some((key, Some(found))));
        assert!(lost.is_empty() && wrong.starts_with(why), "{why}: {lost} {wrong}");
    }
    assert_eq!(ledger.gaps(at(9)), [(at(2), Duration::from_secs(2)), (at(4), Duration::from_secs(5))]);
    assert_eq!((ledger.first(), ledger.acknowledged()), (Some(at(2)), 2));
    ledger.start_round();
    assert_eq!((ledger.first(), ledger.acknowledged()), (None, 0));
    assert_eq!(ledger.gaps(at(9)), []);
    // The keys of earlier rounds still count.
    assert_eq!(ledger.lost(&BTreeMap::new()), ["a", "c"]);
}

pub fn discarded_writes_must_be_gone_and_jumps_are_noted() {
    let mut ledger = Ledger::default();
    let mut all = BTreeMap::new();
    // The second client's revisions are not compared with those of the first.
    for (key, client, cluster, revision) in
        [("a", 1, 7, 3), ("b", 2, 7, 2), ("c", 1, 7, 4), ("d", 1, 8, 9), ("e", 1, 8, 5)]
    {
        ledger.attempt(key, "");
        ledger.acknowledge(client, key, Ack { cluster, revision }, Instant::now());
        all.insert(key.to_owned(), Found { value: String::new(), created: revision, modified: revision });
    }
    let jumps: Vec<_> = ledger.jumps().iter().map(|jump| (jump.from.revision, jump.to.revision)).collect();
    assert_eq!(jumps, [(4, 9), (9, 5)]);
    assert!(ledger.has_written(2, 1) && !ledger.has_written(2, 2) && !ledger.has_written(3, 0));
    let discarded = ledger.discard(7, 2);
    assert_eq!(ledger.lost(&BTreeMap::new()), ["a", "b", "d", "e"]);
    assert!(matches!(&ledger.wrong(&all)[..], [only] if only.starts_with("c: it must be gone")));
    ledger.bring_back(&discarded);
    assert_eq!((ledger.lost(&BTreeMap::new()).len(), ledger.wrong(&all).len()), (5, 0));
}
