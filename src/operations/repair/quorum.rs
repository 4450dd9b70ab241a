//! What is wrong with the cluster as a whole.

use super::members::{APPLIES_CHANGES, needs_new_member};
use crate::cluster::health::{ClusterHealth, MemberHealth, quorum};
use crate::cluster::problem::Problem;
use crate::cluster::restore::Unfinished;
use crate::cluster::{Cluster, HostNode};
use crate::diagnosis::advice::{Finding, Fix, Topic};
use crate::diagnosis::survivors::{best, survivors};
use crate::diagnosis::undo::undo;
use crate::host::OtherHost;
use crate::inventory::Host;
use crate::operations::evidence::{CHECK_CREDENTIALS, Evidence, Halt};
use etcd::client::CORRUPT;

/// The flag that leaves out the hosts that do not answer. `None` if no restore can begin: none answers, or the member of a silent host
/// answers the others.
fn without(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<String>, Halt> {
    let hosts = cluster.inventory.hosts.iter().filter(|host| !cluster.node(host).is_observed());
    let silent: Vec<OtherHost> = hosts.map(OtherHost::of).collect();
    let names: Vec<&str> = silent.iter().map(|host| host.name.as_str()).collect();
    let flag = if silent.is_empty() { String::new() } else { format!(" --without {}", names.join(",")) };
    Ok((silent.len() < cluster.inventory.hosts.len() && evidence.answering(&silent)?.is_empty()).then_some(flag))
}

/// Adds the restore of the newest backup, if there is one.
fn or_restore(finding: Finding, without: &str, evidence: &Evidence) -> Result<Finding, Halt> {
    Ok(if evidence.has_backup()? {
        finding.choose(format!("restore latest --again{without}"), "loses the writes since that backup")
    } else {
        finding.outside(format!("no backup was found; if you have one elsewhere, run `etcd-ha restore FILE{without}`"))
    })
}

/// Hosts that have lost everything look like new ones.
pub(super) fn without_data(evidence: &Evidence) -> Result<Finding, Halt> {
    let finding = or_restore(Finding::new(Topic::Quorum, "no host has the data of a cluster"), "", evidence)?;
    Ok(finding.choose("deploy", "loses all data that the cluster had: it starts empty"))
}

/// Only the user knows whether the restore is still wanted.
pub(super) fn restoring(cluster: &Cluster<'_>, unfinished: &Unfinished, evidence: &Evidence) -> Result<Finding, Halt> {
    let mut finding = Finding::new(Topic::Restore, unfinished.to_string());
    let (Some(without), Some(last)) = (without(cluster, evidence)?, cluster.last_restore()) else { return Ok(finding) };
    let can_go_on = !last.is_stranded() && cluster.has_all_restored_data(last.record);
    if can_go_on && !unfinished.undoing {
        finding = finding.choose(format!("restore --continue{without}"), "loses the writes since its backup");
    }
    if can_go_on && undo(cluster, false).is_ok() {
        finding = finding.choose(format!("restore --undo{without}"), "loses the writes since that restore");
    }
    or_restore(finding, &without, evidence)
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
    let Some(without) = without(cluster, evidence)? else { return Ok(finding) };
    let survivors = survivors(cluster, evidence.logs()?);
    let mut intact = survivors.iter().filter(|survivor| survivor.damage.is_none()).peekable();
    if intact.peek().is_some() && best(cluster, &survivors, 0, None).is_ok() {
        finding = finding.choose(format!("recover{without}"), "loses the writes that only the lost members had");
    } else {
        for name in intact.map(|survivor| &survivor.host.name) {
            finding = finding
                .choose(format!("recover --from {name}{without}"), format!("loses the writes that {name} lacks"));
        }
    }
    or_restore(finding, &without, evidence)
}

/// The findings on members that the inventory lacks, on rivals and on alarms.
pub(super) fn others(members: &ClusterHealth) -> Vec<Finding> {
    let mut findings = Vec::new();
    let can_decide = members.has_undisputed_quorum();
    for (id, host) in members.outside().into_iter().filter(|(_, host)| !host.serves) {
        let never_started = members.list().iter().any(|member| member.id == id && member.name.is_empty());
        let cause = if never_started { "it was added, but never started" } else { "it does not serve" };
        let mut finding = Finding {
            subject: host.to_string(),
            ..Finding::new(Topic::Outsider, format!("{cause}, and the inventory lacks it"))
        };
        if can_decide {
            finding = finding
                .run(never_started.then_some(Fix::CancelJoin))
                .choose(format!("remove {host}"), "loses that member's vote");
        }
        findings.push(finding.outside("if the member is wanted, add its host to the inventory"));
    }
    for problem in &members.problems {
        let finding = Finding::new(Topic::Other, problem.to_string());
        findings.push(match problem {
            Problem::Rival(host, _) => {
                finding.choose(format!("remove {host}"), "loses the writes that went to that cluster")
            }
            Problem::Moved { .. } => finding
                .outside("if this inventory is an old copy, get the current one")
                .choose("deploy", APPLIES_CHANGES),
            _ => continue,
        });
    }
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
