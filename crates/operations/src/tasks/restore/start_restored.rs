//! `start_restored`: starts a member with restored data. Unlike `start`, it does not judge the data by the old member list.

use super::restoring::request;
use crate::tasks::service::start::start;
use crate::tasks::service::wait_healthy::readiness;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::{Change, HostNode};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StartRestored {}

impl HostTask for StartRestored {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        request(node.cluster)?;
        let down = node.facts.unit.is_down() || node.facts.unit.is_stopping();
        Ok(if down { Decision::one(Change::Start, "start etcd") } else { Decision::Nothing })
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        readiness(node)
    }

    fn comes_up_later(&self) -> bool {
        true
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        context.look_now.set(!start(node, context).await?);
        Ok(())
    }
}
