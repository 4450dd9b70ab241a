//! The protocols that a member serves with its present options.

use super::config::values;
use super::safeguards::PEER_NAME_OPTIONS;
use crate::host::HostFacts;
use crate::inventory::{ClientCertificates, ClientSchemes, Host, PeerScheme, Tls};
use etcd::api::MemberUrl;
use etcd::options::{Options, option_name};
use std::net::IpAddr;

/// The options of the member's process or, without one, of its next start. `None` if it has neither.
#[must_use]
pub fn present_options(facts: &HostFacts) -> Option<Options> {
    let Some(variables) = facts.process_variables() else { return facts.config.environment.as_deref().map(values) };
    let pairs = variables.iter().filter_map(|line| line.split_once('='));
    Some(pairs.map(|(name, value)| (option_name(name), value.to_owned())).collect())
}

/// Whether the member's peer port accepts only certificates with certain names.
#[must_use]
pub fn restricts_peer_names(facts: &HostFacts) -> bool {
    present_options(facts).is_some_and(|options| PEER_NAME_OPTIONS.iter().any(|option| options.contains_key(*option)))
}

/// The URLs in an option.
#[must_use]
pub fn urls(options: &Options, name: &str) -> Vec<MemberUrl> {
    options.get(name).into_iter().flat_map(|urls| urls.split(',')).filter_map(|url| url.trim().parse().ok()).collect()
}

/// As Go's `strconv.ParseBool` reads it.
#[must_use]
pub fn is_on(options: &Options, name: &str) -> bool {
    options.get(name).is_some_and(|value| ["1", "t", "true"].contains(&value.to_ascii_lowercase().as_str()))
}

#[must_use]
pub fn is_local(url: &MemberUrl) -> bool {
    url.host() == "localhost" || url.host().parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// The TLS of a member with these options, and the `files` of `tls`. `None` if the options name no listeners.
#[must_use]
pub fn served(options: &Options, tls: &Tls) -> Option<Tls> {
    let mut listeners = urls(options, "listen-client-urls");
    // A port without TLS for the host itself is `local_plaintext`.
    if !listeners.iter().all(is_local) {
        listeners.retain(|url| !is_local(url));
    }
    let is_plain = |url: &MemberUrl| !url.has_tls();
    let clients = match (listeners.iter().any(MemberUrl::has_tls), listeners.iter().any(is_plain)) {
        (true, true) => ClientSchemes::Both,
        (true, false) => ClientSchemes::Https,
        (false, true) => ClientSchemes::Http,
        (false, false) => return None,
    };
    let has_peer_certificate = options.contains_key("peer-cert-file");
    let peers = match urls(options, "listen-peer-urls").first()?.has_tls() {
        false => PeerScheme::Http,
        true if is_on(options, "peer-auto-tls") && !has_peer_certificate => PeerScheme::Auto,
        true => PeerScheme::Https,
    };
    let client_certificates = match options.contains_key("trusted-ca-file") {
        _ if clients == ClientSchemes::Http => tls.client_certificates,
        _ if is_on(options, "client-cert-auth") => ClientCertificates::Identify,
        true => ClientCertificates::Require,
        false => ClientCertificates::Ignore,
    };
    let prepares_peers = peers == PeerScheme::Http && has_peer_certificate;
    Some(Tls { clients, peers, client_certificates, files: tls.files.clone(), prepares_peers })
}

/// The entry with the ports of the member's process, and the address and the protocols at which it serves clients.
#[must_use]
pub fn as_served(host: &Host, facts: &HostFacts) -> Host {
    let mut running = host.clone();
    let Some(options) = present_options(facts) else { return running };
    let listeners = urls(&options, "listen-client-urls");
    let Some(first) = listeners.first() else { return running };
    if listeners.iter().all(|url| url.port() != host.client_port) {
        running.client_port = first.port();
    }
    // A fenced member has its own address, and the inventory describes one that others have started.
    if facts.restores.fenced || facts.awaits_takeover() {
        return running;
    }
    if let Some(url) = urls(&options, "listen-peer-urls").first() {
        running.peer_port = url.port();
    }
    if let Some(tls) = served(&options, &host.tls) {
        running.tls.clients = tls.clients;
    }
    running.local_plaintext = running.tls.serves_https()
        && listeners.iter().any(is_local)
        && listeners.iter().filter(|url| is_local(url)).all(|url| !url.has_tls());
    let is_usable =
        |url: &&MemberUrl| !is_local(url) && !url.host().parse().is_ok_and(|address| facts.lacks_address(address));
    if let Some(url) = urls(&options, "advertise-client-urls").iter().find(is_usable) {
        running.address = url.host().to_owned();
    }
    if running.local_plaintext || listeners.iter().all(is_local) {
        running.listen = Vec::from_iter(first.host().parse::<IpAddr>());
    }
    running
}
