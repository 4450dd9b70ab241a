//! Connects from one host to a port of another, and tests whether large packets pass.

use super::credentials::ProbeCredentials;
use crate::fleet::Fleet;
use crate::host::Script;
use common::error::line;
use diagnosis::probes::{Port, PortState};
use etcd::api::CallError;
use model::inventory::Host;
use rpc::Access;
use rpc::handshake::probe;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The time limit of one connection attempt.
const LIMIT: Duration = Duration::from_secs(3);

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

/// Waits for a connection attempt. If the attempt gets no answer in time, `has_ssh` sends the SSH server another request.
/// The port counts as silent only if the server answers that request.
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

/// Tells whether large packets pass from a host to a running member. `stream` is an open connection between the two.
pub(super) async fn state_of_path_to_member(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    fleet: &Fleet,
    from: &Host,
    to: &Host,
    port: Port,
    credentials: &ProbeCredentials,
) -> PortState {
    let access = credentials.for_call(from, port);
    if answers_large_request(stream, to, access).await {
        return PortState::Open;
    }
    // A member that hangs does not answer its own host either. Its silence is no fault of the network.
    let answers_own_host = answers_on_new_connection(fleet, to, to, port, credentials.for_call(to, port)).await;
    if !answers_own_host {
        return PortState::Open;
    }
    // The member may have been busy during the first request only.
    let answers_second_request = answers_on_new_connection(fleet, from, to, port, access).await;
    open_or_narrow(answers_second_request)
}

/// Whether a running member answers a large request on a new connection from a host. A failed connection counts as no answer.
async fn answers_on_new_connection(fleet: &Fleet, from: &Host, to: &Host, port: Port, access: Option<&Access>) -> bool {
    match connect(fleet, from, to, port, PAUSE).await {
        Ok(stream) => answers_large_request(stream, to, access).await,
        Err(_) => false,
    }
}

/// Whether a listener of ours returns more data than fits into a packet. A tunnel in the network (VPN, VXLAN) may pass small
/// packets only.
pub(super) async fn state_of_listener(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> PortState {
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
