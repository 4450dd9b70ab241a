//! `record_cluster`: has nothing to do, since the unit deletes the file for the first start by itself.

use crate::tasks::{Decision, HostTask};
use hosts::fleet::TaskError;
use model::cluster::HostNode;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordCluster;

impl HostTask for RecordCluster {
    fn check(&self, _node: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }
}
