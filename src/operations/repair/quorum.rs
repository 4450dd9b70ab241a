//! What is wrong with the cluster as a whole.

use super::members::needs_new_member;
use crate::cluster::health::{ClusterHealth, MemberHealth, quorum};
use crate::cluster::restore::Unfinished;
use crate::cluster::{Cluster, HostNode};
use crate::diagnosis::command::{Command, Source};
use crate::diagnosis::finding::{Finding, Fix, Topic};
use crate::diagnosis::survivors::best;
use crate::fleet::survivors;
use crate::host::OtherHost;
use crate::inventory::Host;
use crate::operations::credentials::is_uncertified;
use crate::operations::evidence::{CHECK_CREDENTIALS, Evidence, Halt};
use crate::operations::found_certificates::stays_without;
use crate::operations::take_over::found;
use etcd::client::CORRUPT;

/// The hosts that do not answer, which a restore has to leave out. `None` if none answers, or the member of one answers the others: a restore would
/// refuse that only after it has opened its snapshot.
pub(super) fn silent(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<Vec<String>>, Halt> {
    let hosts = cluster.inventory.hosts.iter().filter(|host| !cluster.node(host).is_observed());
    let silent: Vec<OtherHost> = hosts.map(OtherHost::of).collect();
    let can_restore = silent.len() < cluster.inventory.hosts.len() && evidence.answering(&silent)?.is_empty();
    // Nor can a host take part that gets no certificates.
    let is_out = |host: &&Host| {
        !cluster.node(host).is_observed() || is_uncertified(cluster, host) || stays_without(cluster, host)
    };
    Ok(can_restore.then(|| cluster.inventory.hosts.iter().filter(is_out).map(|host| host.name.clone()).collect()))
}

/// Adds the restore of the newest backup, if there is one.
fn or_restore(
    cluster: &Cluster<'_>,
    finding: Finding,
    without: Vec<String>,
    evidence: &Evidence,
) -> Result<Finding, Halt> {
    Ok(if evidence.has_backup()? {
        finding.choose(Command::Restore(Source::Latest, without), "loses the writes since that backup")
    } else {
        let restore = Command::Restore(Source::Backup("FILE".to_owned()), without);
        let (name, arguments) = restore.taking_over().filter(|_| !found(cluster).is_empty()).unwrap_or(restore).words();
        finding.outside(format!("no backup was found; if you have one elsewhere, run `etcd-ha {name} {arguments}`"))
    })
}

/// Hosts that have lost everything look like new ones.
pub(super) fn without_data(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Finding, Halt> {
    let finding =
        or_restore(cluster, Finding::new(Topic::Quorum, "no host has the data of a cluster"), Vec::new(), evidence)?;
    Ok(finding.choose(Command::DEPLOY, "loses all data that the cluster had: it starts empty"))
}

/// Only the user knows whether the restore is still wanted.
pub(super) fn restoring(cluster: &Cluster<'_>, unfinished: &Unfinished, evidence: &Evidence) -> Result<Finding, Halt> {
    let mut finding = Finding::new(Topic::Restore, unfinished.to_string());
    let Some(without) = silent(cluster, evidence)? else { return Ok(finding) };
    if cluster.last_restore().is_some_and(|last| !last.is_stranded() && cluster.has_all_restored_data(last.record)) {
        if !unfinished.undoing {
            finding = finding
                .choose(Command::Restore(Source::Interrupted, without.clone()), "loses the writes since its backup");
        }
        finding =
            finding.choose(Command::Restore(Source::Before, without.clone()), "loses the writes since that restore");
    }
    or_restore(cluster, finding, without, evidence)
}

/// The number of hosts that are known to have a member with usable data.
fn usable(cluster: &Cluster<'_>) -> usize {
    let has_data = |&(host, facts): &(&Host, _)| {
        needs_new_member(&HostNode { cluster, host, facts, turn: None, probe: None }).is_none()
    };
    cluster.observed().filter(has_data).count()
}

/// Whether too few voters are left for a quorum.
pub(super) fn is_lost(cluster: &Cluster<'_>, members: &ClusterHealth) -> bool {
    !members.has_quorum() && usable(cluster) < quorum(members.voters())
}

/// The finding if there is no quorum, or the members contradict each other.
pub(super) fn beyond_repair(
    cluster: &Cluster<'_>,
    members: &ClusterHealth,
    evidence: &Evidence,
) -> Result<Finding, Halt> {
    if let Some(problem) = evidence.unseen_quorum(cluster)? {
        return Ok(Finding::new(Topic::Quorum, problem).outside(CHECK_CREDENTIALS));
    }
    let mut finding = Finding::new(
        Topic::Quorum,
        match members.undecided() {
            Some(problem) => format!("{problem}, and no majority says which is right"),
            None => format!(
                "there is no quorum: {} of {} voters are known to have their data",
                usable(cluster),
                members.voters()
            ),
        },
    );
    let Some(without) = silent(cluster, evidence)? else { return Ok(finding) };
    let recover = |from: Option<&String>| Command::Restore(Source::Survivor(from.cloned()), without.clone());
    let survivors = survivors(cluster, evidence.readable_logs()?);
    let mut intact = survivors.iter().filter(|survivor| survivor.damage.is_none()).peekable();
    if intact.peek().is_some() && best(cluster, &survivors, 0, None).is_ok() {
        finding = finding.choose(recover(None), "loses the writes that only the lost members had");
    } else {
        // A database with a damaged or shorter log still has more than a backup.
        let has_intact = intact.peek().is_some();
        let usable = survivors
            .iter()
            .filter(|survivor| if has_intact { survivor.damage.is_none() } else { survivor.has_database });
        for name in usable.map(|survivor| &survivor.host.name) {
            finding = finding.choose(recover(Some(name)), format!("loses the writes that {name} lacks"));
        }
    }
    or_restore(cluster, finding, without, evidence)
}

/// The findings on members that the inventory lacks, on rivals and on alarms.
pub(super) fn others(members: &ClusterHealth) -> Vec<Finding> {
    let mut findings = Vec::new();
    let can_decide = members.has_undisputed_quorum();
    for (id, host) in members.outside().into_iter().filter(|(_, host)| !host.serves) {
        let never_started = members.list().iter().any(|member| member.id == id && member.name.is_empty());
        let cause = if never_started { "the member was added, but never started" } else { "the member does not serve" };
        let mut finding = Finding {
            subject: host.to_string(),
            ..Finding::new(Topic::Outsider, format!("{cause}, and the inventory lacks it"))
        };
        if can_decide {
            finding = finding
                .run(never_started.then_some(Fix::CancelJoin))
                .choose(Command::Remove(host.to_string()), "loses that member's vote");
        }
        findings.push(finding.outside("if the member is wanted, add its host to the inventory"));
    }
    findings.extend(members.problems.iter().filter_map(Finding::of_problem));
    if let Some(alarm) = members.refuses_writes() {
        let finding = Finding::new(Topic::Alarm, format!("the cluster refuses writes ({alarm})"));
        let mut voters = members.members.iter().filter(|member| members.votes(member));
        findings.push(if alarm == CORRUPT {
            let all_agree =
                voters.all(|member| member.probe.report.is_ok()) && members.with_wrong_data().next().is_none();
            finding.run((can_decide && all_agree).then_some(Fix::Disarm))
        } else {
            let step =
                "delete keys, or raise `quota-backend-bytes` and deploy; `etcd-ha usage` shows what fills the database";
            finding.run(voters.all(MemberHealth::serves).then_some(Fix::FreeSpace)).outside(step)
        });
    }
    findings
}
