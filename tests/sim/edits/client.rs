//! The judge of an edit: a client that tries each way to use the members. It reads their options and certificates by itself.

use super::peers::active_certificates;
use crate::host_files::{address, name, place};
use crate::machine::Stage;
use crate::network::{Url, addresses, dns_name, second_address};
use crate::site::Site;
use model::cluster::offer::{ClientConnection, ClientEffect, Effect, Endpoint, Feature, Listener};
use model::desired::config::value_of;
use model::inventory::Inventory;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

const OWN_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 20, 0, 9);
/// The size of a large value, in bytes. etcd's default limit allows it.
const LARGE: u64 = 400_000;

/// How a call differs from a small write with TLS 1.3, a certificate and a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Plain,
    Large,
    OldTls,
    NoPassword,
    NoCertificate,
    NoCredentials,
    Metrics,
    MetricsWithoutCertificate,
}

use Kind::{Large, Metrics, MetricsWithoutCertificate, NoCertificate, NoCredentials, NoPassword, OldTls, Plain};

const KINDS: [Kind; 8] =
    [Plain, Large, OldTls, NoPassword, NoCertificate, NoCredentials, Metrics, MetricsWithoutCertificate];

/// A call through a new connection. One to 127.0.0.1 is made on the member's host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Call {
    place: usize,
    url: Url,
    kind: Kind,
}

pub type Calls = BTreeSet<Call>;

impl Call {
    fn has_certificate(&self) -> bool {
        self.url.has_tls && !matches!(self.kind, NoCertificate | NoCredentials | MetricsWithoutCertificate)
    }

    fn goes_to(&self, listener: &Listener) -> bool {
        Url::parse(&listener.to_string()).takes(&self.url)
    }

    fn needs(&self, feature: &Feature) -> bool {
        match feature {
            Feature::Listener(listener) => self.goes_to(listener),
            Feature::Name(name) => self.url.has_tls && self.url.name == *name,
            Feature::Issuer(_) => self.url.has_tls,
            Feature::ClientCas => self.has_certificate(),
            Feature::TlsVersion("1.2") => self.kind == OldTls,
            Feature::NoCertificate => self.url.has_tls && !self.has_certificate(),
            Feature::UserByCertificate => self.kind == NoPassword,
            Feature::Limit("max-request-bytes", _) => self.kind == Large,
            _ => false,
        }
    }
}

fn serves_call(site: &Site, call: &Call) -> bool {
    let Call { place, url, kind } = call;
    let Some(process) = site.machines[*place].process.as_ref().filter(|process| process.stage >= Stage::Serves) else {
        return false;
    };
    let (text, is_of_metrics) = (&process.environment, matches!(kind, Metrics | MetricsWithoutCertificate));
    let mut listeners = text.client_urls.iter().chain(text.metrics_urls.iter().filter(|_| is_of_metrics));
    let option = |name| value_of(&text.text, name);
    let identifies = || option("ETCD_CLIENT_CERT_AUTH") == Some("true");
    let demands_certificate = || identifies() || option("ETCD_TRUSTED_CA_FILE").is_some();
    let shakes_hands = || {
        active_certificates(site, *place).is_some_and(|own| {
            let is_admitted = (call.has_certificate() && own.trusts_client) || !demands_certificate();
            own.is_trusted && own.server_names.contains(&url.name) && is_admitted
        })
    };
    let is_allowed = match kind {
        Large => option("ETCD_MAX_REQUEST_BYTES").is_none_or(|limit| limit.parse::<u64>().unwrap() > LARGE),
        OldTls => url.has_tls && option("ETCD_TLS_MIN_VERSION") != Some("TLS1.3"),
        NoPassword | NoCredentials => !site.has_users || (call.has_certificate() && identifies()),
        Plain | NoCertificate | Metrics | MetricsWithoutCertificate => true,
    };
    is_allowed && listeners.any(|listener| listener.takes(url)) && (!url.has_tls || shakes_hands())
}

/// The calls that work now: each kind at each address and open port, and a plain one with each name.
pub(super) fn working_calls(site: &Site) -> Calls {
    let mut calls = Calls::new();
    for (place, machine) in site.machines.iter().enumerate() {
        let Some(text) = machine.process.as_ref().map(|process| &process.environment) else {
            continue;
        };
        let names = [name(place), address(place), second_address(place), dns_name(place), "etcd.lab.test".to_owned()];
        for listener in text.client_urls.iter().chain(&text.metrics_urls) {
            for address in addresses(place).into_iter().chain([Ipv4Addr::LOCALHOST]) {
                // An intruder does not verify the name, so this is one that each certificate has.
                let url = Url { address, name: "localhost".to_owned(), ..*listener };
                if listener.takes(&url) {
                    calls.extend(KINDS.map(|kind| Call { place, url: url.clone(), kind }));
                    calls.extend(names.clone().map(|name| Call { place, url: Url { name, ..url }, kind: Plain }));
                }
            }
        }
    }
    calls.retain(|call| serves_call(site, call));
    calls
}

/// Finds a difference to the calls that worked `before`, which is not among the announced effects.
pub(super) fn find_unannounced_effect(
    site: &Site,
    before: &Calls,
    effects: &[ClientEffect],
    inventory: &Inventory,
) -> Option<String> {
    let announced = |call: &Call| {
        let host = &inventory.hosts[call.place].name;
        effects.iter().filter(move |one| one.hosts.contains(host)).map(|one| &one.effect)
    };
    let now = working_calls(site);
    for lost in before.difference(&now) {
        if !announced(lost).any(|effect| matches!(effect, Effect::Loss(feature) if lost.needs(feature))) {
            return Some(format!("{lost:?} no longer works"));
        }
    }
    // The metrics on the port for clients are no opening of their own.
    let is_open = |call: &&Call| match call.kind {
        MetricsWithoutCertificate => !now.contains(&Call { kind: Plain, ..(*call).clone() }),
        kind => kind == NoCredentials,
    };
    for new in now.difference(before).filter(is_open) {
        let was_open = before.contains(&Call { url: Url { has_tls: !new.url.has_tls, ..new.url.clone() }, ..*new });
        if !was_open && !announced(new).any(|effect| matches!(effect, Effect::Opening(at) if new.goes_to(at))) {
            return Some(format!("{new:?} works now"));
        }
    }
    None
}

/// The client's connections to the member at this place.
pub fn connections_to(site: &Site, place: usize) -> BTreeSet<ClientConnection> {
    let works =
        |url: &&Url| url.place() == place && serves_call(site, &Call { place, url: (*url).clone(), kind: Plain });
    let connection = |url: &Url| ClientConnection { client: OWN_ADDRESS.into(), socket: url.socket() };
    site.clients.endpoints.iter().filter(works).map(connection).collect()
}

/// Whether the handshake succeeds with which the engine tries an endpoint from a host.
pub fn accepts_handshake(site: &Site, from: usize, endpoint: &Endpoint) -> bool {
    let IpAddr::V4(address) = endpoint.address else { return false };
    let place = if address.is_loopback() { from } else { place(&address.to_string()) };
    let kind = if endpoint.has_certificate { Metrics } else { MetricsWithoutCertificate };
    let url = |name| Url { has_tls: endpoint.has_tls, name, address, port: endpoint.port };
    let mut names = endpoint.names.iter().cloned().chain(["localhost".to_owned()]);
    names.all(|name| serves_call(site, &Call { place, url: url(name), kind }))
}
