//! Groups deleted keys into events. A script deletes key by key, and so does Kubernetes with a namespace.

use super::cuts::{self, cuts};
use crate::put_back::MADE;
use model::kubernetes::{DEFINITIONS, Object, Registry};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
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
    pub(crate) fn is_near(&self, other: &Self) -> bool {
        let is_close = self.first - other.last <= GAP.0 && other.first - self.last <= GAP.0;
        is_close
            && self.actor == other.actor
            && self.namespace == other.namespace
            && first_part(&self.prefix) == first_part(&other.prefix)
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

/// The deletions that can belong together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    /// Those of a namespace or a definition that was marked as deleted at this revision, however long they take.
    Terminating(i64),
    /// Those in one namespace or below one first part of a key, by one actor, and the gap in revisions that ends them.
    Near(Vec<u8>, Actor, i64),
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
    follows_deletion: bool,
}

/// The requests of a burst, and the writes between them of the keys that they delete.
#[derive(Default)]
struct Burst {
    requests: Vec<Deletion>,
    writes: Vec<Write>,
}

impl Burst {
    fn into_events(self, scope: &Scope, registry: &Registry) -> Vec<Deletion> {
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
        for write in self.writes {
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
pub(super) fn is_churn(kind: &str) -> bool {
    MADE.contains(&kind) || ["events", "leases"].contains(&kind)
}

/// Whether this write of a key marks an object of Kubernetes as deleted.
pub(crate) fn is_mark(registry: &Registry, key: &[u8], value: &[u8]) -> bool {
    registry.read(key).is_some() && Object::is_deleted(value)
}

#[derive(Default)]
pub(crate) struct Bursts {
    registry: Registry,
    keeps_all: bool,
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
    pub fn new(registry: Registry, keeps_all: bool) -> Self {
        Self { registry, keeps_all, ..Self::default() }
    }

    pub fn put(&mut self, revision: i64, key: &[u8], is_mark: bool) {
        if is_mark {
            self.marked.entry(key.to_vec()).or_insert(revision);
            return;
        }
        self.marked.remove(key);
        if self.request.as_ref().is_some_and(|(request, _)| revision - request.last <= GAP.0) {
            let last = self
                .writes
                .entry(self.hasher.hash_one(key))
                .or_insert(Some(Write { revision, follows_deletion: false }));
            *last = Some(Write { revision, follows_deletion: last.is_none() });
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

    fn end_request(&mut self) {
        let Some((request, terminating)) = self.request.take() else { return };
        let gap = if request.keys >= BULK { BULK_GAP } else { GAP.0 };
        let scope = match (&request.namespace, terminating) {
            (_, Some(since)) if request.definition.is_some() => Scope::Terminating(since),
            (Some(_), Some(since)) if request.actor != Actor::Lease => Scope::Terminating(since),
            (Some(name), _) => Scope::Near(name.clone().into(), request.actor.clone(), gap),
            (None, _) => Scope::Near(first_part(&request.prefix).to_vec(), request.actor.clone(), gap),
        };
        let has_ended =
            |scope: &Scope, burst: &mut Burst| burst.requests.last().is_none_or(|last| scope.has_ended(last, &request));
        for (scope, burst) in self.open.extract_if(.., has_ended) {
            self.ended.extend(burst.into_events(&scope, &self.registry));
        }
        let burst = self.open.entry(scope.clone()).or_default();
        if burst.requests.len() >= MAX_REQUESTS {
            self.ended.extend(std::mem::take(burst).into_events(&scope, &self.registry));
            burst.requests.extend(self.ended.pop());
        }
        burst.requests.push(request);
        burst.writes.append(&mut self.request_writes);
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
mod tests {
    use super::*;

    /// Each change is `REVISION KEY`, and then `put`, `marked`, `lease`, a user, `xCOUNT` or `@TIME`.
    fn events(changes: &str) -> String {
        let mut bursts = Bursts::default();
        for change in changes.split(", ") {
            let words: Vec<&str> = change.split(' ').chain([""]).collect();
            let (revision, key, more) = (words[0].parse().unwrap(), words[1].as_bytes(), words[2]);
            let number = |sign| more.strip_prefix(sign).map(|number: &str| number.parse::<i64>().unwrap());
            let actor = match more {
                "marked" | "put" => {
                    bursts.put(revision, key, more == "marked");
                    continue;
                }
                "lease" => Actor::Lease,
                "app" => Actor::User(more.to_owned()),
                _ => Actor::Unknown,
            };
            let origin = Origin { actor, after: number('@'), before: number('@') };
            (0..number('x').unwrap_or(1)).for_each(|_| bursts.delete(revision, key, origin.clone(), true));
        }
        let text = |one: Deletion| {
            let place = one.definition.or(one.namespace).unwrap_or(String::from_utf8(one.prefix).unwrap());
            format!("{}-{} {} {place}", one.first, one.last, one.keys)
        };
        bursts.finish().into_iter().map(text).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn deletions_that_belong_together_are_one_event() {
        for (what, changes, want) in [
            ("a script", "5 /a/1, 6 /b/1, 30 /a/2", "5-30 2 /a/, 6-6 1 /b/1"),
            (
                "a deletion on purpose, new values, the accident",
                "5 /c/token, 6 /c/s/1 put, 7 /c/s/2 put, 8 /c/s/1, 9 /c/s/2",
                "8-9 2 /c/s/, 5-5 1 /c/token",
            ),
            ("the same in one folder", "5 /c/0, 6 /c/3 put, 7 /c/1, 8 /c/2, 9 /c/3", "7-9 3 /c/, 5-5 1 /c/0"),
            ("a pause before the accident", "5 /c/0, 30 /c/1, 31 /c/2, 32 /c/3", "30-32 3 /c/, 5-5 1 /c/0"),
            ("a pause after it", "5 /c/1, 6 /c/2, 7 /c/3, 30 /c/0", "5-7 3 /c/, 30-30 1 /c/0"),
            ("a pause within it", "5 /c/1, 6 /c/2, 7 /c/3, 30 /c/4, 31 /c/5, 32 /c/6", "5-32 6 /c/"),
            ("a write within it", "5 /c/1, 6 /c/2, 7 /c/4 put, 8 /c/3, 9 /c/4", "5-9 4 /c/"),
            ("a write after its first key", "5 /c/1, 6 /c/4 put, 7 /c/2, 8 /c/3, 9 /c/4, 10 /c/5", "5-10 5 /c/"),
            ("a write before its last key", "5 /c/1, 6 /c/2, 7 /c/3, 8 /c/4, 9 /c/5 put, 10 /c/5", "5-10 5 /c/"),
            ("a script over folders", "5 /c/a/1, 7 /c/b/1, 9 /c/c/1, 11 /c/d/1", "5-11 4 /c/"),
            (
                "the same accident twice",
                "5 /c/1, 6 /c/2, 7 /c/1 put, 7 /c/2 put, 8 /c/1, 9 /c/2",
                "8-9 2 /c/, 5-6 2 /c/",
            ),
            ("a small prefix after a single key", "5 /c/token, 6 /c/s/ x3", "6-6 3 /c/s/, 5-5 1 /c/token"),
            (
                "a deployment with its pods",
                "5 /registry/deployments/a/w, 6 /registry/pods/a/1 put, 40 /registry/pods/a/1, 41 /registry/pods/a/2",
                "5-41 3 a",
            ),
            (
                "pods, then new settings",
                "5 /registry/pods/a/1, 6 /registry/configmaps/a/1 put, 7 /registry/configmaps/a/1, 8 /registry/configmaps/a/2",
                "7-8 2 a, 5-5 1 a",
            ),
            ("many writes later", "5 /a/1, 500 /a/2", "500-500 1 /a/2, 5-5 1 /a/1"),
            ("an hour later", "5 /a/1 @0, 6 /a/2 @3600", "6-6 1 /a/2, 5-5 1 /a/1"),
            ("an accident in a queue", "5 /q/1, 6 /q/ x50, 7 /q/2", "6-6 50 /q/, 5-7 2 /q/"),
            ("several actors", "5 a app, 6 b lease, 7 c lease, 8 d", "8-8 1 d, 5-5 1 a, 6-7 2 "),
            ("a pod", "5 /registry/pods/a/b marked, 9 /registry/pods/a/b", "5-9 1 a"),
            (
                "a definition with objects in two namespaces",
                "5 /registry/apiextensions.k8s.io/customresourcedefinitions/things.x.io marked, 7 /registry/x.io/things/a/1, \
                 400 /registry/x.io/things/b/1, 401 /registry/apiextensions.k8s.io/customresourcedefinitions/things.x.io, \
                 405 /registry/x.io/things/a/2",
                "5-401 3 things.x.io, 405-405 1 a",
            ),
            ("two namespaces", "5 /registry/pods/a/b, 5 /registry/pods/c/d", "5-5 2 /registry/pods/"),
            (
                "a namespace, between other deletions in it",
                "3 /registry/pods/shop/a, 5 /registry/namespaces/shop marked, 400 /registry/pods/shop/b, \
                 401 /registry/namespaces/shop marked, 900 /registry/namespaces/shop, 905 /registry/pods/shop/c",
                "5-900 2 shop, 905-905 1 shop, 3-3 1 shop",
            ),
        ] {
            assert_eq!(events(changes), want, "{what}");
        }
    }
}
