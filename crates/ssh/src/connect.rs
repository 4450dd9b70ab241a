//! Connects to a host: TCP or proxy, key exchange, host key, login.

use super::further::Further;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::AsyncReadExt as _;

use crate::timing::part;
use russh::{AlgorithmKind, Preferred, SshId, client};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::algorithms::{HOST_KEY, HOST_KEY_ALGORITHMS, preferred};
use super::auth::{Access, log_in};
use super::client::{Client, ClientError, Events};
use super::connection::{Connection, Slots};
use super::dial::{dial, resolve};
use super::distance::Distance;
use super::host_key::{KnownFiles, Verifier};
use super::parked::Parked;
use super::prompt::AuthTimer;
use super::proxy::ProxyCommand;
use super::quick_ack::with_quick_ack;
use super::text::printable;
use super::transport::MonitoredStream;
use super::watch::{Watch, watch_handshake};
use crate::{ErrorKind, Hop, HostKeyFacts, Method, Peer, Proxy, Session, SshError};

/// How often to connect again after the server has closed the connection before the login.
const RETRIES: u32 = 5;

/// How much data the host may send without a confirmation. It allows downloads with 1 Gbit/s at a round trip of 100 ms.
const WINDOW: u32 = 16 << 20;
/// How many bytes from a host behind a jump host are buffered.
const READ_AHEAD: usize = 1 << 20;

/// How the byte stream to a host is opened.
#[derive(Clone, Copy)]
pub(super) struct Approach<'a> {
    /// A session on the jump host.
    pub jump: Option<&'a Session>,
    pub watch: Option<&'a dyn Watch>,
}

/// Opens the byte stream to a host, and closes it again.
pub(super) async fn open_and_close(hop: &Hop, approach: Approach<'_>) -> Result<(), SshError> {
    open(hop, approach, &mut hop.peer()).await.map(drop)
}

/// Connects, and logs in unless `access` is `None`.
pub(super) async fn connect(
    hop: &Hop,
    approach: Approach<'_>,
    access: Option<&Access<'_>>,
    files: &KnownFiles,
) -> Result<Session, SshError> {
    let mut attempts = Attempts::default();
    loop {
        // Boxed, because this future is large and deeply nested.
        match Box::pin(connect_once(hop, approach, access, files, &attempts.rejected)).await {
            Ok(connection) => return Ok(Session(Arc::new(connection))),
            Err(error) => attempts.next(error, &hop.host_keys.pinned).await?,
        }
    }
}

/// The failed attempts to connect to a host.
#[derive(Default)]
struct Attempts {
    retries: u32,
    /// Host keys that are not pinned. A host presents one key per connection, and the pinned one may have another type.
    rejected: Vec<HostKeyFacts>,
}

impl Attempts {
    /// Waits until the next attempt.
    ///
    /// # Errors
    /// Another attempt would not help.
    async fn next(&mut self, SshError { peer, kind }: SshError, pins: &[String]) -> Result<(), SshError> {
        let kind = match kind {
            ErrorKind::ClosedEarly(_) if self.retries < RETRIES => {
                // The jitter spreads the attempts of hosts that failed together.
                let jitter = rand::random_range(0.5..1.5);
                tokio::time::sleep(Duration::from_millis(150 << self.retries).mul_f64(jitter)).await;
                self.retries += 1;
                return Ok(());
            }
            ErrorKind::HostKeyNotPinned { presented, pinned } => {
                let is_known = |key: &HostKeyFacts| self.rejected.iter().any(|other| other.algorithm == key.algorithm);
                let is_repeated = presented.iter().any(is_known);
                self.rejected.extend(presented);
                if !is_repeated {
                    return Ok(());
                }
                // The host ignores the requested types.
                ErrorKind::HostKeyNotPinned { presented: self.rejected.clone(), pinned }
            }
            ErrorKind::NoCommonAlgorithm { kind: HOST_KEY, .. }
            | ErrorKind::NoAlgorithmAllowed { keyword: HOST_KEY_ALGORITHMS, .. }
                if !self.rejected.is_empty() =>
            {
                ErrorKind::HostKeyNotPinned { presented: self.rejected.clone(), pinned: pins.to_vec() }
            }
            kind => kind,
        };
        Err(kind.on(&peer))
    }
}

async fn connect_once(
    hop: &Hop,
    approach: Approach<'_>,
    access: Option<&Access<'_>>,
    files: &KnownFiles,
    rejected: &[HostKeyFacts],
) -> Result<Connection, SshError> {
    let mut connection = handshake(hop, approach, files, rejected, access.is_none()).await?;
    let Some(access) = access else { return Ok(connection) };
    let changed_key = connection.events.changed_key();
    let mut login = hop.login.clone();
    if changed_key.is_some() {
        // As in OpenSSH, a host with a changed key gets no password.
        login.methods.retain(|method| *method == Method::PublicKey);
    }
    let timer = AuthTimer::new(hop.connect_timeout);
    let result = part("log-in", async {
        tokio::select! {
            result = log_in(&mut connection.handle, &hop.user, &login, access, &timer) => Some(result),
            () = timer.expired() => None,
        }
    });
    let error = match result.await {
        Some(Ok(())) => return Ok(connection),
        Some(Err(error)) => error,
        None => {
            let (user, after) = (hop.user.clone(), hop.connect_timeout);
            return Err(connection.error(ErrorKind::AuthTimeout { user, after }));
        }
    };
    let mut failure = error.failure;
    let remark = connection.events.remark();
    // If the server closes the connection at the first key without a message, the key is not the reason. It may also
    // have closed it while the user was asked. After a password there is no retry, because that can lock the account.
    let is_early = failure.tried.len() <= 1 && !failure.tried.iter().any(|attempt| attempt.credential.is_password());
    if error.disconnected && remark.is_none() && (is_early || timer.had_long_pause()) {
        return Err(connection.error(ErrorKind::ClosedEarly(None)));
    }
    failure.remark = remark.or(failure.remark);
    Err(connection.error(match changed_key {
        Some(key) => ErrorKind::HostKeyDistrusted(key),
        None => ErrorKind::AuthFailed(Box::new(failure)),
    }))
}

/// Connects, exchanges keys and verifies the host key. The connection is not authenticated.
async fn handshake(
    hop: &Hop,
    approach: Approach<'_>,
    files: &KnownFiles,
    rejected: &[HostKeyFacts],
    probing: bool,
) -> Result<Connection, SshError> {
    let limit = hop.connect_timeout;
    let mut peer = hop.peer();
    let verifier = Verifier::new(&hop.host_keys, files, probing).map_err(|kind| kind.on(&peer))?;
    let preferred = preferred(&hop.algorithms, &verifier.expected(), rejected).map_err(|kind| kind.on(&peer))?;
    let (stream, distance, proxy) = open(hop, approach, &mut peer).await?;
    let (stream, monitor) = MonitoredStream::new(stream, hop.keepalive * (hop.keepalive_max + 1));
    let events = Arc::<Events>::default();
    let client = Client { peer: peer.clone(), verifier, events: Arc::clone(&events) };
    let exchange = timeout(limit, client::connect_stream(Arc::new(config(hop, preferred)), stream, client));
    let kind = match part("key exchange", exchange).await {
        Ok(Ok(handle)) => {
            let (user, bandwidth, slots) = (hop.user.clone(), OnceLock::new(), Slots::default());
            return Ok(Connection {
                peer,
                user,
                handle,
                limit,
                events,
                monitor,
                bandwidth,
                slots,
                distance,
                may_be_slow_to_answer: hop.is_timeout_configured || matches!(hop.proxy, Proxy::Command(_)),
                parked: Parked::default(),
                further: Further::default(),
                _proxy: proxy,
            });
        }
        Ok(Err(ClientError::HostKey(error))) => return Err(*error),
        Ok(Err(ClientError::Russh(error))) => {
            handshake_error(error, events.disconnect_message().or_else(|| monitor.first_line()))
        }
        Err(_) if monitor.speaks_ssh() => ErrorKind::KexTimeout(limit),
        Err(_) => ErrorKind::BannerTimeout(limit),
    };
    match (kind, proxy) {
        (ErrorKind::ClosedEarly(None), Some(proxy)) => {
            let why = proxy.last_line().await.unwrap_or_else(|| "it ended without an error message".to_owned());
            Err(ErrorKind::ProxyCommand(why).on(&Peer { via: None, ..peer }))
        }
        (kind, _) => Err(kind.on(&peer)),
    }
}

/// A byte stream to sshd: TCP, a tunnel from the jump host, or a command.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

async fn open(
    hop: &Hop,
    approach: Approach<'_>,
    peer: &mut Peer,
) -> Result<(Box<dyn Stream>, Distance, Option<ProxyCommand>), SshError> {
    match (&hop.proxy, approach.jump) {
        (Proxy::Command(command), _) => match ProxyCommand::start(command) {
            Ok((stream, proxy)) => Ok((Box::new(stream), Distance::default(), Some(proxy))),
            Err(error) => Err(ErrorKind::ProxyCommand(error.to_string()).on(&Peer { via: None, ..peer.clone() })),
        },
        (_, Some(jump)) => {
            let opening = async {
                let opened = jump.tunnel(&hop.host, hop.port).await;
                opened.map_err(|error| ErrorKind::JumpHost(Arc::new(error)).on(peer))
            };
            let tunnel = watch_handshake(approach.watch, hop, peer, opening).await?;
            Ok((Box::new(read_ahead(tunnel)), Distance::new(jump.is_far()), None))
        }
        (_, None) => {
            let addresses = resolve(peer, hop.tcp_limit()).await?;
            let dialing = dial(peer, &addresses, hop.tcp_limit());
            let (stream, distance) = watch_handshake(approach.watch, hop, &hop.peer(), dialing).await?;
            Ok((Box::new(with_quick_ack(stream)), distance, None))
        }
    }
}

/// russh reads nothing while it waits to write. A hundred unread packets of the host would then block the connection to the jump
/// host, and with it the permission to write.
fn read_ahead(tunnel: crate::Tunnel) -> impl Stream {
    let (mut incoming, outgoing) = tokio::io::split(tunnel);
    let (reader, buffer) = tokio::io::duplex(READ_AHEAD);
    tokio::spawn(async move {
        let (mut dropped, mut buffer) = tokio::io::split(buffer);
        tokio::select! {
            _ = tokio::io::copy(&mut incoming, &mut buffer) => {}
            _ = dropped.read_u8() => {}
        }
    });
    tokio::io::join(reader, outgoing)
}

fn config(hop: &Hop, preferred: Preferred) -> client::Config {
    let mut config = client::Config::default();
    config.client_id = SshId::Standard(Cow::Borrowed(concat!("SSH-2.0-etcdha_", env!("CARGO_PKG_VERSION"))));
    config.window_size = WINDOW;
    config.keepalive_interval = Some(hop.keepalive);
    config.keepalive_max = hop.keepalive_max as usize;
    config.nodelay = true;
    config.preferred = preferred;
    config
}

/// `said` is what the host sent before it closed the connection.
fn handshake_error(error: russh::Error, said: Option<String>) -> ErrorKind {
    match error {
        russh::Error::Version => ErrorKind::NotSsh(said),
        russh::Error::NoCommonAlgo { kind, ours, theirs } => ErrorKind::NoCommonAlgorithm {
            kind: match kind {
                AlgorithmKind::Kex => "key exchange",
                AlgorithmKind::Key => HOST_KEY,
                AlgorithmKind::Cipher => "cipher",
                AlgorithmKind::Compression => "compression",
                AlgorithmKind::Mac => "MAC",
            },
            ours: ours.join(", "),
            theirs: printable(&theirs.join(", ")),
        },
        russh::Error::Disconnect | russh::Error::HUP | russh::Error::IO(_) => ErrorKind::ClosedEarly(said),
        error => ErrorKind::Handshake(Box::new(error)),
    }
}
