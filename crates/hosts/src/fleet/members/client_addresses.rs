//! The clients that are connected to the members.

use crate::fleet::Fleet;
use crate::host::{ORIGIN, Script};
use futures::future::join_all;
use model::cluster::offer::{ClientConnection, listeners};
use model::desired::served::present_options;
use model::host::with_parameters;
use model::inventory::Host;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The programs through which etcd-ha itself calls a member on its host.
const TUNNELS: [&str; 5] = ["sshd", "sshd-session", "dropbear", "bash", "cat"];

impl Fleet {
    /// The connections to each member's ports for clients and metrics, by host. Hosts that do not tell are left out.
    pub async fn client_addresses(&self) -> BTreeMap<String, BTreeSet<ClientConnection>> {
        let of_host = async |host: &Host| {
            let options = present_options(&*self.facts(host).await.ok()?).unwrap_or_default();
            let all =
                ["listen-client-urls", "listen-metrics-urls"].into_iter().flat_map(|name| listeners(&options, name));
            let mut ports: BTreeSet<u16> = all.map(|listener| listener.socket.port()).collect();
            if ports.is_empty() {
                ports.insert(host.client_port);
            }
            let filter: Vec<String> = ports.iter().map(|port| format!("sport = :{port} or dport = :{port}")).collect();
            let text = [ORIGIN, "echo \"$from\"\nss -Htnp state established \"( $FILTER )\"\n"].concat();
            let text = with_parameters(&[("FILTER", &filter.join(" or "))], &text);
            let answer =
                self.connection(host).await.ok()?.run(Script::read_only("list the clients", &text)).await.ok()?;
            let answer = String::from_utf8_lossy(&answer);
            let (controller, sockets) = answer.split_once('\n')?;
            let own = if self.options.direct { controller.parse().ok() } else { None };
            Some((host.name.clone(), connections(sockets, &ports, own)))
        };
        join_all(self.inventory.hosts.iter().map(of_host)).await.into_iter().flatten().collect()
    }
}

/// A line of `ss -p`.
struct Socket<'a> {
    own: SocketAddr,
    other: SocketAddr,
    program: &'a str,
}

impl<'a> Socket<'a> {
    fn read(line: &'a str) -> Option<Self> {
        let canonical = |end: SocketAddr| SocketAddr::new(end.ip().to_canonical(), end.port());
        let mut ends = line.split_whitespace().skip(2).map(|end| end.parse().ok().map(canonical));
        Some(Self { own: ends.next()??, other: ends.next()??, program: line.split('"').nth(1).unwrap_or_default() })
    }
}

/// The connections to these ports, without those of etcd's HTTP gateway and of etcd-ha. `direct` is the address from which
/// etcd-ha has one connection of its own.
fn connections(text: &str, ports: &BTreeSet<u16>, mut direct: Option<IpAddr>) -> BTreeSet<ClientConnection> {
    let sockets: Vec<Socket<'_>> = text.lines().filter_map(Socket::read).collect();
    let programs: BTreeMap<SocketAddr, &str> = sockets.iter().map(|socket| (socket.own, socket.program)).collect();
    let mut connections = BTreeSet::new();
    for socket in sockets.iter().filter(|socket| ports.contains(&socket.own.port())) {
        let connection = ClientConnection { client: socket.other.ip(), socket: socket.own };
        let is_client = match programs.get(&socket.other) {
            Some(program) => *program != socket.program && !TUNNELS.contains(program),
            None => !connection.is_local() && direct.take_if(|own| *own == connection.client).is_none(),
        };
        if is_client {
            connections.insert(connection);
        }
    }
    connections
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_gateway_and_our_own_connections_are_no_clients() {
        let local = |program: &str| {
            format!(
                "0 0 127.0.0.1:2379 127.0.0.1:40000 users:((\"etcd\",pid=7,fd=9))\n\
                 0 0 127.0.0.1:40000 127.0.0.1:2379 users:((\"{program}\",pid=8,fd=9))"
            )
        };
        for (text, want) in [
            ("0 0 10.0.0.1:2379 10.0.0.9:40000", Some("10.0.0.9")),
            ("0 0 [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.9]:40000", Some("10.0.0.9")),
            ("0 0 [fd00::1]:2379 [fd00::9]:40000", Some("fd00::9")),
            ("0 0 10.0.0.1:2379 10.0.0.1:40000", None),
            ("0 0 127.0.0.2:2379 127.0.0.1:40000", None),
            ("0 0 10.0.0.1:40000 10.0.0.2:2379", None),
            ("0 0 10.0.0.1:2379 10.0.0.7:40000", None),
            ("0 0 10.0.0.1:2379 10.0.0.7:40000\n0 0 10.0.0.1:2379 10.0.0.7:40001", Some("10.0.0.7")),
            (&local("patroni"), Some("127.0.0.1")),
            (&local("etcd"), None),
            (&local("sshd"), None),
            ("nonsense", None),
        ] {
            let found = super::connections(text, &[2379].into(), Some([10, 0, 0, 7].into()));
            assert_eq!(found.first().map(|connection| connection.client.to_string()).as_deref(), want, "{text}");
        }
    }
}
