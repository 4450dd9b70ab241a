//! `prepare_join`: lets the next start of a static pod join the cluster. kubeadm's manifest has an old member list, or none.

use crate::tasks::scripts::PrepareJoinScript;
use crate::tasks::service::stop::LIMIT;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::pods::build_join_file;
use model::cluster::{Change, HostNode};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrepareJoin;

impl HostTask for PrepareJoin {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let needed_options = build_join_file(node);
        if needed_options.is_none() || needed_options == node.facts.config.join {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Activate, "prepare a temporary manifest, with which the pod joins the cluster"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let join = build_join_file(node).ok_or_else(|| TaskError::unobserved(node.host))?;
        let text = member_script(node.host, PrepareJoinScript { join: &join }.section());
        context.run(Script::new("prepare the first start", &text).extend_limit(LIMIT)).await
    }
}
