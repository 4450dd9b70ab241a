//! The machines that are connected to the members.

use super::Fleet;
use crate::host::{Script, with_parameters};
use crate::inventory::Host;
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

impl Fleet {
    /// The addresses of each member's clients on other machines, by host. Hosts that do not tell are left out.
    pub(crate) async fn client_addresses(&self) -> BTreeMap<String, BTreeSet<IpAddr>> {
        let of_host = async |host: &Host| {
            let connection = self.connection(host).await.ok();
            let text =
                with_parameters(&[("PORT", &host.client_port)], "ss -Htn state established \"( sport = :$PORT )\"\n");
            let answer = connection?.run(Script::new("list the clients", &text)).await.ok()?;
            Some((host.name.clone(), String::from_utf8_lossy(&answer).lines().filter_map(other_end).collect()))
        };
        join_all(self.inventory.hosts.iter().map(of_host)).await.into_iter().flatten().collect()
    }
}

/// The peer in a line of `ss`, unless it is the host itself: etcd's HTTP gateway and SSH tunnels are such clients.
fn other_end(line: &str) -> Option<IpAddr> {
    let mut ends = line.split_whitespace().skip(2).map(|end| Some(end.parse::<SocketAddr>().ok()?.ip().to_canonical()));
    let (own, other) = (ends.next()??, ends.next()??);
    (own != other && !other.is_loopback()).then_some(other)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_other_machines_are_clients() {
        for (line, want) in [
            ("0 0 10.0.0.1:2379 10.0.0.9:40000", Some("10.0.0.9")),
            ("0 0 [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.9]:40000", Some("10.0.0.9")),
            ("0 0 [fd00::1]:2379 [fd00::9]:40000", Some("fd00::9")),
            ("0 0 10.0.0.1:2379 10.0.0.1:40000", None),
            ("0 0 127.0.0.2:2379 127.0.0.1:40000", None),
            ("nonsense", None),
        ] {
            assert_eq!(super::other_end(line).map(|address| address.to_string()).as_deref(), want, "{line}");
        }
    }
}
