//! The spec of one member. Both conversions name every field, so a new key of a host does not compile without a place here.

use super::shared::SharedSpec;
use crate::inventory::model::{Hardening, Host, Inventory, Metrics, Paths};
use crate::inventory::rules;
use crate::inventory::tls::{CertificateFiles, ClientCertificates, ClientSchemes, PeerScheme, Tls};
use crate::inventory::values::Scheme;
use semver::Version;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// A field that a later release adds needs `#[serde(default)]`, since stored specs lack it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSpec {
    pub cluster: String,
    pub version: Version,
    pub name: String,
    pub address: String,
    pub peer_address: Option<String>,
    pub client_port: u16,
    pub peer_port: u16,
    listen: Vec<IpAddr>,
    extra_names: BTreeSet<String>,
    local_plaintext: bool,
    metrics: Option<MetricsSpec>,
    settings: BTreeMap<String, String>,
    tls: TlsSpec,
    pub certificates: Option<CertificateFiles>,
    pub paths: Paths,
    pub service: String,
    hardening: Hardening,
    unit: Vec<String>,
    #[serde(flatten)]
    pub shared: SharedSpec,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct MetricsSpec {
    port: u16,
    scheme: Scheme,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct TlsSpec {
    clients: ClientSchemes,
    peers: PeerScheme,
    client_certificates: ClientCertificates,
    prepares_peers: bool,
}

impl MemberSpec {
    #[must_use]
    pub fn of(inventory: &Inventory, host: &Host) -> Self {
        let Host {
            name,
            address,
            peer_address,
            client_port,
            peer_port,
            listen,
            extra_names,
            local_plaintext,
            metrics,
            settings,
            paths,
            service,
            hardening,
            unit,
            tls: Tls { clients, peers, client_certificates, files, prepares_peers },
            // These say how the controller reaches and recognizes the member.
            ssh: _,
            r#become: _,
            adopted: _,
            // These last for one pass.
            kept_unit: _,
            kept_certificates: _,
            safeguard_goal: _,
            coming_names: _,
            unproven_names: _,
        } = host.clone();
        let scheme = |tls: bool| if tls { Scheme::Https } else { Scheme::Http };
        Self {
            cluster: inventory.cluster.clone(),
            version: inventory.version.clone(),
            name,
            address,
            peer_address,
            client_port,
            peer_port,
            listen,
            extra_names: extra_names.into_iter().collect(),
            local_plaintext,
            metrics: metrics.map(|Metrics { port, tls }| MetricsSpec { port, scheme: scheme(tls) }),
            settings,
            tls: TlsSpec { clients, peers, client_certificates, prepares_peers },
            certificates: files,
            paths,
            service,
            hardening,
            unit,
            shared: SharedSpec::of(inventory),
        }
    }

    /// The inventory's entry with the values of this spec. The unit and the folders for configuration and data stay, since no
    /// deploy changes them.
    #[must_use]
    pub fn applied_to(&self, host: &Host) -> Host {
        let Self {
            name,
            address,
            peer_address,
            client_port,
            peer_port,
            listen,
            extra_names,
            local_plaintext,
            metrics,
            settings,
            tls: TlsSpec { clients, peers, client_certificates, prepares_peers },
            certificates,
            paths,
            hardening,
            unit,
            service: _,
            cluster: _,
            version: _,
            shared: _,
        } = self.clone();
        let has_same_names = extra_names == host.extra_names.iter().cloned().collect();
        let applied = Host {
            name,
            address,
            peer_address,
            client_port,
            peer_port,
            listen,
            extra_names: if has_same_names { host.extra_names.clone() } else { Vec::from_iter(extra_names) },
            local_plaintext,
            metrics: metrics.map(|MetricsSpec { port, scheme }| Metrics { port, tls: scheme == Scheme::Https }),
            settings,
            tls: Tls { clients, peers, client_certificates, files: certificates, prepares_peers },
            paths: Paths { install: paths.install, bin: paths.bin, ..host.paths.clone() },
            hardening,
            unit,
            ..host.clone()
        };
        applied.trusting_names_of(host)
    }

    #[must_use]
    pub fn peer_scheme(&self) -> PeerScheme {
        self.tls.peers
    }

    /// Whether an inventory could have these values. They come from a host, and end up in units, scripts and terminals.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let Paths { install, config, data, wal, bin, .. } = &self.paths;
        let folders = [install, config, data, bin].into_iter().chain(wal).map(String::as_str);
        let files = self.certificates.iter().flat_map(CertificateFiles::by_name).map(|(_, path)| path);
        let names = [&self.cluster, &self.name].into_iter().chain(self.settings.keys());
        let addresses = [&self.address].into_iter().chain(&self.peer_address);
        folders.chain(files).all(|path| rules::remote_path(path).is_ok())
            && names.into_iter().all(|name| rules::name("", name).is_ok())
            && addresses.into_iter().all(|address| rules::address(address).is_ok())
            && rules::service(&self.service, true).is_ok()
            && self.unit.iter().all(|line| rules::is_unit_line(line))
            && self.settings.values().chain(&self.extra_names).all(|text| !text.contains(char::is_control))
            && self.shared.is_valid()
    }
}

impl Host {
    /// Marks the names as unproven that the user has not `written` for this host.
    #[must_use]
    pub fn trusting_names_of(mut self, written: &Self) -> Self {
        let trusted = written.names();
        self.unproven_names = self.names();
        self.unproven_names.retain(|name| !trusted.contains(name) || written.unproven_names.contains(name));
        self
    }
}
