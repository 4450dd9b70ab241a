//! The check with which a member asks its peers, after a boot, whether a newer cluster has replaced its own.
//!
//! It is a drop-in and a script beside the member's generations, so new peers need no restart.

use super::served::is_local;
use super::sha256;
use crate::cluster::health::{ClusterHealth, MemberHealth};
use crate::host::{HostFacts, HostLayout, Installation, MARK, USER};
use crate::inventory::Host;
use crate::scripts::BootCheckScript;
use etcd::api::MemberUrl;
use pki::Profile;

/// The two files of the check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootCheck {
    /// It does not depend on the peers, so systemd has to read it only once.
    pub drop_in: String,
    /// Its first line has the digest of both files.
    pub script: String,
}

impl BootCheck {
    /// Returns the check that the host has to get, or `None` if it has that one or needs none. Only a member that serves is known to
    /// belong to the cluster of `health`.
    #[must_use]
    pub fn find_missing(host: &Host, facts: &HostFacts, health: &ClusterHealth) -> Option<Self> {
        let serves = health.member(&host.name).is_some_and(MemberHealth::serves);
        if !serves || facts.installation() != Installation::Ours {
            return None;
        }
        let peers = health.list().iter().filter(|member| member.name != host.name);
        let endpoints: Vec<&str> = peers.filter_map(|peer| choose_endpoint(&peer.client_urls)).collect();
        let installed_line = facts.service.boot_check.as_deref();
        if endpoints.is_empty() && installed_line.is_none() {
            return None;
        }
        let check = Self::new(host, choose_certificate(facts), endpoints);
        if check.script.lines().next() == installed_line { None } else { Some(check) }
    }

    /// `certificate` is the stem of the file with which the member asks the `endpoints`.
    #[must_use]
    pub fn new(host: &Host, certificate: &str, mut endpoints: Vec<&str>) -> Self {
        endpoints.sort_unstable();
        let layout = HostLayout::of(host);
        let state = format!("/run/etcd-ha-{}.boot", layout.unit);
        let drop_in = format!(
            "{MARK}\n# After a boot, the member stays down if a peer proves that a newer cluster has replaced its own.\n[Service]\n\
             ExecStartPre=+/bin/sh -c '[ -e {state}/passed ] || {{ /bin/sh {script}; [ $$? != 75 ]; }}'\n",
            script = layout.boot_check_script()
        );
        let script = BootCheckScript {
            account: &USER,
            config: &host.paths.config,
            database: &format!("{}/member/snap/db", host.paths.data),
            wal: &layout.wal,
            member: &host.name,
            certificate: &certificate,
            endpoints: &endpoints.join(" "),
            state: &state,
        };
        let body = script.text();
        let digest = sha256(format!("{drop_in}{body}"));
        Self { drop_in, script: format!("# {digest}\n{MARK}\n{body}") }
    }
}

/// Chooses the client URL at which another host asks a member. With TLS, only this cluster's members can answer.
fn choose_endpoint(client_urls: &[String]) -> Option<&str> {
    let mut remote_urls = Vec::new();
    for text in client_urls {
        if let Ok(url) = text.parse::<MemberUrl>()
            && !is_local(&url)
        {
            remote_urls.push((!url.has_tls(), text.as_str()));
        }
    }
    remote_urls.into_iter().min().map(|(_is_plain, text)| text)
}

/// Returns the stem of the certificate with which the member asks: `server`, or `peer` if the server certificate lacks clientAuth.
fn choose_certificate(facts: &HostFacts) -> &'static str {
    let server = facts.tls.certificates.get("server").and_then(|text| Profile::of(text));
    if server.is_some_and(|server| !server.client_auth) { "peer" } else { "server" }
}
