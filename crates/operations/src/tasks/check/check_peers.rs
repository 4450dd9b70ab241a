//! `check_peers`: before a member is started, checks that every host reaches every other's peer port.

use crate::tasks::{ControllerTask, Decision, Firewall};
use hosts::fleet::{Fleet, TaskError};
use hosts::probe::probe_peers;
use hosts::probe::rejected_peers;
use model::cluster::Cluster;
use serde::Deserialize;

/// Check that every host reaches every other's peer port.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckPeers {}

impl ControllerTask for CheckPeers {
    fn check(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Probe)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        // Without a certificate, the members would start, and nobody could ask them.
        if fleet.inventory.orders_certificates() {
            fleet.credentials.get_valid().await?;
        }
        let mut reach = probe_peers(fleet).await;
        if !reach.failures.is_empty() && Firewall::set_again(cluster, fleet).await? {
            reach = Box::pin(probe_peers(fleet)).await;
        }
        for message in &reach.warnings {
            fleet.warn("controller", message.clone());
        }
        reach.check()?;
        // Between members that run, each turn tests real handshakes. A restore must not wait for new certificates.
        if cluster.pass.restore.is_none() {
            let hosts: Vec<_> = fleet.inventory.hosts.iter().collect();
            for (host, rejection) in Box::pin(rejected_peers(fleet, &hosts, |facts| !facts.has_wal())).await {
                reach.failures.push(format!("host `{}`: {rejection}", host.name));
                reach.hint = Some(rejection.hint().to_owned());
            }
        }
        reach.check()
    }
}
