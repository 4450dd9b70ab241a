//! The pass of `remove`.

use super::{build_edit_after_leave, plan_leave};
use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::pass::Draft;
use crate::playbook::Playbook;
use crate::request::NamedHost;
use common::error::ExitStatus;
use diagnosis::refusal::RestoreObstacle;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::cluster::left_out::left_out;
use model::host::OtherHost;
use model::inventory::{Inventory, NoSuchHost, without_host};
use std::slice;
use std::sync::Arc;

/// Plans the pass (playbook run) that removes a host from the cluster and from the inventory's file.
///
/// A host is "left out" if the cluster was restored without it. The members keep a record of its address, since it could still
/// serve old data. With `forget`, the cluster only stops looking for such a host.
pub(super) fn plan_removal_pass(
    inventory: &Arc<Inventory>,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    requested: &NamedHost,
    forget: bool,
) -> Result<Draft, Halt> {
    let name = &requested.name;
    let left_out_host = find_left_out_host(inventory, cluster, requested);
    if forget {
        require_forgettable_host(evidence, name, left_out_host.as_ref())?;
    }
    let leaving_host = resolve_leaving_host(inventory, requested, left_out_host)?;
    let playbook = Playbook::built_in(if forget { "remove-forget" } else { "remove" })?;
    let mut pass = plan_leave(inventory, &leaving_host, playbook)?;
    if let Some(new_text) = without_host(inventory.written(), name) {
        pass.edit = Some(build_edit_after_leave(inventory, name, new_text));
    }
    Ok(pass)
}

/// Returns the host to remove, with its address. If a restore has left the host out, the members have recorded the address.
/// Otherwise it comes from the user, who may omit it only for a host in the inventory.
fn resolve_leaving_host(
    inventory: &Inventory,
    requested: &NamedHost,
    left_out_host: Option<OtherHost>,
) -> Result<NamedHost, Halt> {
    let name = &requested.name;
    let address = match left_out_host {
        Some(host) => Some(host.address),
        None => requested.address.clone(),
    };
    if address.is_none() && inventory.host(name).is_none() {
        return Err(refuse_host_without_address(inventory, name));
    }
    Ok(NamedHost { name: name.clone(), address })
}

/// Builds the refusal to remove a host that is not in the inventory, and whose address is unknown. The hint suggests no similar
/// name, since that could lead the user to remove the wrong member.
fn refuse_host_without_address(inventory: &Inventory, name: &str) -> Halt {
    let hint = format!("for a host that has left the inventory, add its address: `etcd-ha remove {name}=ADDRESS`");
    let problem = NoSuchHost::among(inventory, name).to_string();
    TaskError::problem(ExitStatus::Usage, problem, hint).into()
}

/// Finds the requested host among those that a restore has left out: by its address if the user gave one, or else by its name.
/// `None` also if the inventory has a host of that name, since the user means that one then.
fn find_left_out_host(inventory: &Inventory, cluster: &Cluster<'_>, requested: &NamedHost) -> Option<OtherHost> {
    if inventory.host(&requested.name).is_some() {
        return None;
    }
    let left_out_hosts = left_out(inventory, cluster.observed().map(|(_, facts)| facts));
    left_out_hosts.into_iter().find(|host| match &requested.address {
        Some(address) => host.address == *address,
        None => host.name == requested.name,
    })
}

/// Refuses `remove --forget` unless a restore has left the host out, and its member does not answer. A member that answers could
/// still serve old data.
fn require_forgettable_host(evidence: &Evidence, name: &str, left_out_host: Option<&OtherHost>) -> Result<(), Halt> {
    let Some(host) = left_out_host else {
        let problem = format!("no restore has left out `{name}`");
        return Err(TaskError::problem(ExitStatus::Usage, problem, "run the command without `--forget`").into());
    };
    let answers = evidence.ask_for_answering_members(slice::from_ref(host))?;
    if !answers.is_empty() {
        return Err(refused(RestoreObstacle::ForgottenAnswers { host: name.to_owned() }));
    }
    Ok(())
}
