//! Tells the members whom to ask after a boot. etcd's member list decides that, so an old copy of the inventory does no harm.

use crate::tasks::scripts::InstallBootCheckScript;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::Script;
use model::desired::BootCheck;
use model::host::HostLayout;
use model::inventory::Host;

/// Installs the check on each host that lacks it, or that has it for other peers. An empty `only_hosts` stands for all hosts.
pub(super) async fn update_boot_checks(fleet: &Fleet, only_hosts: &[String]) -> Result<(), TaskError> {
    let health = fleet.health_cache.get().await?;
    let mut installations = Vec::new();
    for host in &fleet.inventory.hosts {
        let is_within_limit = only_hosts.is_empty() || only_hosts.contains(&host.name);
        if is_within_limit
            && let Some(facts) = fleet.last_facts(host).await
            && let Some(check) = BootCheck::find_missing(host, &facts, &health)
        {
            installations.push(install_on_host(fleet, host, check));
        }
    }
    join_all(installations).await.into_iter().collect()
}

async fn install_on_host(fleet: &Fleet, host: &Host, check: BootCheck) -> Result<(), TaskError> {
    let unit_file = HostLayout::of(host).unit_file();
    let text = InstallBootCheckScript { unit_file: &unit_file, drop_in: &check.drop_in, script: &check.script }.text();
    fleet.connection(host).await?.run(Script::new("install the check after a boot", &text)).await?;
    Ok(())
}
