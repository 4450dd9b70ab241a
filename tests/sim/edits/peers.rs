//! Whether members can call each other at the URLs in the member list.

use super::Certificates;
use crate::site::Site;
use std::net::Ipv4Addr;

impl Site {
    /// A member reads its own certificates at each handshake, so the active files count.
    pub(super) fn certificates(&self, place: usize) -> Option<&Certificates> {
        self.machines[place].disk.files()?.certificates.as_deref()
    }

    /// `None` unless both are in the member list, and the called one runs.
    pub(super) fn can_call(&self, from: usize, to: usize) -> Option<bool> {
        let cluster = self.clusters.first()?;
        let (own, url) = (&cluster.at(from)?.url, &cluster.at(to)?.url);
        let listens =
            self.machines[to].process.as_ref()?.environment.peer_urls.iter().any(|listener| listener.takes(url));
        // The call comes from the caller's address in the same network, which etcd looks for in the caller's certificate.
        let source = Ipv4Addr::from_bits((url.address.to_bits() & !0xff) | (own.address.to_bits() & 0xff));
        let has_name = self.certificates(to)?.peer_names.contains(&url.name);
        Some(listens && has_name && self.certificates(from)?.peer_sources.contains(&source))
    }

    /// One direction is enough for etcd: the caller fetches messages through a stream, and posts its own.
    pub fn has_peer_connection(&self, one: usize, other: usize) -> bool {
        self.workplace.is_none() || self.can_call(one, other) != Some(false) || self.can_call(other, one) != Some(false)
    }
}
