//! An observation as the site of a dry run. It contacts no host and reads no file, so all its futures are ready at once.

use super::answers::{Gap, Knowledge, answer_need};
use super::rescope::{infer_health_without_processes, is_host_known, view_in_scope};
use super::stand_ins::{estimate_desired_files, make_up_fitting_pki};
use crate::engine::World;
use crate::planner::evidence::{Evidence, Need};
use crate::request::{Intent, Request};
use crate::run::site::Site;
use crate::tasks::{Applied, ControllerTaskKind, HostTaskKind};
use hosts::fleet::TaskError;
use model::cluster::{Cluster, Fact, HostNode, Needs, Scope};
use model::desired::Membership;
use model::inventory::{Host, Inventory};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;

pub(super) struct ObservedSite<'a> {
    known: Knowledge<'a>,
    request: &'a Request,
    scope: Scope,
    /// The first thing that the dry run needed, and the observation lacks. The result means nothing then.
    pub gap: OnceCell<Gap>,
}

impl<'a> ObservedSite<'a> {
    pub(super) fn new(known: Knowledge<'a>, request: &'a Request) -> Self {
        Self { known, request, scope: Scope::of(&request.inventory), gap: OnceCell::new() }
    }

    /// Remembers what the observation lacks, and returns the error that ends the dry run.
    fn interrupt_for(&self, gap: Gap) -> TaskError {
        self.gap.get_or_init(|| gap);
        TaskError::Interrupted
    }
}

impl Site for ObservedSite<'_> {
    type World = Self;

    fn world(&self) -> &Self {
        self
    }

    async fn enter(&mut self, scope: &Scope) -> Result<(), TaskError> {
        if !scope.inventory.hosts.iter().all(|host| is_host_known(self.known.cluster, host)) {
            return Err(self.interrupt_for(Gap::TooCostly));
        }
        self.scope = scope.clone();
        Ok(())
    }

    async fn lock(&mut self) -> Result<(), TaskError> {
        Err(self.interrupt_for(Gap::TooCostly))
    }

    async fn inventory(&mut self) -> Result<Arc<Inventory>, TaskError> {
        Ok(self.scope.inventory.clone())
    }

    async fn find_out(&mut self, need: Need, evidence: &mut Evidence) -> Result<(), TaskError> {
        answer_need(self.known, self.request, need, evidence).map_err(|gap| self.interrupt_for(gap))
    }

    fn copies_data(&self) -> bool {
        false
    }
}

impl World for ObservedSite<'_> {
    async fn observe(&self, host: Option<&Host>, needs: Needs, _: Option<Instant>) -> Result<Cluster<'_>, TaskError> {
        let mut cluster = view_in_scope(&add_answers_of_dropped_hosts(self.known, &self.scope), &self.scope);
        if needs.members && cluster.members.is_none() {
            let health = infer_health_without_processes(&cluster).ok_or_else(|| self.interrupt_for(Gap::TooCostly))?;
            cluster.members = Some(Arc::new(health));
        }
        fill_in_controller_state(&mut cluster, needs);
        assume_no_signs_of_other_data(&mut cluster, &self.request.intent);
        if let Some(host) = host.and_then(|host| self.scope.inventory.host(&host.name)) {
            fill_in_host_details(&mut cluster, host, needs)?;
        }
        Ok(cluster)
    }

    async fn forget(&self, _host: &Host, _changed: bool) {}

    fn runs_probes(&self) -> bool {
        false
    }

    async fn probe(&self, _host: &Host, _script: &str) -> Result<i64, TaskError> {
        Err(self.interrupt_for(Gap::TooCostly))
    }

    async fn apply(&self, _task: &HostTaskKind, _node: &HostNode<'_>) -> Result<Applied, TaskError> {
        Err(self.interrupt_for(Gap::TooCostly))
    }

    /// A dry run passes on only downloads and the comparison of the members' data. The observation has that comparison already.
    async fn apply_on_controller(&self, _task: &ControllerTaskKind, _cluster: &Cluster<'_>) -> Result<(), TaskError> {
        Ok(())
    }

    async fn roll_back(&self, _host: &Host) -> Result<Applied, TaskError> {
        Err(self.interrupt_for(Gap::TooCostly))
    }
}

/// Returns the observation with the relayed answers of the hosts that the scope's inventory lacks. A run asks their members
/// through the other hosts, so they count for the quorum even without SSH.
fn add_answers_of_dropped_hosts<'a>(known: Knowledge<'a>, scope: &Scope) -> Cluster<'a> {
    let mut answers = Vec::from_iter(known.evidence.cluster.members.answers.clone());
    answers.retain(|(host, report)| report.is_some() && scope.inventory.host(&host.name).is_none());
    let mut cluster = known.cluster.clone();
    if !answers.is_empty() {
        cluster.members = cluster.members.map(|health| Arc::new(health.with_relayed(&answers)));
    }
    cluster
}

/// Fills in what tasks read about this machine: no release is missing, there are no snapshots, and no backup job is to be set up.
fn fill_in_controller_state(cluster: &mut Cluster<'_>, needs: Needs) {
    if needs.pki && matches!(cluster.local.pki, Fact::Unknown(_)) {
        cluster.local.pki = Fact::Known(make_up_fitting_pki(cluster));
    }
    cluster.local.missing_releases = Fact::Known(Vec::new());
    cluster.local.snapshot = None;
    cluster.local.kept = Fact::Known(Vec::new());
    cluster.local.wals = Fact::Known(BTreeMap::new());
    cluster.local.backup_job = Fact::Known(None);
}

/// Spares the search for backups, and the calls to former members, where they lead only to warnings: before a new cluster, and before
/// the undo of a restore. A repair needs the real search, since backups are among its choices.
fn assume_no_signs_of_other_data(cluster: &mut Cluster<'_>, intent: &Intent) {
    cluster.local.member_certificates.clear();
    if !matches!(intent, Intent::Repair) {
        cluster.local.backup_search.get_or_insert_default();
        cluster.local.unused_data.get_or_insert_default();
    }
}

/// Fills in the desired and the installed files of a host, as far as a task `needs` them. Fails if the host was not reached.
fn fill_in_host_details<'a>(cluster: &mut Cluster<'a>, host: &'a Host, needs: Needs) -> Result<(), TaskError> {
    let facts = cluster.facts.of(&host.name).required()?.clone();
    if needs.installed {
        cluster.installed.insert(&host.name, Arc::default());
    }
    if needs.desired && !cluster.inventory.has_pods() {
        let desired = estimate_desired_files(cluster, host, &facts, require_membership(cluster, host)?)?;
        cluster.desired.insert(&host.name, Arc::new(desired));
    }
    Ok(())
}

/// Returns the cluster to which the hosts belong, which the files of `host` have to name. Fails if the hosts' data directories
/// contradict each other, or an unreachable host leaves that open.
fn require_membership<'c>(cluster: &'c Cluster<'_>, host: &Host) -> Result<&'c Membership, TaskError> {
    match &cluster.membership {
        Some(Ok(membership)) => Ok(membership),
        Some(Err(conflicts)) => Err(conflicts.clone().into()),
        None => {
            let unreachable_host = cluster.inventory.hosts.iter().find(|other| !cluster.node(other).is_observed());
            Err(TaskError::unobserved(unreachable_host.unwrap_or(host)))
        }
    }
}
