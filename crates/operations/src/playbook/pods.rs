//! Translates plays for members in static pods of kubeadm. They are the same as for units, without the steps that install files.

use super::model::{NamedTask, Play, Tasks};
use crate::tasks::{ControllerTaskKind, HostTaskKind, PrepareJoin, ReturnManifest};

pub(super) fn translate_for_pods(plays: &mut Vec<Play>) {
    for play in plays.iter_mut() {
        match &mut play.tasks {
            Tasks::Controller(tasks) => tasks.retain(|named| !prepares_installation(&named.task)),
            Tasks::Hosts { tasks, .. } => *tasks = tasks.drain(..).flat_map(translate_task_for_pods).collect(),
        }
    }
    plays.retain(|play| match &play.tasks {
        Tasks::Controller(tasks) => !tasks.is_empty(),
        Tasks::Hosts { tasks, .. } => !tasks.is_empty(),
    });
    start_api_servers_after_restore(plays);
}

/// Adds a play that starts the API servers as soon as the restored members are open. Otherwise they would wait for the trial of the
/// backup job, and the restore would count as complete without them.
fn start_api_servers_after_restore(plays: &mut Vec<Play>) {
    let opens_members = |play: &Play| play.has_task(|task| matches!(task, HostTaskKind::OpenFence(_)));
    let Some(position) = plays.iter().position(opens_members) else { return };
    plays.insert(position + 1, Play::in_parallel("Start the API servers", [HostTaskKind::start_dependents()]));
}

/// Whether the task prepares a release, certificates or ports for etcd-ha's own unit.
pub(crate) fn prepares_installation(task: &ControllerTaskKind) -> bool {
    use ControllerTaskKind::{Certificates, CheckPeers, FetchRelease, Firewall};
    matches!(task, Certificates(_) | CheckPeers(_) | FetchRelease(_) | Firewall(_))
}

/// Whether the task copies files or sets routes for etcd-ha's own unit.
pub(crate) fn stages_installation(task: &HostTaskKind) -> bool {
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
