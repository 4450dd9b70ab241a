//! `forget_left_out`: takes the host that `etcd-ha remove` has retired off the list of those that a restore left out.

use crate::tasks::{ControllerTask, Decision};
use hosts::fleet::{Fleet, TaskError, write_left_out_hosts};
use model::cluster::{Change, Cluster};
use model::host::{HostFacts, OtherHost};
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForgetLeftOut {
    /// Also if the host cannot be reached.
    #[serde(default)]
    pub gone: bool,
}

impl ForgetLeftOut {
    /// The hosts whose list changes, each with its new one. A host that does not answer keeps its list, and its warning.
    fn lists<'a>(&self, cluster: &Cluster<'a>) -> Vec<(&'a Host, Vec<OtherHost>)> {
        let leaving = cluster.leaving().filter(|host| self.gone || cluster.node(host).is_observed());
        let list = |(host, facts): (&'a Host, &HostFacts)| {
            let (address, old) = (&leaving?.address, &facts.restores.left_out);
            let new: Vec<OtherHost> = old.iter().filter(|other| other.address != *address).cloned().collect();
            (new != *old).then_some((host, new))
        };
        cluster.observed().filter_map(list).collect()
    }
}

impl ControllerTask for ForgetLeftOut {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(match cluster.leaving().filter(|_| !self.lists(cluster).is_empty()) {
            Some(host) => {
                Decision::one(Change::Harmless, format!("stop looking for `{}`, which a restore left out", host.name))
            }
            None => Decision::Nothing,
        })
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        for (host, list) in self.lists(cluster) {
            write_left_out_hosts(fleet, host, &list).await?;
        }
        Ok(())
    }
}
