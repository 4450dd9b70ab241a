//! Forwards local connections to the members through SSH.

use crate::Hosts;
use common::error;
use model::desired::addresses::LOOPBACK;
use model::inventory::Host;
use ssh::{Connector, ErrorKind, Session, SshError};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

/// The pause after an incoming connection failed, for example because no file descriptor was free.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

type Tell = dyn Fn(&str, Option<&str>) + Send + Sync;

/// Forwards connections to one member.
pub struct Forward {
    host: Host,
    /// Where the member serves, if it did not answer where the inventory says.
    running: OnceLock<Host>,
    connector: Connector,
    tell: Arc<Tell>,
    /// The SSH connection, once there is one.
    session: Mutex<Option<Session>>,
    /// The last error, while the member cannot be reached.
    problem: std::sync::Mutex<Option<String>>,
}

impl Forward {
    /// One for each host, in the inventory's order. `tell` gets the host and the problem when a member cannot be reached, and
    /// no problem when it is reached again.
    pub fn to_all(hosts: &Hosts, tell: impl Fn(&str, Option<&str>) + Send + Sync + 'static) -> Vec<Arc<Self>> {
        let tell: Arc<Tell> = Arc::new(tell);
        let forward = |host: &Host| {
            let (host, connector, tell) = (host.clone(), hosts.fleet.options.connector.clone(), tell.clone());
            Arc::new(Self {
                host,
                running: OnceLock::new(),
                connector,
                tell,
                session: Mutex::default(),
                problem: std::sync::Mutex::default(),
            })
        };
        hosts.inventory().hosts.iter().map(forward).collect()
    }

    /// Connects to the member now, and returns why that failed.
    pub async fn check(&self, hosts: &Hosts) -> Option<String> {
        if self.tunnel().await.is_none() && self.session.lock().await.is_some() {
            let _ = self.running.set(hosts.fleet.clients.observe_endpoints(&self.host).await);
            drop(self.tunnel().await);
        }
        self.problem.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone()
    }

    /// Accepts connections until the future is dropped.
    pub async fn accept(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((local, _)) => drop(connections.spawn(self.clone().forward(local))),
                    // Such errors pass: a client has given up, or there are too many open files.
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                },
                // Free the memory of connections that ended.
                Some(_) = connections.join_next() => {}
            }
        }
    }

    async fn forward(self: Arc<Self>, mut local: TcpStream) {
        let _ = local.set_nodelay(true);
        if let Some(mut tunnel) = self.tunnel().await {
            // The tool and the member report connection errors themselves.
            let _ = copy_bidirectional(&mut local, &mut tunnel).await;
        }
    }

    /// Connects to the member. Reports when that fails or works again, but not the same problem twice.
    async fn tunnel(&self) -> Option<ssh::Tunnel> {
        let (tunnel, problem) = match self.open().await {
            Ok(tunnel) => (Some(tunnel), None),
            Err(error) => (None, Some(error::line(&error))),
        };
        let mut last = self.problem.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if *last != problem {
            (self.tell)(&self.host.name, problem.as_deref());
            *last = problem;
        }
        tunnel
    }

    async fn open(&self) -> Result<ssh::Tunnel, SshError> {
        let host = self.running.get().unwrap_or(&self.host);
        let address = if host.is_private() { LOOPBACK } else { &host.address };
        match self.session().await?.reach(address, host.client_port).await {
            // The connection can break without notice. A second attempt makes a new one.
            Err(SshError { kind: ErrorKind::ConnectionLost(_), .. }) => {
                self.session().await?.reach(address, host.client_port).await
            }
            opened => opened,
        }
    }

    async fn session(&self) -> Result<Session, SshError> {
        let mut slot = self.session.lock().await;
        if let Some(session) = slot.as_ref().filter(|session| !session.is_closed()) {
            return Ok(session.clone());
        }
        let session = self.connector.connect(&self.host.ssh).await?;
        *slot = Some(session.clone());
        Ok(session)
    }
}
