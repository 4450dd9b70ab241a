//! The health of members and of the cluster.

use super::issue::HealthIssue;
use super::refusal::{AccessDenial, complete_public};
use crate::cluster::problem::Problem;
use crate::desired::addresses::{client_url, has_place_of, peer_url};
use crate::inventory::Host;
use etcd::api::{Alarm, CallError, Listed, Report};
use etcd::identity::MemberId;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The cluster accepts writes, and all its members serve the same data.
    Healthy,
    /// There is a quorum, but also a problem.
    Degraded,
    /// There is no quorum, or clients get different data from different members.
    Unhealthy,
}

/// The answer of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberProbe {
    /// The name of the host, which is also that of the member.
    pub host: String,
    /// The client URL.
    pub endpoint: String,
    /// The peer URL in the inventory.
    pub peer_url: String,
    pub report: Result<Report, CallError>,
}

impl MemberProbe {
    #[must_use]
    pub fn new(host: &Host, report: Result<Report, CallError>) -> Self {
        Self { host: host.name.clone(), endpoint: client_url(host), peer_url: peer_url(host), report }
    }

    /// Why the member is not healthy. `None` if it is.
    #[must_use]
    pub fn issue(&self) -> Option<HealthIssue> {
        match &self.report {
            Ok(report) => HealthIssue::of(report),
            Err(CallError::Stray(cluster)) => Some(HealthIssue::Stray(*cluster)),
            Err(CallError::Misplaced(member)) => Some(HealthIssue::Misplaced(*member)),
            Err(error) => Some(HealthIssue::Unreachable(error.clone())),
        }
    }
}

/// The number of voters that form a quorum of `voters`.
#[must_use]
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// The health of a cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterHealth {
    /// The members, sorted by ID. Those with an unknown ID come last.
    pub members: Vec<MemberHealth>,
    /// Problems of the cluster as a whole.
    pub problems: Vec<Problem>,
    /// Why the data of members that serve could not be compared, one sentence each.
    pub not_compared: Vec<String>,
    /// Whether the hashes of at least two members were compared in this run.
    pub is_hashed: bool,
    /// Why the admin certificate was not used to ask them.
    pub refused_admin: Option<AccessDenial>,
    pub verdict: Verdict,
}

/// The health of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberHealth {
    /// Its ID, from its own answer or from the others' member lists.
    pub id: Option<MemberId>,
    pub probe: MemberProbe,
    /// Why it is not healthy. `None` if it is.
    pub issue: Option<HealthIssue>,
}

impl MemberHealth {
    /// Whether the member counts for the quorum: it is healthy, or its only problem is a full database.
    #[must_use]
    pub fn serves(&self) -> bool {
        self.issue.as_ref().is_none_or(HealthIssue::is_full)
    }

    /// The member's line in `health`, in the format of `etcdctl`.
    #[must_use]
    pub fn line(&self) -> String {
        let id = self.id.map_or_else(|| format!("of {}", self.probe.host), |id| id.to_string());
        let endpoint = &self.probe.endpoint;
        match &self.issue {
            None => format!("member {id} is healthy: got healthy result from {endpoint}"),
            Some(HealthIssue::Unreachable(error)) => {
                format!("member {id} is unreachable: no result from {endpoint}: {error}")
            }
            Some(issue) => format!("member {id} is unhealthy: got unhealthy result from {endpoint}: {issue}"),
        }
    }
}

/// Completes the member lists from each other. After an upgrade to 3.6, a member's list can lack the names and client URLs of
/// former learners until those start again. They must not be taken for members that never started.
fn complete_lists(probes: &mut [MemberProbe]) {
    let reports = probes.iter().filter_map(|probe| probe.report.as_ref().ok());
    let entries = reports.flat_map(|report| report.members.iter().flatten());
    let (started, others): (Vec<_>, Vec<_>) = entries.partition(|member| !member.client_urls.is_empty());
    let complete = |other: &Listed| started.iter().find(|member| member.id == other.id).map(|member| (*member).clone());
    let complete: Vec<Listed> = others.into_iter().filter_map(complete).collect();
    let reports = probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok());
    let entries = reports.flat_map(|report| report.members.iter_mut().flatten());
    for member in entries.filter(|member| member.client_urls.is_empty()) {
        if let Some(other) = complete.iter().find(|other| other.id == member.id) {
            (member.name, member.client_urls) = (other.name.clone(), other.client_urls.clone());
        }
    }
}

impl ClusterHealth {
    /// The members and their problems, without a verdict yet.
    pub(super) fn of(mut probes: Vec<MemberProbe>) -> Self {
        complete_lists(&mut probes);
        complete_public(&mut probes);
        let mut problems = Vec::new();
        let reports: Vec<(&MemberProbe, &Report)> =
            probes.iter().filter_map(|probe| Some((probe, probe.report.as_ref().ok()?))).collect();
        // A member that is cut off from the others keeps an old list.
        let led = reports.iter().any(|(_, report)| report.status.leader.is_some());
        let knows = |(_, report): &&(&MemberProbe, &Report)| !led || report.status.leader.is_some();
        let lists: Vec<_> =
            reports.iter().filter(knows).filter_map(|(_, report)| report.members.as_ref().ok()).collect();
        let known = lists.first().map(|list| list.as_slice()).unwrap_or_default();
        if lists.iter().any(|list| list.as_slice() != known) {
            problems.push(Problem::Lists);
        }
        let clusters: BTreeSet<_> = reports.iter().map(|(_, report)| report.status.cluster).collect();
        if let (Some(first), Some(last)) = (clusters.first(), clusters.last())
            && first != last
        {
            problems.push(Problem::Clusters(*first, *last));
        }
        let leaders: BTreeSet<_> = reports.iter().filter_map(|(_, report)| report.status.leader).collect();
        if leaders.len() > 1 {
            problems.push(Problem::Leaders);
        }
        // Names are not unique, so compare IDs if they are known. A member that was added has no name before its first start.
        let own = |probe: &MemberProbe| probe.report.as_ref().ok().map(|report| report.status.member);
        let awaited = |probe: &MemberProbe, member: &Listed| {
            member.name.is_empty() && has_place_of(&member.peer_urls, &probe.peer_url)
        };
        let is = |probe: &MemberProbe, member: &Listed| {
            own(probe).map_or(probe.host == member.name || awaited(probe, member), |id| id == member.id)
        };
        for member in known {
            let name = member.name.clone();
            match probes.iter().find(|probe| is(probe, member)) {
                None => problems.push(Problem::UnknownMember {
                    id: member.id,
                    name,
                    failure: Some("its state is unknown".to_owned()),
                }),
                Some(probe) if !has_place_of(&member.peer_urls, &probe.peer_url) => problems.push(Problem::Moved {
                    name,
                    known: member.peer_urls.clone(),
                    desired: probe.peer_url.clone(),
                }),
                Some(_) => {}
            }
        }
        let listed = |probe: &MemberProbe| known.iter().find(|member| is(probe, member)).map(|member| member.id);
        let ids: Vec<Option<MemberId>> = probes.iter().map(|probe| own(probe).or_else(|| listed(probe))).collect();
        for (probe, _) in probes.iter().zip(&ids).filter(|(_, id)| !known.is_empty() && id.is_none()) {
            problems.push(Problem::NoMember { host: probe.host.clone() });
        }
        let members = ids.into_iter().zip(probes);
        let mut members: Vec<MemberHealth> =
            members.map(|(id, probe)| MemberHealth { id, issue: probe.issue(), probe }).collect();
        members.sort_by_key(|member| (member.id.is_none(), member.id));
        Self {
            members,
            problems,
            not_compared: Vec::new(),
            is_hashed: false,
            refused_admin: None,
            verdict: Verdict::Unhealthy,
        }
    }

    /// The health of the others, if the member on `host` has left the cluster.
    #[must_use]
    pub fn after_leaving(self, host: &str) -> Self {
        let is_listed =
            self.list().iter().any(|listed| self.member(host).is_some_and(|member| member.id == Some(listed.id)));
        if is_listed || self.list().is_empty() {
            return self;
        }
        let others = self.members.into_iter().map(|member| member.probe).filter(|probe| probe.host != host);
        Self::assess(others.collect())
    }

    /// The health of the member on a host.
    #[must_use]
    pub fn member(&self, host: &str) -> Option<&MemberHealth> {
        self.members.iter().find(|member| member.probe.host == host)
    }

    /// The reports of the members that answered.
    pub fn reports(&self) -> impl Iterator<Item = (&MemberProbe, &Report)> {
        self.members.iter().filter_map(|member| Some((&member.probe, member.probe.report.as_ref().ok()?)))
    }

    /// The alarms in all reports, with repetitions.
    pub fn alarms(&self) -> impl Iterator<Item = &Alarm> {
        self.reports().flat_map(|(_, report)| report.alarms.iter().flatten())
    }

    /// The hosts of the members with a known ID.
    #[must_use]
    pub fn hosts_by_id(&self) -> BTreeMap<MemberId, String> {
        self.members.iter().filter_map(|member| Some((member.id?, member.probe.host.clone()))).collect()
    }

    /// The number of healthy members.
    #[must_use]
    pub fn healthy(&self) -> usize {
        self.members.iter().filter(|member| member.issue.is_none()).count()
    }

    /// The number of members that count for the quorum.
    #[must_use]
    pub fn serving(&self) -> usize {
        self.members.iter().filter(|member| member.serves()).count() + self.unknown_serving()
    }

    /// Whether every member on these hosts is healthy and runs this version. No hosts means all hosts.
    #[must_use]
    pub fn all_run(&self, version: &Version, hosts: &[String]) -> bool {
        let version = version.to_string();
        let mut selected = self.members.iter().filter(|member| hosts.is_empty() || hosts.contains(&member.probe.host));
        let runs = |report: &Report| report.status.version == version;
        selected.all(|member| member.issue.is_none() && member.probe.report.as_ref().is_ok_and(runs))
    }

    /// The member list of the leader or, without one, of the first member that has one, and rather of one that follows a leader.
    /// Others may learn of a change later.
    #[must_use]
    pub fn list(&self) -> &[Listed] {
        let list = |report: &Report| report.members.as_ref().is_ok_and(|list| !list.is_empty());
        let reports = || self.reports().map(|(_, report)| report).filter(|report| list(report));
        let leading = reports().find(|report| report.status.leader == Some(report.status.member));
        let following = || reports().find(|report| report.status.leader.is_some());
        leading
            .or_else(following)
            .or_else(|| reports().next())
            .and_then(|report| report.members.as_deref().ok())
            .unwrap_or_default()
    }

    /// The entries of all member lists, with repetitions.
    pub fn listed(&self) -> impl Iterator<Item = &Listed> {
        self.reports().flat_map(|(_, report)| report.members.iter().flatten())
    }

    /// The number of voters in the longest member list. If no member answers, all hosts of the inventory count.
    #[must_use]
    pub fn voters(&self) -> usize {
        let lists = self.reports().filter_map(|(_, report)| report.members.as_ref().ok());
        let voters = lists.map(|list| list.iter().filter(|member| !member.learner).count());
        voters.max().unwrap_or(self.members.len())
    }

    /// Whether a member has a vote. If no member answers, all hosts of the inventory count.
    #[must_use]
    pub fn votes(&self, member: &MemberHealth) -> bool {
        let list = self.list();
        list.is_empty() || list.iter().any(|listed| !listed.learner && Some(listed.id) == member.id)
    }

    /// Whether members serve, and each of those from deleted files.
    #[must_use]
    pub fn is_data_only_in_processes(&self) -> bool {
        let lacks_files =
            |member: &MemberHealth| self.problems.contains(&Problem::FilesGone(member.probe.host.clone()));
        self.serving() > 0 && self.members.iter().filter(|member| member.serves()).all(lacks_files)
    }

    /// Whether more than half of the voters serve.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.serving() >= quorum(self.voters())
    }

    /// Whether there is a quorum, with or without the members that do not answer. One linearizable read proves that.
    #[must_use]
    pub fn proves_quorum(&self) -> bool {
        // A member that was forced into a cluster of its own has a shorter list, and needs no other for a read.
        let has_all_voters = |report: &Report| {
            report.members.iter().all(|list| list.iter().filter(|member| !member.learner).count() == self.voters())
        };
        self.has_quorum()
            || self
                .members
                .iter()
                .any(|member| member.serves() && member.probe.report.as_ref().is_ok_and(has_all_voters))
    }

    /// Whether more than half of the voters answer. They can elect a leader, if they have none at the moment.
    #[must_use]
    pub fn can_elect(&self) -> bool {
        let answering = self.members.iter().filter(|member| member.probe.report.is_ok() && self.votes(member)).count();
        self.proves_quorum() || answering >= quorum(self.voters())
    }

    /// The highest committed raft index of any member.
    #[must_use]
    pub fn front(&self) -> u64 {
        self.reports().map(|(_, report)| report.status.raft_index).max().unwrap_or_default()
    }

    /// The leader, if the members agree on one.
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        let mut leaders = self.reports().filter_map(|(_, report)| report.status.leader);
        let leader = leaders.next()?;
        leaders.all(|other| other == leader).then_some(leader)
    }

    /// The healthy voter, other than the one on `host`, that has applied most. A full database does not matter. Of equals,
    /// the one with the lowest ID.
    #[must_use]
    pub fn successor(&self, host: &str) -> Option<(String, MemberId)> {
        let others = self.members.iter().filter(|member| member.probe.host != host && member.serves());
        let reports =
            others.filter_map(|member| Some((&member.probe.host, &member.probe.report.as_ref().ok()?.status)));
        let best = reports.max_by_key(|(_, status)| (status.applied_index, std::cmp::Reverse(status.member)));
        best.map(|(host, status)| (host.clone(), status.member))
    }

    /// The last line of `health`.
    #[must_use]
    pub fn summary(&self) -> String {
        match self.verdict {
            Verdict::Healthy => "cluster is healthy".to_owned(),
            Verdict::Degraded => format!("cluster is degraded: {}", self.causes()),
            Verdict::Unhealthy => format!("cluster is unhealthy: {}", self.causes()),
        }
    }

    /// `2 of 3 members healthy, quorum is 2`. Says so if members that are not healthy make up the quorum.
    #[must_use]
    pub fn tally(&self) -> String {
        let (healthy, all, quorum) = (self.healthy(), self.members.len(), quorum(self.voters()));
        let serving = if healthy < quorum && self.has_quorum() {
            format!(", and {} vote", self.serving())
        } else {
            String::new()
        };
        format!("{healthy} of {all} members healthy, quorum is {quorum}{serving}")
    }

    fn causes(&self) -> String {
        let mut causes = vec![self.tally()];
        causes.extend(self.problems.iter().map(ToString::to_string));
        causes.join("; ")
    }
}
