//! `check_previous`: the `preflight` of a rollback. It refuses before the run has changed a firewall, a record or a member.

use crate::tasks::install::activate_previous::ActivatePrevious;
use crate::tasks::{Decision, HostTask};
use hosts::fleet::TaskError;
use model::cluster::{HostNode, Needs};
use serde::Deserialize;

/// Check that the files from before the last change still fit the host and the data.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckPrevious {
    /// The activation that follows in the same playbook. The command sets what it undoes.
    #[serde(skip)]
    pub activation: ActivatePrevious,
}

impl HostTask for CheckPrevious {
    fn needs(&self) -> Needs {
        self.activation.needs()
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        self.activation.check(node)?;
        Ok(Decision::Nothing)
    }
}
