//! The commands that replace the cluster's data. Which of them work depends on the members' logs and on the backups.

use super::sources::{list_latest_copies, list_restores, list_sources};
use super::suspects::find_own_writes;
use crate::planner::copies::{ask_for_unused_data, choose_unused_copy};
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::found_certificates::stays_without_certificates;
use crate::planner::guards::adopted::find_adopted_hosts;
use crate::planner::guards::credentials::needs_unobtainable_certificates;
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::finding::Finding;
use diagnosis::kubeadm::has_read_only_pods;
use diagnosis::manual_step::ManualStep;
use diagnosis::remedy::{Fix, Remedy};
use diagnosis::rules::needs_new_member;
use hosts::fleet::survivors;
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::split::Split;
use model::cluster::health::quorum;
use model::cluster::own_writes::OwnWrites;
use model::cluster::restore::Unfinished;
use model::cluster::space::{has_room, quota_in_settings, setting_for};
use model::cluster::{Cluster, HostNode};
use model::host::OtherHost;
use model::inventory::Host;

/// Adds the choices to the findings that no fix ends.
pub(super) fn add(cluster: &Cluster<'_>, evidence: &Evidence, findings: &mut [Finding]) -> Result<(), Halt> {
    for finding in findings.iter_mut() {
        rank_moved_data(cluster, evidence, finding)?;
    }
    let has_move = findings.iter().any(is_member_only_elsewhere);
    let lacks_data = too_few_have_data(cluster);
    if lacks_data {
        for finding in findings.iter_mut().filter(|finding| finding.fix() == Some(Fix::Wait)) {
            // It only lacks the others.
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Repair(_)));
        }
    }
    // A member at a limit is not gone, and restored data would meet the same limit.
    let is_at_limit = |finding: &Finding| matches!(finding.cause, Cause::Process(fault) if fault.is_resource_limit());
    let is_stuck = lacks_data || findings.iter().all(|finding| finding.fix().is_none() && !is_at_limit(finding));
    let has_fix = findings.iter().any(Finding::has_active_fix);
    // The manifest and the certificates of a pod stay those of its former address.
    let can_move_members = !cluster.inventory.has_pods();
    if can_move_members && !lacks_data && (has_fix || findings.iter().any(awaits_comparison_by_repair)) {
        // The repair may lead to a quorum, with which a member can stay at its new address.
        for finding in findings.iter_mut() {
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Manual(ManualStep::RestoreAddress, _)));
        }
    }
    let is_corrupt = findings.iter().any(|finding| finding.cause == Cause::Corrupt);
    for finding in findings {
        match &finding.cause {
            Cause::Restoring(unfinished) => finding.remedies = for_restore(cluster, unfinished, evidence)?,
            Cause::NotDeployed | Cause::NotFounded => {
                let place = if evidence.ask_whether_backup_exists()? { 0 } else { finding.remedies.len() };
                finding.remedies.splice(place..place, list_restores(cluster, Vec::new(), evidence)?);
            }
            Cause::DataReplaced { .. } if find_adopted_hosts(cluster).is_empty() => {
                finding.remedies.splice(..0, list_restores(cluster, Vec::new(), evidence)?);
            }
            Cause::DifferentData | Cause::DifferentClusters if !has_move => {
                finding.remedies.extend(list_sources(cluster, evidence)?)
            }
            Cause::KeptDisks => finding.remedies.extend(list_sources(cluster, evidence)?),
            Cause::Split(split) => {
                finding.evidence.extend(compare_sides(cluster, split, evidence)?);
                finding.remedies.extend(for_split(cluster, split, evidence)?);
            }
            // That quorum may accept writes.
            Cause::TooFewServe { .. } if !is_corrupt => {}
            cause if cause.is_of_quorum() && is_stuck && !has_move && !has_read_only_pods(cluster.inventory) => {
                let choices = list_sources(cluster, evidence)?;
                if !choices.is_empty() {
                    finding
                        .remedies
                        .push(Remedy::text("only if the missing members are gone permanently, choose one:"));
                }
                finding.remedies.extend(choices);
            }
            _ => {}
        }
        ask_for_room_before_recovery(cluster, finding);
    }
    Ok(())
}

/// Whether the search of the hosts may change the finding: the member has lost its log, and cannot get it from a quorum.
fn may_have_moved_data(cluster: &Cluster<'_>, finding: &Finding) -> bool {
    let has_quorum = cluster.has_quorum();
    !has_quorum && matches!(finding.cause, Cause::LogLost { .. })
}

/// Says which data is later than the moved log of the host: the member's own database, a backup, or an unused database.
fn describe_later_data(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
    last_write: i64,
    last_entry: Option<u64>,
) -> Result<Option<String>, Halt> {
    if let Some(database) = evidence.ask_for_databases()?.get(&host.name)
        && last_entry.is_some_and(|last_entry| database.index > last_entry)
    {
        return Ok(Some("the member's database is later than that log".to_owned()));
    }
    let own_cluster = cluster.found().iter().find(|found| found.host == host.name).and_then(Found::cluster);
    let unused_name = choose_unused_copy(cluster)?.map(|copy| copy.name);
    for copy in list_latest_copies(cluster, evidence)? {
        let is_of_own_cluster = copy.cluster == own_cluster.map(|id| id.0);
        let is_later = match (copy.applied, last_entry) {
            (Some(applied), Some(last_entry)) if is_of_own_cluster => applied > last_entry,
            // A file on a host may have the time of its copying.
            _ if unused_name.as_ref() == Some(&copy.name) => false,
            _ => copy.taken.is_some_and(|taken| taken.unix_timestamp() > last_write),
        };
        if is_later {
            return Ok(Some(format!("`{}` is later than that log", copy.name)));
        }
    }
    Ok(None)
}

/// If the finding has the user move a copy of the data back, adds the other sources. Drops that step if other data is later.
fn rank_moved_data(cluster: &Cluster<'_>, evidence: &Evidence, finding: &mut Finding) -> Result<(), Halt> {
    if may_have_moved_data(cluster, finding) {
        ask_for_unused_data(cluster)?;
    }
    let Cause::DataMoved { last_write, last_entry, .. } = finding.cause else { return Ok(()) };
    let Some(host) = finding.host().and_then(|name| cluster.inventory.host(name)) else { return Ok(()) };
    if let Some(sentence) = describe_later_data(cluster, evidence, host, last_write, last_entry)? {
        finding.evidence.push(sentence);
        finding.remedies.clear();
        return Ok(());
    }
    let sources = list_sources(cluster, evidence)?;
    if !sources.is_empty() {
        finding.remedies.push(Remedy::text("only if it is an older copy, choose one of these instead:"));
    }
    finding.remedies.extend(sources);
    Ok(())
}

/// If the finding offers a recovery of a nearly full database, adds the step to raise the quota first. A recovery refuses data
/// that has reached the quota, and the copy of a database can be a little larger than its member reports.
fn ask_for_room_before_recovery(cluster: &Cluster<'_>, finding: &mut Finding) {
    let is_recovery = |remedy: &Remedy| matches!(remedy.command(), Some(Command::Restore(Source::Survivor(_), _)));
    let Some(position) = finding.remedies.iter().position(is_recovery) else { return };
    let reported_sizes = cluster.members.iter().map(|health| health.largest_database());
    let sizes_on_disk = cluster.observed().map(|(_, facts)| facts.data_files.database_size);
    let largest_size = reported_sizes.chain(sizes_on_disk).max().unwrap_or_default();
    // A pod has the quota of its manifest.
    let inventory =
        if cluster.inventory.has_pods() { &super::build_deployed_inventory(cluster) } else { cluster.inventory };
    if inventory.hosts.iter().all(|host| has_room(largest_size, quota_in_settings(&host.settings))) {
        return;
    }
    let step = if cluster.inventory.has_pods() {
        "the data nearly fills its quota, so before a recovery, raise `--quota-backend-bytes` in each host's etcd.yaml"
            .to_owned()
    } else {
        let setting = setting_for(largest_size);
        format!(
            "the data nearly fills its quota, so before a recovery, write `{setting}` into the inventory's `etcd.settings`"
        )
    };
    finding.remedies.insert(position, Remedy::Manual(ManualStep::RaiseQuota, step));
}

/// Whether the finding leaves its fix to `repair`, as it does if a query had no time to compare the member's data.
fn awaits_comparison_by_repair(finding: &Finding) -> bool {
    finding.remedies.iter().any(|remedy| matches!(remedy, Remedy::Run(command, _) if command.is_repair()))
}

/// Whether the finding says that a member or its data is in another place than the inventory expects. Correcting that comes before
/// any command that replaces the data.
fn is_member_only_elsewhere(finding: &Finding) -> bool {
    match finding.cause {
        Cause::Moved(_) => true,
        Cause::AddressLost { .. } => finding.remedies.iter().any(|remedy| remedy.command().is_some()),
        _ => finding.remedies.iter().any(|remedy| matches!(remedy, Remedy::Manual(ManualStep::ReturnData, _))),
    }
}

/// The hosts that do not answer, which a restore has to leave out. `None` if none answers, or the member of one answers the others: a restore would
/// refuse that only after it has opened its snapshot.
pub(super) fn silent(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<Vec<String>>, Halt> {
    let hosts = cluster.inventory.hosts.iter().filter(|host| !cluster.node(host).is_observed());
    let silent: Vec<OtherHost> = hosts.map(OtherHost::of).collect();
    let can_restore =
        silent.len() < cluster.inventory.hosts.len() && evidence.ask_for_answering_members(&silent)?.is_empty();
    // Nor can a host take part that gets no certificates.
    let is_out = |host: &&Host| {
        !cluster.node(host).is_observed()
            || needs_unobtainable_certificates(cluster, host)
            || stays_without_certificates(cluster, host)
    };
    let left_out: Vec<String> = cluster.inventory.hosts.iter().filter(is_out).map(|host| host.name.clone()).collect();
    let has_host_left = left_out.len() < cluster.inventory.hosts.len();
    Ok((can_restore && has_host_left).then_some(left_out))
}

/// A sentence for each side with writes that another side lacks.
fn compare_sides(cluster: &Cluster<'_>, split: &Split, evidence: &Evidence) -> Result<Vec<String>, Halt> {
    let mut sentences = Vec::new();
    for side in &split.sides {
        let Some(host) = cluster.inventory.host(side.representative(cluster.members.as_deref())) else { continue };
        match find_own_writes(cluster, evidence, host)? {
            OwnWrites::Found(sides) => sentences.push(sides.describe().join("; ")),
            OwnWrites::Unknown(why) => sentences.push(format!("the data of {} was not compared: {why}", host.name)),
            OwnWrites::None | OwnWrites::NotCompared => {}
        }
    }
    Ok(sentences)
}

/// A recovery for each side, from its member with the newest intact log.
fn for_split(cluster: &Cluster<'_>, split: &Split, evidence: &Evidence) -> Result<Vec<Remedy>, Halt> {
    if cluster.inventory.adopted().is_some_and(|adopted| adopted.read_only) {
        return Ok(Vec::new());
    }
    let Some(without) = silent(cluster, evidence)? else {
        return Ok(vec![Remedy::Manual(
            ManualStep::RestoreAccess,
            "a recovery needs SSH and root on each host whose member runs; correct that first".to_owned(),
        )]);
    };
    let survivors = survivors(cluster, evidence.ask_for_readable_raft_logs()?);
    let mut choices = Vec::new();
    for side in &split.sides {
        let Some(best) = survivors.iter().find(|survivor| side.has_host(&survivor.host.name)) else { continue };
        let recover = Command::Restore(Source::Survivor(Some(best.host.name.clone())), without.clone());
        choices.push(Remedy::Choose(
            recover,
            format!("keeps the data of {side}, and loses the writes that only the others have"),
        ));
    }
    Ok(choices)
}

/// The ways out of an unfinished restore. Only the user knows whether it is still wanted.
fn for_restore(cluster: &Cluster<'_>, unfinished: &Unfinished, evidence: &Evidence) -> Result<Vec<Remedy>, Halt> {
    let mut choices = Vec::new();
    let Some(without) = silent(cluster, evidence)? else { return Ok(choices) };
    let choice = |source, loss: &str| Remedy::Choose(Command::Restore(source, without.clone()), loss.to_owned());
    if cluster.last_restore().is_some_and(|last| last.has_failed) {
        choices.push(choice(Source::Before, "loses nothing, since the restore failed before any client had access"));
        if cluster.has_quorum() {
            return Ok(choices);
        }
    } else if cluster
        .last_restore()
        .is_some_and(|last| !last.is_stranded() && cluster.has_all_restored_data(last.record))
    {
        if !unfinished.undoing {
            choices.push(choice(Source::Interrupted, "loses the writes since its backup"));
        }
        choices.push(choice(Source::Before, "loses the writes since that restore"));
    }
    choices.extend(list_restores(cluster, without, evidence)?);
    Ok(choices)
}

/// Whether the voters that are known to have usable data are no quorum.
fn too_few_have_data(cluster: &Cluster<'_>) -> bool {
    let Some(members) = cluster.members.as_deref() else { return false };
    let usable = cluster
        .observed()
        .filter(|&(host, facts)| !needs_new_member(&HostNode { cluster, host, facts, turn: None, probe: None }));
    !members.has_quorum() && usable.count() < quorum(members.voters())
}
