//! Checks and announces a deploy to empty hosts. Empty hosts do not prove that the cluster does not exist: it may run on others.

use crate::planner::copies::{ask_for_backup_search, describe_backups_beside_new_cluster, list_command, restore};
use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::Draft;
use crate::planner::planning::Planning;
use crate::request::Intent;
use common::text::some_of;
use diagnosis::refusal::ChangeObstacle;
use model::cluster::offer::Offer;
use model::cluster::{Cluster, DataCopy, endpoints};
use model::desired::Membership;
use model::host::OtherHost;
use pki::Connected;

/// Says that the passes create a cluster, if they do, and refuses that if the cluster has had data: other members, or backups.
pub(crate) fn announce_new_cluster(planning: &mut Planning<'_>, passes: &mut [Draft]) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let has_no_cluster = matches!(cluster.membership, Some(Ok(Membership::Founding(_))));
    // The engine refuses to create a cluster on some of its hosts.
    if !has_no_cluster || !request.limit.is_empty() {
        return Ok(());
    }
    let Some(founding_pass) = passes.iter_mut().find(|pass| pass.applies_inventory()) else { return Ok(()) };
    if !request.new_cluster {
        refuse_empty_twin(cluster, planning.evidence)?;
        // A repair only completes the cluster that a deploy has begun.
        if matches!(request.intent, Intent::Deploy { .. }) {
            refuse_incomplete_search(cluster, planning.evidence)?;
        }
        let search = ask_for_backup_search(cluster)?;
        founding_pass.warnings.extend(describe_backups_beside_new_cluster(search, cluster.inventory));
    }
    founding_pass.warnings.extend(cluster.inventory.warn_of_single_member());
    founding_pass.warnings.extend(warn_of_open_access(cluster));

    let hosts: Vec<String> = cluster.inventory.hosts.iter().map(|host| host.name.clone()).collect();
    let announcement = format!("this deploy creates a new, empty cluster on {}", some_of(&hosts));
    if request.dry_run {
        founding_pass.closing_notes.push(announcement);
    } else {
        planning.remarks.push(Remark::Note(format!("{announcement}\n")));
    }
    Ok(())
}

/// Refuses to create the cluster if it has served, has had other members, or has backups. What the user has destroyed does not count.
fn refuse_empty_twin(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let known = list_known_members(cluster, evidence.ask_for_recorded_clients()?);
    let mut signs = Vec::from_iter(describe_other_members(cluster, evidence, &known)?);
    let mut restore_line = None;
    if let Some(backup) = find_backup_since_destruction(cluster, evidence)? {
        signs.push(format!("backups exist, such as {backup}"));
        restore_line = Some(restore(backup).line(&cluster.inventory.shell_path()));
    }
    if !signs.is_empty() {
        return Err(refused(ChangeObstacle::EmptyTwin { signs: signs.join("; "), restore_line }));
    }
    let past = evidence.ask_for_past_service()?;
    if past.has_served && past.destroyed_at.is_none() {
        return Err(refused(ChangeObstacle::HasServed));
    }
    Ok(())
}

/// Refuses to create the cluster if a place for its backups could not be searched, unless the user has destroyed its data.
fn refuse_incomplete_search(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let Some(problem) = &ask_for_backup_search(cluster)?.problem else { return Ok(()) };
    if evidence.ask_for_past_service()?.destroyed_at.is_some() {
        return Ok(());
    }
    let list_line = list_command(cluster.inventory);
    Err(refused(ChangeObstacle::BackupsUnknown { problem: problem.clone(), list_line }))
}

/// Finds the best backup or snapshot, apart from those of data that the user has destroyed.
fn find_backup_since_destruction<'c>(
    cluster: &'c Cluster<'_>,
    evidence: &Evidence,
) -> Result<Option<&'c DataCopy>, Halt> {
    let copies = &ask_for_backup_search(cluster)?.best;
    if copies.is_empty() {
        return Ok(None);
    }
    let Some(destroyed_at) = evidence.ask_for_past_service()?.destroyed_at else { return Ok(copies.first()) };
    Ok(copies.iter().find(|copy| copy.taken.is_some_and(|taken| taken > destroyed_at)))
}

/// Warns if the new cluster will ask clients for neither a certificate nor a login.
fn warn_of_open_access(cluster: &Cluster<'_>) -> Option<String> {
    let inventory = cluster.inventory;
    let is_open = cluster.observed().any(|(host, facts)| Offer::desired(inventory, host, facts).admits_strangers());
    if !is_open || inventory.users.auth_enabled == Some(true) {
        return None;
    }
    Some("anyone who reaches the client port can read and write all keys; client certificates or `auth.enabled` prevent that".to_owned())
}

/// The hosts that the PKI folder knows as members, by their certificates and by the endpoints of the clients.
struct KnownMembers {
    /// Whether it has the certificate of a host of the inventory.
    has_own_host: bool,
    /// Those that the inventory lacks.
    others: Vec<OtherHost>,
}

fn list_known_members(cluster: &Cluster<'_>, clients: &[Connected]) -> KnownMembers {
    let hosts = &cluster.inventory.hosts;
    let mut known = KnownMembers { has_own_host: false, others: Vec::new() };
    // Only an endpoint has the port, so those come first.
    // A client gets the inventory's hosts even before they have members, so its endpoints do not show that they ever had any.
    for target in clients.iter().flat_map(endpoints::list_targets) {
        let is_own =
            hosts.iter().any(|host| host.address == target.address || host.extra_names.contains(&target.address));
        if !is_own && known.others.iter().all(|other| other.address != target.address) {
            known.others.push(target);
        }
    }
    for certificate in &cluster.local.member_certificates {
        if hosts.iter().any(|host| certificate.covers(&host.address)) {
            known.has_own_host = true;
            continue;
        }
        // The member's address is the first name of its certificate.
        let (Some(address), Some(first_host)) = (certificate.names.first(), hosts.first()) else { continue };
        if known.others.iter().all(|other| !certificate.covers(&other.address)) {
            known.others.extend(OtherHost::new(address, address, first_host.client_port));
        }
    }
    known
}

/// Says which members the cluster has or had on other hosts, by the PKI folder or the inventory.
///
/// The folder may have the certificates of removed members. So if it knows a host of the inventory, too, only members that still
/// answer count.
fn describe_other_members(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    known: &KnownMembers,
) -> Result<Option<String>, Halt> {
    let answers = evidence.ask_for_answering_members(&known.others)?;
    let answering: Vec<String> = answers.iter().map(|(host, _)| host.address.clone()).collect();
    if !answering.is_empty() {
        let addresses = some_of(&answering);
        return Ok(Some(format!("members of this cluster still answer at {addresses}, which the inventory lacks")));
    }
    if known.has_own_host {
        return Ok(None);
    }
    let sign = if !known.others.is_empty() {
        let addresses: Vec<String> = known.others.iter().map(|host| host.address.clone()).collect();
        format!("the PKI folder knows members of this cluster at {}, which the inventory lacks", some_of(&addresses))
    } else if let Some(adopted) = cluster.inventory.adopted() {
        format!("the inventory has adopted the cluster {}, but none of its hosts has a member", adopted.cluster_id)
    } else {
        return Ok(None);
    };
    let is_destroyed = evidence.ask_for_past_service()?.destroyed_at.is_some();
    Ok(if is_destroyed { None } else { Some(sign) })
}
