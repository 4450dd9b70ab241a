//! Gives hosts of earlier releases their record of specs. That is no change of a member, so no plan lists it.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use futures::future::join_all;
use model::desired::next_record::first_state;
use model::host::{HostLayout, SpecRecord};
use model::inventory::Host;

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
/// them.
async fn store_spec_if_missing(fleet: &Fleet, host: &Host, has_deploy_changed_anything: bool) -> Result<(), TaskError> {
    let Some(facts) = fleet.last_facts(host).await else { return Ok(()) };
    let Some(state) = first_state(&fleet.inventory, host, &facts, has_deploy_changed_anything) else { return Ok(()) };
    // A generation is one version of the host's files. Only the desired one is known to come from the inventory.
    let desired_generation = fleet.desired(host).await?.generation_on(host, &facts);
    if state.deployed.generation != desired_generation {
        return Ok(());
    }
    let script = SpecRecord::new(vec![state]).script(&HostLayout::of(host));
    fleet.connection(host).await?.run(Script::new("record the deployed settings", &script)).await?;
    Ok(())
}
