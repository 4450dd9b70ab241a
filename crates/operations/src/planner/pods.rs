//! Fits the passes of a request to members in static pods of kubeadm.

use super::evidence::Halt;
use super::next_pass::Remark;
use super::pass::{Draft, Edit};
use super::single_playbook::plan_playbook;
use crate::playbook::Playbook;
use crate::request::Request;
use etcd::identity::ClusterId;
use model::cluster::Cluster;
use model::cluster::bootstrap::wal_head;
use model::cluster::pods::has_expected_cluster_id;
use model::cluster::restore::Action;
use model::inventory::{Inventory, with_cluster_id};
use std::collections::BTreeSet;

/// Plans a `deploy` on kubeadm's cluster, where only the backup job is etcd-ha's.
pub(super) fn plan_deploy_of_backup_job(request: &Request, remarks: &mut Vec<Remark>) -> Result<Draft, Halt> {
    remarks.push(Remark::Note("kubeadm manages the members, so `deploy` installs only the backup job.\n".to_owned()));
    Ok(plan_playbook(request, Playbook::built_in("deploy-job")?))
}

/// Has the plays of the passes translated for pods, and lets the inventory's cluster ID follow a restore.
pub(super) fn adapt_passes_to_pods(inventory: &Inventory, cluster: &Cluster<'_>, passes: &mut [Draft]) {
    for pass in passes.iter_mut() {
        pass.playbook.is_for_pods = true;
    }
    if let Some(last_pass) = passes.last_mut()
        && let Some(cluster_id) = find_cluster_id_after(last_pass, cluster)
        && inventory.adopted().is_some_and(|adopted| adopted.cluster_id != cluster_id)
    {
        add_edit_of_cluster_id(inventory, cluster_id, last_pass);
    }
}

/// Returns the ID that the cluster has after the pass. `None` if that is not certain.
fn find_cluster_id_after(pass: &Draft, cluster: &Cluster<'_>) -> Option<ClusterId> {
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
fn add_edit_of_cluster_id(inventory: &Inventory, cluster_id: ClusterId, pass: &mut Draft) {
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
