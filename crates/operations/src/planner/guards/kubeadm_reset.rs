//! Keeps a new member's data out of the folder that `kubeadm reset` empties, even on a node whose etcd is external.

use crate::planner::evidence::{Halt, refused};
use crate::request::{Intent, Request};
use diagnosis::refusal::ChangeObstacle;
use model::cluster::Cluster;

const FOLDER_OF_KUBEADM: &str = "/var/lib/etcd";

/// Refuses a deploy that sets a member up with that folder on a host with kubeadm. An existing member's folder cannot change.
pub(crate) fn refuse_data_folder_of_kubeadm(request: &Request, cluster: &Cluster<'_>) -> Result<(), Halt> {
    if !matches!(request.intent, Intent::Deploy { .. }) || request.inventory.is_of_kubeadm() {
        return Ok(());
    }
    for (host, facts) in cluster.observed() {
        let is_within_limit = request.limit.is_empty() || request.limit.contains(&host.name);
        let gets_new_member = is_within_limit && facts.is_new() && facts.config.join.is_none();
        if gets_new_member && facts.programs.has_kubeadm && host.paths.data == FOLDER_OF_KUBEADM {
            let folder = FOLDER_OF_KUBEADM.to_owned();
            return Err(refused(ChangeObstacle::DataFolderOfKubeadm { host: host.name.clone(), folder }));
        }
    }
    Ok(())
}
