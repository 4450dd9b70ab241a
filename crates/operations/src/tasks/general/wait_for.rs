//! `wait_for`: waits until a port on the host is open, or a path exists.

use super::template::Template;
use crate::tasks::{Decision, HostTask, ObservedIn, Waiting};
use common::error::ExitStatus;
use common::shell::quote;
use hosts::fleet::TaskError;
use model::cluster::HostNode;
use model::host::LISTENS;
use serde::Deserialize;

/// Wait for a port or a path.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Written")]
pub struct WaitFor {
    /// A TCP port.
    port: Option<u16>,
    /// A path.
    path: Option<Template>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    #[serde(default)]
    port: Option<u16>,
    #[serde(default)]
    path: Option<Template>,
}

impl TryFrom<Written> for WaitFor {
    type Error = &'static str;

    fn try_from(Written { port, path }: Written) -> Result<Self, Self::Error> {
        if port.is_none() && path.is_none() {
            return Err("there is nothing to wait for; give `port`, `path` or both");
        }
        Ok(Self { port, path })
    }
}

impl HostTask for WaitFor {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let mut tests = Vec::new();
        if let Some(port) = self.port {
            tests.push(format!("{LISTENS}listens {port}"));
        }
        if let Some(path) = &self.path {
            tests.push(format!("[ -e {} ]", quote(&path.expand(node))));
        }
        Some(tests.join(" && "))
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.probe == Some(0) {
            return Ok(Decision::Nothing);
        }
        let port = self.port.map(|port| format!("port {port}"));
        let awaited: Vec<String> = port.into_iter().chain(self.path.as_ref().map(|path| path.expand(node))).collect();
        let reason = format!("{} is not available", awaited.join(" or "));
        Ok(Decision::Wait(Waiting { reason, observed_in: ObservedIn::Host, exit: ExitStatus::Failed }))
    }
}
