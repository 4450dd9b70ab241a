//! What may be done to adopted members: those that another tool has set up, and that do not have etcd-ha's unit yet.

use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use crate::planner::take_over::{
    ask_consent_to_takeover, require_takeover_outage_allowed, warn_of_versions_in_takeover,
};
use crate::playbook::{Playbook, Tasks};
use crate::request::{Data, Intent, TakeOver};
use crate::tasks::HostTaskKind;
use common::words::quoted;
use diagnosis::cause::{Cause, Obstacle};
use diagnosis::certificates::expired_source;
use diagnosis::command::adopt_again;
use diagnosis::refusal::{AdoptionObstacle, Joint, Refusal};
use etcd::identity::ClusterId;
use etcd::version;
use model::cluster::adopted::is_guessed;
use model::cluster::bootstrap::wal_head;
use model::cluster::{Change, Cluster, Restriction};
use model::desired::upgrade::Choice;
use model::host::{HostFacts, HostLayout, Installation};
use model::inventory::{Host, Inventory};
use semver::Version;

const TURN_OFF_OTHER_TOOL: &str = "turn off the tool that set the members up, for these hosts. If it writes its unit again, the next restart may fail";

/// Returns the observed hosts of adopted members, which still have the systemd unit of another tool.
pub(crate) fn find_adopted_hosts<'c>(cluster: &'c Cluster<'_>) -> Vec<(&'c Host, &'c HostFacts)> {
    cluster
        .observed()
        .filter(|(host, facts)| host.supervisor().uses_systemd() && facts.supervisor().forbids_changes_to_files())
        .collect()
}

/// Returns why etcd-ha must not change the cluster freely: it was adopted read-only, another tool has rewritten a unit, or members
/// are not taken over yet. `None` if etcd-ha manages all members, or may stop and start them as pods.
pub(crate) fn find_restriction(cluster: &Cluster<'_>) -> Option<Restriction> {
    if cluster.inventory.adopted().is_some_and(|adopted| adopted.read_only) {
        return Some(Restriction::ReadOnly);
    }
    if cluster.inventory.has_pods() {
        return None;
    }
    let file = cluster.inventory.shell_path();
    let rewritten_hosts = list_hosts_by_installation(cluster, Installation::Rewritten);
    if !rewritten_hosts.is_empty() {
        return Some(Restriction::Rewritten { hosts: rewritten_hosts, file });
    }
    let adopted_hosts = list_hosts_by_installation(cluster, Installation::OfOtherTool);
    if !adopted_hosts.is_empty() {
        return Some(Restriction::NotTakenOver { hosts: adopted_hosts, file });
    }
    None
}

/// Returns the names of the observed hosts that have this installation of etcd.
fn list_hosts_by_installation(cluster: &Cluster<'_>, wanted: Installation) -> Vec<String> {
    let wanted_hosts = cluster.observed().filter(|(_, facts)| facts.installation() == wanted);
    wanted_hosts.map(|(host, _)| host.name.clone()).collect()
}

/// Checks a request on an adopted cluster, whose members another tool has set up. etcd-ha restricts what it changes on such members
/// until it has taken them over, that is, given them its own systemd unit.
///
/// - Returns `Some` if the request can run under that restriction. The engine then enforces it on each change.
/// - Returns `None` if the request runs unrestricted: the cluster has no restriction, or the request may take members over.
/// - Refuses any other request.
pub(crate) fn check_request_on_adopted_cluster(planning: &mut Planning<'_>) -> Result<Option<Restriction>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    if request.inventory.has_pods() {
        super::kubeadm::check_request_on_pods(request, cluster)?;
    }
    let Some(restriction) = find_restriction(cluster) else { return Ok(None) };
    refuse_cluster_recreated_since_adoption(cluster)?;
    if can_run_under_restriction(&request.intent, &restriction) {
        return Ok(Some(restriction));
    }
    // The request needs a takeover, which a read-only adoption rules out.
    if restriction == Restriction::ReadOnly {
        return Err(restriction.into());
    }
    check_takeover_by_intent(planning, restriction)?;
    Ok(None)
}

/// Whether the intent can run while another tool keeps managing the members, as long as the engine checks each change against
/// the restriction.
fn can_run_under_restriction(intent: &Intent, restriction: &Restriction) -> bool {
    match intent {
        Intent::Playbook(playbook) => !has_forbidden_purpose(playbook, restriction),
        // These work on the data, and leave the other tool's unit alone.
        Intent::Maintain | Intent::PutBack(_) => true,
        Intent::Stop => matches!(restriction, Restriction::NotTakenOver { .. }),
        Intent::Rollback { .. } => is_allowed_on_every_host(Change::RollBack, restriction),
        _ => false,
    }
}

/// Whether the playbook starts, rolls back or reboots members although the restriction forbids that. Such a playbook is refused
/// even if no change is due, so that its exit code does not suggest that it works.
fn has_forbidden_purpose(playbook: &Playbook, restriction: &Restriction) -> bool {
    for play in playbook.plays() {
        let Tasks::Hosts { tasks, .. } = &play.tasks else { continue };
        for named_task in tasks {
            let change = match named_task.task {
                HostTaskKind::Start(_) => Change::Start,
                HostTaskKind::ActivatePrevious(_) => Change::RollBack,
                HostTaskKind::Reboot(_) => Change::Reboot,
                _ => continue,
            };
            if !is_allowed_on_every_host(change, restriction) {
                return true;
            }
        }
    }
    false
}

/// Whether the restriction allows the change, whatever state a host is in.
fn is_allowed_on_every_host(change: Change, restriction: &Restriction) -> bool {
    let host_facts = None;
    restriction.allows(change, host_facts)
}

/// Checks whether the request may take adopted members over, that is, replace another tool's systemd unit with etcd-ha's.
///
/// `restriction` says why the takeover is needed. It becomes the error if this kind of request cannot do one.
fn check_takeover_by_intent(planning: &mut Planning<'_>, restriction: Restriction) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let is_first_takeover = matches!(restriction, Restriction::NotTakenOver { .. });
    let has_take_over_flag = request.take_over != TakeOver::No;
    match &request.intent {
        // The user agreed to the takeover when the earlier restore began.
        Intent::Restore { data, .. } if resumes_or_undoes_restore(data) => Ok(()),
        Intent::Restore { data: Data::Backup { .. } | Data::Survivor { .. }, .. } => {
            check_takeover_of_hosts(planning, &find_adopted_hosts(cluster))
        }
        // These are checked later, when their plan shows which hosts they change.
        Intent::Repair | Intent::Replace { .. } | Intent::Remove { .. } => Ok(()),
        // A `certs` command can do a first takeover, but not repeat one after another tool has rewritten the unit.
        Intent::Certificates { .. } if is_first_takeover => {
            check_takeover_by_certs(request.take_over, cluster, planning.evidence)
        }
        // A deploy never asks for consent: it needs `--take-over`, except in a dry run.
        Intent::Deploy { upgrade, .. } if has_take_over_flag || request.dry_run => {
            check_takeover_by_deploy(planning, upgrade)
        }
        _ => Err(restriction.into()),
    }
}

/// Whether a restore from `source` only resumes or undoes an earlier restore.
fn resumes_or_undoes_restore(source: &Data) -> bool {
    match source {
        // Going back to the data from before the last restore undoes that restore.
        Data::Before { .. } => true,
        // The user resumes an interrupted restore by naming no backup.
        Data::Backup { name, .. } => name.is_none(),
        Data::Survivor { .. } | Data::Current => false,
    }
}

/// Checks an `etcd-ha certs` command that takes members over from another tool. Their settings must be known, and the user must
/// agree.
fn check_takeover_by_certs(take_over: TakeOver, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    for (host, facts) in find_adopted_hosts(cluster) {
        refuse_guessed_settings(cluster.inventory, host, facts)?;
    }
    require_consent_to_takeover(take_over, cluster, evidence)
}

/// Checks a deploy that takes adopted members over: it replaces another tool's systemd unit with etcd-ha's. Refuses an upgrade
/// that the user may not intend, hosts that are unfit for the new unit, and an outage that the user has not allowed.
fn check_takeover_by_deploy(planning: &mut Planning<'_>, upgrade: &Choice) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let is_version_on_command_line = upgrade.is_requested;
    if !is_version_on_command_line {
        refuse_unintended_upgrade(&request.inventory.version, cluster)?;
    }
    // Only a dry run gets here without `--take-over`. Tell the user that the real run needs the flag.
    if request.take_over == TakeOver::No {
        let file = request.inventory.shell_path();
        planning.remarks.push(Remark::Note(format!("This is the plan of `etcd-ha deploy -i {file} --take-over`.\n")));
    }
    require_hosts_fit_for_takeover(cluster, &find_adopted_hosts(cluster), planning.remarks)?;
    require_takeover_outage_allowed(request.take_over, cluster)
}

/// Refuses to upgrade an adopted cluster to a version that one of its hosts happens to have installed. Earlier releases of `adopt`
/// wrote the version of the newest program on any host into the inventory, so the user may never have chosen it.
fn refuse_unintended_upgrade(inventory_version: &Version, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let Some(cluster_version) = cluster.found_version() else { return Ok(()) };
    if cluster_version >= *inventory_version {
        return Ok(());
    }
    for (host, _) in find_adopted_hosts(cluster) {
        if cluster.program_version(host).is_some_and(|program| program.version == *inventory_version) {
            let obstacle = Obstacle::StrayVersion {
                host: host.name.clone(),
                kept: cluster_version,
                written: inventory_version.clone(),
            };
            return Err(obstacle.into());
        }
    }
    Ok(())
}

/// Refuses a cluster that another tool has set up anew on the same hosts since `adopt` wrote the inventory. A changed cluster ID
/// shows that.
fn refuse_cluster_recreated_since_adoption(cluster: &Cluster<'_>) -> Result<(), Halt> {
    let has_etcd_ha_config = cluster.observed().any(|(_, facts)| facts.config.active.is_some());
    if has_etcd_ha_config {
        // A restore by etcd-ha itself may have changed the ID.
        return Ok(());
    }
    let has_quorum = cluster.has_quorum();
    if !has_quorum {
        // The user must be able to rescue a broken cluster, whatever its ID is.
        return Ok(());
    }
    require_cluster_id_of_adoption(cluster)
}

/// Refuses if the adopted members now belong to another cluster than the one that `adopt` has recorded in the inventory.
fn require_cluster_id_of_adoption(cluster: &Cluster<'_>) -> Result<(), Halt> {
    let ids_of_hosts = list_cluster_ids_of_adopted_hosts(cluster);
    let Some(&ClusterIds { in_data, in_inventory }) = ids_of_hosts.first() else { return Ok(()) };
    let members_disagree = ids_of_hosts.iter().any(|ids| ids.in_data != in_data);
    if members_disagree {
        // There is no single ID to compare with the inventory's.
        return Ok(());
    }
    if in_data != in_inventory {
        return Err(refused(AdoptionObstacle::OtherClusterAdopted { other: in_data, adopted: in_inventory }));
    }
    Ok(())
}

/// The cluster ID of one adopted host, according to two sources.
struct ClusterIds {
    in_data: ClusterId,
    in_inventory: ClusterId,
}

/// Returns the cluster IDs of each adopted host whose write-ahead log is readable.
fn list_cluster_ids_of_adopted_hosts(cluster: &Cluster<'_>) -> Vec<ClusterIds> {
    let mut ids_of_hosts = Vec::new();
    for (host, facts) in cluster.observed() {
        let Some(wal) = wal_head(facts) else { continue };
        let Some(adopted) = host.adopted else { continue };
        ids_of_hosts.push(ClusterIds { in_data: wal.cluster, in_inventory: adopted.cluster_id });
    }
    ids_of_hosts
}

/// Requires that the user allows etcd-ha's unit to replace another tool's on these hosts, and that the hosts are fit for it.
pub(crate) fn check_takeover_of_hosts(planning: &mut Planning<'_>, hosts: &[(&Host, &HostFacts)]) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    if hosts.is_empty() {
        return Ok(());
    }
    require_consent_to_takeover(request.take_over, cluster, planning.evidence)?;
    // `replace` and `restore` have version warnings of their own.
    if matches!(request.intent, Intent::Repair) {
        warn_of_versions_in_takeover(&request.inventory.version, cluster, planning.remarks);
    }
    require_hosts_fit_for_takeover(cluster, hosts, planning.remarks)
}

/// Requires that the user agrees to a takeover, by `--take-over` or when asked.
fn require_consent_to_takeover(take_over: TakeOver, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    if ask_consent_to_takeover(take_over, evidence)? {
        return Ok(());
    }
    let hint = "add `--take-over`: etcd-ha then replaces their units with its own, too, and keeps the old ones; `--dry-run` shows the steps";
    Err(refuse_without_takeover(cluster).text(Joint::Also, hint).into())
}

/// Builds the refusal that names the members that are not taken over.
pub(crate) fn refuse_without_takeover(cluster: &Cluster<'_>) -> Refusal {
    let hosts = list_hosts_by_installation(cluster, Installation::OfOtherTool);
    let cause = Cause::Restricted(Restriction::NotTakenOver { hosts, file: String::new() });
    Refusal::of(cause)
}

/// Requires that the adopted members on these hosts can restart with etcd-ha's unit: their settings are known, their certificates
/// are valid, and their present unit can be replaced.
pub(crate) fn require_hosts_fit_for_takeover(
    cluster: &Cluster<'_>,
    hosts: &[(&Host, &HostFacts)],
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    let now = cluster.local.begun;
    for (host, facts) in hosts {
        refuse_guessed_settings(cluster.inventory, host, facts)?;
        if let Some(expired_file) = expired_source(host, facts, now) {
            return Err(refused(AdoptionObstacle::ExpiredCertificate {
                path: expired_file.to_owned(),
                host: host.name.clone(),
            }));
        }
        require_replaceable_unit(host, facts, remarks)?;
    }
    Ok(())
}

/// Requires that etcd-ha's systemd unit can replace another tool's on this host, and warns the user of the consequences.
pub(crate) fn require_replaceable_unit(host: &Host, facts: &HostFacts, remarks: &mut Vec<Remark>) -> Result<(), Halt> {
    refuse_shared_wal_folder(host, facts)?;
    refuse_shared_drop_ins(host, facts)?;
    remarks.push(Remark::Warning(TURN_OFF_OTHER_TOOL.to_owned()));
    warn_if_v2_api_ends(host, facts, remarks);
    Ok(())
}

/// Refuses a host on which the folder of etcd's write-ahead log also holds another program's file.
fn refuse_shared_wal_folder(host: &Host, facts: &HostFacts) -> Result<(), Halt> {
    if let Some(other_file) = &facts.path_problems.beside_log {
        return Err(refused(AdoptionObstacle::SharedLogFolder {
            host: host.name.clone(),
            other_file: quoted(other_file),
        }));
    }
    Ok(())
}

/// Warns that clients lose the v2 API if the member serves it only because that is the default of its old etcd version.
fn warn_if_v2_api_ends(host: &Host, facts: &HostFacts, remarks: &mut Vec<Remark>) {
    let running_version = facts.service.started.as_ref().and_then(|started| started.version.as_ref());
    let serves_v2_by_default = running_version.is_some_and(version::is_old);
    if serves_v2_by_default && !host.settings.contains_key("enable-v2") {
        let warning = "the v2 API ends: health checks and clients that call `/v2/…` get 404";
        remarks.push(Remark::Warning(warning.to_owned()));
    }
}

/// Refuses a host whose settings `adopt` could only guess, and tells the user to adopt again. A takeover would otherwise start the
/// member with the guesses.
pub(crate) fn refuse_guessed_settings(inventory: &Inventory, host: &Host, facts: &HostFacts) -> Result<(), Halt> {
    if !is_guessed(host, facts) {
        return Ok(());
    }
    let adopt_command = adopt_again(inventory, "");
    Err(refused(AdoptionObstacle::NotRead { host: host.name.clone(), adopt_command }))
}

/// Refuses a systemd drop-in that would stay in effect after etcd-ha has replaced the member's unit. The replacement and its
/// rollback handle only the unit's own drop-in folder, such as `/etc/systemd/system/etcd.service.d/`.
fn refuse_shared_drop_ins(host: &Host, facts: &HostFacts) -> Result<(), Halt> {
    let own_folder = format!("{}.d/", HostLayout::of(host).unit_file());
    for path in facts.unit.drop_ins.split(' ') {
        if path.starts_with(&own_folder) {
            continue;
        }
        if is_drop_in_of_member(host, path) {
            return Err(refused(AdoptionObstacle::SharedDropIn {
                path: path.to_owned(),
                name: host.name.clone(),
                own: own_folder,
            }));
        }
    }
    Ok(())
}

/// Whether the systemd drop-in at `path` is meant for the member's unit or for its template. For the unit `etcd@a.service`, that
/// is a file in any folder called `etcd@a.service.d` or `etcd@.service.d`.
fn is_drop_in_of_member(host: &Host, path: &str) -> bool {
    let unit_folder = format!("/{}.d/", HostLayout::of(host).unit);
    if path.contains(&unit_folder) {
        return true;
    }
    let Some((template, _instance)) = host.service.split_once('@') else { return false };
    path.contains(&format!("/{template}@.service.d/"))
}
