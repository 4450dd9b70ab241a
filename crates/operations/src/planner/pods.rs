//! Fits the passes of a request to members in static pods of kubeadm. The passes are the same as for units, without the steps that
//! install files.

use super::evidence::Halt;
use super::next_pass::Remark;
use super::pass::{Edit, Pass};
use super::single_playbook::plan_playbook;
use crate::playbook::{NamedTask, Play, Playbook, Tasks};
use crate::request::Request;
use crate::tasks::{ControllerTaskKind, HostTaskKind, PrepareJoin, ReturnManifest};
use etcd::identity::ClusterId;
use model::cluster::Cluster;
use model::cluster::bootstrap::wal_head;
use model::cluster::pods::has_expected_cluster_id;
use model::cluster::restore::Action;
use model::inventory::{Inventory, with_cluster_id};
use std::collections::BTreeSet;

/// Plans a `deploy` on kubeadm's cluster, where only the backup job is etcd-ha's.
pub(super) fn plan_deploy_of_backup_job(request: &Request, remarks: &mut Vec<Remark>) -> Result<Pass, Halt> {
    remarks.push(Remark::Note("kubeadm manages the members, so `deploy` installs only the backup job.\n".to_owned()));
    Ok(plan_playbook(request, Playbook::built_in("deploy-job")?))
}

/// Rewrites the playbooks of the passes for pods, and lets the inventory's cluster ID follow a restore.
pub(super) fn adapt_passes_to_pods(inventory: &Inventory, cluster: &Cluster<'_>, passes: &mut [Pass]) {
    for pass in passes.iter_mut() {
        adapt_playbook_to_pods(&mut pass.playbook);
    }
    if let Some(last_pass) = passes.last_mut()
        && let Some(cluster_id) = find_cluster_id_after(last_pass, cluster)
        && inventory.adopted().is_some_and(|adopted| adopted.cluster_id != cluster_id)
    {
        add_edit_of_cluster_id(inventory, cluster_id, last_pass);
    }
}

fn adapt_playbook_to_pods(playbook: &mut Playbook) {
    for play in &mut playbook.plays {
        match &mut play.tasks {
            Tasks::Controller(tasks) => tasks.retain(|named| !prepares_installation(&named.task)),
            Tasks::Hosts { tasks, .. } => *tasks = tasks.drain(..).flat_map(translate_task_for_pods).collect(),
        }
    }
    playbook.plays.retain(|play| match &play.tasks {
        Tasks::Controller(tasks) => !tasks.is_empty(),
        Tasks::Hosts { tasks, .. } => !tasks.is_empty(),
    });
    start_api_servers_after_restore(playbook);
}

/// Adds a play that starts the API servers as soon as the restored members are open. Otherwise they would wait for the trial of the
/// backup job, and the restore would count as complete without them.
fn start_api_servers_after_restore(playbook: &mut Playbook) {
    let opens_members = |play: &Play| match &play.tasks {
        Tasks::Hosts { tasks, .. } => tasks.iter().any(|named| matches!(named.task, HostTaskKind::OpenFence(_))),
        Tasks::Controller(_) => false,
    };
    let Some(position) = playbook.plays.iter().position(opens_members) else { return };
    let later_plays = playbook.plays.split_off(position + 1);
    playbook.plays.extend(Playbook::of_host_task("Start the API servers", HostTaskKind::start_dependents()).plays);
    playbook.plays.extend(later_plays);
}

/// Whether the task prepares a release, certificates or ports for etcd-ha's own unit.
pub(super) fn prepares_installation(task: &ControllerTaskKind) -> bool {
    use ControllerTaskKind::{Certificates, CheckPeers, FetchRelease, Firewall};
    matches!(task, Certificates(_) | CheckPeers(_) | FetchRelease(_) | Firewall(_))
}

/// Whether the task copies files or sets routes for etcd-ha's own unit.
pub(super) fn stages_installation(task: &HostTaskKind) -> bool {
    use HostTaskKind::{FormerAddresses, KeepFound, PrepareHost, StageConfig, StageRelease};
    matches!(task, FormerAddresses(_) | KeepFound(_) | PrepareHost(_) | StageConfig(_) | StageRelease(_))
}

/// Returns the tasks that do for a pod what this one does for a unit.
fn translate_task_for_pods(named: NamedTask<HostTaskKind>) -> Vec<NamedTask<HostTaskKind>> {
    let untitled = |task: HostTaskKind| NamedTask { title: None, task };
    match &named.task {
        task if stages_installation(task) => Vec::new(),
        HostTaskKind::Activate(_) => vec![untitled(HostTaskKind::PrepareJoin(PrepareJoin))],
        HostTaskKind::PromoteMember(_) => vec![untitled(HostTaskKind::ReturnManifest(ReturnManifest)), named],
        _ => vec![named],
    }
}

/// Returns the ID that the cluster has after the pass. `None` if that is not certain.
fn find_cluster_id_after(pass: &Pass, cluster: &Cluster<'_>) -> Option<ClusterId> {
    let Some(restore) = &pass.scope.restore else { return find_common_cluster_id(cluster) };
    match restore.action {
        Action::Restore => Some(ClusterId(restore.record.cluster_id)),
        Action::Undo => restore.record.former.cluster_id.map(ClusterId),
        Action::Cancel => None,
    }
}

/// Returns the cluster ID in the data of the hosts, not counting strays. `None` unless they agree.
fn find_common_cluster_id(cluster: &Cluster<'_>) -> Option<ClusterId> {
    let mut cluster_ids = BTreeSet::new();
    for (_, facts) in cluster.observed() {
        if has_expected_cluster_id(cluster, facts) {
            cluster_ids.extend(wal_head(facts).map(|wal| wal.cluster));
        }
    }
    if cluster_ids.len() == 1 { cluster_ids.pop_first() } else { None }
}

/// Has the pass write `adopted.cluster_id` into the inventory's file, together with any other edit of that pass.
fn add_edit_of_cluster_id(inventory: &Inventory, cluster_id: ClusterId, pass: &mut Pass) {
    let step = format!("set `adopted.cluster_id` to \"{cluster_id}\" in {}", inventory.path.display());
    let text_so_far = pass.edit.as_ref().map_or(inventory.written(), |edit| &edit.new);
    let Some(new_text) = with_cluster_id(text_so_far, cluster_id) else {
        pass.closing_notes.push(format!("the inventory cannot be edited, so {step} by hand"));
        return;
    };
    if let Some(edit) = &mut pass.edit {
        edit.new = new_text;
        edit.by_hand += &format!("; {step}");
        edit.notes.push(step);
    } else {
        let old = inventory.written().to_owned();
        pass.edit = Some(Edit { old, new: new_text, by_hand: step.clone(), notes: vec![step] });
    }
}
