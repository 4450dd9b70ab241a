//! The inventory to which a rollback leads.

use super::{Member, differ_in_shared_keys};
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use model::cluster::last_deploy::RollbackScope;
use model::cluster::{Cluster, Fact};
use model::desired::deployed::deployed_entry;
use model::host::Deployed;
use model::inventory::{ClientNetworks, Host, Inventory};

/// Builds the inventory to which a rollback leads. `members` get their earlier settings, and all others stay as deployed.
pub(super) fn build_earlier_inventory(
    planning: &mut Planning<'_>,
    members: &[Member<'_>],
    scope: RollbackScope,
) -> Inventory {
    let Planning { request, cluster, .. } = *planning;
    let mut inventory = Inventory::clone(&request.inventory);
    // A pending host has no member yet. It stays only if the user's `--limit` names it.
    inventory.hosts.retain(|host| !cluster.is_pending(host) || request.limit.contains(&host.name));
    for host in &mut inventory.hosts {
        if let Some(entry) = build_entry_after_rollback(cluster, members, host) {
            *host = entry;
        }
    }
    apply_earlier_shared_keys(&mut inventory, members, scope, planning.remarks);
    inventory
}

/// Builds the host's inventory entry with the settings that it has after a rollback of `members`. `None` if they are unknown.
fn build_entry_after_rollback(cluster: &Cluster<'_>, members: &[Member<'_>], host: &Host) -> Option<Host> {
    let Fact::Known(facts) = cluster.facts.of(&host.name) else { return None };
    if let Some(member) = members.iter().find(|member| member.host.name == host.name)
        && let Some(settings_after_rollback) = member.next_spec(cluster.inventory)
    {
        return Some(settings_after_rollback.applied_to(host));
    }
    // The host has no earlier settings to return to, so it keeps the deployed ones.
    deployed_entry(host, facts)
}

/// Gives the inventory the earlier values of the keys that all hosts share, such as `backup` and `firewall`. If the hosts' records
/// disagree, it only warns: no single host decides what the others get.
fn apply_earlier_shared_keys(
    inventory: &mut Inventory,
    members: &[Member<'_>],
    scope: RollbackScope,
    remarks: &mut Vec<Remark>,
) {
    let records = list_records_to_return_to(members, scope);
    let Some(first_record) = records.first() else { return };
    if differ_in_shared_keys(&records) {
        let warning = "the hosts had different `backup` or `firewall` keys, so those of the inventory stay";
        remarks.push(Remark::Warning(warning.to_owned()));
        return;
    }
    let had_client_networks = inventory.client_networks.is_some();
    // Writes the earlier values into the inventory, and returns the backup targets that it cannot bring back.
    let missing_backup_targets = first_record.spec.shared.apply_to(inventory);
    if had_client_networks {
        reopen_firewall_if_it_was_open(inventory, &records);
    }
    warn_of_missing_backup_targets(members, &missing_backup_targets, remarks);
}

/// Admits all clients if the earlier settings name no client networks, and all hosts' firewalls were open then.
/// This has to be explicit: an inventory without client networks leaves the present firewall rules in place.
fn reopen_firewall_if_it_was_open(earlier_inventory: &mut Inventory, earlier_records: &[&Deployed]) {
    let was_open_to_all = earlier_records.iter().all(|record| record.is_open_to_all);
    if earlier_inventory.client_networks.is_none() && was_open_to_all {
        earlier_inventory.client_networks = Some(ClientNetworks::All);
    }
}

/// Warns if a rollback rewrites the backup job without some of its earlier targets. The hosts' records hold no credentials, so
/// only the user can bring those targets back.
fn warn_of_missing_backup_targets(
    members: &[Member<'_>],
    missing_backup_targets: &[String],
    remarks: &mut Vec<Remark>,
) {
    let rewrites_backup_job = members.iter().any(Member::changes_more_than_files);
    if rewrites_backup_job && !missing_backup_targets.is_empty() {
        remarks.push(Remark::Warning(format!(
            "the backup job keeps the inventory's targets, since earlier credentials are not recorded: to return to {}, write that into \
             `backup.targets`, and deploy",
            missing_backup_targets.join(", ")
        )));
    }
}

/// Returns the hosts' records of the settings to which a rollback leads. For the clean-up after a failed deploy, those are the
/// present records, since the inventory may still have the values of that deploy.
fn list_records_to_return_to<'a>(members: &[Member<'a>], scope: RollbackScope) -> Vec<&'a Deployed> {
    if scope == RollbackScope::CleanUp {
        let present_states = members.iter().filter_map(|member| member.facts.spec_state());
        return present_states.map(|state| &state.deployed).collect();
    }
    members.iter().filter_map(|member| member.target).collect()
}
