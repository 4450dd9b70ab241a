//! Reads a host's entry from its files, if an earlier release has written them and stored no spec. A new key needs no line here.

use super::addresses::listening;
use super::config::{settings_in, values};
use super::served::{is_local, served, urls};
use super::unit::{extra_lines, hardening_of};
use crate::host::{HostFacts, Installation, is_ours};
use crate::inventory::{Host, Metrics, is_extra_name};
use etcd::options::Options;
use pki::Profile;
use std::net::IpAddr;

/// `None` if the host has no environment file of this layout.
pub(super) fn read_files(host: &Host, facts: &HostFacts) -> Option<Host> {
    if facts.installation() == Installation::Layout1 || !facts.supervisor().uses_our_files() {
        return None;
    }
    let environment = facts.config.environment.as_deref().filter(|text| is_ours(text))?;
    let options = values(environment);
    let mut deployed = Host { settings: settings_in(environment), ..host.clone() };
    read_addresses(&mut deployed, &options);
    deployed.tls = served(&options, &host.tls).unwrap_or(deployed.tls);
    if let Some(unit) = facts.service.unit_text.as_deref().filter(|text| is_ours(text)) {
        deployed.unit = extra_lines(unit);
        deployed.hardening = hardening_of(unit);
    }
    if !deployed.tls.serves_http() {
        deployed.local_plaintext = urls(&options, "listen-client-urls").iter().any(|url| !url.has_tls());
    }
    deployed.metrics = match urls(&options, "listen-metrics-urls").first() {
        Some(url) if !deployed.settings.contains_key("listen-metrics-urls") => {
            Some(Metrics { port: url.port(), tls: url.has_tls() })
        }
        _ => None,
    };
    let listen: Vec<IpAddr> =
        urls(&options, "listen-peer-urls").iter().filter_map(|url| url.host().parse().ok()).collect();
    if host.tls.is_issued()
        && let Some(certificate) = facts.tls.certificates.get("server").and_then(|text| Profile::of(text))
        && certificate.common_name == deployed.name
    {
        read_extra_names(&mut deployed, &certificate, &listen);
    }
    if deployed.peer_address.is_none() && listen != listening(&deployed, facts) {
        deployed.listen.clear();
        if listen != listening(&deployed, facts) && !listen.iter().any(|address| facts.lacks_address(*address)) {
            deployed.listen = listen;
        }
    }
    Some(deployed.trusting_names_of(host))
}

fn read_addresses(deployed: &mut Host, options: &Options) {
    if let Some(name) = options.get("name").filter(|name| is_extra_name(name)) {
        deployed.name.clone_from(name);
    }
    if let Some(url) = urls(options, "advertise-client-urls").first() {
        deployed.client_port = url.port();
        if !is_local(url) {
            deployed.address = url.host().to_owned();
        }
    }
    if let Some(url) = urls(options, "initial-advertise-peer-urls").first() {
        deployed.peer_port = url.port();
        if url.host() != deployed.peer_address() {
            deployed.peer_address = (url.host() != deployed.address).then(|| url.host().to_owned());
        }
    }
}

fn read_extra_names(deployed: &mut Host, certificate: &Profile, listen: &[IpAddr]) {
    deployed.extra_names.retain(|name| certificate.covers(name));
    let names = deployed.names().into_iter().chain(listen.iter().map(ToString::to_string)).collect();
    let known = Profile::planned(&pki::Member { name: deployed.name.clone(), names }, pki::KeyAlgorithm::default());
    deployed.extra_names.extend(certificate.names.iter().filter(|name| !known.names.contains(name)).cloned());
}
