//! Decides the passes that lead from the observed cluster to a request.

use super::evidence::{Evidence, Halt};
use super::guards::own_writes::require_one_cluster;
use super::maintain::maintain;
use super::pass::{Pass, Step};
use crate::playbook::{Playbook, Tasks};
use crate::request::{Intent, Request};
use crate::tasks::{ControllerTaskKind, HostTaskKind};
use backup::PutBack;
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::cluster::offer::ClientEffect;
use semver::Version;
use std::sync::Arc;

#[derive(Debug)]
pub struct Next {
    /// The next pass, and those that follow as far as that is known. Empty if the request is fulfilled.
    pub passes: Result<Vec<Pass>, Halt>,
    /// What the user should know, also if there is no pass.
    pub remarks: Vec<Remark>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remark {
    /// Whole lines.
    Note(String),
    Warning(String),
    Clients(ClientEffect),
    /// What becomes of each key.
    PutBack(Arc<PutBack>),
}

/// [`next_pass`], or a mutant of the simulation.
pub type NextPassFn = fn(&Request, &Cluster<'_>, &Evidence) -> Next;

/// The input of a decision, and its remarks so far.
pub(crate) struct Decision<'a> {
    pub request: &'a Request,
    pub cluster: &'a Cluster<'a>,
    pub evidence: &'a Evidence,
    pub remarks: Vec<Remark>,
}

/// A pure function. `cluster` was observed through the request's inventory.
#[must_use]
pub fn next_pass(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let mut decision = Decision { request, cluster, evidence, remarks: Vec::new() };
    Next { passes: decision.passes(), remarks: decision.remarks }
}

/// Refuses changes to a cluster whose minor version is later than all known ones.
///
/// # Errors
/// It is such a version.
pub fn require_known_version(version: &Version) -> Result<(), TaskError> {
    if !etcd::version::is_unknown(version) {
        return Ok(());
    }
    let hint = "plans and changes need a newer etcd-ha; `status`, `explain` and `backup` work with this one";
    Err(TaskError::problem(ExitStatus::Usage, format!("etcd {version} is not supported"), hint))
}

/// Leaves the files that settings name to the user's own tasks, if the passes have any.
fn allow_for_own_tasks(passes: &mut [Pass]) {
    let may_write = |task: &HostTaskKind| matches!(task, HostTaskKind::Command(_) | HostTaskKind::Copy(_));
    let has_own_tasks = passes.iter().any(|pass| pass.playbook.has_task(may_write));
    for task in passes.iter_mut().flat_map(|pass| pass.playbook.host_tasks_mut()) {
        if let HostTaskKind::Preflight(preflight) = task {
            preflight.files_may_follow = has_own_tasks;
        }
    }
}

/// Tells the tasks that this run removes the members that the inventory lacks, so that no warning advises that.
fn announce_pruning(passes: &mut [Pass]) {
    for play in passes.iter_mut().flat_map(|pass| &mut pass.playbook.plays) {
        let Tasks::Controller(tasks) = &mut play.tasks else { continue };
        for named in tasks {
            if let ControllerTaskKind::CompareMembers(comparison) = &mut named.task {
                comparison.is_pruning = true;
            }
        }
    }
}

impl Decision<'_> {
    fn passes(&mut self) -> Result<Vec<Pass>, Halt> {
        let Request { inventory, limit, intent, .. } = self.request;
        require_known_version(&inventory.version)?;
        self.require_own_members()?;
        require_one_cluster(intent, self.cluster)?;
        let restriction = self.require_managed()?;
        if matches!(intent, Intent::Deploy { .. } | Intent::Replace { .. } | Intent::Repair | Intent::Restore { .. }) {
            self.cluster.require_valid_ca()?;
        }
        self.require_login()?;
        self.require_same_folder()?;
        self.warn_of_own_writes()?;
        let play = |playbook| Pass::new(Step::Play, playbook, inventory).within(limit);
        let mut passes = match intent {
            Intent::Playbook(playbook) => vec![play(playbook.clone())],
            Intent::Rollback { last_applied } => self.rollback(*last_applied)?,
            Intent::Maintain => vec![maintain(self.request, self.cluster)?],
            Intent::PutBack(wanted) => Vec::from_iter(self.put_back(wanted)?),
            Intent::Stop => vec![play(Playbook::built_in(if limit.is_empty() { "stop" } else { "stop-some" })?)],
            Intent::Destroy { data } => {
                vec![Pass { outage: true, ..play(Playbook::built_in(if *data { "destroy-data" } else { "destroy" })?) }]
            }
            Intent::Deploy { playbook, upgrade, prune } => match self.move_old()? {
                Some(passes) => passes,
                None => self.deploy(playbook, upgrade, *prune)?,
            },
            Intent::Remove { host, forget } => {
                self.change_members(|decision| Ok(vec![decision.remove(host, *forget)?]))?
            }
            Intent::Replace { host, with } => self.change_members(|decision| decision.replace(host, with.as_ref()))?,
            Intent::Repair => vec![self.repair()?],
            Intent::Certificates { action, allow_outage } => self.certificates(action, *allow_outage)?,
            Intent::Restore { data, without } => vec![self.restore(data, without)?],
        };
        self.require_same_cluster(&passes)?;
        self.spare_own_writes(&passes)?;
        if matches!(intent, Intent::Deploy { .. } | Intent::Remove { .. } | Intent::Replace { .. }) {
            self.spare_clients(&passes)?;
        }
        if matches!(intent, Intent::Deploy { .. }) {
            self.warn_of_patroni()?;
        }
        if matches!(intent, Intent::Deploy { .. } | Intent::Playbook(_)) {
            self.plan_deploy(&mut passes)?;
            self.prepare_moves(&mut passes)?;
            allow_for_own_tasks(&mut passes);
        }
        if matches!(intent, Intent::Deploy { prune: true, .. }) {
            announce_pruning(&mut passes);
        }
        self.announce_takeover(&passes);
        let passes = self.with_missing_certificates(passes)?;
        Ok(self
            .fit_controller(passes)?
            .into_iter()
            .map(|pass| Pass { restriction: restriction.clone(), ..pass })
            .collect())
    }
}
