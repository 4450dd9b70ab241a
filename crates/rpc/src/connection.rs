//! The connection to a member.

use super::error::{call_error, transport_error};
use common::boxed;
use etcd::api::{CallError, Login, MemberAddress};
use etcd_client::{Client, ConnectOptions};
use futures::TryFutureExt as _;
use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use ssh::Session;
use ssh::timing::round_trip;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity, Uri};
use tower::BoxError;
use zeroize::Zeroizing;

/// The interval of pings during a call. sshd may close a silent tunnel (ChannelTimeout), and etcd allows a ping every 5 s.
const PING: Duration = Duration::from_secs(30);
/// Longer than the limit of any call.
const PING_LIMIT: Duration = Duration::from_secs(24 * 3600);

/// The certificates of a client, in PEM format, and its password. Each text is empty if the members do not ask for it.
#[derive(Default)]
pub struct Access {
    /// The CA certificates that the client trusts.
    pub ca: String,
    pub certificate: String,
    pub key: Zeroizing<String>,
    pub login: Option<Login>,
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Opens another connection to the same port.
pub(super) type Opener = Arc<dyn Fn() -> BoxFuture<'static, Result<Box<dyn Stream>, BoxError>> + Send + Sync>;

#[derive(Clone)]
pub struct MemberClient {
    pub(super) name: Arc<str>,
    pub(super) client: Client,
    /// The connection of `client`, for requests that are not RPCs.
    pub(super) channel: Channel,
    /// For such requests to a port without TLS. It takes every HTTP/2 request for an RPC.
    pub(super) plain: Option<Opener>,
    /// The time limit of a call.
    pub(super) limit: Duration,
    /// Cancelled when a stream is dropped, which hyper does as soon as either side closes the connection.
    closed: CancellationToken,
    pub(super) login: Option<Login>,
    /// The member's answer to a wrong password, which is not tried again.
    pub(super) wrong_password: Arc<OnceLock<CallError>>,
    /// Whether the last login got no answer, as during an election.
    pub(super) login_is_due: Arc<AtomicBool>,
}

impl MemberClient {
    /// Connects to a member through an SSH session with its host.
    ///
    /// # Errors
    /// SSH, TCP or TLS failed.
    #[boxed]
    pub async fn through(
        session: &Session,
        member: &MemberAddress,
        access: &Access,
        limit: Duration,
    ) -> Result<Self, CallError> {
        let (session, address, port) = (session.clone(), member.address.clone(), member.port);
        let open: Opener = Arc::new(move || {
            let (session, address) = (session.clone(), address.clone());
            Box::pin(async move { Ok(Box::new(session.reach(&address, port).await?) as Box<dyn Stream>) })
        });
        Self::connect(member, access, limit, open).await
    }

    /// Connects to a member directly.
    ///
    /// # Errors
    /// TCP or TLS failed.
    #[boxed]
    pub async fn direct(member: &MemberAddress, access: &Access, limit: Duration) -> Result<Self, CallError> {
        let (address, port) = (member.address.clone(), member.port);
        let open: Opener = Arc::new(move || {
            let address = address.clone();
            Box::pin(async move {
                let stream = TcpStream::connect((address, port)).await?;
                stream.set_nodelay(true)?;
                Ok(Box::new(stream) as Box<dyn Stream>)
            })
        });
        Self::connect(member, access, limit, open).await
    }

    /// Connects over the stream that `open` returns. The channel calls `open` again when it reconnects.
    async fn connect(
        member: &MemberAddress,
        access: &Access,
        limit: Duration,
        open: Opener,
    ) -> Result<Self, CallError> {
        let closed = CancellationToken::new();
        let (again, on_drop) = (open.clone(), closed.clone());
        let connector = tower::service_fn(move |_: Uri| {
            let on_drop = on_drop.clone();
            again().map_ok(|stream| {
                // The closure only ties the guard to the life of the stream.
                let guard = on_drop.drop_guard();
                TokioIo::new(InspectReader::new(stream, move |_| _ = &guard))
            })
        });
        let endpoint = endpoint(member, access).map_err(|error| transport_error(&error))?;
        let connecting = within(limit, "connect", async {
            endpoint.connect_with_connector(connector).await.map_err(|error| transport_error(&error))
        });
        let channel = round_trip(&member.name, "connect to its member").of(connecting).await?;
        // etcd's tokens expire after five minutes.
        let options = ConnectOptions::new().with_auto_token_refresh(true);
        let client = Client::from_channel(etcd_client::Channel::Tonic(channel.clone()), Some(options)).await;
        let client = client.map_err(|error| call_error("connect", &error))?;
        let plain = member.server_name.is_none().then_some(open);
        let (login, wrong_password, login_is_due) = (access.login.clone(), Arc::default(), Arc::default());
        let client = Self {
            name: member.name.as_str().into(),
            client,
            channel,
            plain,
            limit,
            closed,
            login,
            wrong_password,
            login_is_due,
        };
        client.log_in().await;
        Ok(client)
    }

    /// Logs in, and returns whether that worked. A learner and a member without a quorum let nobody log in. Without a login, the
    /// certificate may still be that of a user.
    pub(super) async fn log_in(&self) -> bool {
        const CALL: &str = "log in";
        let Some(Login { user, password }) = self.login.as_ref().filter(|_| self.wrong_password.get().is_none()) else {
            return false;
        };
        // All clones share the token.
        let mut client = self.client.clone();
        let done =
            client.update_user(Some((user.clone(), password.to_string()))).map_err(|error| call_error(CALL, &error));
        let done = within(self.limit, CALL, done).await;
        let is_unanswered = |error: &CallError| matches!(error, CallError::Timeout { .. }) || error.is_temporary();
        self.login_is_due.store(done.as_ref().is_err_and(is_unanswered), Ordering::Relaxed);
        match done {
            Err(error) if error.is_wrong_password() => _ = self.wrong_password.set(error),
            done => return done.is_ok(),
        }
        false
    }

    /// Waits until the connection is closed. The next call opens a new one first.
    pub async fn closed(&self) {
        self.closed.cancelled().await;
    }

    /// Makes a call within the time limit, and records how long it takes.
    pub(super) async fn call<T>(
        &self,
        call: &'static str,
        future: impl Future<Output = Result<T, etcd_client::Error>>,
    ) -> Result<T, CallError> {
        let cause =
            |error: CallError| self.wrong_password.get().filter(|_| error.is_denied()).cloned().unwrap_or(error);
        let answer = within(self.limit, call, async { future.await.map_err(|error| cause(call_error(call, &error))) });
        round_trip(&self.name, call).of(answer).await
    }
}

/// The result of `future`, or [`CallError::Timeout`] after `limit`.
pub(super) async fn within<T>(
    limit: Duration,
    call: &'static str,
    future: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    tokio::time::timeout(limit, future).await.unwrap_or(Err(CallError::Timeout { call, limit }))
}

/// The endpoint has no time limits of its own, so that a timeout always names the call.
fn endpoint(member: &MemberAddress, access: &Access) -> Result<Endpoint, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(member.url())?.http2_keep_alive_interval(PING).keep_alive_timeout(PING_LIMIT);
    let Some(name) = &member.server_name else { return Ok(endpoint) };
    let mut tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(&access.ca)).domain_name(name);
    if !access.certificate.is_empty() {
        tls = tls.identity(Identity::from_pem(&access.certificate, access.key.as_bytes()));
    }
    endpoint.tls_config(tls)
}
