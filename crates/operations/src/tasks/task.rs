//! The traits of tasks.

use super::context::TaskContext;
use super::decision::Decision;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::{Cluster, HostNode, Needs};

/// The order in which a play works on its hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// All hosts at once. A failure does not stop the other hosts.
    #[default]
    Parallel,
    /// One host after the other, in the inventory's order. The first failure ends the play.
    Sequence,
    /// One host after the other, the leader last. The quorum gate is checked before each.
    Rolling,
}

impl Mode {
    /// The mode's name in a playbook.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Parallel => "parallel",
            Self::Sequence => "sequence",
            Self::Rolling => "rolling",
        }
    }
}

/// A task that runs on hosts.
pub trait HostTask {
    /// The parts of the observed state that the task needs.
    fn needs(&self) -> Needs {
        Needs::default()
    }

    /// A read-only shell command. The check gets its exit status as [`HostNode::probe`].
    fn probe(&self, _node: &HostNode<'_>) -> Option<String> {
        None
    }

    /// Decides what to do. A pure function.
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError>;

    /// Decides whether it is done, after [`HostTask::apply`] and a new observation. A pure function.
    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        self.check(node)
    }

    /// Warnings, one sentence each. A pure function.
    fn warnings(&self, _node: &HostNode<'_>) -> Vec<String> {
        Vec::new()
    }

    /// Whether the engine checks only at the end of the play that the member is healthy (except in rolling plays). The task
    /// cannot wait for it, since the member may need members that start later.
    fn comes_up_later(&self) -> bool {
        false
    }

    /// Why a play with this mode must not contain the task.
    fn misplaced(&self, _mode: Mode) -> Option<String> {
        None
    }

    /// Makes the change.
    fn apply(&self, _node: &HostNode<'_>, _context: &TaskContext<'_>) -> impl Future<Output = Result<(), TaskError>>
    where
        Self: Sized,
    {
        std::future::ready(Ok(()))
    }
}

/// A task that runs once, on the controller.
pub trait ControllerTask {
    /// The parts of the observed state that the task needs.
    fn needs(&self) -> Needs {
        Needs::default()
    }

    /// Decides what to do. A pure function.
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError>;

    /// Decides whether it is done, after [`ControllerTask::apply`]. A pure function.
    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        self.check(cluster)
    }

    /// Warnings, one sentence each. A pure function.
    fn warnings(&self, _cluster: &Cluster<'_>) -> Vec<String> {
        Vec::new()
    }

    /// Makes the change, or probes the cluster after [`Decision::Probe`].
    fn apply(&self, _cluster: &Cluster<'_>, _fleet: &Fleet) -> impl Future<Output = Result<(), TaskError>>
    where
        Self: Sized,
    {
        std::future::ready(Ok(()))
    }
}

/// The parameters of a task without any.
pub(super) fn none<'de, E: serde::de::Error>() -> impl serde::Deserializer<'de, Error = E> {
    serde::de::value::MapDeserializer::new(std::iter::empty::<(String, String)>())
}
