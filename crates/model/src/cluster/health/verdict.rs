//! Decides whether a cluster is healthy: it accepts writes, and its members agree.

use super::{ClusterHealth, HealthIssue, MemberHealth, MemberProbe, Verdict};
use crate::cluster::bootstrap::split::Split;
use crate::cluster::compare::Comparison;
use crate::cluster::problem::Problem;
use crate::host::OtherHost;
use etcd::api::{CORRUPT, NOSPACE};
use etcd::identity::{ClusterId, MemberId};
use std::collections::{BTreeMap, BTreeSet};

/// What the members' usual answers do not show. It takes longer to find, so a run keeps it.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    /// Whether a member has the majority's data. A member that replaces it has another ID.
    agrees: BTreeMap<MemberId, bool>,
    /// The contradiction, and the members between which it was found.
    contradiction: Option<(Problem, Vec<MemberId>)>,
    not_compared: Vec<String>,
    is_hashed: bool,
    /// The hosts whose database has reached its quota.
    pub at_quota: Vec<String>,
    /// The hosts whose member serves from deleted files.
    pub files_gone: Vec<String>,
    /// The hosts that a restore left out and that answer, with their cluster.
    pub rivals: Vec<(OtherHost, ClusterId)>,
}

impl Findings {
    /// Takes in a new comparison of these members.
    pub fn record(&mut self, comparison: &Comparison, health: &ClusterHealth) {
        let ids = || comparison.compared().filter_map(|host| Some((host, health.member(host)?.id?)));
        let majority = comparison.majority(health.voters());
        let agrees = |host: &String| majority.as_ref().map(|majority| majority.contains(host));
        // The same revision is no proof of the same data.
        let judged = ids().filter(|(host, _)| !comparison.not_hashed.contains(*host));
        self.agrees.extend(judged.filter_map(|(host, id)| Some((id, agrees(host)?))));
        let suspects = ids().filter(|(host, _)| agrees(host) != Some(true)).map(|(_, id)| id).collect();
        let found = comparison.contradiction().map(|problem| (problem, suspects));
        if found.is_some() || comparison.not_hashed.is_empty() {
            self.contradiction = found;
        }
        self.not_compared.clone_from(&comparison.unknown);
        self.is_hashed |= comparison.hashes.len() > 1 && comparison.unknown.is_empty();
    }

    /// Drops what was known of a host that has changed.
    pub fn forget(&mut self, host: &str) {
        self.at_quota.retain(|name| name != host);
        self.files_gone.retain(|name| name != host);
    }

    fn issue_of(&self, member: &MemberHealth) -> Option<HealthIssue> {
        match (member.id.and_then(|id| self.agrees.get(&id)), &member.probe.report) {
            (Some(false), _) => Some(HealthIssue::Diverged),
            // The leader raises the alarm for members that differ from it, even if its own data is the wrong one.
            (Some(true), Ok(report)) => {
                let mut report = report.clone();
                report.alarms.iter_mut().for_each(|alarms| alarms.retain(|alarm| alarm.kind != CORRUPT));
                HealthIssue::of(&report)
            }
            _ => member.probe.issue(),
        }
    }
}

impl ClusterHealth {
    /// Combines the answers of all members.
    #[must_use]
    pub fn assess(probes: Vec<MemberProbe>) -> Self {
        Self::of(probes).with_findings(&Findings::default())
    }

    /// The health with these findings instead of any earlier ones.
    #[must_use]
    pub fn with_findings(mut self, findings: &Findings) -> Self {
        for member in &mut self.members {
            member.issue = findings.issue_of(member);
        }
        let is_shown = |kind: &&String| {
            self.members.iter().any(|member| member.issue == Some(HealthIssue::Alarm((*kind).clone())))
        };
        let alarms: BTreeSet<&String> = self.alarms().map(|alarm| &alarm.kind).filter(|kind| !is_shown(kind)).collect();
        let mut found: Vec<Problem> = alarms.into_iter().cloned().map(Problem::Alarm).collect();
        found.extend(findings.at_quota.iter().filter(|_| !self.is_full()).cloned().map(Problem::AtQuota));
        found.extend(
            findings.files_gone.iter().filter(|host| self.member(host).is_some()).cloned().map(Problem::FilesGone),
        );
        let is_member = |id: &MemberId| self.members.iter().any(|member| member.id == Some(*id));
        let contradiction = findings.contradiction.as_ref().filter(|(_, suspects)| suspects.iter().any(is_member));
        found.extend(contradiction.map(|(problem, _)| problem.clone()));
        found.extend(findings.rivals.iter().map(|(host, cluster)| Problem::Rival(host.clone(), *cluster)));
        self.problems.retain(|problem| {
            !matches!(
                problem,
                Problem::Alarm(_) | Problem::AtQuota(_) | Problem::FilesGone(_) | Problem::Data(_) | Problem::Rival(..)
            )
        });
        self.problems.extend(found);
        self.not_compared.clone_from(&findings.not_compared);
        self.is_hashed = findings.is_hashed;
        self.judged()
    }

    /// The findings that this health shows.
    #[must_use]
    pub fn findings(&self) -> Findings {
        let mut findings =
            Findings { not_compared: self.not_compared.clone(), is_hashed: self.is_hashed, ..Findings::default() };
        for member in &self.members {
            // Only a comparison changes what the member itself says.
            let agrees = member.issue != Some(HealthIssue::Diverged);
            findings.agrees.extend(member.id.filter(|_| member.issue != member.probe.issue()).map(|id| (id, agrees)));
        }
        for problem in &self.problems {
            match problem {
                Problem::AtQuota(host) => findings.at_quota.push(host.clone()),
                Problem::FilesGone(host) => findings.files_gone.push(host.clone()),
                Problem::Rival(host, cluster) => findings.rivals.push((host.clone(), *cluster)),
                Problem::Data(_) => {
                    let is_undecided = self.undecided().is_some();
                    let is_suspect =
                        |member: &&MemberHealth| is_undecided || member.issue == Some(HealthIssue::Diverged);
                    let suspects = self.members.iter().filter(is_suspect).filter_map(|member| member.id);
                    findings.contradiction = Some((problem.clone(), suspects.collect()));
                }
                _ => {}
            }
        }
        findings
    }

    /// The health if the hosts are split. The members' answers do not show that while one side is down.
    #[must_use]
    pub fn with_split(mut self, split: &Split) -> Self {
        let is_known = self.problems.iter().any(|problem| matches!(problem, Problem::Clusters(..)));
        if !is_known && let [first, second, ..] = &split.sides[..] {
            self.problems.push(Problem::Clusters(first.cluster, second.cluster));
        }
        self.judged()
    }

    pub(super) fn judged(mut self) -> Self {
        let is_split = self.problems.iter().any(Problem::splits_data) || self.with_wrong_data().next().is_some();
        self.verdict = if self.healthy() == self.members.len() && self.unknown_serving() == self.problems.len() {
            Verdict::Healthy
        } else if self.proves_quorum() && !is_split {
            Verdict::Degraded
        } else {
            Verdict::Unhealthy
        };
        self
    }

    /// The members that the majority contradicts.
    pub fn with_wrong_data(&self) -> impl Iterator<Item = &MemberHealth> {
        self.members.iter().filter(|member| member.issue.as_ref().is_some_and(HealthIssue::is_wrong_data))
    }

    /// Whether the majority contradicts the member on this host.
    #[must_use]
    pub fn has_wrong_data(&self, host: &str) -> bool {
        self.with_wrong_data().any(|member| member.probe.host == host)
    }

    /// The cluster for which the host's member has served a read. Other answers prove none: without a login or a leader, a member
    /// may not tell its cluster, and its report then has the ID of the others.
    #[must_use]
    pub fn proven_cluster(&self, host: &str) -> Option<ClusterId> {
        let report = self.member(host)?.probe.report.as_ref().ok()?;
        (report.read.is_ok() && !report.denied).then_some(report.status.cluster)
    }

    /// Whether the member on each host has served a read, and all for the same cluster.
    #[must_use]
    pub fn all_answer_for_one_cluster(&self) -> bool {
        let clusters: BTreeSet<_> = self.members.iter().map(|member| self.proven_cluster(&member.probe.host)).collect();
        clusters.len() == 1 && !clusters.contains(&None)
    }

    /// Whether there is a quorum, and it is clear which members are right.
    #[must_use]
    pub fn has_undisputed_quorum(&self) -> bool {
        self.has_quorum() && self.undecided().is_none()
    }

    /// The problem if members contradict each other, and no majority says which are right.
    #[must_use]
    pub fn undecided(&self) -> Option<&Problem> {
        let is_decided = self.members.iter().any(|member| member.issue == Some(HealthIssue::Diverged));
        self.problems.iter().find(|problem| match problem {
            Problem::Data(_) => !is_decided,
            problem => matches!(problem, Problem::Clusters(..)),
        })
    }

    /// The alarm because of which writes fail.
    #[must_use]
    pub fn refuses_writes(&self) -> Option<&str> {
        let at_quota = self.problems.iter().any(|problem| matches!(problem, Problem::AtQuota(_)));
        self.alarms().map(|alarm| alarm.kind.as_str()).min().or(at_quota.then_some(NOSPACE))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::compare::Answer::{self, Apart, SameRevision};
    use crate::cluster::testing::State::{self, *};
    use crate::cluster::testing::{cluster, id, name, probes};
    use etcd::api::KeyHash;

    fn hash(hash: u32) -> Answer {
        Answer::Hash(KeyHash { hash, compacted: 5 })
    }

    fn compared(states: &[State], rounds: &[&[Answer]]) -> ClusterHealth {
        let (health, mut findings) = (cluster(states), Findings::default());
        for answers in rounds {
            let answers: Vec<_> = (1..).map(name).zip(answers.iter().cloned()).collect();
            findings.record(&Comparison::of(100, &answers), &health);
        }
        health.with_findings(&findings)
    }

    #[test]
    fn the_majority_says_whose_data_is_wrong() {
        let three = [Leads, Follows, Follows];
        for (what, states, answers, wrong) in [
            ("the first host", &three[..], &[hash(8), hash(7), hash(7)][..], Some("node01")),
            ("it stays behind", &three, &[hash(7), hash(7), Apart(2)], Some("node03")),
            ("it is ahead", &three, &[SameRevision, Apart(900), SameRevision], Some("node02")),
            (
                "etcd blames the others",
                &[Leads, Alarm(CORRUPT), Alarm(CORRUPT)],
                &[hash(8), hash(7), hash(7)],
                Some("node01"),
            ),
            ("all differ", &three, &[hash(6), hash(7), hash(8)], None),
            ("the third is down", &[Leads, Follows, Down], &[hash(7), Apart(2)], None),
            ("two of five", &[Leads, Follows, Follows, Down, Down], &[hash(7), hash(7), hash(8)], None),
        ] {
            let health = compared(states, &[answers]);
            let found: Vec<&str> = health.with_wrong_data().map(|member| member.probe.host.as_str()).collect();
            assert_eq!((&found[..], health.undecided().is_some()), (wrong.as_slice(), wrong.is_none()), "{what}");
            assert_eq!((health.verdict, health.has_quorum()), (Verdict::Unhealthy, true), "{what}");
        }
        assert_eq!(compared(&three, &[&[hash(7), hash(7), hash(7)]]).verdict, Verdict::Healthy);
    }

    #[test]
    fn a_contradiction_leaves_with_the_wrong_member_although_another_is_down() {
        let before = compared(&[Leads, Follows, Follows, Follows, Down], &[&[hash(7), hash(7), hash(7), hash(8)]]);
        assert!(before.has_wrong_data("node04"));
        let mut probes = probes(&[Leads, Follows, Follows, Down, Down]);
        for report in probes.iter_mut().flat_map(|probe| &mut probe.report) {
            report.members.iter_mut().for_each(|list| list.retain(|member| member.name != "node04"));
        }
        let after = ClusterHealth::assess(probes).with_findings(&before.findings());
        assert_eq!(after.undecided(), None);
    }

    #[test]
    fn equal_revisions_do_not_refute_different_hashes() {
        let health = compared(&[Leads, Follows], &[&[hash(7), hash(8)], &[SameRevision, SameRevision]]);
        assert_eq!(health.verdict, Verdict::Unhealthy);
    }

    #[test]
    fn every_alarm_counts_and_none_costs_the_quorum() {
        for member in [MemberId(0), id(2), id(9)] {
            for kind in [CORRUPT, NOSPACE] {
                let mut probes = probes(&[Leads, Follows, Follows]);
                for probe in &mut probes {
                    probe.report.as_mut().unwrap().alarms = Ok(vec![etcd::api::Alarm { member, kind: kind.into() }]);
                }
                let health = ClusterHealth::assess(probes);
                assert_eq!((health.verdict, health.refuses_writes()), (Verdict::Degraded, Some(kind)), "{member}");
            }
        }
        assert_eq!(cluster(&[Alarm(NOSPACE), Alarm(NOSPACE), Alarm(NOSPACE)]).verdict, Verdict::Degraded);
    }
}
