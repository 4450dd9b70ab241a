//! `mark_connections`: notes on a host that its member's client connections have to be closed, before a right is taken away.

use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::fleet::users::build_marking_script;
use hosts::host::Script;
use model::cluster::{Change, HostNode};
use model::host::ClosingStep;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkConnections {
    /// Whether the host also notes that another host cannot get its mark now.
    pub has_unmarked_host: bool,
}

impl HostTask for MarkConnections {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let has_own_mark = ClosingStep::of(node.facts) == Some(ClosingStep::Close);
        let lacks_note = self.has_unmarked_host && !node.facts.service.connection_marks.has_unmarked_host;
        if !node.facts.has_wal() || (has_own_mark && !lacks_note) {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::MarkConnections, "note that the clients' connections have to be closed"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = build_marking_script(node.host, self.has_unmarked_host);
        context.run(Script::new("mark the clients' connections", &text)).await
    }
}
