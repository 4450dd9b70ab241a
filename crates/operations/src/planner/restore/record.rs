//! The record of a new restore: what its members must serve, and which cluster it replaces.

use super::inventory::fits_into_quota;
use super::left_out::find_answering_member;
use super::logins::{choose_raft_index, find_logins};
use super::side_effects;
use super::users::{decide_about_users, describe_outdated_passwords, predict_auth_of_restored_cluster};
use crate::planner::evidence::{Evidence, Halt, Snapshot, refused};
use crate::planner::guards::credentials::ask_for_pki_folder;
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use backup::check_version;
use diagnosis::refusal::{ChangeObstacle, RestoreObstacle};
use etcd::api::MemberUrl;
use etcd::identity::ClusterId;
use etcd::version::can_bump_revision;
use model::cluster::Cluster;
use model::cluster::bootstrap::strays::live_cluster;
use model::cluster::left_out::{host_of, outside};
use model::cluster::restore::{Action, Restore};
use model::desired::Founding;
use model::host::{ComparedBy, Former, HostFacts, OtherHost, RestoreRecord, RestoredUsers};
use model::inventory::{Host, Inventory};
use semver::Version;
use time::OffsetDateTime;

/// The revision or raft index of a restore at this time: above all that clients may have seen, given the highest one that is still `known`.
///
/// A fixed bump is not enough if the hosts are gone, and the backup is older than an earlier restore. So the number follows the
/// clock, faster than any cluster writes. It stays below 2^53, up to which JSON's numbers are exact.
pub(super) fn compute_number_above_all_seen(known: i64, now: OffsetDateTime) -> i64 {
    const PER_SECOND: i64 = 100_000;
    known.saturating_add(100 * PER_SECOND).max(now.unix_timestamp() * PER_SECOND)
}

/// The hosts of a backup's members. They get made-up names, and the inventory's client port.
fn hosts_from_peer_urls(inventory: &Inventory, peer_urls: &[String]) -> Vec<OtherHost> {
    let host = |(number, url): (usize, &String)| {
        let port = inventory.hosts.first()?.client_port;
        OtherHost::new(&format!("former{number}"), url.parse::<MemberUrl>().ok()?.host(), port)
    };
    let mut sorted_urls: Vec<&String> = peer_urls.iter().collect();
    sorted_urls.sort();
    (1..).zip(sorted_urls).filter_map(host).collect()
}

/// What a restore that has not begun yet puts onto which hosts.
pub(crate) struct NewRestore<'a> {
    pub snapshot: &'a Snapshot,
    /// The hosts, the version and the settings of the restored cluster.
    pub inventory: &'a Inventory,
    /// Whether the snapshot is a copy of a member's present data.
    pub is_recovery: bool,
    /// Whether the snapshot's users lose the access that the inventory lacks.
    pub restricts_users: bool,
    /// The former members that the user has declared gone.
    pub gone_hosts: &'a [Host],
    /// A random number, from which the restored cluster's ID follows.
    pub nonce: u64,
}

/// Checks that the hosts can take the snapshot, and warns of side effects. Returns the restore with its record, which each host
/// stores so that a later run can finish or undo it.
pub(crate) fn prepare_new_restore(planning: &mut Planning<'_>, new_restore: &NewRestore<'_>) -> Result<Restore, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let NewRestore { snapshot, inventory, .. } = new_restore;
    require_installable_version(&inventory.version)?;
    check_version(&snapshot.name, snapshot.version.as_ref(), &inventory.version)?;
    // A later undo takes its data from a member whose hash agrees with the others now.
    evidence.require_hashes()?;
    if !fits_into_quota(inventory, snapshot) {
        if inventory.has_pods() {
            let higher_quota = diagnosis::kubeadm::KubeadmsWork::Quota { size: snapshot.size };
            return Err(refused(diagnosis::refusal::AdoptionObstacle::OfKubeadm(higher_quota)));
        }
        return Err(refused(RestoreObstacle::AboveQuota { size: snapshot.size }));
    }
    warn_of_upgrade_by_restore(snapshot, &inventory.version, planning.remarks);
    let former_cluster = describe_former_cluster(cluster, evidence, new_restore)?;
    let users = decide_about_users(cluster, evidence, new_restore)?;
    warn_of_side_effects(planning, new_restore, &users)?;
    let bumped_revision = choose_bumped_revision(planning, snapshot, &inventory.version)?;
    let mut new_record = build_restore_record(cluster, evidence, new_restore, former_cluster, bumped_revision)?;
    if let Some(logins) = find_logins(inventory, evidence, snapshot.auth.is_enabled || users.need_auth)? {
        new_record.former.remembered.logins = Some(logins);
        new_record.raft_index = Some(choose_raft_index(cluster, new_restore));
    }
    new_record.users = users;
    Ok(build_restore_from_record(cluster, new_restore, new_record))
}

/// Builds the restore that `new_record` describes. If an interrupted run has already staged the same data on the hosts, the restore
/// uses that run's record instead, so that the hosts can keep the staged files.
fn build_restore_from_record(
    cluster: &Cluster<'_>,
    new_restore: &NewRestore<'_>,
    new_record: RestoreRecord,
) -> Restore {
    // This run decides which hosts take no part, whichever record is used.
    let left_out_hosts = new_record.former.left_out.clone();
    let staged_record = find_equal_staged_restore(cluster, new_restore.inventory, &new_record);
    let mut restore = Restore::of(Action::Restore, staged_record.unwrap_or(new_record));
    restore.file = Some(new_restore.snapshot.path.clone());
    restore.sources = new_restore.snapshot.sources.clone();
    restore.left_out = left_out_hosts;
    restore
}

/// Refuses etcd before 3.4. etcd-ha reads such clusters, but never installs such a version.
pub(crate) fn require_installable_version(version: &Version) -> Result<(), Halt> {
    if etcd::version::is_old(version) {
        return Err(refused(ChangeObstacle::VersionTooOld { version: version.clone() }));
    }
    Ok(())
}

/// Warns if the restored members will run a later minor `version` than the one that wrote the snapshot.
fn warn_of_upgrade_by_restore(snapshot: &Snapshot, version: &Version, remarks: &mut Vec<Remark>) {
    let Some(snapshot_version) = &snapshot.version else { return };
    let minor = snapshot_version.minor;
    if minor < version.minor {
        remarks.push(Remark::Warning(format!(
            "the data is of etcd 3.{minor}, and will run with {version}; to return to 3.{minor}, set `etcd.version`, and restore with `--as-inventory --again`"
        )));
    }
}

/// Passes on the snapshot's own warning, and warns of what its restore changes besides the keys: settings, users, roles and the CA.
fn warn_of_side_effects(
    planning: &mut Planning<'_>,
    new_restore: &NewRestore<'_>,
    users: &RestoredUsers,
) -> Result<(), Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let NewRestore { snapshot, inventory, .. } = new_restore;
    let mut warnings = Vec::new();
    if let Some(warning) = &snapshot.warning {
        warnings.push(warning.clone());
    }
    // A recovery keeps the users, and has named its changed settings already.
    if !new_restore.is_recovery {
        warnings.extend(side_effects::describe_inventory_changes(cluster, inventory));
        let auth_may_be_on = inventory.auth.is_some() || cluster.observed().any(|(_, facts)| facts.has_wal());
        let present = evidence.ask_for_auth_state()?;
        let restored = predict_auth_of_restored_cluster(inventory, users, present, &snapshot.auth);
        warnings.extend(side_effects::describe_auth_changes(present, &restored, auth_may_be_on));
        warnings.extend(describe_outdated_passwords(users, &snapshot.auth));
    }
    if creates_ca(cluster, evidence, inventory)? {
        warnings.push(NEW_CA_WARNING.to_owned());
    }
    planning.remarks.extend(warnings.into_iter().map(Remark::Warning));
    Ok(())
}

const NEW_CA_WARNING: &str = "this creates a new CA, so every client needs new certificates (`etcd-ha connect`); to keep the old \
                              ones, restore with the cluster's PKI folder instead";

/// Whether a restore creates a new CA for the clients' certificates. That happens on empty hosts, if the PKI folder is lost, too.
fn creates_ca(cluster: &Cluster<'_>, evidence: &Evidence, inventory: &Inventory) -> Result<bool, Halt> {
    let hosts_have_ca = cluster.observed().any(|(_, facts)| facts.tls.certificates.contains_key("ca"));
    let issues_certificates = inventory.hosts.iter().any(|host| host.tls.is_issued());
    if hosts_have_ca || !issues_certificates || !inventory.serves_https() {
        return Ok(false);
    }
    Ok(ask_for_pki_folder(cluster, evidence)?.new_ca)
}

/// Chooses the revision at which the restored cluster begins. It lies above all that clients may have seen, so that their watches
/// miss no change. `None`, with a warning, if this `version` of etcd cannot bump the revision.
fn choose_bumped_revision(
    planning: &mut Planning<'_>,
    snapshot: &Snapshot,
    version: &Version,
) -> Result<Option<i64>, Halt> {
    let cluster = planning.cluster;
    let revision_of_members = planning.evidence.ask_for_highest_revision()?;
    if !can_bump_revision(version) {
        planning.remarks.push(Remark::Warning(format!(
            "etcd {version} cannot bump the revision, so clients that watch keys miss changes until they are restarted"
        )));
        return Ok(None);
    }
    let revision_of_last_restore = cluster.last_restore().map_or(0, |last_restore| last_restore.record.revision);
    let highest_known_revision = revision_of_members.max(revision_of_last_restore).max(snapshot.newest);
    let now = cluster.local.begun;
    Ok(Some(compute_number_above_all_seen(highest_known_revision, now)))
}

/// Builds the record of a new restore: its source, the new cluster's ID, and what the restored members must show.
/// `bumped_revision` is the raised revision at which they begin. With `None`, they keep the snapshot's revisions.
fn build_restore_record(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    new_restore: &NewRestore<'_>,
    former_cluster: Former,
    bumped_revision: Option<i64>,
) -> Result<RestoreRecord, Halt> {
    let NewRestore { snapshot, inventory, nonce, .. } = new_restore;
    let last_number = cluster.last_restore().map_or(0, |last_restore| last_restore.record.number);
    let token = format!("{}-{nonce:016x}", inventory.cluster);
    let revisions = compute_restored_revisions(snapshot, bumped_revision);
    let mut hash = 0;
    if snapshot.compared_by == ComparedBy::Hash {
        hash = evidence.ask_for_hash_of_restored_data(bumped_revision)?;
    }
    Ok(RestoreRecord {
        number: last_number.saturating_add(1),
        begun: cluster.local.begun,
        source: snapshot.name.clone(),
        recovers: new_restore.is_recovery,
        sha256: snapshot.sha256.clone(),
        size: snapshot.size,
        version: inventory.version.clone(),
        members: inventory.hosts.len(),
        cluster_id: compute_cluster_id(inventory, &token),
        token,
        bump: revisions.bump,
        revision: revisions.current,
        hash,
        keys: snapshot.keys,
        compacted: revisions.compacted,
        serving: cluster.members.as_ref().map_or(0, |health| health.serving()),
        former: former_cluster,
        undoes: false,
        raft_index: None,
        users: RestoredUsers::default(),
        compared_by: snapshot.compared_by,
    })
}

/// The revisions of a member right after a restore.
struct RestoredRevisions {
    current: i64,
    /// The revision of the last compaction.
    compacted: i64,
    /// What the restore adds to the revision of the snapshot's newest key.
    bump: i64,
}

/// Returns the revisions of a member that is restored from `snapshot`. A bump raises the revision to `bumped_revision`, and marks
/// all earlier ones as compacted.
fn compute_restored_revisions(snapshot: &Snapshot, bumped_revision: Option<i64>) -> RestoredRevisions {
    let Some(revision) = bumped_revision else {
        return RestoredRevisions { current: snapshot.newest, compacted: snapshot.compacted, bump: 0 };
    };
    let revision_of_newest_key = snapshot.revision;
    RestoredRevisions { current: revision, compacted: revision, bump: revision - revision_of_newest_key }
}

/// Returns the ID that etcd gives a new cluster with the inventory's hosts and this initial token.
fn compute_cluster_id(inventory: &Inventory, token: &str) -> u64 {
    let ClusterId(id) = Founding::of(inventory, token.to_owned()).cluster_id();
    id
}

/// Returns the record of an interrupted restore that has only staged its files, if it does the same as `new_record`. Going on with
/// that record lets the hosts keep those files.
fn find_equal_staged_restore(
    cluster: &Cluster<'_>,
    inventory: &Inventory,
    new_record: &RestoreRecord,
) -> Option<RestoreRecord> {
    let last_restore = cluster.last_restore()?;
    if !last_restore.is_only_staged() {
        return None;
    }
    let staged = last_restore.record;
    let has_same_data = staged.sha256 == new_record.sha256
        && staged.compared_by == new_record.compared_by
        && (staged.keys, staged.revision - staged.bump) == (new_record.keys, new_record.revision - new_record.bump)
        && staged.version == new_record.version
        && staged.recovers == new_record.recovers
        && staged.raft_index.is_some() == new_record.raft_index.is_some()
        && staged.users == new_record.users
        && staged.former.logs == new_record.former.logs;
    // A cluster's ID follows from its token and its hosts.
    let has_same_hosts = staged.cluster_id == compute_cluster_id(inventory, &staged.token);
    if has_same_data && has_same_hosts { Some(staged.clone()) } else { None }
}

/// Describes the cluster that a restore replaces, which an undo has to know. Refuses if one of its members still answers on a host
/// that takes no part, since there would be two clusters.
fn describe_former_cluster(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    new_restore: &NewRestore<'_>,
) -> Result<Former, Halt> {
    let health = cluster.members.as_deref();
    let left_out = list_left_out_hosts(cluster, new_restore.snapshot, new_restore.gone_hosts);
    if let Some(host) = find_answering_member(health, evidence, &left_out)? {
        return Err(refused(RestoreObstacle::LeftOutAnswers { host: host.to_string(), is_named: false }));
    }
    let mut former = Former {
        cluster_id: find_present_cluster_id(cluster),
        members: list_present_voters(cluster, new_restore.gone_hosts),
        served: list_serving_host_names(cluster),
        left_out,
        ..Former::default()
    };
    // A recovery notes where each raft log ends, to notice writes that arrive after its copy.
    if new_restore.is_recovery {
        for (host_name, log) in evidence.ask_for_raft_logs()? {
            let last_entry = log.end.last();
            former.logs.insert(host_name.clone(), (last_entry.term, last_entry.index));
        }
    }
    Ok(former)
}

/// Returns the names of the hosts whose members serve clients.
fn list_serving_host_names(cluster: &Cluster<'_>) -> Vec<String> {
    let Some(health) = &cluster.members else { return Vec::new() };
    let serving_members = health.members.iter().filter(|member| member.serves());
    serving_members.map(|member| member.probe.host.clone()).collect()
}

/// Returns the ID of the cluster to which most hosts belong, or else any ID that a host has recorded.
fn find_present_cluster_id(cluster: &Cluster<'_>) -> Option<u64> {
    let hosts = cluster.found();
    let ClusterId(id) = live_cluster(&hosts).or_else(|| hosts.iter().find_map(|host| host.recorded()))?;
    Some(id)
}

/// Returns the hosts of the voters in etcd's member list. If no member tells that list, returns the inventory's hosts that have
/// data, and those that the user has declared gone.
fn list_present_voters(cluster: &Cluster<'_>, gone_hosts: &[Host]) -> Vec<OtherHost> {
    let member_list = cluster.members.as_ref().map(|health| health.list()).unwrap_or_default();
    if !member_list.is_empty() {
        return member_list.iter().filter(|member| !member.learner).filter_map(host_of).collect();
    }
    let hosts = &cluster.inventory.hosts;
    let hosts_with_data = hosts.iter().filter(|host| cluster.node(host).facts().is_known_and(HostFacts::has_wal));
    hosts_with_data.chain(gone_hosts).map(OtherHost::of).collect()
}

/// Returns the hosts outside of the inventory that may have a member of the cluster: those that the user has declared gone, and
/// those in etcd's member list.
fn list_left_out_hosts(cluster: &Cluster<'_>, snapshot: &Snapshot, gone_hosts: &[Host]) -> Vec<OtherHost> {
    let mut candidates: Vec<OtherHost> = gone_hosts.iter().map(OtherHost::of).collect();
    let lacks_member_list = cluster.members.as_ref().is_none_or(|health| health.list().is_empty());
    let is_snapshot_of_this_cluster = snapshot.foreign.is_none();
    if lacks_member_list && is_snapshot_of_this_cluster {
        // Older member lists stand in for the present one.
        candidates.extend(list_members_known_to_removed_hosts(cluster));
        candidates.extend(hosts_from_peer_urls(cluster.inventory, &snapshot.peer_urls));
    }
    // A member whose host has moved counts too, with its former address.
    let members_outside_inventory = cluster.members.iter().flat_map(|health| health.unknown_members());
    candidates.extend(members_outside_inventory.filter_map(host_of));
    // Drops duplicates, and the hosts that the inventory has.
    outside(cluster.inventory, candidates)
}

/// A host that is removed from the cluster records the members that stay: its successors. Returns those of all removed hosts.
fn list_members_known_to_removed_hosts(cluster: &Cluster<'_>) -> Vec<OtherHost> {
    let mut members = Vec::new();
    for (_, facts) in cluster.observed() {
        if facts.is_retired() || facts.retirement.mark.is_some() {
            members.extend(facts.retirement.successors.clone());
        }
    }
    members
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_rises_even_if_the_last_one_is_unknown_or_the_clock_is_wrong() {
        let (now, hour) = (time::macros::datetime!(2026-12-24 12:00 UTC), time::Duration::HOUR);
        let seen = compute_number_above_all_seen(9, now) + 3600 * 50_000;
        assert!(
            compute_number_above_all_seen(9, now + hour) > seen
                && compute_number_above_all_seen(seen, now - hour) > seen
        );
    }
}
