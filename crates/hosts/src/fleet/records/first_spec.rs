//! Gives hosts of earlier releases their record of specs. That is no change of a member, so no plan lists it.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use futures::future::join_all;
use model::desired::next_record::present_state;
use model::host::{HostFacts, HostLayout, SpecRecord, SpecState};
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
/// them.
async fn store_spec_if_missing(fleet: &Fleet, host: &Host, has_deploy_changed_anything: bool) -> Result<(), TaskError> {
    let Some(facts) = fleet.last_facts(host).await else { return Ok(()) };
    let has_spec = facts.spec_state().is_some();
    if has_spec {
        return Ok(());
    }
    let Some(mut state) = build_first_spec_state(fleet, host, &facts).await? else { return Ok(()) };
    // If the deploy has changed nothing, the files may come from a command such as `certs renew`, which a rollback must undo.
    let may_be_from_other_command = !has_deploy_changed_anything;
    state.is_changed_since = may_be_from_other_command;
    let script = SpecRecord::new(vec![state]).script(&HostLayout::of(host));
    fleet.connection(host).await?.run(Script::new("record the deployed settings", &script)).await?;
    Ok(())
}

/// Builds the record which says that the host's active files were deployed with the inventory's settings.
/// `None` if that is not certain.
async fn build_first_spec_state(fleet: &Fleet, host: &Host, facts: &HostFacts) -> Result<Option<SpecState>, TaskError> {
    let has_unconfirmed_change = facts.unconfirmed().is_some();
    if has_unconfirmed_change {
        return Ok(None);
    }
    let Some(mut state) = present_state(&fleet.inventory, host, facts) else { return Ok(None) };
    // A generation is one version of the host's files.
    let desired_generation = fleet.desired(host).await?.generation_on(host, facts);
    if state.deployed.generation != desired_generation {
        return Ok(None);
    }
    state.deployed.spec = MemberSpec::of(&fleet.inventory, host);
    Ok(Some(state))
}
