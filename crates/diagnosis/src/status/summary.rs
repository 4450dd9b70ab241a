//! The summary of a diagnosis. Hosts and members that do not answer are part of it.

use super::comparison::LastComparison;
use super::member::{MemberState, MemberStatus, row, unknown_members};
use crate::backups::{BackupStatus, Schedule};
use crate::cause::Cause;
use crate::finding::{Finding, Severity, Subject};
use crate::observation::{Observation, Quorum};
use crate::remedy::Remedy;
use common::error::Explain as _;
use common::text::{one_line, whole_seconds};
use model::cluster::Reach;
use model::cluster::StoredBackups;
use model::cluster::health::{ClusterHealth, Verdict, quorum};
use model::host::{HostFailure, PassedDrill};
use std::collections::BTreeMap;
use time::OffsetDateTime;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The cluster's name.
    pub cluster: String,
    /// The health of the cluster. `None` if the members were not asked.
    pub verdict: Option<Verdict>,
    pub quorum: Quorum,
    pub voters: usize,
    /// The number of healthy members.
    pub healthy: usize,
    /// The number of members that count for the quorum.
    pub serving: usize,
    /// The alarm because of which writes fail.
    pub alarm: Option<String>,
    /// The leader's name, if the members agree on one.
    pub leader: Option<String>,
    /// The highest raft term that a member reports.
    pub term: Option<u64>,
    /// The members in the inventory's order, then those that are not in the inventory.
    pub members: Vec<MemberStatus>,
    /// The findings, without those that only follow from others.
    pub findings: Vec<Finding>,
    /// A line for each finding that neither the headline nor a member's row has.
    pub problems: Vec<String>,
    /// A line for each finding about a value in the members' rows.
    pub warnings: Vec<String>,
    /// The credentials of this machine that the members refuse, each with what to do.
    pub refused: Vec<String>,
    /// What to do about the first host that answers, but does not let this machine run its commands.
    pub access_hint: Option<String>,
    /// The members' backups, if the inventory has a schedule.
    pub backups: Option<BackupStatus>,
    pub schedule: Schedule,
    pub stored_backups: StoredBackups,
    pub comparison: Option<LastComparison>,
    /// The last trial restore of a backup that has passed.
    pub drill: Option<PassedDrill>,
    /// How far back a rewind reaches, if the inventory has `backup.rewind`.
    pub reach: Option<Reach>,
    /// The stage of the CA rotation that is under way.
    pub rotation: Option<pki::Stage>,
    /// The time of the observation.
    pub at: OffsetDateTime,
}

/// Whether `status` prints the commands of this finding, which then have to be checked. `explain` has those of the others.
#[must_use]
pub fn shows_commands(finding: &Finding) -> bool {
    matches!(
        finding.cause,
        Cause::Rotation(_)
            | Cause::LeftOut { .. }
            | Cause::Unretired { .. }
            | Cause::UnitRewritten
            | Cause::NoTimeMarks
    )
}

fn is_about_value_in_row(cause: &Cause) -> bool {
    matches!(
        cause,
        Cause::Drift(_)
            | Cause::UserDrift(_)
            | Cause::CertificateEnds { .. }
            | Cause::LittleSpace
            | Cause::DiskFull
            | Cause::NearQuota(_)
            | Cause::MixedVersions
            | Cause::NewerVersion
            | Cause::NotEnabled
            | Cause::RolledBack
    )
}

/// The finding in one line. A notice has its steps if they are few, since the user has no reason to run `explain`.
fn line(finding: &Finding, file: &str) -> String {
    let mut parts = vec![finding.headline()];
    parts.extend(finding.evidence.first().map(|text| one_line(text)));
    // The commands for several hosts are too many for one sentence.
    let command_count = finding.steps().filter(|step| step.command().is_some()).count();
    let is_about_several_hosts = matches!(finding.cause, Cause::LeftOut { .. }) && command_count > 1;
    if is_about_several_hosts {
        parts.push(format!("`etcd-ha explain -i {file}` lists what to do"));
        return parts.join("; ");
    }
    for step in finding.steps() {
        match (step, step.command()) {
            (_, Some(command)) if shows_commands(finding) => parts.push(format!("next is `{}`", command.line(file))),
            (Remedy::Manual(_, text) | Remedy::Outside(text), _) if !finding.is_fault() => {
                parts.push(text.trim_end_matches(':').to_owned())
            }
            (Remedy::Hint(refusal), _) if !finding.is_fault() => parts.extend(refusal.hint()),
            (Remedy::Shell(line), _) if !finding.is_fault() => parts.push(format!("`{line}`")),
            _ => {}
        }
    }
    parts.join("; ")
}

/// Returns the name and the hint of the first host that has failed for another reason than being silent or slow.
fn find_access_hint(failures_by_host: &BTreeMap<&str, HostFailure>) -> Option<String> {
    for (host, failure) in failures_by_host {
        let has_answered = !failure.access.is_unresponsive();
        if has_answered && let Some(hint) = &failure.hint {
            return Some(format!("{host}: {hint}"));
        }
    }
    None
}

impl ClusterStatus {
    #[must_use]
    pub fn of(observation: &Observation<'_>, findings: &[Finding]) -> Self {
        let cluster = observation.cluster;
        let health = observation.health.as_deref();
        let mut others = findings.to_vec();
        let mut members: Vec<MemberStatus> =
            cluster.inventory.hosts.iter().map(|host| row(observation, host, &mut others)).collect();
        members.extend(health.into_iter().flat_map(unknown_members));
        let leader = health.and_then(ClusterHealth::leader);
        let mut status = Self {
            cluster: cluster.inventory.cluster.clone(),
            verdict: health.map(|health| health.verdict),
            quorum: observation.quorum(),
            voters: health.map_or(cluster.inventory.hosts.len(), ClusterHealth::voters),
            healthy: health.map_or(0, ClusterHealth::healthy),
            serving: health.map_or(0, ClusterHealth::serving),
            alarm: health.and_then(ClusterHealth::refuses_writes).map(str::to_owned),
            leader: members.iter().find(|member| leader.is_some() && member.id == leader).map(|one| one.name.clone()),
            term: members.iter().filter_map(|member| Some(member.report.as_ref()?.status.term)).max(),
            members,
            findings: findings.iter().filter(|finding| finding.severity != Severity::Effect).cloned().collect(),
            problems: Vec::new(),
            warnings: Vec::new(),
            refused: match health {
                // The command warns of that, and no login was expected to work.
                Some(_) if observation.details.lacks_password => Vec::new(),
                Some(health) => health.refusal_lines(),
                None => Vec::new(),
            },
            access_hint: find_access_hint(&cluster.facts.errors),
            backups: BackupStatus::of_cluster(cluster).map(|backups| {
                let taken = observation.details.upkeep.as_ref().and_then(|upkeep| upkeep.manual_backup);
                backups.with_manual(taken, cluster.local.begun.unix_timestamp())
            }),
            schedule: Schedule::of(cluster),
            stored_backups: observation
                .details
                .upkeep
                .as_ref()
                .map(|upkeep| upkeep.stored_backups.clone())
                .unwrap_or_default(),
            comparison: LastComparison::of(cluster),
            drill: PassedDrill::find_newest(&cluster.inventory.cluster, cluster.observed().map(|(_, facts)| facts))
                .cloned(),
            reach: observation.details.upkeep.as_ref().and_then(|upkeep| upkeep.reach),
            rotation: cluster.local.rotation,
            at: cluster.local.begun,
        };
        let file = cluster.inventory.shell_path();
        for finding in others.iter().filter(|finding| finding.severity != Severity::Effect) {
            status.add_line(finding, &file);
        }
        status
    }

    fn add_line(&mut self, finding: &Finding, file: &str) {
        let cause = &finding.cause;
        let is_in_headline = cause.is_of_quorum()
            || matches!(cause, Cause::Credentials { .. } | Cause::NotDeployed | Cause::NoHostReached { .. });
        if is_in_headline || matches!(finding.subject, Subject::Outsider(_)) {
            return;
        }
        if *cause == Cause::WouldFoundEmptyCluster {
            // Nearly each cluster of kubeadm has this notice, and its steps are long.
            self.warnings.push(format!("{}; `etcd-ha explain` has the remedy", finding.headline()));
        } else if *cause == Cause::BackupsFail {
            self.problems.extend(self.backups.iter().flat_map(|backups| backups.problems.clone()));
        } else if is_about_value_in_row(cause) {
            self.warnings.push(line(finding, file));
        } else {
            self.problems.push(line(finding, file));
        }
    }

    /// The number of voters that form a quorum.
    #[must_use]
    pub fn needed(&self) -> usize {
        quorum(self.voters)
    }

    #[must_use]
    pub fn is_not_deployed(&self) -> bool {
        self.findings.iter().any(|finding| finding.cause == Cause::NotDeployed)
    }

    /// The headline: `cluster prod: healthy, 3 of 3 voters, tolerates 1 failure`.
    #[must_use]
    pub fn head(&self) -> String {
        let Self { cluster, serving, voters, .. } = self;
        if self.is_not_deployed() {
            return format!("cluster {cluster}: not deployed yet");
        }
        let verdict = match self.verdict {
            Some(Verdict::Healthy) => "healthy",
            Some(Verdict::Degraded) => "degraded",
            Some(Verdict::Unhealthy) => "unhealthy",
            None => return format!("cluster {cluster}: the members were not asked"),
        };
        if self.quorum == Quorum::Unknown && self.members.iter().all(|member| member.report.is_none()) {
            return format!("cluster {cluster}: no member answers, the quorum is unknown");
        }
        let spare = match (self.quorum, serving.checked_sub(self.needed())) {
            (Quorum::Unknown, _) => "the quorum is unknown".to_owned(),
            (Quorum::Lost, _) => format!("no quorum ({} needed)", self.needed()),
            (Quorum::Present, None) => "but a read proves a quorum".to_owned(),
            (Quorum::Present, Some(0)) => "tolerates no failure".to_owned(),
            (Quorum::Present, Some(1)) => "tolerates 1 failure".to_owned(),
            (Quorum::Present, Some(more)) => format!("tolerates {more} failures"),
        };
        let mut head = format!("cluster {cluster}: {verdict}, {serving} of {voters} voters, {spare}");
        // Without a quorum, an isolated member may still report itself as the leader.
        if self.quorum == Quorum::Present
            && let Some(leader) = &self.leader
        {
            head += &format!("; leader {leader}");
        }
        let hosts = self.members.iter().filter(|member| member.state != MemberState::NotInInventory).count();
        if hosts != *voters {
            head += &format!("; the inventory has {}", common::text::count(hosts, "host"));
        }
        head.extend(self.alarm.iter().map(|alarm| format!("; WRITES ARE REFUSED ({alarm})")));
        head
    }

    /// `a rewind reaches back 5 h 12 min`
    #[must_use]
    pub fn reach_line(&self) -> Option<String> {
        Some(match self.reach? {
            Reach::Creation => "a rewind reaches back to the creation of the cluster".to_owned(),
            Reach::Backup(taken) => {
                format!("a rewind reaches back {}", whole_seconds((self.at - taken).as_seconds_f64().max(0.0)))
            }
            Reach::Unknown => "how far a rewind reaches is not known; `etcd-ha backup timeline` finds out".to_owned(),
            Reach::Nothing => return None,
        })
    }
}
