//! Whether all members hold the same data.
//!
//! A member with an old data directory can be healthy, follow the leader and report the same raft index as the others.
//! Only a hash of all its keys shows the difference.

use crate::cluster::health::{ClusterHealth, MemberHealth, quorum};
use crate::cluster::problem::Problem;
use etcd::api::{CORRUPT, CallError, KeyHash};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// A member's answer to the request for the hash of its keys at a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Hash(KeyHash),
    /// The member is at this revision, and was not asked for its hash.
    SameRevision,
    /// The member is at this other revision, although it has applied all acknowledged writes.
    Apart(i64),
    Failed(CallError),
}

/// The result of comparing all members at one revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Comparison {
    pub revision: i64,
    /// The hashes that can be compared, by host.
    pub hashes: BTreeMap<String, u32>,
    /// The revisions of the members that are apart from `revision`, by host.
    pub apart: BTreeMap<String, i64>,
    /// The hosts whose members are at `revision`, and were not asked for their hash.
    pub not_hashed: BTreeSet<String>,
    /// Why the other members could not be compared, one sentence each.
    pub unknown: Vec<String>,
    /// Whether a problem is temporary, so that another attempt can succeed.
    pub transient: bool,
}

impl Comparison {
    /// Compares the answers of members at `revision`, given by host.
    #[must_use]
    pub fn of(revision: i64, answers: &[(String, Answer)]) -> Self {
        let mut comparison = Self { revision, ..Self::default() };
        let hashes = answers.iter().filter_map(|(host, answer)| match answer {
            Answer::Hash(hash) => Some((host, *hash)),
            _ => None,
        });
        let alike = |own: KeyHash| hashes.clone().filter(|(_, other)| other.compacted == own.compacted).count();
        let usual = hashes.clone().rev().max_by_key(|(_, hash)| alike(*hash));
        for (host, answer) in answers {
            match answer {
                Answer::Hash(own) => {
                    let (host_of_first, first) = usual.unwrap_or((host, *own));
                    if own.compacted == first.compacted {
                        comparison.hashes.insert(host.clone(), own.hash);
                    } else {
                        comparison.transient = true;
                        comparison.unknown.push(format!(
                            "member `{host}` could not be compared: it is compacted up to revision {}, `{host_of_first}` up to {}",
                            own.compacted, first.compacted
                        ));
                    }
                }
                Answer::SameRevision => _ = comparison.not_hashed.insert(host.clone()),
                Answer::Apart(own) => {
                    comparison.transient = true;
                    comparison.apart.insert(host.clone(), *own);
                }
                Answer::Failed(error) => {
                    comparison.transient |= error.is_compacted_revision();
                    comparison.unknown.push(format!("member `{host}` could not be compared: {error}"));
                }
            }
        }
        comparison
    }

    /// The hash of each member, if they differ.
    #[must_use]
    pub fn differing(&self) -> Option<String> {
        let mut hashes = self.hashes.values();
        let first = hashes.next();
        if hashes.all(|hash| Some(hash) == first) {
            return None;
        }
        let each = self.hashes.iter().map(|(host, hash)| format!("{host} {hash:08x}"));
        Some(each.collect::<Vec<_>>().join(", "))
    }

    /// The problem if members contradict each other.
    #[must_use]
    pub fn contradiction(&self) -> Option<Problem> {
        if let Some(hashes) = self.differing() {
            return Some(Problem::Data(format!("at the same revision (hash of all keys: {hashes})")));
        }
        let apart: Vec<String> =
            self.apart.iter().map(|(host, own)| format!("{host} stays at revision {own}")).collect();
        (!apart.is_empty())
            .then(|| Problem::Data(format!("({}, and others are at {})", apart.join(", "), self.revision)))
    }

    /// The hosts whose members could be compared.
    pub fn compared(&self) -> impl Iterator<Item = &String> {
        self.hashes.keys().chain(&self.not_hashed).chain(self.apart.keys())
    }

    /// The hosts whose members have the same data, if they are a majority of the cluster's `voters`.
    #[must_use]
    pub fn majority(&self, voters: usize) -> Option<BTreeSet<&String>> {
        let with = |hash: &u32| self.hashes.iter().filter(|(_, own)| *own == hash).map(|(host, _)| host).collect();
        let mut groups = self.hashes.values().map(with).chain([self.not_hashed.iter().collect()]);
        groups.find(|group: &BTreeSet<_>| group.len() >= quorum(voters))
    }
}

/// The revision at which most members were, given each one's revisions at two linearizable reads.
///
/// All first reads end before the second ones begin. So members with the same data share a revision, however fast clients write.
#[must_use]
pub fn shared_revision(members: &[RangeInclusive<i64>]) -> i64 {
    let sharing = |revision: &i64| (members.iter().filter(|member| member.contains(revision)).count(), *revision);
    members.iter().map(|member| *member.start()).max_by_key(sharing).unwrap_or_default()
}

/// The problems that the members report with their data, one sentence each. The version must not be changed before they
/// are solved.
#[must_use]
pub fn unsound(cluster: &ClusterHealth) -> Vec<String> {
    let corrupt = cluster.alarms().filter(|alarm| alarm.kind == CORRUPT).map(|alarm| alarm.member);
    let hosts = cluster.hosts_by_id();
    let corrupt = corrupt.collect::<BTreeSet<_>>().into_iter().map(|id| {
        if id.0 == 0 {
            return Problem::Alarm(CORRUPT.to_owned()).to_string();
        }
        let name = hosts.get(&id).cloned().unwrap_or_else(|| id.to_string());
        format!("member `{name}` has the alarm CORRUPT: etcd found that its data differs from the others'")
    });
    let clusters = cluster.problems.iter().filter(|problem| problem.splits_data());
    let mut problems: Vec<String> = corrupt.chain(clusters.map(Problem::to_string)).collect();
    if problems.is_empty() {
        problems.extend(cluster.with_wrong_data().map(MemberHealth::line));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::State::*;
    use crate::cluster::testing::{cluster, probes};
    use std::time::Duration;

    fn hash(hash: u32, compacted: i64) -> Answer {
        Answer::Hash(KeyHash { hash, compacted })
    }

    fn of(answers: [Answer; 3]) -> Comparison {
        Comparison::of(
            100,
            &["node01", "node02", "node03"].map(str::to_owned).into_iter().zip(answers).collect::<Vec<_>>(),
        )
    }

    #[test]
    fn comparisons() {
        let slow = CallError::Timeout { call: "hash", limit: Duration::from_secs(30) };
        let refused = CallError::Refused { call: "hash", message: "required revision has been compacted".into() };
        let none: &[&str] = &[];
        for (what, answers, differing, unknown, transient) in [
            ("all the same", [hash(7, 5), hash(7, 5), hash(7, 5)], None, none, false),
            (
                "one differs",
                [hash(7, 5), hash(7, 5), hash(8, 5)],
                Some("node01 00000007, node02 00000007, node03 00000008"),
                none,
                false,
            ),
            (
                "one compacted more",
                [hash(7, 5), hash(8, 6), hash(7, 5)],
                None,
                &["member `node02` could not be compared: it is compacted up to revision 6, `node01` up to 5"],
                true,
            ),
            (
                "two do not answer",
                [Answer::Failed(slow), Answer::Failed(refused), hash(7, 5)],
                None,
                &[
                    "member `node01` could not be compared: no answer to `hash` within 30 s",
                    "member `node02` could not be compared: `hash`: required revision has been compacted",
                ],
                true,
            ),
            (
                "one is down",
                [hash(7, 5), Answer::Failed(CallError::Tcp("refused".into())), hash(7, 5)],
                None,
                &["member `node02` could not be compared: tcp: refused"],
                false,
            ),
            ("one is behind", [hash(7, 5), hash(7, 5), Answer::Apart(98)], None, none, true),
        ] {
            let got = of(answers);
            assert_eq!((got.differing().as_deref(), got.transient), (differing, transient), "{what}");
            assert_eq!(got.unknown, unknown, "{what}");
        }
        let behind = of([hash(7, 5), hash(7, 5), Answer::Apart(98)]);
        assert_eq!((behind.revision, behind.apart), (100, [("node03".to_owned(), 98)].into()));
    }

    proptest::proptest! {
        #[test]
        fn members_with_the_same_data_share_a_revision_while_clients_write(
            reads in proptest::collection::vec((0..50i64, 0..50i64), 2..7),
            other in proptest::sample::select(vec![2, 1 << 47]),
        ) {
            let right: Vec<_> = reads.iter().map(|(before, after)| 1000 - before..=1000 + after).collect();
            let mut members = right.clone();
            members.insert(0, other..=other + 9);
            let shared = shared_revision(&members);
            proptest::prop_assert!(right.iter().all(|member| member.contains(&shared)));
        }
    }

    #[test]
    fn corrupt_and_foreign_members() {
        assert_eq!(unsound(&cluster(&[Leads, Follows, Down])), [""; 0]);
        assert_eq!(unsound(&cluster(&[Leads, Alarm("NOSPACE"), Follows])), [""; 0]);
        let corrupt = "member `node02` has the alarm CORRUPT: etcd found that its data differs from the others'";
        assert_eq!(unsound(&cluster(&[Leads, Alarm("CORRUPT"), Follows])), [corrupt]);
        let foreign = "the members belong to different clusters (c1 and bad)";
        assert_eq!(unsound(&cluster(&[Leads, Follows, Elsewhere])), [foreign]);
        // The others report the alarm of a member that no longer answers.
        let mut probes = probes(&[Leads, Alarm("CORRUPT"), Follows]);
        let alarm = probes[1].report.as_ref().unwrap().alarms.clone();
        probes[0].report.as_mut().unwrap().alarms = alarm;
        probes.remove(1);
        let said = unsound(&ClusterHealth::assess(probes));
        assert_eq!(said, [corrupt.replace("node02", "a2")]);
    }
}
