//! The clients that are connected to the members.

use crate::fleet::scripts::ListClientsScript;
use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use common::error::line;
use futures::future::join_all;
use model::cluster::offer::ClientConnection;
use model::host::find_ports_for_clients;
use model::inventory::Host;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The programs through which etcd-ha itself calls a member on its host.
const TUNNELS: [&str; 5] = ["sshd", "sshd-session", "dropbear", "bash", "cat"];

/// Lists the connections to each member's ports for clients and metrics, by host name. Hosts that do not tell are left out.
pub async fn list_connected_clients(fleet: &Fleet) -> BTreeMap<String, BTreeSet<ClientConnection>> {
    let hosts = fleet.facts_cache.hosts();
    let answers = join_all(hosts.iter().map(|host| list_clients_of_host(fleet, host))).await;
    let mut clients_by_host = BTreeMap::new();
    for (host, answer) in hosts.iter().zip(answers) {
        match answer {
            Ok(Some(clients)) => {
                clients_by_host.insert(host.name.clone(), clients);
            }
            Ok(None) => {}
            Err(error) => fleet.warn(&host.name, format!("its clients are unknown: {}", line(&error))),
        }
    }
    clients_by_host
}

/// Runs `ss` on the host to list the clients that are connected to its member. `None` if the host prints nothing, or cannot be
/// observed, which the run reports itself.
async fn list_clients_of_host(fleet: &Fleet, host: &Host) -> Result<Option<BTreeSet<ClientConnection>>, TaskError> {
    let Ok(facts) = fleet.facts(host).await else { return Ok(None) };
    let ports = find_ports_for_clients(host, &facts);
    let port_filters: Vec<String> = ports.iter().map(|port| format!("sport = :{port} or dport = :{port}")).collect();
    let script = ListClientsScript { filter: &port_filters.join(" or ") }.text();
    let connection = fleet.connection(host).await?;
    let output = connection.run(Script::read_only("list the clients", &script)).await?;

    let output = String::from_utf8_lossy(&output);
    let Some((controller_address, socket_lines)) = output.split_once('\n') else { return Ok(None) };
    // With `--direct`, one connection from this machine is etcd-ha's own, and is no client.
    let etcd_ha_address = if fleet.options.direct { controller_address.parse().ok() } else { None };
    Ok(Some(parse_client_connections(socket_lines, &ports, etcd_ha_address)))
}

/// A line of `ss -p`, such as `0 0 10.0.0.1:2379 10.0.0.9:40000 users:(("etcd",pid=7,fd=9))`.
struct Socket<'a> {
    local: SocketAddr,
    peer: SocketAddr,
    program: &'a str,
}

impl<'a> Socket<'a> {
    fn read(line: &'a str) -> Option<Self> {
        let canonical = |end: SocketAddr| SocketAddr::new(end.ip().to_canonical(), end.port());
        let mut ends = line.split_whitespace().skip(2).map(|end| end.parse().ok().map(canonical));
        Some(Self { local: ends.next()??, peer: ends.next()??, program: line.split('"').nth(1).unwrap_or_default() })
    }
}

/// Parses the output of `ss -p` on a member's host, and returns the connections of clients to the member's `ports`.
/// One connection from `etcd_ha_address`, if that is given, is etcd-ha's own, and is left out.
fn parse_client_connections(
    text: &str,
    ports: &BTreeSet<u16>,
    etcd_ha_address: Option<IpAddr>,
) -> BTreeSet<ClientConnection> {
    let sockets: Vec<Socket<'_>> = text.lines().filter_map(Socket::read).collect();
    let programs_by_address: BTreeMap<SocketAddr, &str> =
        sockets.iter().map(|socket| (socket.local, socket.program)).collect();
    let mut local_clients = Vec::new();
    let mut remote_clients = Vec::new();
    for socket in sockets.iter().filter(|socket| ports.contains(&socket.local.port())) {
        let connection = ClientConnection { client: socket.peer.ip(), socket: socket.local };
        // For a caller on the same host, `ss` also lists the calling end, with its program.
        if let Some(calling_program) = programs_by_address.get(&socket.peer) {
            if is_client_program(calling_program, socket.program) {
                local_clients.push(connection);
            }
            continue;
        }
        // An unknown local program may be etcd itself or a tunnel of etcd-ha.
        if connection.is_local() {
            continue;
        }
        remote_clients.push(connection);
    }
    if let Some(address) = etcd_ha_address {
        remove_first_connection_from(address, &mut remote_clients);
    }
    local_clients.into_iter().chain(remote_clients).collect()
}

/// Removes the first connection that comes from `address`, if there is one.
fn remove_first_connection_from(address: IpAddr, connections: &mut Vec<ClientConnection>) {
    if let Some(position) = connections.iter().position(|connection| connection.client == address) {
        connections.remove(position);
    }
}

/// Whether a program that calls etcd on the same host is a real client. Two callers are not: etcd, whose HTTP gateway calls
/// its own port, and the tunnels through which etcd-ha connects.
fn is_client_program(calling_program: &str, etcd_program: &str) -> bool {
    calling_program != etcd_program && !TUNNELS.contains(&calling_program)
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
            let found = super::parse_client_connections(text, &[2379].into(), Some([10, 0, 0, 7].into()));
            assert_eq!(found.first().map(|connection| connection.client.to_string()).as_deref(), want, "{text}");
        }
    }
}
