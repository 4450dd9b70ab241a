//! `preflight`: checks that the host can run a member, and has no foreign data.

use crate::tasks::service::start::require_not_retired;
use crate::tasks::{Decision, HostTask, ObservedIn, Waiting, check::marked_removed};
use common::error::ExitStatus;
use diagnosis::cause::Obstacle;
use diagnosis::fitness::foreign::{foreign, occupant};
use diagnosis::fitness::setting_files::unusable_files;
use diagnosis::fitness::{
    Objection, WAL_SPACE, Weight, behind, data_problems, inabilities, notes, overrides, quota_below_database, unfit,
    version_objection,
};
use diagnosis::refusal::Refusal;
use diagnosis::unusable_data::member_with_unusable_data;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::DataProblem;
use model::cluster::health::ClusterHealth;
use model::cluster::{HostNode, MemberState, Needs};
use model::desired::next_record::Occasion;
use model::host::Inabilities;
use serde::Deserialize;

/// Check that the host can run a member, and has no foreign data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Preflight {
    /// Whether the host gets a new member if its data is gone or damaged.
    #[serde(default)]
    pub replaces: bool,
    /// Whether the member's version does not matter, since its data is moved by a snapshot.
    #[serde(default)]
    pub any_version: bool,
    /// Whether the user's own tasks may bring the files that the settings name, or edit drop-ins. The command sets it.
    #[serde(skip)]
    pub files_may_follow: bool,
    /// The command sets it.
    #[serde(skip)]
    pub occasion: Occasion,
}

impl HostTask for Preflight {
    fn needs(&self) -> Needs {
        Needs { hashes: self.replaces, ..Needs::default() }
    }

    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        if !node.host.supervisor().uses_systemd() {
            return None;
        }
        // A host that has our unit was tried before.
        marked_removed::probe(node).or_else(|| node.facts.service.unit_text.is_none().then(Inabilities::script))
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        refuse(occupant(node.host, node.facts).into_iter().collect(), ExitStatus::Refused)?;
        let mut own = data_problems(node);
        if self.replaces {
            own.retain(|error| {
                let is_rest = error.problem == DataProblem::NotEtcd && node.has_rest();
                !is_rest
                    && !matches!(
                        error.problem,
                        DataProblem::Lost { quorum: true, .. }
                            | DataProblem::Removed { .. }
                            | DataProblem::Stray { .. }
                            | DataProblem::OtherMember { .. }
                    )
            });
            intact(node)?;
            has_space(node)?;
        }
        if !own.is_empty() {
            return Err(own.into());
        }
        if !self.replaces {
            require_not_retired(node)?;
        }
        if node.host.supervisor().gets_files_from_kubeadm() {
            // The other checks are about files that etcd-ha would install.
            crate::tasks::service::pod::require_startable_pod(node)?;
            return Ok(Decision::Nothing);
        }
        let change = version_objection(node)
            .filter(|_| !self.any_version)
            .or_else(|| quota_below_database(node))
            .or_else(|| marked_removed::objection(node));
        refuse(change.into_iter().collect(), ExitStatus::Refused)?;
        refuse(unfit(node).into_iter().chain(tried(node, Weight::Failed)).collect(), ExitStatus::Failed)?;
        refuse(foreign(node.host, node.facts), ExitStatus::Refused)?;
        if !self.files_may_follow {
            refuse(overrides::object_to_activation(node, &self.occasion), ExitStatus::Refused)?;
            refuse(unusable_files(node.host, node.facts), ExitStatus::Refused)?;
        }
        Ok(match behind(node.cluster).filter(|_| !self.any_version) {
            Some(reason) => {
                Decision::Wait(Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Refused })
            }
            None => Decision::Nothing,
        })
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        let all = notes(node.host, node.facts).into_iter().chain(tried(node, Weight::Warning));
        all.map(|objection| objection.message).collect()
    }
}

/// The objections of this weight to what the probe has found.
fn tried(node: &HostNode<'_>, weight: Weight) -> impl Iterator<Item = Objection> {
    inabilities(Inabilities::of(node.probe)).into_iter().filter(move |objection| objection.weight == weight)
}

/// Fails if the host's member is down, but has its data. A stopped learner passes.
fn intact(node: &HostNode<'_>) -> Result<(), TaskError> {
    let has_data = matches!(node.member_state(), MemberState::Voter(_) | MemberState::Learner(_));
    let unit = &node.facts.unit;
    // An interrupted replacement may have stopped its new member. The same playbook starts that member, and gives it a vote.
    if matches!(node.member_state(), MemberState::Learner(_)) && (unit.stopped() || unit.is_stopping()) {
        return Ok(());
    }
    if !has_data
        || member_with_unusable_data(node).is_some()
        || unit.ready()
        || (unit.comes_up() && !unit.keeps_crashing())
    {
        return Ok(());
    }
    // Unlike ours, other units start etcd without data.
    let has_other_unit = node.facts.supervisor().starts_by_other_unit();
    let other_unit = has_other_unit.then(|| node.host.service.clone());
    Err(Obstacle::DownWithData { host: node.host.name.clone(), data_dir: node.host.paths.data.clone(), other_unit }
        .into())
}

/// Fails if a new member's data does not fit on the host. The old member's data stays there, too.
fn has_space(node: &HostNode<'_>) -> Result<(), TaskError> {
    if member_with_unusable_data(node).is_none() && !node.is_to_be_added() {
        return Ok(());
    }
    let database = node.cluster.members.as_deref().map_or(0, ClusterHealth::largest_database);
    require_space(node, database.saturating_add(WAL_SPACE), false)
}

/// Fails unless the data directory has `data` bytes free, and a separate disk has room for another write-ahead log.
pub(crate) fn require_space(node: &HostNode<'_>, data: u64, for_restore: bool) -> Result<(), TaskError> {
    let paths = &node.host.paths;
    for (path, needed) in [(&paths.data, data)].into_iter().chain(paths.wal.iter().map(|path| (path, WAL_SPACE))) {
        if let Some(space) = node.facts.mounts.space.get(path).filter(|space| space.free < needed) {
            return Err(
                Obstacle::NoDiskSpace { mount: space.mount.clone(), free: space.free, needed, for_restore }.into()
            );
        }
    }
    Ok(())
}

/// Fails if there are objections.
pub(crate) fn refuse(objections: Vec<Objection>, exit: ExitStatus) -> Result<(), TaskError> {
    if objections.is_empty() {
        return Ok(());
    }
    Err(Refusal::of_objections(objections, exit).into())
}
