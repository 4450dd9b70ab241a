//! Fetches the SSH keys of hosts and jump hosts, and adds them to the known hosts.

use futures::StreamExt as _;
use model::inventory::Host;
use ssh::{Connector, Credentials, Hop, HostKeyStatus, PresentedKey, Proxy, Route, SshError};

/// The maximum number of simultaneous connections.
pub(super) const MAX_CONNECTIONS: usize = 64;

/// A host or jump host whose key is needed.
pub struct Machine {
    /// The name in the inventory, or a jump host's name in the SSH configuration.
    pub name: String,
    pub jump: bool,
    /// The number of jump hosts before it.
    pub round: usize,
    hop: Hop,
}

pub struct HostKeys {
    connector: Connector,
}

impl HostKeys {
    /// The credentials are for jump hosts.
    #[must_use]
    pub fn new(credentials: Credentials) -> Self {
        Self { connector: Connector::new(credentials) }
    }

    /// All machines without duplicates, and the hosts whose SSH configuration is invalid.
    pub async fn machines(&self, hosts: &[Host]) -> (Vec<Machine>, Vec<(String, SshError)>) {
        let routes = futures::future::join_all(hosts.iter().map(|host| self.connector.route(&host.ssh))).await;
        let (mut machines, mut lost): (Vec<Machine>, Vec<(String, SshError)>) = (Vec::new(), Vec::new());
        let mut jumps = Vec::new();
        for (host, route) in hosts.iter().zip(routes) {
            match route {
                Ok(route) => {
                    let mut round = 0;
                    let mut before = &route.hop.proxy;
                    while let Proxy::Jump(jump) = before {
                        jumps.push((**jump).clone());
                        round += 1;
                        before = &jump.proxy;
                    }
                    machines.push(Machine { name: host.name.clone(), jump: false, round, hop: route.hop });
                }
                Err(error) => lost.push((host.name.clone(), error)),
            }
        }
        for hop in jumps {
            // Hosts can share a jump host, which can also be in the inventory.
            let same = |other: &Hop| {
                let keys = (&hop.host_keys, &other.host_keys);
                keys.0.names.first() == keys.1.names.first()
                    && keys.0.files == keys.1.files
                    && keys.0.pinned == keys.1.pinned
                    && hop.proxy == other.proxy
            };
            if !machines.iter().any(|machine| same(&machine.hop)) {
                machines.push(Machine { name: hop.name.clone(), jump: true, round: depth(&hop), hop });
            }
        }
        (machines, lost)
    }

    /// The key that each machine presents.
    pub async fn fetch(&self, machines: &[&Machine]) -> Vec<Result<PresentedKey, SshError>> {
        let keys = machines.iter().map(|machine| self.connector.host_key(&machine.hop));
        futures::stream::iter(keys).buffered(MAX_CONNECTIONS).collect().await
    }

    /// Adds a key to the known hosts.
    pub fn trust(&self, machine: &Machine, key: &PresentedKey) -> Result<HostKeyStatus, SshError> {
        self.connector.trust(&machine.hop, key)
    }
}

/// The number of jump hosts before it.
fn depth(hop: &Hop) -> usize {
    match &hop.proxy {
        Proxy::Jump(jump) => 1 + depth(jump),
        Proxy::None | Proxy::Command(_) => 0,
    }
}

/// The SSH settings for a host and its jump hosts. Connects to none of them.
pub async fn route(host: &Host) -> Result<Route, SshError> {
    Connector::default().route(&host.ssh).await
}
