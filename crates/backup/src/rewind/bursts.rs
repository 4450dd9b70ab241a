//! Groups deleted keys into events. A script deletes key by key, and so does Kubernetes with a namespace.

use model::kubernetes::{DEFINITIONS, Object, Registry};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A burst ends after so many revisions, or seconds, without a deletion.
const GAP: (i64, i64) = (100, 10);
/// A request that deletes so many keys does not continue single deletions, and continues its like only within `BULK_GAP` revisions.
const BULK: u64 = 10;
const BULK_GAP: i64 = 3;
/// So many of the largest events are kept.
const KEPT: usize = 100;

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
pub(super) struct Origin {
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
    fn add(&mut self, later: &Self) {
        self.prefix.truncate(self.prefix.iter().zip(&later.prefix).take_while(|(own, other)| own == other).count());
        self.namespace.take_if(|own| Some(&*own) != later.namespace.as_ref());
        self.definition.take_if(|own| Some(&*own) != later.definition.as_ref());
        if self.actor != later.actor {
            self.actor = Actor::Unknown;
        }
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

#[derive(Default)]
pub(super) struct Bursts {
    registry: Registry,
    /// The revision at which each object was marked as deleted.
    marked: BTreeMap<Vec<u8>, i64>,
    /// The deletions of the newest revision, and when their namespace or definition was marked.
    request: Option<(Deletion, Option<i64>)>,
    open: BTreeMap<Scope, Deletion>,
    ended: Vec<Deletion>,
}

impl Bursts {
    pub fn new(registry: Registry) -> Self {
        Self { registry, ..Self::default() }
    }

    pub fn put(&mut self, revision: i64, key: &[u8], value: &[u8]) {
        if self.registry.read(key).is_some() && Object::is_deleted(value) {
            self.marked.entry(key.to_vec()).or_insert(revision);
        } else {
            self.marked.remove(key);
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
        let one = Deletion { first, last: revision, keys: 1, prefix, namespace, definition, actor, after, before };
        match &mut self.request {
            _ if !is_selected => {}
            Some((request, _)) if request.last == revision => request.add(&one),
            _ => {
                self.end_request();
                self.request = Some((one, terminating));
            }
        }
    }

    fn end_request(&mut self) {
        let Some((request, terminating)) = self.request.take() else { return };
        let gap = if request.keys >= BULK { BULK_GAP } else { GAP.0 };
        let scope = match (&request.namespace, terminating) {
            (_, Some(since)) if request.definition.is_some() => Scope::Terminating(since),
            (Some(_), Some(since)) if request.actor != Actor::Lease => Scope::Terminating(since),
            (Some(name), _) => Scope::Near(name.clone().into(), request.actor.clone(), gap),
            (None, _) => {
                let length = request.prefix.iter().skip(1).position(|byte| *byte == b'/').map_or(0, |at| at + 2);
                Scope::Near(request.prefix[..length].to_vec(), request.actor.clone(), gap)
            }
        };
        self.ended
            .extend(self.open.extract_if(.., |scope, burst| scope.has_ended(burst, &request)).map(|(_, burst)| burst));
        self.open.entry(scope).and_modify(|burst| burst.add(&request)).or_insert(request);
        if self.ended.len() > 10 * KEPT {
            self.keep_largest();
        }
    }

    /// Leases end all the time, so their keys come last.
    fn keep_largest(&mut self) {
        self.ended.sort_by_key(|burst| (burst.actor == Actor::Lease, Reverse((burst.keys, burst.last))));
        self.ended.truncate(KEPT);
    }

    /// The largest first.
    pub fn finish(mut self) -> Vec<Deletion> {
        self.end_request();
        self.ended.extend(std::mem::take(&mut self.open).into_values());
        self.keep_largest();
        self.ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each change is `REVISION KEY`, and then `marked`, `lease`, a user, `xCOUNT` or `@TIME`.
    fn events(changes: &str) -> String {
        let mut bursts = Bursts::default();
        for change in changes.split(", ") {
            let words: Vec<&str> = change.split(' ').chain([""]).collect();
            let (revision, key, more) = (words[0].parse().unwrap(), words[1].as_bytes(), words[2]);
            let number = |sign| more.strip_prefix(sign).map(|number: &str| number.parse::<i64>().unwrap());
            let actor = match more {
                "marked" => {
                    bursts.put(revision, key, br#"{"metadata":{"deletionTimestamp":"now"}}"#);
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
