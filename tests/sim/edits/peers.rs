//! Whether members can call each other at the URLs in the member list.

use super::Certificates;
use crate::site::Site;
use std::net::Ipv4Addr;

/// A member reads its own certificates at each handshake, so the active files count.
pub(super) fn active_certificates(site: &Site, place: usize) -> Option<&Certificates> {
    site.machines[place].disk.files()?.certificates.as_deref()
}

/// `None` unless both are in the member list, and the called one runs.
pub(super) fn can_call(site: &Site, from: usize, to: usize) -> Option<bool> {
    let cluster = site.clusters.first()?;
    let (own, url) = (&cluster.at(from)?.url, &cluster.at(to)?.url);
    let listens = site.machines[to].process.as_ref()?.environment.peer_urls.iter().any(|listener| listener.takes(url));
    // The call comes from the caller's address in the same network, which etcd looks for in the caller's certificate.
    let source = Ipv4Addr::from_bits((url.address.to_bits() & !0xff) | (own.address.to_bits() & 0xff));
    let has_name = active_certificates(site, to)?.peer_names.contains(&url.name);
    Some(listens && has_name && active_certificates(site, from)?.peer_sources.contains(&source))
}

/// One direction is enough for etcd: the caller fetches messages through a stream, and posts its own.
pub fn has_peer_connection(site: &Site, one: usize, other: usize) -> bool {
    site.workplace.is_none() || can_call(site, one, other) != Some(false) || can_call(site, other, one) != Some(false)
}
