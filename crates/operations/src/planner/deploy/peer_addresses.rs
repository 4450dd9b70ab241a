//! The pass before members move to other addresses of their hosts.
//!
//! A member calls a peer that has moved from its own address in the new network. etcd refuses the call unless the caller's
//! certificate has that address, so all certificates get it first. That restarts nothing.

use crate::planner::as_running::has_mixed_versions;
use crate::planner::evidence::Halt;
use crate::planner::pass::{Draft, Step};
use crate::playbook::{Extent, Recipe};
use model::cluster::Cluster;
use model::desired::addresses::peer_url;
use model::desired::config::peer_url_in;
use model::desired::deployed::deployed_entry;
use model::host::HostFacts;
use model::inventory::{Host, Inventory, PeerScheme};
use pki::Profile;
use std::sync::Arc;

/// If the first pass that reconfigures members moves them to new peer addresses, inserts two passes before it: its own checks,
/// which may refuse the move, and then new certificates. etcd refuses a peer whose certificate lacks the address it calls from.
pub(crate) fn insert_peer_address_passes(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    done_steps: &[Step],
    passes: &mut Vec<Draft>,
) -> Result<(), Halt> {
    let Some(position) = passes.iter().position(|pass| pass.step.applies_specs()) else { return Ok(()) };
    let moving_pass = &passes[position];
    if done_steps.contains(&Step::PeerAddresses) || !changes_any_peer_url(cluster, moving_pass) {
        return Ok(());
    }
    let Some(certificate_pass) = plan_certificates_for_new_addresses(inventory, cluster, moving_pass)? else {
        return Ok(());
    };
    let check_pass = plan_checks_of(moving_pass)?;
    passes.insert(position, check_pass);
    passes.insert(position + 1, certificate_pass);
    Ok(())
}

/// Plans a pass that runs only the checks of a deploy, with the inventory and the hosts of `pass`.
pub(crate) fn plan_checks_of(pass: &Draft) -> Result<Draft, Halt> {
    let recipe = Recipe { extent: Extent::Checks, ..Recipe::built_in("deploy")? };
    Ok(Draft::new(Step::Play, recipe, &pass.scope.inventory).with_host_limit(&pass.limit))
}

/// Whether the pass gives any member another peer URL than the one in its present configuration.
fn changes_any_peer_url(cluster: &Cluster<'_>, pass: &Draft) -> bool {
    cluster
        .observed()
        .any(|(host, facts)| pass.find_planned_host(host).is_some_and(|entry| has_other_peer_url(facts, entry)))
}

/// Whether the member is configured with another peer URL than the inventory's `entry` gives it.
pub(crate) fn has_other_peer_url(facts: &HostFacts, entry: &Host) -> bool {
    let configured_url = facts.config.environment.as_deref().and_then(peer_url_in);
    configured_url.is_some_and(|url| url != peer_url(entry))
}

/// Plans the pass that adds the new peer addresses of `moving_pass` to the members' certificates, and changes nothing else.
/// `None` if no such pass is needed, or if it could not keep everything else as it is.
fn plan_certificates_for_new_addresses(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    moving_pass: &Draft,
) -> Result<Option<Draft>, Halt> {
    let member_versions = cluster.versions();
    let Some(any_member) = member_versions.first() else { return Ok(None) };
    // A pass installs one version of etcd. With mixed versions, it would upgrade or downgrade some members.
    if has_mixed_versions(cluster) {
        return Ok(None);
    }
    let Some(AddressCertification { deployed_hosts, hosts_to_certify }) =
        prepare_address_certification(cluster, moving_pass)
    else {
        return Ok(None);
    };
    // A single member has no peer that would check its certificate.
    let is_single_member = deployed_hosts.len() == 1;
    if hosts_to_certify.is_empty() || is_single_member {
        return Ok(None);
    }
    let mut deployed_inventory = inventory.at(any_member.version.clone());
    deployed_inventory.hosts = deployed_hosts;
    let recipe = Recipe { extent: Extent::Preparation, sets_up_backup_job: false, ..Recipe::built_in("certs")? };
    Ok(Some(Draft::new(Step::PeerAddresses, recipe, &Arc::new(deployed_inventory)).with_host_limit(&hosts_to_certify)))
}

/// The hosts of a pass that adds new peer addresses to certificates.
struct AddressCertification {
    /// The members' entries as they are deployed, plus the addresses to add.
    deployed_hosts: Vec<Host>,
    /// The names of the hosts that need a new certificate.
    hosts_to_certify: Vec<String>,
}

/// Reads each member's deployed settings, and requests a new certificate if its present one lacks the peer address that
/// `moving_pass` gives it. `None` if the settings of a member are unknown, since a pass could not keep them.
fn prepare_address_certification(cluster: &Cluster<'_>, moving_pass: &Draft) -> Option<AddressCertification> {
    let mut deployed_hosts = Vec::new();
    let mut hosts_to_certify = Vec::new();
    for (host, facts) in cluster.observed().filter(|(_, facts)| facts.has_wal()) {
        let mut deployed_host = deployed_entry(host, facts)?;
        if let Some(moved_host) = moving_pass.find_planned_host(host)
            && lacks_next_address(moved_host, &deployed_host, facts)
        {
            request_certificate_for_new_address(&mut deployed_host, moved_host, facts);
            hosts_to_certify.push(deployed_host.name.clone());
        }
        deployed_hosts.push(deployed_host);
    }
    Some(AddressCertification { deployed_hosts, hosts_to_certify })
}

/// Changes a member's present entry, `deployed_host`, so that its certificate also gets the peer address of its future entry,
/// `moved_host`. The member keeps its systemd unit, since another one would need a restart.
fn request_certificate_for_new_address(deployed_host: &mut Host, moved_host: &Host, facts: &HostFacts) {
    deployed_host.coming_names.push(moved_host.peer_address().to_owned());
    // Unproven names come from the host, not from the user. They are certified only if an earlier certificate had them.
    deployed_host.unproven_names.extend(moved_host.unproven_names.iter().cloned());
    deployed_host.kept_unit.clone_from(&facts.service.unit_text);
}

/// Whether the member gets another address of its host, which its certificate lacks.
fn lacks_next_address(next: &Host, present: &Host, facts: &HostFacts) -> bool {
    let Ok(address) = next.peer_address().parse() else { return false };
    let keeps_present = !present.peer_address().parse().is_ok_and(|own| facts.lacks_address(own));
    let certificate = facts.tls.certificates.get("peer").and_then(|text| Profile::of(text));
    present.tls.is_issued()
        && present.tls.peers == PeerScheme::Https
        && keeps_present
        && facts.network.addresses.contains(&address)
        && certificate.is_some_and(|certificate| !certificate.covers(next.peer_address()))
}
