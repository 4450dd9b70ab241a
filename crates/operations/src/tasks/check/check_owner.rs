//! `check_owner`: before anything is deleted, all of it has to belong to this cluster.

use crate::tasks::{ControllerTask, Decision};
use diagnosis::refusal::RestoreObstacle;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::cluster::bootstrap::{Found, of_others};
use model::cluster::left_out::left_out;
use model::host::{HostFacts, HostLayout, is_ours};
use model::inventory::{Host, Inventory};
use serde::Deserialize;

/// Check that everything to be deleted belongs to this cluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckOwner {
    /// Whether the data is to be deleted, too.
    #[serde(default)]
    pub data: bool,
}

impl ControllerTask for CheckOwner {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        // `remove_member_files` checks a host that answers only later.
        let problems = objections(cluster.inventory, cluster.observed(), self.data);
        if problems.is_empty() { Ok(Decision::Nothing) } else { Err(refused(problems)) }
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let hosts = left_out(cluster.inventory, cluster.observed().map(|(_, facts)| facts));
        let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
        let advice = match &hosts[..] {
            [] => return Vec::new(),
            [host] => format!("`etcd-ha remove {host}` retires it"),
            _ => "`etcd-ha explain` says how to retire them".to_owned(),
        };
        let names = names.join(", ");
        vec![format!(
            "{names} may still have the data from before a restore, and nothing looks for it after this; {advice}"
        )]
    }
}

/// Why something on these hosts does not belong to the inventory's cluster. With `data`, this includes the data directories.
pub(crate) fn objections<'a>(
    inventory: &Inventory,
    hosts: impl Iterator<Item = (&'a Host, &'a HostFacts)>,
    data: bool,
) -> Vec<String> {
    let mut problems = Vec::new();
    let mut all: Vec<Found> = Vec::new();
    for (host, facts) in hosts {
        all.push(Found::on(host, facts));
        let ours = |text: &Option<String>| text.as_deref().is_some_and(is_ours);
        let layout = HostLayout::of(host);
        let (file, record, name) = (layout.unit_file(), layout.environment_file(), &host.name);
        match &facts.service.unit_text {
            Some(text) if !is_ours(text) => {
                problems.push(format!("host `{name}`: `{file}` was not written by etcd-ha"));
            }
            Some(text) if !layout.is_started_by(text) => problems.push(format!(
                "host `{name}`: `{file}` belongs to a member with another `paths.config` than `{}`",
                host.paths.config
            )),
            // An interrupted run of ours leaves no such state: the unit is deleted before the record.
            Some(_) if !ours(&facts.config.environment) && (facts.unit.runs() || facts.data.is_some()) => {
                let why = format!("`{record}` does not exist or was not written by etcd-ha");
                problems.push(format!("host `{name}`: nothing tells to which cluster its member belongs, since {why}"));
            }
            _ if facts.unit.runs() && facts.unit.fragment != file => {
                problems.push(format!("host `{name}`: another etcd runs there, from `{}`", facts.unit.fragment));
            }
            Some(_) | None => {}
        }
    }
    problems.extend(of_others(&all, &inventory.cluster, data).iter().map(ToString::to_string));
    problems
}

/// The error if something does not belong to the cluster.
pub(crate) fn refused(problems: Vec<String>) -> TaskError {
    TaskError::refused(RestoreObstacle::NotOurs { problems })
}
