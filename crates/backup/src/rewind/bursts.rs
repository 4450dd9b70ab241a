//! Groups deleted keys into events. A script deletes key by key, and so does Kubernetes with a namespace.

use super::cuts::{self, cuts, folder};
use super::logs::Search;
use super::queues::{Lifetime, find_queue_folders};
use crate::keys::MADE;
use model::kubernetes::{DEFINITIONS, Object, Registry};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};

/// A burst ends after so many revisions, or seconds, without a deletion.
const GAP: (i64, i64) = (100, 10);
/// A request that deletes so many keys does not continue single deletions, and continues its like only within `BULK_GAP` revisions.
const BULK: u64 = 10;
const BULK_GAP: i64 = 3;
/// So many of the largest events are kept, and so many of the newest.
const KEPT: usize = 100;
/// A burst that never ends is cut into events whenever it has so many requests.
const MAX_REQUESTS: usize = 20_000;
const SAMPLES: usize = 3;

/// What caused a deletion.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Actor {
    #[default]
    Unknown,
    User(String),
    /// A lease that expired or was revoked.
    Lease,
}

/// What is known of the entry behind a revision. Times are seconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    pub actor: Actor,
    pub after: Option<i64>,
    pub before: Option<i64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deletion {
    /// Its first and its last revision. In Kubernetes, it begins with the write that marks an object as deleted.
    pub first: i64,
    pub last: i64,
    pub keys: u64,
    /// The revisions at which the keys were deleted, each with a time by which that had happened.
    pub revisions: Vec<(i64, Option<i64>)>,
    /// Whether it begins with the deletion mark of a namespace or a definition.
    pub is_cascade: bool,
    /// Its first keys.
    pub samples: Vec<Vec<u8>>,
    /// Whether it has only kinds that Kubernetes deletes all the time, such as pods.
    pub is_churn: bool,
    /// The folder of its keys, if clients have created and deleted them in turn.
    pub queue: Option<Vec<u8>>,
    /// What all keys begin with.
    pub prefix: Vec<u8>,
    /// The namespace of Kubernetes that has all keys.
    pub namespace: Option<String>,
    /// The definition of custom resources with which all keys were deleted.
    pub definition: Option<String>,
    pub actor: Actor,
    /// The times between which the keys were deleted, in seconds since the epoch.
    pub after: Option<i64>,
    pub before: Option<i64>,
}

impl Deletion {
    /// An earlier part of it could be so many revisions before its first one.
    pub(crate) fn gap(&self) -> i64 {
        if self.keys >= BULK * self.revisions.len() as u64 { BULK_GAP } else { GAP.0 }
    }

    /// Whether one script can have made both: they have one actor and one place, and few revisions between them.
    pub(crate) fn is_near(&self, other: &Self, joins_folders: bool) -> bool {
        let is_close = self.first - other.last <= GAP.0 && other.first - self.last <= GAP.0;
        is_close
            && self.actor == other.actor
            && self.namespace == other.namespace
            && (joins_folders || first_part(&self.prefix) == first_part(&other.prefix))
    }

    fn add(&mut self, later: &Self) {
        self.prefix.truncate(self.prefix.iter().zip(&later.prefix).take_while(|(own, other)| own == other).count());
        self.namespace.take_if(|own| Some(&*own) != later.namespace.as_ref());
        self.definition.take_if(|own| Some(&*own) != later.definition.as_ref());
        if self.actor != later.actor {
            self.actor = Actor::Unknown;
        }
        self.revisions.extend(later.revisions.iter().filter(|(revision, _)| *revision > self.last));
        self.samples.extend(later.samples.iter().take(SAMPLES - self.samples.len()).cloned());
        self.is_churn &= later.is_churn;
        (self.first, self.last) = (self.first.min(later.first), later.last);
        (self.keys, self.before) = (self.keys + later.keys, later.before);
    }
}

/// Where a request deletes keys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Namespace(String),
    /// The kinds without a namespace that Kubernetes deletes all the time. They would make an older deletion look like the newest.
    Churn,
    /// Anywhere else below the user's prefix.
    Prefix,
    TopFolder(Vec<u8>),
}

/// The deletions that can belong together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    /// Those of a namespace or a definition that was marked as deleted at this revision, however long they take.
    Terminating(i64),
    /// Those in one place by one actor, and the gap in revisions that ends them.
    Near(Place, Actor, i64),
}

impl Scope {
    fn has_ended(&self, burst: &Deletion, next: &Deletion) -> bool {
        let is_late = burst.before.zip(next.after).is_some_and(|(before, after)| after - before > GAP.1);
        matches!(self, Self::Near(.., gap) if is_late || next.last - burst.last > *gap)
    }
}

/// The last write of a key.
#[derive(Clone, Copy)]
struct Write {
    revision: i64,
    /// The revision at which the key was created.
    created: i64,
    follows_deletion: bool,
}

/// The requests of a burst, and the writes between them of the keys that they delete.
#[derive(Default)]
struct Burst {
    requests: Vec<Deletion>,
    /// By the revision of the request.
    writes: BTreeMap<i64, Vec<Write>>,
}

impl Burst {
    /// Removes the requests that belong to queues, and returns one event for each queue.
    fn take_queues(&mut self, registry: &Registry) -> Vec<Deletion> {
        let has_one_plain_key = |request: &Deletion| request.keys == 1 && registry.read(&request.prefix).is_none();
        let lifetimes = self.requests.iter().filter(|request| has_one_plain_key(request)).map(|request| {
            let write = self.writes.get(&request.last).and_then(|writes| writes.first());
            Lifetime { key: &request.prefix, created: write.map(|write| write.created), deleted: request.last }
        });
        let folders = find_queue_folders(lifetimes);
        let is_in_queue =
            |request: &mut Deletion| has_one_plain_key(request) && folders.contains(folder(&request.prefix));
        let mut queues: BTreeMap<Vec<u8>, Deletion> = BTreeMap::new();
        for request in self.requests.extract_if(.., is_in_queue) {
            self.writes.remove(&request.last);
            queues.entry(folder(&request.prefix).to_vec()).and_modify(|event| event.add(&request)).or_insert(request);
        }
        queues.into_iter().map(|(folder, event)| Deletion { queue: Some(folder), ..event }).collect()
    }

    /// The queues come first.
    fn into_events(mut self, scope: &Scope, registry: &Registry) -> Vec<Deletion> {
        let mut events = self.take_queues(registry);
        events.extend(self.cut_into_events(scope, registry));
        events
    }

    fn cut_into_events(self, scope: &Scope, registry: &Registry) -> Vec<Deletion> {
        let mut requests: Vec<_> = self
            .requests
            .iter()
            .map(|one| cuts::Request {
                revision: one.last,
                prefix: &one.prefix,
                has_one_key: one.keys == 1,
                follows_write: false,
                follows_return: false,
            })
            .collect();
        for write in self.writes.into_values().flatten() {
            let at = requests.partition_point(|request| request.revision <= write.revision);
            if let Some(next) = requests.get_mut(at) {
                next.follows_write = true;
                next.follows_return |= write.follows_deletion;
            }
        }
        let is_kubernetes = self.requests.iter().flat_map(|one| &one.samples).any(|key| registry.read(key).is_some());
        let cuts = cuts(&requests, is_kubernetes);
        let mut events: Vec<Deletion> = Vec::new();
        for (request, is_cut) in self.requests.into_iter().zip(cuts) {
            match events.last_mut() {
                Some(event) if !is_cut || matches!(scope, Scope::Terminating(_)) => event.add(&request),
                _ => events.push(request),
            }
        }
        events
    }
}

/// `/config/` for `/config/app/size`.
pub(super) fn first_part(key: &[u8]) -> &[u8] {
    &key[..key.iter().skip(1).position(|byte| *byte == b'/').map_or(0, |at| at + 2)]
}

/// Whether Kubernetes changes and deletes objects of this kind all the time.
pub(crate) fn is_churn(kind: &str) -> bool {
    MADE.contains(&kind) || ["events", "leases", "masterleases", "ipaddresses"].contains(&kind)
}

/// Whether this write of a key marks an object of Kubernetes as deleted.
pub(crate) fn is_mark(registry: &Registry, key: &[u8], value: &[u8]) -> bool {
    registry.read(key).is_some() && Object::is_deleted(value)
}

#[derive(Default)]
pub(crate) struct Bursts {
    registry: Registry,
    keeps_all: bool,
    joins_folders: bool,
    /// The revision at which each object was marked as deleted.
    marked: BTreeMap<Vec<u8>, i64>,
    /// The API groups of the definitions that were deleted.
    ended_groups: BTreeSet<String>,
    /// The deletions of the newest revision, and when their namespace or definition was marked.
    request: Option<(Deletion, Option<i64>)>,
    /// The last writes of its keys.
    request_writes: Vec<Write>,
    /// What has happened to keys while a burst was open, by their hashes. `None` is a deletion.
    writes: HashMap<u64, Option<Write>>,
    hasher: RandomState,
    open: BTreeMap<Scope, Burst>,
    ended: Vec<Deletion>,
}

impl Bursts {
    pub fn new(registry: Registry, search: &Search) -> Self {
        Self { registry, keeps_all: search.keeps_all_events, joins_folders: search.joins_folders, ..Self::default() }
    }

    /// `created` is the revision at which the key was created.
    pub fn put(&mut self, revision: i64, created: i64, key: &[u8], is_mark: bool) {
        if is_mark {
            self.marked.entry(key.to_vec()).or_insert(revision);
            return;
        }
        self.marked.remove(key);
        if self.request.as_ref().is_some_and(|(request, _)| revision - request.last <= GAP.0) {
            let last = self.writes.entry(self.hasher.hash_one(key)).or_insert(Some(Write {
                revision,
                created,
                follows_deletion: false,
            }));
            *last = Some(Write { revision, created, follows_deletion: last.is_none() });
        } else if !self.writes.is_empty() {
            self.writes = HashMap::new();
        }
    }

    /// A key that is not selected counts for no event.
    pub fn delete(&mut self, revision: i64, key: &[u8], origin: Origin, is_selected: bool) {
        let (Origin { actor, after, before }, namespace) =
            (origin, self.registry.read(key).and_then(|key| key.namespace));
        let terminating =
            namespace.and_then(|name| self.marked.get(&self.registry.key_of("namespaces", name)).copied());
        let definition = self.registry.read(key).and_then(|key| key.definition());
        let marked = definition.as_ref().and_then(|name| self.marked.get(&self.registry.key_of(DEFINITIONS, name)));
        let (terminating, definition) = match marked {
            Some(&since) if terminating.is_none_or(|namespace| since < namespace) => (Some(since), definition),
            _ => (terminating, None),
        };
        let first = terminating.or(self.marked.remove(key)).unwrap_or(revision);
        let (prefix, namespace) = (key.to_vec(), namespace.map(str::to_owned));
        if let Some((_, group)) = definition.as_ref().and_then(|name| name.split_once('.')) {
            self.ended_groups.insert(group.to_owned());
        }
        if !is_selected {
            return;
        }
        let is_churn = self.registry.read(key).is_some_and(|key| is_churn(key.kind)) || self.registers_ended_group(key);
        let (revisions, samples) = (vec![(revision, before)], vec![key.to_vec()]);
        let one = Deletion {
            first,
            last: revision,
            keys: 1,
            revisions,
            samples,
            is_churn,
            queue: None,
            is_cascade: terminating.is_some(),
            prefix,
            namespace,
            definition,
            actor,
            after,
            before,
        };
        match &mut self.request {
            Some((request, _)) if request.last == revision => request.add(&one),
            _ => {
                self.end_request();
                self.request = Some((one, terminating));
            }
        }
        if !is_churn {
            self.request_writes.extend(self.writes.insert(self.hasher.hash_one(key), None).flatten());
        }
    }

    /// The API server keeps an APIService `VERSION.GROUP` for as long as that group has a definition.
    fn registers_ended_group(&self, key: &[u8]) -> bool {
        let services = self.registry.key_of("apiregistration.k8s.io/apiservices", "");
        let name = key.strip_prefix(&*services).and_then(|name| str::from_utf8(name).ok());
        name.and_then(|name| name.split_once('.')).is_some_and(|(_, group)| self.ended_groups.contains(group))
    }

    fn place_of(&self, request: &Deletion) -> Place {
        match &request.namespace {
            Some(name) => Place::Namespace(name.clone()),
            None if request.is_churn => Place::Churn,
            None if self.joins_folders => Place::Prefix,
            None => Place::TopFolder(first_part(&request.prefix).to_vec()),
        }
    }

    fn end_request(&mut self) {
        let Some((request, terminating)) = self.request.take() else { return };
        let gap = if request.keys >= BULK { BULK_GAP } else { GAP.0 };
        let scope = match (&request.namespace, terminating) {
            (_, Some(since)) if request.definition.is_some() => Scope::Terminating(since),
            (Some(_), Some(since)) if request.actor != Actor::Lease => Scope::Terminating(since),
            _ => Scope::Near(self.place_of(&request), request.actor.clone(), gap),
        };
        let has_ended =
            |scope: &Scope, burst: &mut Burst| burst.requests.last().is_none_or(|last| scope.has_ended(last, &request));
        for (scope, burst) in self.open.extract_if(.., has_ended) {
            self.ended.extend(burst.into_events(&scope, &self.registry));
        }
        let burst = self.open.entry(scope.clone()).or_default();
        if burst.requests.len() >= MAX_REQUESTS {
            self.ended.extend(std::mem::take(burst).into_events(&scope, &self.registry));
            burst.requests.extend(self.ended.pop_if(|event| event.queue.is_none()));
        }
        burst.writes.insert(request.last, std::mem::take(&mut self.request_writes));
        burst.requests.push(request);
        if self.ended.len() > 10 * KEPT && !self.keeps_all {
            self.keep_largest_and_newest();
        }
    }

    /// Leases end all the time, so their keys come last.
    fn keep_largest_and_newest(&mut self) {
        let by_size = |burst: &Deletion| (burst.actor == Actor::Lease, Reverse((burst.keys, burst.last)));
        self.ended.sort_by_key(by_size);
        if let Some(smaller) = self.ended.get_mut(KEPT..) {
            smaller.sort_by_key(|burst| (burst.actor == Actor::Lease || burst.is_churn, Reverse(burst.last)));
        }
        self.ended.truncate(2 * KEPT);
        self.ended.sort_by_key(by_size);
    }

    /// The largest first, unless all are kept.
    pub fn finish(mut self) -> Vec<Deletion> {
        self.end_request();
        for (scope, burst) in std::mem::take(&mut self.open) {
            self.ended.extend(burst.into_events(&scope, &self.registry));
        }
        if !self.keeps_all {
            self.keep_largest_and_newest();
        }
        self.ended
    }
}

#[cfg(test)]
mod tests;
