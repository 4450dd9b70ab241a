//! The connection to a member.

use super::error::{CallError, call_error, transport_error};
use super::stream::NotifyOnDrop;
use common::timing::round_trip;
use etcd_client::Client;
use hyper_util::rt::TokioIo;
use ssh::Session;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity, Uri};
use zeroize::Zeroizing;

/// A loopback address at which no client looks for a member. The member's certificate for 127.0.0.1 counts there.
pub const FENCE_ADDRESS: &str = "127.0.0.238";

/// The client port of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAddress {
    /// The member's name, for messages.
    pub name: String,
    /// An IP address or a DNS name. The member's certificate has to contain it.
    pub address: String,
    pub port: u16,
}

impl MemberAddress {
    #[must_use]
    pub fn url(&self) -> String {
        format!("https://{}:{}", url_host(&self.address), self.port)
    }
}

/// `address` as the host of a URL: IPv6 addresses in brackets.
#[must_use]
pub fn url_host(address: &str) -> String {
    if address.contains(':') { format!("[{address}]") } else { address.to_owned() }
}

/// The certificates of a client, in PEM format.
pub struct Access {
    /// The CA certificates that the client trusts.
    pub ca: String,
    pub certificate: String,
    pub key: Zeroizing<String>,
}

#[derive(Clone)]
pub struct MemberClient {
    pub(super) name: Arc<str>,
    pub(super) client: Client,
    /// The connection of `client`, for requests that are not RPCs.
    pub(super) channel: Channel,
    /// The time limit of a call.
    pub(super) limit: Duration,
    closed: watch::Receiver<bool>,
}

impl MemberClient {
    /// Connects to a member through an SSH session with its host.
    ///
    /// # Errors
    /// SSH, TCP or TLS failed.
    pub async fn through(
        session: &Session,
        member: &MemberAddress,
        access: &Access,
        limit: Duration,
    ) -> Result<Self, CallError> {
        let (session, address, port) = (session.clone(), member.address.clone(), member.port);
        let open = move || {
            let (session, address) = (session.clone(), address.clone());
            async move { session.reach(&address, port).await }
        };
        Self::connect(member, access, limit, open).await
    }

    /// Connects to a member directly.
    ///
    /// # Errors
    /// TCP or TLS failed.
    pub async fn direct(member: &MemberAddress, access: &Access, limit: Duration) -> Result<Self, CallError> {
        let (address, port) = (member.address.clone(), member.port);
        let open = move || {
            let address = address.clone();
            async move {
                let stream = TcpStream::connect((address, port)).await?;
                stream.set_nodelay(true)?;
                Ok::<_, io::Error>(stream)
            }
        };
        Self::connect(member, access, limit, open).await
    }

    /// Connects over the stream that `open` returns. The channel calls `open` again when it reconnects.
    async fn connect<S, E, F>(
        member: &MemberAddress,
        access: &Access,
        limit: Duration,
        open: impl Fn() -> F + Send + 'static,
    ) -> Result<Self, CallError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
        E: std::error::Error + Send + Sync + 'static,
        F: Future<Output = Result<S, E>> + Send + 'static,
    {
        let (sender, closed) = watch::channel(false);
        let connector = tower::service_fn(move |_: Uri| {
            let (opening, sender) = (open(), sender.clone());
            async move { Ok::<_, E>(TokioIo::new(NotifyOnDrop::new(opening.await?, sender))) }
        });
        let endpoint = endpoint(member, access).map_err(|error| transport_error(&error))?;
        let connecting = within(limit, "connect", async {
            endpoint.connect_with_connector(connector).await.map_err(|error| transport_error(&error))
        });
        let channel = round_trip(&member.name, "connect to its member").of(connecting).await?;
        let client = Client::from_channel(etcd_client::Channel::Tonic(channel.clone()), None).await;
        let client = client.map_err(|error| call_error("connect", &error))?;
        Ok(Self { name: member.name.as_str().into(), client, channel, limit, closed })
    }

    /// Waits until the connection is closed. The next call opens a new one first.
    pub async fn closed(&self) {
        // An error means that the sender was dropped, and with it the connection.
        let _ = self.closed.clone().wait_for(|closed| *closed).await;
    }

    /// Makes a call within the time limit, and records how long it takes.
    pub(super) async fn call<T>(
        &self,
        call: &'static str,
        future: impl Future<Output = Result<T, etcd_client::Error>>,
    ) -> Result<T, CallError> {
        let answer = within(self.limit, call, async { future.await.map_err(|error| call_error(call, &error)) });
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
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(&access.ca))
        .identity(Identity::from_pem(&access.certificate, access.key.as_bytes()))
        .domain_name(if member.address == FENCE_ADDRESS { "127.0.0.1" } else { &member.address });
    Endpoint::from_shared(member.url())?.tls_config(tls)
}
