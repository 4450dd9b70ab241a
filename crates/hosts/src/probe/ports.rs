//! Probes whether the hosts reach each other's ports.
//!
//! If no etcd listens yet, systemd's `systemd-socket-activate` listens for a few seconds. The hosts' SSH servers open the
//! connections (`direct-tcpip`), so nothing is installed.

use super::early::{NetworkPath, take_open_paths};
use super::latency;
use crate::fleet::Fleet;
use crate::host::scripts::ListenScript;
use crate::host::{Connection, Held, HostError, Script};
use common::error::line;
use diagnosis::probes::{BrokenLink, Latency, Port, PortProbe, PortState};
use etcd::api::{CallError, MemberUrl};
use futures::future::join_all;
use model::desired::config::listening_for_peers;
use model::desired::served::{present_options, urls};
use model::host::HostFacts;
use model::inventory::Host;
use rpc::Access;
use rpc::handshake::probe;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The time limit of one connection attempt.
const LIMIT: Duration = Duration::from_secs(3);

/// How long a running member may refuse connections, since it may be in the middle of a restart.
const RESTART: Duration = Duration::from_secs(5);

/// The time limit for the answer to a large request. After 5 s, etcd itself closes the connection.
const LARGE_LIMIT: Duration = Duration::from_secs(3);

/// The time in which a listener of ours starts its program for a connection, even on a slow host.
const ECHO_START: Duration = Duration::from_secs(20);

/// The number of bytes in a large request. Ethernet has packets of 1500 bytes, and 9000 at most.
const AMOUNT: usize = 16 << 10;

/// The time in which a host has to show that its SSH connection works, after an attempt got no answer.
const SIGN_OF_LIFE: Duration = Duration::from_secs(10);

/// The pause between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// What is wrong with the network between the members.
#[derive(Debug, Default)]
pub struct LinkFaults {
    /// The hosts whose large packets do not reach the member of another, each with that other host.
    pub narrow: Vec<(String, String)>,
    pub broken: Vec<BrokenLink>,
}

/// Connects from each host with a running member to the peer ports of the others, and returns what fails.
pub async fn find_link_faults(fleet: &Fleet) -> LinkFaults {
    // A host that cannot be observed has a finding of its own, with the reason.
    let runs = async |host| fleet.facts(host).await.is_ok_and(|facts| facts.unit.runs()).then_some(host);
    let hosts: Vec<&Host> = join_all(fleet.inventory.hosts.iter().map(runs)).await.into_iter().flatten().collect();
    let (mut probes, _) = probe_with_cached_facts(fleet, &hosts, &[Port::Peer], false).await;
    let ended_members = find_members_that_ended(fleet, &hosts, &probes).await;
    probes.retain(|probe| !ended_members.contains(&probe.to));
    let mut faults = LinkFaults::default();
    for probe in probes.into_iter().filter(|probe| probe.from != probe.to) {
        let from = hosts[probe.from].name.clone();
        let to = hosts[probe.to].name.clone();
        match probe.state {
            PortState::Narrow => faults.narrow.push((from, to)),
            PortState::Closed(reason) => faults.broken.push(BrokenLink { from, to, reason }),
            PortState::Open | PortState::Restarting | PortState::Unknown(_) => {}
        }
    }
    faults
}

/// Probes whether members can listen on their ports, then whether every host reaches those of the others.
pub async fn probe_ports(fleet: &Fleet, hosts: &[&Host], ports: &[Port]) -> Vec<PortProbe> {
    probe_and_measure(fleet, hosts, ports, false).await.0
}

/// Like [`probe_ports`]. With `measure`, also returns the round trip times between the peer ports.
pub async fn probe_and_measure(
    fleet: &Fleet,
    hosts: &[&Host],
    ports: &[Port],
    measure: bool,
) -> (Vec<PortProbe>, Vec<Latency>) {
    let (probes, latencies) = Box::pin(probe_with_cached_facts(fleet, hosts, ports, measure)).await;
    if find_members_that_ended(fleet, hosts, &probes).await.is_empty() {
        return (probes, latencies);
    }
    // The port of a member that has ended says nothing about the network. With the new facts, a listener takes its place.
    Box::pin(probe_with_cached_facts(fleet, hosts, ports, measure)).await
}

/// Returns the indexes of the hosts whose peer port is closed, and whose etcd process has ended since the host was last observed.
/// To find that out, it observes each host with a closed peer port again.
async fn find_members_that_ended(fleet: &Fleet, hosts: &[&Host], probes: &[PortProbe]) -> Vec<usize> {
    let mut ended_members = Vec::new();
    for (index, host) in hosts.iter().enumerate() {
        let mut peer_probes = probes.iter().filter(|probe| probe.to == index && probe.port == Port::Peer);
        if !peer_probes.any(|probe| matches!(probe.state, PortState::Closed(_))) {
            continue;
        }
        let Some(before) = fleet.last_facts(host).await.filter(|facts| facts.unit.runs()) else { continue };
        fleet.observe_again(host).await;
        // If the host cannot be observed, the closed port is reported.
        if fleet.facts(host).await.is_ok_and(|now| now.unit.main_pid != before.unit.main_pid) {
            ended_members.push(index);
        }
    }
    ended_members
}

/// Probes the ports once. The hosts' cached facts decide where a member listens, and where a listener of ours has to.
async fn probe_with_cached_facts(
    fleet: &Fleet,
    hosts: &[&Host],
    ports: &[Port],
    measure: bool,
) -> (Vec<PortProbe>, Vec<Latency>) {
    let listeners = (0..hosts.len()).flat_map(|to| ports.iter().map(move |port| (to, *port)));
    let listeners = listeners.map(|(to, port)| async move {
        let (state, listener) = listen(fleet, hosts[to], port.of(hosts[to])).await;
        (PortProbe { from: to, to, port, state }, listener)
    });
    let listeners = join_all(listeners).await;
    let access = fleet.credentials.get_for_peer_ports().await;
    let access = access.as_ref();
    let open_paths = &take_open_paths(fleet).await;
    let attempts =
        listeners.iter().filter(|(probe, _)| probe.state == PortState::Open).flat_map(|(probe, listener)| {
            let (to, port) = (probe.to, probe.port);
            let echoes = listener.is_some();
            // A listener beside a running member takes a moment.
            let patience = if echoes { PAUSE } else { RESTART };
            (0..hosts.len()).filter(move |from| *from != to).map(move |from| async move {
                if !echoes && open_paths.contains(&NetworkPath::new(hosts[from], hosts[to], port)) {
                    return PortProbe { from, to, port, state: PortState::Open };
                }
                let state = match connect(fleet, hosts[from], hosts[to], port, patience).await {
                    Ok(stream) if echoes => state_of_listener(stream).await,
                    // A member answers no client until it is ready, so a request would only run into its time limit.
                    Ok(_) if port == Port::Client && is_starting(fleet, hosts[to]).await => PortState::Open,
                    Ok(stream) => {
                        // A member that hangs does not answer its own host either.
                        let open = answers_large_request(stream, hosts[to], access).await
                            || !answers(fleet, hosts[to], hosts[to], port, access).await
                            || answers(fleet, hosts[from], hosts[to], port, access).await;
                        open_or_narrow(open)
                    }
                    Err(state) => state,
                };
                PortProbe { from, to, port, state }
            })
        });
    let attempts = join_all(attempts).await;
    let open = attempts.iter().filter(|probe| probe.port == Port::Peer && probe.state == PortState::Open);
    let open: Vec<_> = open.map(|probe| (probe.from, probe.to)).collect();
    let latencies = if measure { latency::measure(fleet, hosts, &open).await } else { Vec::new() };
    let (mut probes, listeners): (Vec<_>, Vec<_>) = listeners.into_iter().unzip();
    join_all(listeners.into_iter().flatten().map(Held::end)).await;
    probes.extend(attempts);
    (probes, latencies)
}

async fn is_starting(fleet: &Fleet, host: &Host) -> bool {
    fleet.last_facts(host).await.is_some_and(|facts| facts.unit.comes_up())
}

/// Makes sure that something listens on a port of `host`, if possible: the member, or a listener that lives until it is
/// dropped.
async fn listen(fleet: &Fleet, host: &Host, port: u16) -> (PortState, Option<Held>) {
    let name = &host.name;
    let unknown = |why| (PortState::Unknown(why), None);
    let (facts, connection) = match (fleet.facts(host).await, fleet.connection(host).await) {
        (Ok(facts), Ok(connection)) => (facts, connection),
        (Err(error), _) | (_, Err(error)) => return unknown(line(&error)),
    };
    let is_for_peers = port == host.peer_port;
    let address = if is_for_peers { listen_address(host, &facts) } else { client_listen_address(host, &facts) };
    let moves = facts.unit.ready() && listens_elsewhere(&facts, address, port);
    match &facts.unit {
        // The member does not use the new address or port yet.
        _ if moves => {}
        unit if unit.ready() => return (PortState::Open, None),
        unit if unit.is_stopping() => return (PortState::Restarting, None),
        // It waits for the others.
        unit if unit.runs() && !unit.keeps_crashing() && facts.network.listening.contains(&port) => {
            return (PortState::Open, None);
        }
        // Another listener would take the port from the member.
        unit if !unit.stopped() => return (PortState::Restarting, None),
        _ if facts.network.listening.contains(&port) => {
            return unknown(format!("something else listens on port {port} of host `{name}`"));
        }
        _ => {}
    }
    match start_listener(&connection, address, port).await {
        Ok((held, answer)) => match answer.split_once(' ') {
            Some(("listening", _)) => (PortState::Open, Some(held)),
            Some(("failed", why)) => {
                // The member may have been started in the meantime.
                fleet.observe_again(host).await;
                if fleet.facts(host).await.is_ok_and(|facts| !facts.unit.stopped()) {
                    return (PortState::Restarting, None);
                }
                let (address, why) = (&host.address, why.trim());
                (PortState::Closed(format!("host `{name}` cannot listen on {address}:{port}: {why}")), None)
            }
            _ => unknown(format!("host `{name}` lacks `systemd-socket-activate`, which is needed to probe its ports")),
        },
        Err(error) => unknown(error.to_string()),
    }
}

/// The address of the host on which its peers reach the member after its next start. `None`: all of them.
pub fn listen_address(host: &Host, facts: &HostFacts) -> Option<IpAddr> {
    let own = host.peer_address().parse().ok().filter(|address| facts.has_address(*address));
    listening_for_peers(host, facts).into_iter().next().filter(|address| !address.is_unspecified()).or(own)
}

/// The address on which the member will listen for clients.
fn client_listen_address(host: &Host, facts: &HostFacts) -> Option<IpAddr> {
    listen_address(&Host { peer_address: None, ..host.clone() }, facts)
}

/// Whether the member does not listen on this port yet: at this address or, without one, at any.
fn listens_elsewhere(facts: &HostFacts, address: Option<IpAddr>, port: u16) -> bool {
    let options = present_options(facts).unwrap_or_default();
    let listeners = [urls(&options, "listen-peer-urls"), urls(&options, "listen-client-urls")].concat();
    let is_there = |url: &MemberUrl| {
        let own = url.host().parse().unwrap_or(IpAddr::from([127, 0, 0, 1]));
        url.port() == port && (own.is_unspecified() || address.is_none_or(|address| address == own))
    };
    !facts.restores.fenced && !listeners.is_empty() && !listeners.iter().any(is_there)
}

/// A port on an address, or on all of them, as systemd writes it.
pub fn socket(address: Option<IpAddr>, port: u16) -> String {
    address.map_or(port.to_string(), |address| SocketAddr::new(address, port).to_string())
}

/// Listens on an address, or on all of them.
async fn start_listener(
    connection: &Connection,
    address: Option<IpAddr>,
    port: u16,
) -> Result<(Held, String), HostError> {
    let address = socket(address, port);
    let text = ListenScript { address: &address, port: &port }.text();
    connection.hold(&format!("listen on port {port} for a moment"), &text).await
}

/// Connects from one host to a port of another. Repeats failed attempts until `patience` is over.
pub(super) async fn connect(
    fleet: &Fleet,
    from: &Host,
    to: &Host,
    port: Port,
    patience: Duration,
) -> Result<impl AsyncRead + AsyncWrite + Unpin, PortState> {
    let connection = fleet.connection(from).await.map_err(|error| PortState::Unknown(line(&error)))?;
    let session = connection.session();
    let address = port.address_on(to);
    let started = Instant::now();
    loop {
        let has_ssh = || async { connection.run(Script::read_only("test the connection", ":\n")).await.is_ok() };
        let attempt = match outcome(session.tunnel(address, port.of(to)), has_ssh()).await {
            // The time that a relay takes to start does not count against the port.
            Attempt::Failed(error) if error.is_tunnel_prohibited() => {
                match session.relay(address, port.of(to), error).await {
                    Ok(relay) => outcome(relay.connect(), has_ssh()).await,
                    Err(error) => Attempt::Failed(error),
                }
            }
            attempt => attempt,
        };
        let failure = match attempt {
            Attempt::Opened(stream) => return Ok(stream),
            Attempt::Failed(error) if error.is_tunnel_prohibited() => {
                let why = format!(
                    "host `{}` forbids TCP forwarding and has no bash: one of them is needed to probe its peers",
                    from.name
                );
                return Err(PortState::Unknown(why));
            }
            Attempt::Failed(error) if error.is_tunnel_refused() => error.to_string(),
            Attempt::Failed(error) => return Err(PortState::Unknown(error.to_string())),
            Attempt::SshSilent => {
                return Err(PortState::Unknown(format!("host `{}` stopped answering over SSH", from.name)));
            }
            Attempt::PortSilent => format!("no answer within {} s", LIMIT.as_secs()),
        };
        if started.elapsed() >= patience {
            return Err(PortState::Closed(failure));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// How an attempt to connect through a host's SSH server has ended.
#[derive(Debug, PartialEq, Eq)]
enum Attempt<S, E> {
    Opened(S),
    Failed(E),
    PortSilent,
    SshSilent,
}

/// Silence says something about the port only if the SSH server answers a later request, `has_ssh`, before this one.
async fn outcome<S, E>(
    attempt: impl Future<Output = Result<S, E>>,
    has_ssh: impl Future<Output = bool>,
) -> Attempt<S, E> {
    let mut attempt = std::pin::pin!(attempt);
    if let Ok(result) = tokio::time::timeout(LIMIT, &mut attempt).await {
        return result.map_or_else(Attempt::Failed, Attempt::Opened);
    }
    if tokio::time::timeout(SIGN_OF_LIFE, has_ssh).await != Ok(true) {
        return Attempt::SshSilent;
    }
    match tokio::time::timeout(PAUSE, attempt).await {
        Ok(Ok(stream)) => Attempt::Opened(stream),
        Ok(Err(_)) | Err(_) => Attempt::PortSilent,
    }
}

fn open_or_narrow(open: bool) -> PortState {
    if open { PortState::Open } else { PortState::Narrow }
}

/// Whether a running member answers a request that does not fit into a packet.
pub(super) async fn answers_large_request(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    to: &Host,
    access: Option<&Access>,
) -> bool {
    let answer = probe(stream, &to.address, access, AMOUNT, LARGE_LIMIT).await;
    !matches!(answer, Err(CallError::Timeout { .. }))
}

/// The same, through a new connection from a host.
async fn answers(fleet: &Fleet, from: &Host, to: &Host, port: Port, access: Option<&Access>) -> bool {
    match connect(fleet, from, to, port, PAUSE).await {
        Ok(stream) => answers_large_request(stream, to, access).await,
        Err(_) => false,
    }
}

/// Whether a listener of ours returns more data than fits into a packet. A tunnel in the network (VPN, VXLAN) may pass small
/// packets only.
async fn state_of_listener(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> PortState {
    if !returns_data(&mut stream, 1, ECHO_START).await {
        return PortState::Closed("connections open, but no data comes back".to_owned());
    }
    open_or_narrow(returns_data(&mut stream, AMOUNT, LARGE_LIMIT).await)
}

async fn returns_data(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), amount: usize, limit: Duration) -> bool {
    let exchange = async {
        let mut data = vec![b'.'; amount];
        stream.write_all(&data).await?;
        stream.flush().await?;
        stream.read_exact(&mut data).await
    };
    matches!(tokio::time::timeout(limit, exchange).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[tokio::test(start_paused = true)]
    async fn a_slow_or_silent_listener_is_no_narrow_path() {
        let silent = PortState::Closed("connections open, but no data comes back".to_owned());
        for (delay, returned, expected) in
            [(8, u64::MAX, PortState::Open), (8, 1400, PortState::Narrow), (0, 0, silent)]
        {
            let (near, far) = tokio::io::duplex(2 * AMOUNT);
            let (reader, mut writer) = tokio::io::split(far);
            let listener = async {
                tokio::time::sleep(Duration::from_secs(delay)).await;
                tokio::io::copy(&mut reader.take(returned), &mut writer).await
            };
            assert_eq!(tokio::join!(state_of_listener(near), listener).0, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_ssh_closes_no_port() {
        for (what, (port_after, port), (ssh_after, has_ssh), expected) in [
            ("open", (0, Ok(())), (99, false), Attempt::Opened(())),
            ("refused", (0, Err(())), (99, false), Attempt::Failed(())),
            ("a firewall drops it", (99, Err(())), (0, true), Attempt::PortSilent),
            ("sshd pauses", (7, Ok(())), (7, true), Attempt::Opened(())),
            ("sshd hangs", (99, Ok(())), (99, true), Attempt::SshSilent),
            ("the connection breaks", (5, Err(())), (5, false), Attempt::SshSilent),
        ] {
            let after = |seconds| tokio::time::sleep(Duration::from_secs(seconds));
            let found = outcome(after(port_after).map(|()| port), after(ssh_after).map(|()| has_ssh)).await;
            assert_eq!(found, expected, "{what}");
        }
    }
}
