//! Calls to the members, through their hosts' SSH connections or directly.

use super::still_starting::give_up_if_still_starting;
use crate::fleet::{Connections, FactsCache, FleetOptions, MemberCredentials, TaskError};
use crate::host::Connection;
use common::boxed;
use common::error::line;
use etcd::api::{CallError, MemberAddress};
use futures::future::join_all;
use model::cluster::Scope;
use model::desired::addresses::{fence_address, ways_to};
use model::host::OtherHost;
use model::inventory::{Host, Inventory};
use rpc::{Access, MemberClient};
use semver::Version;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// What a run keeps about its calls to one member. It lasts over all passes.
pub(crate) type ClientSlot = Mutex<ClientState>;

#[derive(Default)]
pub(crate) struct ClientState {
    open_client: Option<MemberClient>,
    /// The error of the last attempt to connect, if that ran into its time limit.
    last_timeout: Option<CallError>,
}

/// Connects to the members of a pass, and keeps one connection to each.
pub struct MemberClients {
    scope: Arc<Scope>,
    pub(super) inventory: Arc<Inventory>,
    pub(super) options: FleetOptions,
    pub(super) connections: Arc<Connections>,
    pub(super) facts_cache: Arc<FactsCache>,
    pub(super) credentials: Arc<MemberCredentials>,
    /// By the name of the host.
    slots: BTreeMap<String, Arc<ClientSlot>>,
}

impl MemberClients {
    /// Connects to no member yet. `slots` has an entry for each host name, with any client that the run has opened before.
    pub(crate) fn new(
        scope: &Arc<Scope>,
        options: &FleetOptions,
        connections: &Arc<Connections>,
        facts_cache: &Arc<FactsCache>,
        credentials: &Arc<MemberCredentials>,
        slots: BTreeMap<String, Arc<ClientSlot>>,
    ) -> Self {
        Self {
            scope: scope.clone(),
            inventory: scope.inventory.clone(),
            options: options.clone(),
            connections: connections.clone(),
            facts_cache: facts_cache.clone(),
            credentials: credentials.clone(),
            slots,
        }
    }

    /// Returns a client for the host's member. The first call connects.
    ///
    /// # Errors
    /// The member cannot be reached.
    #[boxed]
    pub async fn get(&self, host: &Host) -> Result<MemberClient, TaskError> {
        let access = self.credentials.get_even_if_invalid().await?;
        let client = self.get_or_connect(host, &access).await;
        client.map_err(|source| TaskError::Member { member: host.name.clone(), source })
    }

    /// Returns the cached client for the host's member, or connects with `access`: through SSH or, with `--direct`, without it.
    pub(super) async fn get_or_connect(&self, host: &Host, access: &Access) -> Result<MemberClient, CallError> {
        let Some(slot) = self.slots.get(&host.name) else {
            return Err(CallError::Ssh(format!("no host `{}`", host.name)));
        };
        let mut state = slot.lock().await;
        if let Some(client) = &state.open_client {
            return Ok(client.clone());
        }
        let ssh = if self.options.direct { None } else { Some(self.open_ssh(host).await?) };
        let connected = tokio::select! {
            biased;
            connected = self.connect_anew(ssh.as_ref(), host, access, self.options.call_limit) => connected,
            timeout = give_up_if_still_starting(&self.options, ssh.as_ref(), host, state.last_timeout.clone()) => Err(timeout),
        };
        state.last_timeout = match &connected {
            Err(timeout @ CallError::Timeout { .. }) => Some(timeout.clone()),
            _ => None,
        };
        let client = match connected {
            Ok(client) => client,
            // A restore may have fenced the member: it then listens on a private address, hidden from clients. If it is not
            // there either, report the error of its usual address.
            Err(error) if self.scope.restore.is_some() => {
                self.connect_to_fenced(host, access).await.map_err(|_| error)?
            }
            Err(error) => return Err(error),
        };
        state.open_client = Some(client.clone());
        Ok(client)
    }

    /// Returns the SSH connection to the host, with a failure as that of a call to a member.
    pub(super) async fn open_ssh(&self, host: &Host) -> Result<Connection, CallError> {
        self.connections.get(host).await.map_err(|error| CallError::Ssh(line(&error)))
    }

    /// Opens a new connection to the host's member: through `ssh`, or else directly. Tries the observed addresses first, and then
    /// those in the inventory, since the member may have been restarted with a new configuration.
    pub(super) async fn connect_anew(
        &self,
        ssh: Option<&Connection>,
        host: &Host,
        access: &Access,
        limit: Duration,
    ) -> Result<MemberClient, CallError> {
        let observed_host = self.facts_cache.with_observed_endpoints(host).await;
        let direct_addresses = merge_addresses(list_direct_addresses(&observed_host), list_direct_addresses(host));
        let tunnel_addresses = merge_addresses(list_tunnel_addresses(&observed_host), list_tunnel_addresses(host));
        // The direct addresses are also the fallback if the SSH server forbids tunnels.
        let connecting = connect(ssh, &direct_addresses, &tunnel_addresses, access, limit);
        if ssh.is_some() {
            return connecting.await;
        }
        self.connections.call_unless_silent(&OtherHost::of(&observed_host), None, connecting).await
    }

    /// Connects through SSH to the private address at which a member listens while a restore hides it from clients.
    async fn connect_to_fenced(&self, host: &Host, access: &Access) -> Result<MemberClient, CallError> {
        let ssh = self.open_ssh(host).await?;
        MemberClient::through(ssh.session(), &fence_address(host), access, self.options.call_limit).await
    }

    /// Opens a connection to the host's member that the run does not share, as another user of etcd.
    pub(crate) async fn connect_as(&self, host: &Host, login: etcd::api::Login) -> Result<MemberClient, TaskError> {
        let access = Access { login: Some(login), ..self.credentials.get_without_login().await? };
        let ssh = self.connections.get(host).await?;
        let client = self.connect_anew(Some(&ssh), host, &access, self.options.call_limit).await;
        client.map_err(|source| TaskError::Member { member: host.name.clone(), source })
    }

    /// Opens a connection to the host's member that the run does not share, for a measurement. `None` if that fails. It uses
    /// an existing SSH connection, but never opens one, since that could change the course of the run.
    #[boxed]
    pub(crate) async fn connect_separately(&self, host: &Host, limit: Duration) -> Option<MemberClient> {
        let access = self.credentials.get_valid().await.ok()?;
        let ssh = if self.options.direct { None } else { Some(self.connections.find_open_connection(host)?) };
        self.connect_anew(ssh.as_ref(), host, &access, limit).await.ok()
    }

    /// Connects to all members so that later calls are faster, and ignores failures. The caller may cancel it at any time.
    pub(crate) async fn connect_in_advance(&self) {
        // Do nothing if etcd needs a login: the password may come from a command that asks the user, which must not be
        // cancelled.
        if self.inventory.auth.is_some() {
            return;
        }
        let Ok(access) = self.credentials.load_from_pki_folder().await else { return };
        join_all(self.inventory.hosts.iter().map(|host| self.get_or_connect(host, &access))).await;
    }

    /// Drops the cached connection to the host's member.
    pub(crate) async fn disconnect(&self, host: &Host) {
        if let Some(slot) = self.slots.get(&host.name) {
            slot.lock().await.open_client = None;
        }
    }

    /// Drops the cached connections to all members.
    pub(crate) async fn disconnect_all(&self) {
        for slot in self.slots.values() {
            slot.lock().await.open_client = None;
        }
    }

    /// Observes the host, and returns `host` with the addresses, ports and TLS mode that its member really has.
    /// A read-only command with `--direct` uses no SSH, and therefore has to trust the inventory.
    pub async fn observe_endpoints(&self, host: &Host) -> Host {
        let is_read_only_command = self.options.run.is_none();
        if self.options.direct && is_read_only_command {
            return host.clone();
        }
        // The first call fills the cache, and the second reads it. If the host cannot be observed, the inventory's values
        // remain.
        self.facts_cache.observe_at_most_once(host, self.options.call_limit).await;
        self.facts_cache.with_observed_endpoints(host).await
    }

    /// Returns the highest revision of the members that answer, or 0 if none does.
    pub async fn ask_highest_revision(&self) -> i64 {
        let revisions = join_all(self.inventory.hosts.iter().map(|host| self.ask_revision(host))).await;
        revisions.into_iter().flatten().max().unwrap_or_default()
    }

    async fn ask_revision(&self, host: &Host) -> Option<i64> {
        let member = self.get(host).await.ok()?;
        member.revision().await.ok()
    }

    /// Returns etcd's cluster version, from the first member that answers.
    pub(crate) async fn ask_cluster_version(&self) -> Option<Version> {
        for host in &self.inventory.hosts {
            let Ok(member) = self.get(host).await else { continue };
            if let Ok(version) = member.cluster_version().await {
                return version.parse().ok();
            }
        }
        None
    }
}

/// Returns the addresses at which another machine can call the host's member, the best one first.
fn list_direct_addresses(host: &Host) -> Vec<MemberAddress> {
    let is_direct = true;
    ways_to(host, is_direct)
}

/// Returns the addresses at which an SSH tunnel to the host reaches its member, the best one first.
fn list_tunnel_addresses(host: &Host) -> Vec<MemberAddress> {
    let is_direct = false;
    ways_to(host, is_direct)
}

/// Appends to `addresses` those of the `fallbacks` that it does not have yet.
fn merge_addresses(mut addresses: Vec<MemberAddress>, fallbacks: Vec<MemberAddress>) -> Vec<MemberAddress> {
    for fallback in fallbacks {
        if !addresses.contains(&fallback) {
            addresses.push(fallback);
        }
    }
    addresses
}

/// Connects to a member: by the ways from `there` if there is an SSH connection to its host, and otherwise by those from `here`.
pub(crate) async fn connect(
    connection: Option<&Connection>,
    here: &[MemberAddress],
    there: &[MemberAddress],
    access: &Access,
    limit: Duration,
) -> Result<MemberClient, CallError> {
    let direct = || first_that_answers(here, |way| MemberClient::direct(way, access, limit));
    let Some(connection) = connection else { return direct().await };
    match first_that_answers(there, |way| MemberClient::through(connection.session(), way, access, limit)).await {
        Err(CallError::Forbidden(why)) => match direct().await {
            Err(CallError::Tcp(_) | CallError::Timeout { .. }) => Err(CallError::Forbidden(why)),
            connected => connected,
        },
        connected => connected,
    }
}

/// Tries one way to a member after the other, and fails with the error of the first. Only a call shows whether the member accepts
/// a client, or speaks the same protocol.
pub async fn first_that_answers<'a, F: Future<Output = Result<MemberClient, CallError>>>(
    ways: &'a [MemberAddress],
    open: impl Fn(&'a MemberAddress) -> F,
) -> Result<MemberClient, CallError> {
    if let [only] = ways {
        return open(only).await;
    }
    let mut first = None;
    for way in ways {
        let attempt = async {
            let client = open(way).await?;
            match client.revision().await {
                Ok(_) | Err(CallError::Refused { .. }) => Ok(client),
                Err(error) => Err(error),
            }
        };
        match attempt.await {
            Err(error @ (CallError::Tcp(_) | CallError::Tls(_) | CallError::Broken { .. })) => {
                _ = first.get_or_insert(error)
            }
            answer => return answer,
        }
    }
    Err(first.unwrap_or_else(|| CallError::Tcp("the member has no port for clients".to_owned())))
}
