//! Whether certificates and TLS options fit each other. etcd compares them only in handshakes, so a running cluster hides a
//! conflict until its connections end.

use diagnosis::check::peer_certificates::describe_broken_gateway;
use diagnosis::refusal::{ConflictKind, ConnectionObstacle};
use hosts::fleet::{TaskError, certificate_names};
use model::cluster::safeguards::read_peer_name;
use model::cluster::{Cluster, LocalPki};
use model::desired::describe_holding;
use model::desired::safeguards::choose_peer_name;
use model::desired::served::present_options;
use model::host::HostFacts;
use model::inventory::{ClientCertificates, Host, Inventory, PeerScheme, is_extra_name};
use pki::{Holding, PeerName, Profile};
use std::collections::BTreeMap;

/// Where the certificates come from that etcd-ha issues.
#[derive(Clone, Copy)]
pub(crate) enum Issued<'a> {
    InFolder(&'a LocalPki),
    ByRenewal,
    /// These also replace certificates from elsewhere.
    ByRotation,
}

/// A member's TLS. A certificate is `None` if it is unused or unknown.
#[derive(Debug, Clone, Default)]
struct Setup {
    host: String,
    /// The name under which clients call it.
    address: String,
    options: BTreeMap<String, String>,
    server: Option<Profile>,
    peer: Option<Profile>,
    admin: Option<Profile>,
    /// Whether the member asks its clients for certificates.
    checks_clients: bool,
}

#[derive(Debug)]
struct Conflict {
    /// The host whose certificate does not fit.
    host: String,
    problem: String,
    kind: ConflictKind,
}

impl Setup {
    /// Whether the option is a list of which no entry fits.
    fn excludes(&self, option: &str, fits: impl Fn(&str) -> bool) -> bool {
        self.options.get(option).is_some_and(|list| !list.is_empty() && !list.split(',').map(str::trim).any(fits))
    }

    fn lacks_suite(&self, certificate: &Profile) -> bool {
        let key = if certificate.is_rsa { "_RSA_" } else { "_ECDSA_" };
        // A list with suites of TLS 1.3 alone is not meant to admit older clients.
        !self.excludes("cipher-suites", |suite| suite.contains("_WITH_"))
            && self.excludes("cipher-suites", |suite| suite.contains(key))
    }
}

fn conflicts(all: &[Setup]) -> Vec<Conflict> {
    let mut found = Vec::new();
    for own @ Setup { host, address, .. } in all {
        let mut add = |is: bool, problem: String, kind: ConflictKind| {
            found.extend(is.then(|| Conflict { host: host.clone(), problem, kind }));
        };
        add(
            own.server.iter().chain(&own.peer).any(|certificate| own.lacks_suite(certificate)),
            format!("none of the `cipher-suites` fits the key of `{host}`, so clients with TLS 1.2 cannot connect"),
            ConflictKind::CipherSuites,
        );
        add(
            own.server.as_ref().is_some_and(|server| !server.server_auth || !server.covers(address)),
            format!("the certificate of `{host}` is not valid for a server at {address}"),
            ConflictKind::ServerCertificate,
        );
        add(
            own.admin
                .as_ref()
                .is_some_and(|admin| own.excludes("client-cert-allowed-hostname", |name| admin.covers(name))),
            format!("`client-cert-allowed-hostname` of `{host}` refuses the admin certificate"),
            ConflictKind::AllowedClientName,
        );
        if let Some(server) = own.server.as_ref().filter(|_| own.checks_clients)
            && let Some(problem) = describe_broken_gateway(host, server, &own.options)
        {
            add(true, problem, ConflictKind::GatewayUsage);
        }
        let Some(peer) = own.peer.as_ref().filter(|_| all.len() > 1) else { continue };
        let others = || all.iter().filter(|other| other.host != *host);
        add(
            !peer.client_auth && !own.options.contains_key("peer-client-cert-file"),
            format!("the peer certificate of `{host}` lacks the usage clientAuth, so the member cannot call its peers"),
            ConflictKind::PeerUsage,
        );
        add(
            others().any(|other| other.excludes("peer-cert-allowed-cn", |name| name == peer.common_name)),
            format!(
                "`peer-cert-allowed-cn` refuses the certificate of `{host}`, whose common name is {:?}",
                peer.common_name
            ),
            ConflictKind::AllowedPeerCommonName,
        );
        add(
            others().any(|other| other.excludes("peer-cert-allowed-hostname", |name| peer.covers(name))),
            format!("`peer-cert-allowed-hostname` refuses the certificate of `{host}`"),
            ConflictKind::AllowedPeerName,
        );
    }
    found
}

fn source(facts: &HostFacts, name: &str) -> Option<Profile> {
    Profile::of(&facts.tls.sources.get(&format!("{name}.pem"))?.certificates)
}

fn present(facts: &HostFacts, name: &str) -> Option<Profile> {
    facts
        .tls
        .certificates
        .get(name)
        .and_then(|text| Profile::of(text))
        .or_else(|| source(facts, name).filter(|_| !facts.supervisor().uses_our_files()))
}

/// The host's next certificate, if etcd-ha issues it.
fn issued_for(host: &Host, cluster: &Cluster<'_>, issued: Issued<'_>) -> Option<Profile> {
    let replaces = matches!(issued, Issued::ByRotation) || cluster.local.rotation.is_some_and(pki::Stage::is_finishing);
    let stored = if let Issued::InFolder(pki) = issued { pki.members.get(&host.name) } else { None };
    (host.tls.is_issued() || (replaces && host.tls.has_certificates())).then(|| {
        stored
            .and_then(|text| Profile::of(text))
            .unwrap_or_else(|| Profile::planned(&certificate_names(host), cluster.inventory.pki.key))
    })
}

/// The common name of the next peer certificate that etcd-ha gives the host.
fn predict_peer_name(cluster: &Cluster<'_>, inventory: &Inventory, host: &Host, facts: &HostFacts) -> String {
    let mut held_by_all = Vec::new();
    for (other_host, other_facts) in cluster.observed() {
        if let Holding::Certificates(held) = describe_holding(other_host, other_facts) {
            held_by_all.push(held);
        }
    }
    let peer_name = choose_peer_name(inventory, &Vec::from_iter(&held_by_all));
    let may_keep_certificate = host.tls.is_issued() && !matches!(peer_name, PeerName::Required(_));
    match read_peer_name(facts) {
        Some(present_name) if may_keep_certificate => present_name,
        _ => peer_name.for_new_certificate(&host.name).to_owned(),
    }
}

/// Refuses to issue a certificate without the names of one from elsewhere, unless `extra_names` says which ones are wanted.
/// Returns a warning if names are lost nevertheless.
fn require_names(
    cluster: &Cluster<'_>,
    inventory: &Inventory,
    host: &Host,
    facts: &HostFacts,
    issued: Option<&Profile>,
) -> Result<Option<String>, TaskError> {
    let Some(next) = issued.cloned().or_else(|| source(facts, "server")) else { return Ok(None) };
    // Only such a copy is closed to other users.
    let is_copy =
        facts.generation().and_then(|active| active.files.get("ssl/server.pem")).is_some_and(|file| file.mode == 0o600);
    let is_issued_here = host.adopted.is_none()
        && host.tls.files.is_none()
        && present(facts, "server").is_some_and(|own| own.common_name == host.name);
    let is_from_elsewhere = is_copy || !facts.supervisor().uses_our_files();
    if !is_from_elsewhere || is_issued_here {
        return Ok(None);
    }
    let is_of_member = |name: &String| {
        inventory.hosts.iter().any(|any| any.address == *name || any.peer_address.as_ref() == Some(name))
    };
    let mut lost = present(facts, "server").unwrap_or_default().names;
    lost.retain(|name| is_extra_name(name) && !next.covers(name) && !is_of_member(name));
    if lost.is_empty() {
        return Ok(None);
    }
    let obstacle = ConnectionObstacle::LosesNames {
        host: host.name.clone(),
        names: lost.iter().map(ToString::to_string).collect(),
    };
    let has_chosen_names = !host.extra_names.is_empty() || !host.coming_names.is_empty();
    if issued.is_none() || has_chosen_names || cluster.pass.restore.is_some() {
        return Ok(Some(obstacle.to_string()));
    }
    Err(TaskError::refused(obstacle))
}

/// Refuses a conflict that the members do not have yet. Returns a warning for each one that they have, since a refusal would
/// also prevent repairs.
pub(crate) fn require_tls_fit(
    cluster: &Cluster<'_>,
    inventory: &Inventory,
    issued: Issued<'_>,
) -> Result<Vec<String>, TaskError> {
    let (mut before, mut after, mut lost) = (Vec::new(), Vec::new(), Vec::new());
    for host in inventory.hosts.iter().filter(|host| Some(*host) != cluster.leaving()) {
        let Ok(facts) = cluster.node(host).facts().required() else { continue };
        let admin = match issued {
            _ if !host.tls.serves_https() || host.tls.client_certificates == ClientCertificates::Ignore => None,
            Issued::InFolder(pki) => Profile::of(&pki.admin),
            Issued::ByRenewal => None,
            Issued::ByRotation => Some(Profile::default()),
        };
        let setup = |options: BTreeMap<String, String>, certificate: &dyn Fn(&str) -> Option<Profile>| Setup {
            host: host.name.clone(),
            address: host.address.clone(),
            options,
            server: certificate("server").filter(|_| host.tls.serves_https()),
            peer: certificate("peer").filter(|_| host.tls.peers == PeerScheme::Https),
            admin: None,
            checks_clients: host.tls.client_certificates != ClientCertificates::Ignore,
        };
        let next = issued_for(host, cluster, issued);
        lost.extend(require_names(cluster, inventory, host, facts, next.as_ref())?);
        before.extend(present_options(facts).map(|options| setup(options, &|name| present(facts, name))));
        let mut next_setup = setup(host.settings.clone(), &|name| next.clone().or_else(|| source(facts, name)));
        if next.is_some()
            && let Some(peer) = &mut next_setup.peer
        {
            peer.common_name = predict_peer_name(cluster, inventory, host, facts);
        }
        after.push(Setup { admin, ..next_setup });
    }
    let (known, next) = (conflicts(&before), conflicts(&after));
    let is_known = |new: &Conflict| {
        let joins = before.iter().all(|member| member.host != new.host);
        cluster.pass.restore.is_some()
            || known.iter().any(|old| old.kind == new.kind && (joins || old.host == new.host))
    };
    // Clients of gRPC work without the gateway.
    let needs_gateway = inventory.users.needs_gateway();
    let is_harmless = |conflict: &Conflict| conflict.kind == ConflictKind::GatewayUsage && !needs_gateway;
    match next.iter().find(|conflict| !is_known(conflict) && !is_harmless(conflict)) {
        Some(new) => {
            Err(TaskError::refused(ConnectionObstacle::TlsConflict { why: new.problem.to_string(), kind: new.kind }))
        }
        None => Ok(next.iter().map(|old| format!("{}; {}", old.problem, old.kind.hint())).chain(lost).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pki::KeyAlgorithm::{EcdsaP256, Rsa2048};

    #[test]
    fn each_option_is_compared_with_the_certificates() {
        const RSA: &str = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
        const ECDSA: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
        for (key, option, value, refused) in [
            (EcdsaP256, "cipher-suites", RSA, 2),
            (Rsa2048, "cipher-suites", ECDSA, 2),
            (Rsa2048, "cipher-suites", &format!("{ECDSA},{RSA}"), 0),
            (EcdsaP256, "cipher-suites", &format!("TLS_AES_128_GCM_SHA256,{RSA}"), 2),
            (EcdsaP256, "cipher-suites", "TLS_AES_128_GCM_SHA256", 0),
            (EcdsaP256, "peer-cert-allowed-cn", "etcd-peer", 2),
            (EcdsaP256, "peer-cert-allowed-cn", "a", 1),
            (EcdsaP256, "peer-cert-allowed-cn", "a,b", 0),
            (EcdsaP256, "peer-cert-allowed-hostname", "Peers.Example", 0),
            (EcdsaP256, "peer-cert-allowed-hostname", "a.peers.example", 2),
            (EcdsaP256, "client-cert-allowed-hostname", "a", 2),
        ] {
            let all = ["a", "b"].map(str::to_owned).map(|host| {
                let member = pki::Member { name: host.clone(), names: vec![host.clone(), "*.example".into()] };
                let (own, options) = (Some(Profile::planned(&member, key)), [(option.into(), value.into())].into());
                Setup {
                    checks_clients: false,
                    address: host.clone(),
                    host,
                    options,
                    server: own.clone(),
                    peer: own,
                    admin: Some(Profile::default()),
                }
            });
            let found = conflicts(&all);
            assert!(
                found.len() == refused && found.iter().all(|one| one.problem.contains(option)),
                "{value}: {found:?}"
            );
        }
        let only_for_servers = Setup { peer: Some(Profile::default()), ..Setup::default() };
        assert!(conflicts(&[only_for_servers, Setup::default()])[0].problem.contains("clientAuth"));
    }
}
