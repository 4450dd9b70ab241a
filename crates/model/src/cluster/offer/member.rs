//! What clients can use at one member. It is read from etcd's options, so it also describes members that others have set up.

use super::feature::{Feature, Listener, listeners};
use crate::desired::config::{environment, values};
use crate::desired::former::{former_names, is_gone};
use crate::desired::served::{is_on, present_options, urls};
use crate::host::HostFacts;
use crate::inventory::{ClientNetworks, Firewall, Host, Inventory};
use etcd::api::{MemberUrl, url_host};
use etcd::identity::ClusterId;
use etcd::options::{Options, is_removed};
use ipnet::IpNet;
use pki::Profile;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use time::OffsetDateTime;

/// The options that limit requests, with etcd's defaults.
const LIMITS: [(&str, u64); 3] =
    [("max-request-bytes", 1536 << 10), ("max-txn-ops", 128), ("max-concurrent-streams", u32::MAX as u64)];
/// The options of etcd, and the settings of systemd, that keep some clients out.
const FILTERING_OPTIONS: [&str; 4] = ["client-cert-allowed-hostname", "client-crl-file", "cors", "host-whitelist"];
const FILTERING_LINES: [&str; 3] = ["IPAddressDeny", "IPAddressAllow", "RestrictNetworkInterfaces"];

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Offer {
    pub(super) options: Options,
    pub(super) listeners: Vec<Listener>,
    /// The names in the server certificate or, without one, those of the host.
    pub(super) names: Profile,
    /// The CAs of certificates from elsewhere: the issuer of the server's, and the trusted ones as PEM.
    issuer: Option<String>,
    client_cas: Option<String>,
    /// The networks that a managed firewall admits. Empty: all.
    networks: BTreeSet<String>,
    has_firewall: bool,
    filters: BTreeMap<&'static str, String>,
    /// The host's addresses for other machines. Empty if they are unknown.
    pub(super) addresses: Vec<IpAddr>,
    /// Those for the host itself, such as ::1.
    pub(super) loopbacks: BTreeSet<IpAddr>,
}

fn issuer(certificate: &str) -> Option<String> {
    pki::details(certificate, OffsetDateTime::UNIX_EPOCH).map(|details| details.issuer)
}

/// The names that etcd-ha would certify.
fn planned_names(host: &Host, former: &BTreeSet<String>) -> Profile {
    let names = host.names().into_iter().chain(former.iter().cloned()).collect();
    Profile::planned(&pki::Member { name: host.name.clone(), names }, pki::KeyAlgorithm::default())
}

impl Offer {
    /// What the member offers with the files or the process in `facts`, which were made from the entry `host`.
    #[must_use]
    pub fn present(host: &Host, facts: &HostFacts) -> Option<Self> {
        let mut offer = Self::of(present_options(facts)?, host, facts);
        // etcd ignores the variables of removed options, which other tools still write.
        if let Some(version) = facts.service.started.as_ref().and_then(|started| started.version.as_ref()) {
            offer.options.retain(|name, _| !is_removed(name, version));
        }
        offer.listeners.retain(|listener| !facts.lacks_address(listener.socket.ip()));
        let certificate = facts.tls.certificates.get("server");
        let former = facts.spec_state().map(|state| state.deployed.former.clone()).unwrap_or_default();
        offer.names =
            certificate.and_then(|text| Profile::of(text)).unwrap_or_else(|| planned_names(host, &former.names));
        offer.names.names.retain(|name| !is_gone(name, &former, facts));
        offer.issuer = certificate.and_then(|text| issuer(text));
        offer.client_cas = facts.tls.certificates.get("ca").cloned();
        Some(offer)
    }

    /// What the member offers once it is deployed with this entry.
    #[must_use]
    pub fn desired(inventory: &Inventory, host: &Host, facts: &HostFacts) -> Self {
        let options = values(&environment(host, facts, &inventory.version, &inventory.cluster, ClusterId(0)));
        let mut offer = Self::of(options, host, facts).behind_firewall_of(inventory);
        let source = |name: &str| {
            host.tls.files.as_ref()?;
            Some(facts.tls.sources.get(name)?.certificates.as_str())
        };
        let planned = || planned_names(host, &former_names(host, facts).names);
        offer.names = source("server.pem").and_then(Profile::of).unwrap_or_else(planned);
        offer.issuer = source("server.pem").and_then(issuer);
        offer.client_cas = source("ca.pem").map(str::to_owned);
        offer
    }

    /// This offer, restricted to the inventory's `client_networks`.
    #[must_use]
    pub fn behind_firewall_of(mut self, inventory: &Inventory) -> Self {
        match (inventory.firewall, &inventory.client_networks) {
            _ if !self.has_firewall => {}
            (Firewall::Manage, Some(ClientNetworks::Only(networks))) => self.networks.clone_from(networks),
            (Firewall::Manage, Some(ClientNetworks::All)) => self.networks.clear(),
            (Firewall::Ignore, _) | (_, None) => {}
        }
        self
    }

    fn of(options: Options, host: &Host, facts: &HostFacts) -> Self {
        let lists = ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"];
        let rules = facts.firewall.open.iter().filter(|rule| rule.is_for_clients());
        let is_link_local =
            |address: &IpAddr| matches!(address, IpAddr::V6(address) if address.is_unicast_link_local());
        let mut filters = BTreeMap::new();
        for option in FILTERING_OPTIONS {
            filters
                .extend(host.settings.get(option).filter(|value| *value != "*").map(|value| (option, value.clone())));
        }
        for key in FILTERING_LINES {
            let lines = host.unit.iter().filter(|line| line.starts_with(key)).cloned();
            filters.extend(lines.reduce(|all, line| all + &line).map(|all| (key, all)));
        }
        Self {
            listeners: lists.into_iter().flat_map(|name| listeners(&options, name)).collect(),
            networks: rules.map(|rule| rule.source.clone()).collect::<Option<_>>().unwrap_or_default(),
            addresses: facts
                .network
                .addresses
                .iter()
                .copied()
                .filter(|own| !own.is_loopback() && !is_link_local(own))
                .collect(),
            loopbacks: facts.network.addresses.iter().copied().filter(IpAddr::is_loopback).collect(),
            has_firewall: facts.firewall.program.is_some(),
            filters,
            options,
            ..Self::default()
        }
    }

    /// The address that the member advertises.
    pub(super) fn address(&self) -> Option<String> {
        urls(&self.options, "advertise-client-urls").first().map(|url| url.host().to_owned())
    }

    pub(super) fn has(&self, listener: &Listener) -> bool {
        self.listeners.iter().any(|own| own.includes(listener))
    }

    fn has_tls(&self) -> bool {
        self.listeners.iter().any(|listener| listener.has_tls)
    }

    pub(super) fn demands_certificate(&self) -> bool {
        self.options.contains_key("trusted-ca-file") || is_on(&self.options, "client-cert-auth")
    }

    pub(super) fn identifies_by_certificate(&self) -> bool {
        self.has_tls() && is_on(&self.options, "client-cert-auth")
    }

    pub(super) fn has_gateway(&self) -> bool {
        !self.options.contains_key("enable-grpc-gateway") || is_on(&self.options, "enable-grpc-gateway")
    }

    /// Whether a client reaches this member at the URL.
    pub(super) fn serves(&self, url: &MemberUrl) -> bool {
        // A name, or an address in front of the host, may lead to any of its addresses.
        let own = url.host().parse().ok().filter(|address| self.addresses.contains(address));
        let takes = |listener: &Listener| match own {
            Some(address) => listener.accepts((address, url.port()).into()),
            None => listener.socket.port() == url.port() && !listener.socket.ip().is_loopback(),
        };
        let has_name = self.names.covers(url.host()) || (own.is_some() && !url.has_tls());
        has_name && self.listeners.iter().any(|listener| listener.has_tls == url.has_tls() && takes(listener))
    }

    /// The URL that Prometheus scrapes, if this member is at the endpoint and has a port for metrics.
    pub(super) fn metrics_url(&self, endpoint: &MemberUrl) -> Option<MemberUrl> {
        if !self.serves(endpoint) {
            return None;
        }
        let listener = self.listeners.iter().find(|one| one.is_for_metrics && !one.socket.ip().is_loopback())?;
        let scheme = if listener.has_tls { "https" } else { "http" };
        let url = format!("{scheme}://{}:{}", url_host(endpoint.host()), listener.socket.port());
        url.parse().ok().filter(|url| self.serves(url))
    }

    /// Whether the firewall admits all addresses of `clients`.
    pub(super) fn admits(&self, clients: IpNet) -> bool {
        let contains_clients = |text: &String| text.parse::<IpNet>().is_ok_and(|network| network.contains(&clients));
        self.networks.is_empty() || self.networks.iter().any(contains_clients)
    }

    /// What clients can use here, but not with the offer `after`.
    pub(super) fn losses(&self, after: &Self) -> Vec<Feature> {
        let mut losses: Vec<Feature> = self.lost_listeners(after).into_iter().map(Feature::Listener).collect();
        if self.has_tls() && after.has_tls() {
            losses.extend(self.losses_in_tls(after));
        }
        let switches = [
            (Feature::UserByCertificate, self.identifies_by_certificate(), after.identifies_by_certificate()),
            (Feature::HttpGateway, self.has_gateway(), after.has_gateway()),
            (Feature::V2Api, is_on(&self.options, "enable-v2"), is_on(&after.options, "enable-v2")),
        ];
        losses.extend(switches.into_iter().filter(|(_, had, has)| *had && !has).map(|(feature, ..)| feature));
        for (option, default) in LIMITS {
            let limit =
                |offer: &Self| offer.options.get(option).and_then(|value| value.parse().ok()).unwrap_or(default);
            if limit(after) < limit(self) {
                losses.push(Feature::Limit(option, limit(self)));
            }
        }
        losses.extend(self.lost_networks(after).into_iter().map(Feature::Network));
        let filters = after.filters.iter().filter(|(key, value)| self.filters.get(*key) != Some(value));
        losses.extend(filters.map(|(key, _)| Feature::Unfiltered((*key).to_owned())));
        losses
    }

    /// A listener on all addresses that becomes narrower loses those that the host has.
    fn lost_listeners(&self, after: &Self) -> Vec<Listener> {
        let mut lost = Vec::new();
        for listener in self.listeners.iter().filter(|listener| !after.has(listener)) {
            let is_narrowed = after.listeners.iter().any(|narrow| listener.includes(narrow));
            if listener.socket.ip().is_unspecified() && is_narrowed && !self.addresses.is_empty() {
                let all = self.addresses.iter().chain(&self.loopbacks);
                lost.extend(all.map(|address| listener.at(*address)).filter(|one| !after.has(one)));
            } else {
                lost.push(*listener);
            }
        }
        lost
    }

    fn lost_networks(&self, after: &Self) -> Vec<Option<String>> {
        if self.networks.is_empty() && !after.networks.is_empty() {
            return vec![None];
        }
        let is_lost = |text: &&String| text.parse().is_ok_and(|network| !after.admits(network));
        self.networks.iter().filter(is_lost).cloned().map(Some).collect()
    }

    fn losses_in_tls(&self, after: &Self) -> Vec<Feature> {
        let names = self.names.names.iter().filter(|name| !after.names.covers(name));
        let mut losses: Vec<Feature> = names.cloned().map(Feature::Name).collect();
        if let (Some(old), Some(new)) = (&self.issuer, &after.issuer)
            && old != new
        {
            losses.push(Feature::Issuer(old.clone()));
        }
        if let (Some(old), Some(new)) = (&self.client_cas, &after.client_cas)
            && self.demands_certificate()
            && pki::has_other_cas(old, new)
        {
            losses.push(Feature::ClientCas);
        }
        if !self.identifies_by_certificate() && after.identifies_by_certificate() && after.has_gateway() {
            losses.push(Feature::GatewayWithCommonName);
        }
        if !self.demands_certificate() && after.demands_certificate() {
            losses.push(Feature::NoCertificate);
        }
        for (version, option, other) in [("1.2", "tls-min-version", "TLS1.3"), ("1.3", "tls-max-version", "TLS1.2")] {
            let excludes = |offer: &Self| offer.options.get(option).is_some_and(|value| value == other);
            if !excludes(self) && excludes(after) {
                losses.push(Feature::TlsVersion(version));
            }
        }
        match (self.cipher_suites(), after.cipher_suites()) {
            (None, Some(_)) => losses.push(Feature::CipherSuite(None)),
            (Some(old), Some(new)) => {
                losses.extend(old.difference(&new).map(|suite| Feature::CipherSuite(Some((*suite).to_owned()))));
            }
            (_, None) => {}
        }
        losses
    }

    fn cipher_suites(&self) -> Option<BTreeSet<&str>> {
        Some(self.options.get("cipher-suites")?.split(',').map(str::trim).collect())
    }

    /// Whether other machines reach the keys without a certificate.
    #[must_use]
    pub fn admits_strangers(&self) -> bool {
        let openings = Self::default().openings(self);
        openings.iter().any(|listener| !listener.is_for_metrics && !listener.socket.ip().is_loopback())
    }

    /// The listeners of `after` that ask for no certificate, and that more clients reach than such listeners here.
    pub(super) fn openings(&self, after: &Self) -> Vec<Listener> {
        let open = |offer: &Self| -> Vec<Listener> {
            offer.listeners.iter().copied().filter(|one| !one.has_tls || !offer.demands_certificate()).collect()
        };
        let admits_more = !after.lost_networks(self).is_empty();
        let was_open = |new: &Listener| {
            let is_wider = admits_more && !new.socket.ip().is_loopback();
            !is_wider && open(self).iter().any(|old| Listener { has_tls: new.has_tls, ..*old }.includes(new))
        };
        open(after).into_iter().filter(|new| !was_open(new)).collect()
    }
}
