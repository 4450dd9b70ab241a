//! `close_connections`: closes the connections of a member's clients if its host has the mark for that.
//!
//! The engine runs it for one member at a time, in any mode. It repeats the task while the mark stays, so a failed attempt leads to
//! the restart within the same run.

use crate::tasks::service::restart::Restart;
use crate::tasks::{Decision, HostTask, ObservedIn, TaskContext};
use diagnosis::refusal::ConnectionObstacle;
use hosts::fleet::TaskError;
use hosts::fleet::users::build_closing_script;
use hosts::host::Script;
use model::cluster::{Change, HostNode, Needs};
use model::host::ClosingStep;
use model::users::find_sign_of_outdated_rights;
use serde::Deserialize;

const RESTART: Restart = Restart { always: true };

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CloseConnections {
    /// Whether this run has marked each host, so that no host has to remember an unmarked one.
    #[serde(skip)]
    pub are_all_hosts_marked: bool,
    /// The hosts whose members may be restarted; empty means all.
    #[serde(skip)]
    pub restart_limit: Vec<String>,
}

impl CloseConnections {
    fn check_restart(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let host = &node.host.name;
        if !self.restart_limit.is_empty() && !self.restart_limit.contains(host) {
            return Err(TaskError::refused(ConnectionObstacle::RestartOutsideLimit { host: host.clone() }));
        }
        // This fails if the member would not start again.
        RESTART.check(node)?;
        Ok(Decision::one(Change::Restart, "restart etcd: the host cannot close the clients' connections"))
    }
}

fn needs_restart(node: &HostNode<'_>) -> bool {
    ClosingStep::of(node.facts) == Some(ClosingStep::Restart)
}

impl HostTask for CloseConnections {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        if needs_restart(node) { RESTART.probe(node) } else { None }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        match ClosingStep::of(node.facts) {
            None => Ok(Decision::Nothing),
            Some(ClosingStep::Close) => {
                if let Some(issue) = find_sign_of_outdated_rights(node.cluster, node.host, node.facts) {
                    let reason = format!("the member may not have the new rights yet: {issue}");
                    return Ok(Decision::unhealthy(reason, ObservedIn::Cluster));
                }
                let summary = "close the clients' connections, by a restart only if `ss -K` fails";
                Ok(Decision::one(Change::CloseConnections, summary))
            }
            Some(ClosingStep::Restart) => self.check_restart(node),
            Some(ClosingStep::RemoveMark) => {
                Ok(Decision::one(Change::CloseConnections, "note that a restart has closed the clients' connections"))
            }
        }
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        match ClosingStep::of(node.facts) {
            None | Some(ClosingStep::Restart) => Ok(Decision::Nothing),
            Some(ClosingStep::Close) => self.check(node),
            Some(ClosingStep::RemoveMark) if node.facts.unit.stopped() => Ok(Decision::Nothing),
            Some(ClosingStep::RemoveMark) => RESTART.verify(node),
        }
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        if !needs_restart(node) {
            return Vec::new();
        }
        vec!["`ss -K` closes no connections there, so open watches keep their old rights until a restart".to_owned()]
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        if needs_restart(node) {
            return RESTART.apply(node, context).await;
        }
        let text = build_closing_script(node.host, node.facts, self.are_all_hosts_marked);
        context.run(Script::new("close the clients' connections", &text)).await
    }
}
