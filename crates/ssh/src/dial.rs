//! TCP connections to a host with several addresses (Happy Eyeballs, RFC 8305).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::timing::part;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::distance::Distance;
use crate::{ErrorKind, Peer, SshError};

/// The time between the attempts with two addresses (RFC 8305, 5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Returns the addresses of `peer`, in the order in which to try them.
pub(super) async fn resolve(peer: &Peer, limit: Duration) -> Result<Vec<SocketAddr>, SshError> {
    let lookup = part("name resolution", timeout(limit, tokio::net::lookup_host((&*peer.host, peer.port)))).await;
    match lookup.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(addresses) => Ok(interleave(addresses.collect())),
        Err(source) => Err(ErrorKind::Resolve(source).on(peer)),
    }
}

/// Connects to the first of the addresses that answers, and stores it in `peer`.
///
/// # Errors
/// The most informative error of all addresses.
pub(super) async fn dial(
    peer: &mut Peer,
    addresses: &[SocketAddr],
    limit: Duration,
) -> Result<(TcpStream, Distance), SshError> {
    let connected = part("TCP", connect_any(addresses, limit)).await;
    let (stream, distance) = connected.map_err(|(address, kind)| kind.on(&Peer { address, ..peer.clone() }))?;
    peer.address = stream.peer_addr().ok().map(|address| address.ip());
    // With Nagle's algorithm, the delayed acknowledgements of the host add 40 ms to every command.
    stream.set_nodelay(true).map_err(|source| ErrorKind::Connect(source).on(peer))?;
    Ok((stream, distance))
}

/// Alternates between IPv6 and IPv4 (RFC 8305, 4), so that a broken family costs one delay in total. Keeps the order of
/// the resolver within a family.
fn interleave(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let first_is_v6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) = addresses.into_iter().partition(|address| address.is_ipv6() == first_is_v6);
    let mut second = second.into_iter();
    let mut mixed = Vec::new();
    for address in first {
        mixed.push(address);
        mixed.extend(second.next());
    }
    mixed.extend(second);
    mixed
}

/// # Errors
/// The most informative error, and the address that it is about.
async fn connect_any(
    addresses: &[SocketAddr],
    limit: Duration,
) -> Result<(TcpStream, Distance), (Option<IpAddr>, ErrorKind)> {
    let mut addresses = addresses.iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = (None, ErrorKind::Resolve(io::ErrorKind::NotFound.into()));
    loop {
        let next = addresses.next();
        attempts.extend(next.map(|address| connect(*address, limit)));
        let ended = tokio::select! {
            ended = attempts.next() => ended,
            () = sleep(ATTEMPT_DELAY), if next.is_some() => continue,
        };
        match ended {
            Some(Ok(connected)) => return Ok(connected),
            Some(Err((address, kind))) => {
                if rank(&kind) > rank(&failure.1) {
                    failure = (Some(address), kind);
                }
            }
            None => return Err(failure),
        }
    }
}

async fn connect(address: SocketAddr, limit: Duration) -> Result<(TcpStream, Distance), (IpAddr, ErrorKind)> {
    let kind = match timeout(limit, Distance::connect(address)).await {
        Ok(Ok(connected)) => return Ok(connected),
        Ok(Err(source)) => match source.kind() {
            io::ErrorKind::ConnectionRefused => ErrorKind::Refused,
            io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => ErrorKind::NoRoute(source),
            io::ErrorKind::TimedOut => ErrorKind::TcpTimeout(limit),
            _ => ErrorKind::Connect(source),
        },
        Err(_) => ErrorKind::TcpTimeout(limit),
    };
    Err((address.ip(), kind))
}

/// How informative an error is. A refusal shows that the host is up.
fn rank(kind: &ErrorKind) -> u8 {
    match kind {
        ErrorKind::Refused => 4,
        ErrorKind::TcpTimeout(_) => 3,
        ErrorKind::NoRoute(_) => 2,
        ErrorKind::Connect(_) => 1,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;

    use super::{ErrorKind, Peer, connect_any, interleave, resolve};

    #[tokio::test]
    async fn connect_any_uses_the_address_that_answers() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let good = listener.local_addr().unwrap();
        // Nothing listens on this address any more.
        let bad = TcpListener::bind("127.0.0.2:0").await.unwrap().local_addr().unwrap();
        for addresses in [vec![good], vec![bad, good], vec![good, bad]] {
            let (stream, _) = connect_any(&addresses, Duration::from_secs(5)).await.unwrap();
            assert_eq!(stream.peer_addr().unwrap(), good);
        }
        let (address, kind) = connect_any(&[bad], Duration::from_secs(5)).await.unwrap_err();
        assert!(matches!(kind, ErrorKind::Refused) && address == Some(bad.ip()), "{address:?} {kind:?}");
    }

    #[test]
    fn interleave_alternates_between_the_families() {
        for (resolved, expected) in [
            ("", ""),
            ("::1 ::2 ::3 1.1.1.1", "::1 1.1.1.1 ::2 ::3"),
            ("1.1.1.1 1.1.1.2 ::1", "1.1.1.1 ::1 1.1.1.2"),
            ("1.1.1.1 ::1 ::2 ::3", "1.1.1.1 ::1 ::2 ::3"),
            ("::1", "::1"),
        ] {
            let parse = |text: &str| -> Vec<std::net::SocketAddr> {
                text.split_whitespace().map(|ip| (ip.parse::<std::net::IpAddr>().unwrap(), 22).into()).collect()
            };
            assert_eq!(interleave(parse(resolved)), parse(expected), "{resolved}");
        }
    }

    #[tokio::test]
    async fn connect_any_does_not_wait_for_a_dead_address() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.3:0".parse().unwrap()).unwrap();
        let silent = socket.listen(1).unwrap();
        let dead = silent.local_addr().unwrap();
        // With a full queue, the socket does not answer.
        let mut queued = Vec::new();
        while let Ok(stream) =
            tokio::time::timeout(Duration::from_millis(200), tokio::net::TcpStream::connect(dead)).await
        {
            queued.push(stream.unwrap());
        }
        let good = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [dead, good.local_addr().unwrap()];
        let start = std::time::Instant::now();
        let (stream, _) = connect_any(&addresses, Duration::from_secs(10)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
        let elapsed = start.elapsed();
        assert!(elapsed >= super::ATTEMPT_DELAY && elapsed < Duration::from_secs(3), "{elapsed:?}");
    }

    #[tokio::test]
    async fn resolve_reports_names_without_an_address() {
        let error = resolve(&Peer::new(&"x".repeat(300), 22), Duration::from_secs(5)).await.unwrap_err();
        assert!(matches!(error.kind, ErrorKind::Resolve(_)), "{error:?}");
    }
}
