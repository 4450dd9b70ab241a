//! The world of a preview: it observes another world, and makes each change only in a model.

use super::world::World;
use crate::tasks::{Applied, ControllerTaskKind, Decision, HostTaskKind};
use diagnosis::refusal::ConnectionObstacle;
use hosts::fleet::TaskError;
use model::cluster::{Change, Cluster, Foreseen, HostNode, Needs};
use model::desired::addresses::peer_url;
use model::inventory::Host;
use report::{Event, Outcome};
use std::cell::RefCell;
use tokio::time::Instant;

pub struct Preview<'a, W> {
    pub world: &'a W,
    pub foreseen: &'a RefCell<Foreseen>,
}

impl<W> Preview<'_, W> {
    /// Whether an event of the engine is true of a preview. The plan shows the changes instead.
    #[must_use]
    pub fn reports(event: &Event) -> bool {
        matches!(
            event,
            Event::TaskStarted { .. }
                | Event::Warning { .. }
                | Event::TaskFinished { outcome: Outcome::Failed { .. }, .. }
        )
    }
}

/// Fails if etcd would refuse the task's change of the member list. A real run gets that refusal from etcd itself.
fn refuse_as_etcd_would(task: &HostTaskKind, node: &HostNode<'_>) -> Result<(), TaskError> {
    let Some(health) = &node.cluster.members else { return Ok(()) };
    let own_id = node.cluster.node(node.host).listed().required().ok().flatten();
    let new_url = match task {
        HostTaskKind::AddMember(_) => Some(peer_url(node.host)),
        HostTaskKind::MoveMember(task) => task.moved(node).map(|(_entry, url)| url),
        _ => None,
    };
    let Some(url) = new_url else { return Ok(()) };
    for member in health.list() {
        if Some(member.id) != own_id && member.peer_urls.contains(&url) {
            let holder = if member.name.is_empty() { member.id.to_string() } else { member.name.clone() };
            return Err(TaskError::refused(ConnectionObstacle::PeerUrlInUse { url, holder }));
        }
    }
    Ok(())
}

impl<W: World> World for Preview<'_, W> {
    /// The model rests on one observation, however old.
    async fn observe(&self, host: Option<&Host>, needs: Needs, _: Option<Instant>) -> Result<Cluster<'_>, TaskError> {
        // Members that only the model has cannot be asked.
        let members = needs.members && self.foreseen.borrow().has_observed_members();
        let cluster = self.world.observe(host, Needs { members, ..needs }, None).await?;
        Ok(cluster.after(&self.foreseen.borrow()))
    }

    async fn forget(&self, _host: &Host, _changed: bool) {}

    fn runs_probes(&self) -> bool {
        self.world.runs_probes()
    }

    async fn probe(&self, host: &Host, script: &str) -> Result<i64, TaskError> {
        self.world.probe(host, script).await
    }

    async fn informed(&self, task: &ControllerTaskKind) -> Result<ControllerTaskKind, TaskError> {
        self.world.informed(task).await
    }

    async fn apply(&self, task: &HostTaskKind, node: &HostNode<'_>) -> Result<Applied, TaskError> {
        if let Decision::Do(change, _) = task.check(node)? {
            refuse_as_etcd_would(task, node)?;
            let record = match (task, node.desired()) {
                (HostTaskKind::Activate(activate), Ok(desired)) => {
                    Some(activate.record(node, &desired.generation_on(node.host, node.facts)))
                }
                (HostTaskKind::ActivatePrevious(previous), _) => previous.record(node),
                _ => None,
            };
            // The activation of the active generation risks nothing, but it writes the same files.
            let activates = matches!(task, HostTaskKind::Activate(activate) if !activate.only_stores_spec(node));
            let mut foreseen = self.foreseen.borrow_mut();
            foreseen.change_host(node, if activates { Change::Activate } else { change });
            if let Some(record) = record {
                foreseen.store_specs(node.host, record);
            }
        }
        Ok(Applied::default())
    }

    async fn apply_on_controller(&self, task: &ControllerTaskKind, cluster: &Cluster<'_>) -> Result<(), TaskError> {
        // The other probes start programs on the hosts, or may end in a change.
        let compares = matches!(task, ControllerTaskKind::CompareMembers(_) | ControllerTaskKind::Health(_));
        let is_observed = self.foreseen.borrow().has_observed_members();
        match task.check(cluster)? {
            Decision::Do(Change::Fetch, _) => self.world.apply_on_controller(task, cluster).await?,
            Decision::Probe if compares && is_observed => self.world.apply_on_controller(task, cluster).await?,
            Decision::Do(change, _) => self.foreseen.borrow_mut().change_cluster(cluster, cluster.leaving(), change),
            Decision::Nothing | Decision::Probe | Decision::Wait(_) => {}
        }
        Ok(())
    }

    fn verify(&self, _task: &HostTaskKind, _node: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    fn verify_on_controller(&self, _task: &ControllerTaskKind, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn skip_wait(&self) -> bool {
        if let Ok(cluster) = self.observe(None, Needs::default(), None).await {
            self.foreseen.borrow_mut().wait(&cluster);
        }
        true
    }

    async fn roll_back(&self, host: &Host) -> Result<Applied, TaskError> {
        for change in [Change::RollBack, Change::Start] {
            let cluster = self.observe(Some(host), Needs::default(), None).await?;
            let facts = cluster.node(host).facts().required()?;
            let node = HostNode { cluster: &cluster, host, facts, turn: None, probe: None };
            self.foreseen.borrow_mut().change_host(&node, change);
        }
        Ok(Applied::default())
    }

    async fn ending_clients(&self) -> Vec<String> {
        self.world.ending_clients().await
    }
}
