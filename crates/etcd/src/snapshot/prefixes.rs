//! Groups keys by prefix. A group always has all keys that begin with its prefix, so its size is what deleting them frees.

use std::cmp::Reverse;
use std::iter::Sum;

/// The number of prefixes that are listed.
const LISTED: usize = 10;
/// How many levels below a prefix are searched for a part that fills most of it.
const DEEPER: usize = 3;

/// The size of some keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    /// The number of keys that exist.
    pub keys: u64,
    /// The bytes of their newest versions.
    pub live: u64,
    /// The bytes of older versions and deleted keys.
    pub history: u64,
}

impl Amount {
    #[must_use]
    pub fn bytes(self) -> u64 {
        self.live + self.history
    }
}

impl Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), |sum, one| Self {
            keys: sum.keys + one.keys,
            live: sum.live + one.live,
            history: sum.history + one.history,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prefix {
    /// Any bytes.
    pub name: Vec<u8>,
    pub amount: Amount,
    /// A longer prefix that has more than half of the bytes, such as a namespace within a kind of Kubernetes.
    pub mostly: Option<Box<Prefix>>,
}

type Key = (Vec<u8>, Amount);

#[derive(Clone, Copy)]
struct Group<'a> {
    name: &'a [u8],
    keys: &'a [Key],
    amount: Amount,
}

/// The largest prefixes of these sorted keys. They have two levels where that says more than one, as in `/registry/pods/`.
pub(super) fn largest(keys: &[Key]) -> Vec<Prefix> {
    let mut groups: Vec<Group<'_>> = split(0, keys).into_iter().flat_map(Group::second_level).collect();
    groups.sort_by_key(|group| Reverse(group.amount.bytes()));
    let prefix = |group: Group<'_>, mostly| Prefix { name: group.name.to_vec(), amount: group.amount, mostly };
    let with_main_part = |group: Group<'_>| {
        let deepest = std::iter::successors(group.main_part(), Group::main_part).take(DEEPER);
        let mostly = deepest.filter(|part| part.amount.bytes() > group.amount.bytes() / 2).last();
        prefix(group, mostly.map(|part| Box::new(prefix(part, None))))
    };
    groups.into_iter().take(LISTED).map(with_main_part).collect()
}

impl Group<'_> {
    /// The parts of the group if a few folders fill most of it, and otherwise the group.
    fn second_level(self) -> Vec<Self> {
        let parts = split(self.name.len(), self.keys);
        let in_folders: u64 =
            parts.iter().filter(|part| part.is_folder()).take(LISTED).map(|part| part.amount.bytes()).sum();
        if in_folders > self.amount.bytes() / 2 { parts } else { vec![self] }
    }

    /// The folder that fills more than half of the group.
    fn main_part(&self) -> Option<Self> {
        let largest = split(self.name.len(), self.keys).into_iter().next();
        largest.filter(|part| part.is_folder() && part.amount.bytes() > self.amount.bytes() / 2)
    }

    fn is_folder(&self) -> bool {
        self.name.ends_with(b"/")
    }
}

/// Groups sorted keys by what follows their first `common` bytes, the largest group first.
fn split(common: usize, keys: &[Key]) -> Vec<Group<'_>> {
    // Each prefix, and the position of its first key.
    let mut starts: Vec<(&[u8], usize)> = Vec::new();
    for (index, (key, _)) in keys.iter().enumerate() {
        if starts.last().is_some_and(|(name, _)| key.starts_with(name)) {
            continue;
        }
        let Some(length) = first_part(&key[common..]) else { continue };
        let (name, mut start) = (&key[..common + length], index);
        // `job` also begins the keys of `job/`, which come before `job1`.
        while let Some((_, earlier)) = starts.pop_if(|(other, _)| other.starts_with(name)) {
            start = earlier;
        }
        starts.push((name, start));
    }
    let mut groups: Vec<Group<'_>> = starts.into_iter().map(|(name, start)| group(name, &keys[start..])).collect();
    groups.sort_by_key(|group| Reverse(group.amount.bytes()));
    groups
}

/// The group at the beginning of `keys`. Unless it is a folder, its name is all that its keys have in common.
fn group<'a>(mut name: &'a [u8], keys: &'a [Key]) -> Group<'a> {
    let keys = &keys[..keys.partition_point(|(key, _)| key.starts_with(name))];
    if let (false, Some((first, _)), Some((last, _))) = (name.ends_with(b"/"), keys.first(), keys.last()) {
        name = &first[..first.iter().zip(last).take_while(|(one, other)| one == other).count()];
    }
    Group { name, keys, amount: keys.iter().map(|(_, amount)| *amount).sum() }
}

/// The length of a key's first part: up to a slash, or else its first word, or else one byte. `None` for the key of a folder
/// itself, which begins all the others.
fn first_part(key: &[u8]) -> Option<usize> {
    let rest = key.strip_prefix(b"/").unwrap_or(key);
    let word = || rest.iter().take_while(|byte| byte.is_ascii_alphabetic()).count().max(1);
    let length = rest.iter().position(|byte| *byte == b'/').map_or_else(word, |slash| slash + 1);
    (!rest.is_empty()).then_some(key.len() - rest.len() + length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sorted(keys: impl IntoIterator<Item = (Vec<u8>, u64)>) -> Vec<Key> {
        let keys = keys.into_iter().map(|(key, live)| (key, Amount { keys: 1, live, history: 0 }));
        keys.collect::<std::collections::BTreeMap<_, _>>().into_iter().collect()
    }

    fn listed(keys: impl IntoIterator<Item = (Vec<u8>, u64)>) -> String {
        let one = |prefix: &Prefix| format!("{} {}", prefix.name.escape_ascii(), prefix.amount.live);
        let both = |prefix: &Prefix| {
            one(prefix) + &prefix.mostly.as_ref().map(|part| format!(" ({})", one(part))).unwrap_or_default()
        };
        largest(&sorted(keys)).iter().map(both).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn the_depth_fits_the_keys() {
        type Keys<'a> = &'a [(&'a [u8], u64)];
        let cases: [(Keys<'_>, &str); 9] = [
            (&[], ""),
            (
                &[
                    (b"/registry/events/noisy/a", 40),
                    (b"/registry/events/noisy/b", 40),
                    (b"/registry/events/quiet/a", 5),
                    (b"/registry/pods/one/a", 10),
                    (b"/registry/pods/two/a", 10),
                    (b"/registry/health", 2),
                    (b"compact_rev_key", 1),
                ],
                "/registry/events/ 85 (/registry/events/noisy/ 80), /registry/pods/ 20, /registry/health 2, compact_rev_key 1",
            ),
            (&[(b"/registry/x.io/things/ns/a", 9)], "/registry/x.io/ 9 (/registry/x.io/things/ns/ 9)"),
            (
                &[(b"/service/pg/config", 5), (b"/service/pg/members/a", 2), (b"/service/old/leader", 1)],
                "/service/pg/ 7, /service/old/ 1",
            ),
            (&[(b"big/1", 5), (b"big/2", 5), (b"big/meta/a", 1)], "big/ 11"),
            (
                &[(b"user:1", 2), (b"user:2", 2), (b"greeting", 1), (b"/k1", 3), (b"/k2", 3)],
                "/k 6, user: 4, greeting 1",
            ),
            (&[(b"job/a", 1), (b"job1", 2)], "job 3"),
            (&[(b"\x01\x00/\xff", 1), (b"\x01\xfe", 2), (b"\xff\x1b", 1)], r"\x01 3, \xff\x1b 1"),
            (&[(b"/", 1), (b"/a/", 1), (b"/a/b/c", 5), (b"/d/e", 2)], "/a/b/ 5, /d/ 2"),
        ];
        for (keys, want) in cases {
            assert_eq!(listed(keys.iter().map(|(key, size)| (key.to_vec(), *size))), want);
        }
    }

    #[test]
    fn many_small_folders_stay_together() {
        assert_eq!(listed((0..100).map(|id| (format!("/users/{id}/name").into_bytes(), 1))), "/users/ 100");
        assert_eq!(largest(&sorted((0..100).map(|id| (format!("/{id}/name").into_bytes(), 1)))).len(), LISTED);
    }

    proptest! {
        #[test]
        fn a_prefix_has_all_keys_that_begin_with_it(keys in prop::collection::vec(("[ab/1é]{1,6}", 1..100u64), 0..30)) {
            let keys = sorted(keys.into_iter().map(|(key, size)| (key.into_bytes(), size)));
            let prefixes = largest(&keys);
            for prefix in prefixes.iter().chain(prefixes.iter().filter_map(|prefix| prefix.mostly.as_deref())) {
                let below = keys.iter().filter(|(key, _)| key.starts_with(&prefix.name));
                prop_assert_eq!(prefix.amount, below.map(|(_, amount)| *amount).sum());
            }
            for (key, _) in &keys {
                prop_assert!(prefixes.iter().filter(|prefix| key.starts_with(&prefix.name)).count() <= 1);
            }
        }
    }
}
