//! Announces what a change takes away from clients, and refuses it if a known client would have nothing left.

use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use diagnosis::refusal::ConnectionObstacle;
use model::cluster::Cluster;
use model::cluster::offer::{ClientEffect, Clients, Effect, Feature, MemberChange, Offer, compare};
use model::desired::deployed::deployed_entry;
use model::host::HostFacts;
use model::inventory::{Host, Inventory};

/// Checks and announces what clients lose or gain once the members have the inventory of `final_pass`, and returns those effects.
pub(crate) fn check_client_effects_of_deploy(
    planning: &mut Planning<'_>,
    final_pass: &Draft,
) -> Result<Vec<ClientEffect>, Halt> {
    let final_inventory = &final_pass.scope.inventory;
    let changes = list_offer_changes(planning.cluster, final_inventory, |host, facts| {
        let final_entry = final_pass.find_planned_host(host)?;
        Some(Offer::desired(final_inventory, final_entry, facts))
    });
    check_client_effects(planning, &changes)
}

/// Returns each member's offer (the addresses, protocols and logins that clients can use) before and after a change.
/// `next_offer` returns `None` for a member that stays as it is. The firewall of `next_inventory` applies to all members.
pub(crate) fn list_offer_changes(
    cluster: &Cluster<'_>,
    next_inventory: &Inventory,
    next_offer: impl Fn(&Host, &HostFacts) -> Option<Offer>,
) -> Vec<MemberChange> {
    let mut changes = Vec::new();
    for (host, facts) in cluster.observed() {
        let is_closed_to_clients_by_restore = facts.restores.fenced;
        if is_closed_to_clients_by_restore {
            continue;
        }
        // A host without a member starts from the empty offer.
        let before = find_present_offer(host, facts).unwrap_or_default();
        let after = next_offer(host, facts).unwrap_or_else(|| before.clone());
        changes.push(MemberChange { host: host.name.clone(), before, after: after.behind_firewall_of(next_inventory) });
    }
    changes
}

/// Returns what clients can use at the host's member now. `None` if the host has no member.
fn find_present_offer(host: &Host, facts: &HostFacts) -> Option<Offer> {
    if !facts.has_wal() {
        return None;
    }
    let deployed_host = deployed_entry(host, facts);
    Offer::present(deployed_host.as_ref().unwrap_or(host), facts)
}

/// Works out what clients lose or gain by these changes of the members, announces those effects, and returns them. Refuses the
/// changes if they lock etcd-ha out, or cut a known client off without the user's consent.
pub(crate) fn check_client_effects(
    planning: &mut Planning<'_>,
    changes: &[MemberChange],
) -> Result<Vec<ClientEffect>, Halt> {
    let Planning { request, evidence, .. } = *planning;
    let clients = ask_for_affected_clients(evidence, changes)?;
    let mut effects = compare(changes, &clients);
    // A rotation of the CA has its own steps for the clients' certificates.
    if planning.cluster.local.rotation.is_some() {
        effects.retain(|entry| !matches!(entry.effect, Effect::Loss(Feature::ClientCas | Feature::Issuer(_))));
    }
    announce_effects_once(&effects, &evidence.done, planning.remarks);
    refuse_loss_of_own_login(&request.inventory, &effects, &clients)?;
    let user_accepts_cut_off = request.cuts_off_clients;
    if !user_accepts_cut_off {
        refuse_cutting_off_clients(&request.inventory, &effects)?;
    }
    Ok(effects)
}

/// Tells the user the effects on clients, unless an earlier step of this run has applied settings and announced them then.
fn announce_effects_once(effects: &[ClientEffect], done_steps: &[Step], remarks: &mut Vec<Remark>) {
    if done_steps.iter().any(Step::applies_specs) {
        return;
    }
    remarks.extend(effects.iter().cloned().map(Remark::Clients));
}

/// Returns what has to be known about the clients to judge these changes. Each fact is costly to get, and most changes affect no
/// client, so this first compares without any clients to see which facts matter.
fn ask_for_affected_clients(evidence: &Evidence, changes: &[MemberChange]) -> Result<Clients, Halt> {
    let mut clients = Clients::default();
    let possible_effects = compare(changes, &clients);
    if possible_effects.iter().any(|entry| matches!(entry.effect, Effect::Loss(_))) {
        clients.recorded = evidence.ask_for_recorded_clients()?.to_vec();
        let no_hosts_beyond_inventory = [];
        clients.connections = evidence.ask_for_client_connections(&no_hosts_beyond_inventory)?.clone();
    }
    if possible_effects.iter().any(|entry| entry.effect.depends_on_auth()) {
        clients.auth = evidence.ask_for_auth_state()?.cloned();
    }
    Ok(clients)
}

/// Refuses to end the login by client certificate while etcd-ha has no password. It is a client, too, and would be locked out
/// after the first member.
fn refuse_loss_of_own_login(inventory: &Inventory, effects: &[ClientEffect], clients: &Clients) -> Result<(), Halt> {
    let ends_login_by_certificate =
        effects.iter().any(|entry| entry.effect == Effect::Loss(Feature::UserByCertificate));
    let has_password = inventory.auth.is_some();
    // If no member has told its authentication settings, a lockout is not certain enough for a refusal.
    let is_auth_known = clients.auth.is_some();
    if ends_login_by_certificate && is_auth_known && !has_password {
        return Err(refused(ConnectionObstacle::LosesLogin));
    }
    Ok(())
}

/// Refuses if any effect leaves a known client without a way to connect. The refusal has a line for each such effect.
fn refuse_cutting_off_clients(inventory: &Inventory, effects: &[ClientEffect]) -> Result<(), Halt> {
    let mut lines = String::new();
    for effect in effects.iter().filter(|effect| effect.cuts_off) {
        lines += &format!("\n    {}: {effect}", effect.hosts.join(", "));
    }
    if lines.is_empty() {
        return Ok(());
    }
    Err(refused(ConnectionObstacle::CutsOffClients { lines, has_one_member: inventory.hosts.len() == 1 }))
}
