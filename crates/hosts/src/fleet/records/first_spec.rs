//! Gives hosts of earlier releases their record of specs. That is no change of a member, so no plan lists it.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use futures::future::join_all;
use model::desired::next_record::present_state;
use model::host::{HostLayout, SpecRecord};
use model::inventory::{Host, MemberSpec};

/// After a deploy, stores the spec (the member's settings from the inventory) on each host that an earlier etcd-ha has set up
/// without one. `only_hosts` has the names from `--limit`; if it is empty, all hosts count.
pub async fn store_first_specs(
    fleet: &Fleet,
    only_hosts: &[String],
    has_deploy_changed_anything: bool,
) -> Result<(), TaskError> {
    let hosts = fleet.inventory.hosts.iter().filter(|host| only_hosts.is_empty() || only_hosts.contains(&host.name));
    let results = join_all(hosts.map(|host| store_spec_if_missing(fleet, host, has_deploy_changed_anything))).await;
    results.into_iter().collect()
}

/// Stores the member's settings from the inventory, its spec, on a host that has none, so that a later rollback can return to
/// them. Does nothing if a change of the host is unconfirmed, or its files are not those that the inventory describes.
async fn store_spec_if_missing(fleet: &Fleet, host: &Host, has_deploy_changed_anything: bool) -> Result<(), TaskError> {
    let Some(facts) = fleet.last_facts(host).await else { return Ok(()) };
    let has_spec = facts.spec_state().is_some();
    let has_unconfirmed_change = facts.unconfirmed().is_some();
    if has_spec || has_unconfirmed_change {
        return Ok(());
    }
    // Reconstruct the record from the host's files. A generation is one version of those files.
    let Some(mut state) = present_state(&fleet.inventory, host, &facts) else { return Ok(()) };
    let has_desired_files = fleet.desired(host).await?.generation_on(host, &facts) == state.deployed.generation;
    if !has_desired_files {
        return Ok(());
    }
    state.deployed.spec = MemberSpec::of(&fleet.inventory, host);
    // If the deploy has changed nothing, the files may come from a command such as `certs renew`, which a rollback must undo.
    let are_files_from_other_command = !has_deploy_changed_anything;
    state.is_changed_since = are_files_from_other_command;
    let script = SpecRecord::new(vec![state]).script(&HostLayout::of(host));
    fleet.connection(host).await?.run(Script::new("store the spec", &script)).await?;
    Ok(())
}
