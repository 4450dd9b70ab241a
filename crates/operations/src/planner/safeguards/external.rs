//! The ports of members whose certificates etcd-ha does not issue, and whose names it therefore cannot choose.

use super::{find_fixed_peer_name, put_before_deploy};
use crate::planner::certificates::build_inventory_as_deployed;
use crate::planner::evidence::{Evidence, Halt, Need, or_ask, refused};
use crate::planner::guards::credentials::ask_for_pki_folder;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Recipe;
use crate::request::TakeOver;
use crate::tasks::same_trust;
use diagnosis::refusal::{AuthEdit, CertificateObstacle, ConnectionObstacle};
use model::cluster::Cluster;
use model::cluster::safeguards::{choose_safeguards, find_required_peer_name, read_external_peer_name};
use model::desired::safeguards::PEER_NAME_OPTIONS;
use model::host::{HostFacts, HostLayout};
use model::inventory::{ClientCertificates, Host, Inventory, PeerScheme, SafeguardGoal, Safeguards};
use std::sync::Arc;

/// Refuses a deploy after which a client could use the peer port to get around etcd's authentication.
pub(super) fn refuse_open_peer_port(planning: &Planning<'_>) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let inventory = &planning.request.inventory;
    if inventory.accepts_open_peer_port || inventory.hosts.iter().all(|host| host.tls.files.is_none()) {
        return Ok(());
    }
    // A host without its files, or without an answer, has an error of its own.
    let shows_certificate =
        |host: &Host| cluster.node(host).facts().is_known_and(|facts| read_external_peer_name(facts).is_some());
    if !inventory.hosts.iter().all(|host| host.tls.files.is_none() || shows_certificate(host)) {
        return Ok(());
    }
    let has_open_port = cluster.observed().any(|(host, facts)| admits_clients_as_peers(host, facts));
    if !has_open_port || choose_safeguards(cluster).peer_name.is_some() {
        return Ok(());
    }
    if will_have_authentication(inventory, planning.evidence)? {
        Err(refused(CertificateObstacle::OpenPeerPort))
    } else {
        Ok(())
    }
}

/// Refuses a deploy after which each client certificate of a company's CA opens all keys, unless the inventory says so. An adopted
/// cluster keeps the clients that it has had.
pub(super) fn refuse_access_for_whole_ca(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let inventory = cluster.inventory;
    if inventory.users.auth_enabled.is_some() || inventory.adopted().is_some() {
        return Ok(());
    }
    if !cluster.observed().any(|(host, facts)| admits_all_clients_of_ca(host, facts)) {
        return Ok(());
    }
    // A cluster that is down cannot tell whether authentication is on, and this deploy may be its cure.
    let has_data = cluster.observed().any(|(_, facts)| facts.has_wal());
    let are_users_unknown = or_ask(evidence.cluster.users.as_ref(), || Need::Users)?.is_none();
    if (has_data && are_users_unknown) || will_have_authentication(inventory, evidence)? {
        return Ok(());
    }
    Err(refused(ConnectionObstacle::WholeCaHasAccess { edit: AuthEdit::of(inventory) }))
}

/// Whether a certificate of the CA in `hosts.certificates` is all that the member asks of a client.
fn admits_all_clients_of_ca(host: &Host, facts: &HostFacts) -> bool {
    // A host without its files has an error of its own.
    let has_company_ca = host.tls.files.is_some() && facts.tls.sources.contains_key("ca.pem");
    let asks_for_certificate = !host.tls.serves_http() && host.tls.client_certificates != ClientCertificates::Ignore;
    has_company_ca && asks_for_certificate && !host.settings.contains_key("client-cert-allowed-hostname")
}

fn will_have_authentication(inventory: &Inventory, evidence: &Evidence) -> Result<bool, Halt> {
    if let Some(is_enabled) = inventory.users.auth_enabled {
        return Ok(is_enabled);
    }
    let survey = or_ask(evidence.cluster.users.as_ref(), || Need::Users)?;
    Ok(survey.as_ref().is_some_and(|users| users.table.is_auth_enabled))
}

/// Whether the member trusts the clients' CA at its peer port, and has no setting that limits the names there.
fn admits_clients_as_peers(host: &Host, facts: &HostFacts) -> bool {
    let has_setting = PEER_NAME_OPTIONS.iter().any(|option| host.settings.contains_key(*option));
    if has_setting || host.tls.peers != PeerScheme::Https {
        return false;
    }
    match (facts.tls.sources.get("ca.pem"), facts.tls.sources.get("peer-ca.pem")) {
        (Some(of_clients), Some(of_peers)) => {
            !pki::shared_cas(&[&of_clients.certificates, &of_peers.certificates]).is_empty()
        }
        _ => true,
    }
}

/// Refuses a pass that gives a member a certificate, from elsewhere or from its host, that the others would refuse for its name.
pub(super) fn refuse_peers_without_name(planning: &Planning<'_>, passes: &[Draft]) -> Result<(), Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let Some(required) = find_required_peer_name(cluster) else { return Ok(()) };
    for pass in passes.iter().filter(|pass| pass.stages_config() && pass.scope.restore.is_none()) {
        for (host, facts) in cluster.observed() {
            let Some(entry) = pass.find_planned_host(host) else { continue };
            let has_peers = pass.scope.inventory.hosts.len() > 1;
            if has_peers && find_fixed_peer_name(entry, facts).is_some_and(|name| name != required) {
                if entry.tls.files.is_some() {
                    // The right name would not help if the CA or the revocations do not fit, so those refusals come first.
                    let pki_folder = ask_for_pki_folder(cluster, evidence)?;
                    same_trust(entry, facts, &pki_folder.ca, pki_folder)?;
                }
                let path = match &entry.tls.files {
                    Some(files) => files.peer_cert.clone(),
                    None => HostLayout::of(entry).certificate("peer.pem"),
                };
                return Err(refused(CertificateObstacle::PeerLacksName {
                    host: host.name.clone(),
                    path,
                    name: required,
                }));
            }
        }
    }
    Ok(())
}

/// If the inventory accepts an open peer port and members require a name, puts a pass first in which they stop doing so. They keep
/// their certificates in that pass, since the next ones may have other names. Returns whether there is such a pass.
pub(super) fn lift_peer_name(planning: &Planning<'_>, passes: &mut Vec<Draft>) -> Result<bool, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let is_name_unwanted = find_required_peer_name(cluster).is_some() && choose_safeguards(cluster).peer_name.is_none();
    if !is_name_unwanted || !request.limit.is_empty() || evidence.done.contains(&Step::AnyPeerName) {
        return Ok(false);
    }
    let inventory = Arc::new(build_inventory_as_deployed(cluster));
    let mut lifting = Draft::new(Step::AnyPeerName, Recipe::built_in("certs")?.without_backup_job(), &inventory);
    lifting.edit_hosts(|entry| {
        let Ok(facts) = cluster.facts.of(&entry.name).required() else { return };
        let present = Safeguards::on_host(facts).unwrap_or_default();
        entry.safeguard_goal = SafeguardGoal::Exactly(Safeguards { peer_name: None, ..present });
        entry.kept_certificates = Some(facts.tls.revocation_list.clone());
    });
    lifting.outage = request.take_over == TakeOver::WithOutage && inventory.hosts.len() == 2;
    lifting.decides_again = true;
    put_before_deploy(cluster, evidence, lifting, passes)?;
    Ok(true)
}
