//! Silent hosts: those that neither accept nor refuse a connection, as behind a router when their power is off.
//!
//! Each route to a host is waited for once per run. All routes are tried at once, and again in the background until one gets an
//! answer. So a later call fails at once while the host stays silent, and is made as usual when the host is back.

mod attempts;
mod head_start;
mod machine;
pub(super) mod outage;

use self::attempts::{Relays, try_routes_until_answer};
use self::head_start::HeadStart;
use self::machine::{Limit, Machine, Route};
use etcd::api::CallError;
use futures::future::BoxFuture;
use model::cluster::left_out::entry_for;
use model::host::OtherHost;
use model::inventory::{Host, Inventory};
use report::Reporter;
use ssh::{Connector, Hop, Proxy, Session, Target, Watch};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a run waits for the first answer of a host that it can do without. TCP sends three requests in that time.
const SILENCE_LIMIT: Duration = Duration::from_secs(3);

/// What a run has learned about silent hosts. Clones share it.
#[derive(Debug, Clone)]
pub struct Silence {
    connector: Connector,
    /// By address.
    machines: Arc<Mutex<BTreeMap<String, Arc<Machine>>>>,
    /// The addresses of the hosts that the run cannot do without.
    needed_addresses: Arc<Mutex<BTreeSet<String>>>,
    relays: Relays,
    head_start: HeadStart,
    /// Whether a restore has stopped the members, and not begun to open them.
    is_outage: Arc<AtomicBool>,
}

/// A call to a member that needs no SSH connection to the member's own host.
pub(crate) struct RemoteCall<'a> {
    pub target: &'a OtherHost,
    /// The host through which the call goes. `None` is this machine.
    pub relay: Option<&'a Host>,
    /// The call's own time limit.
    pub limit: Duration,
    /// Whether the run may use SSH.
    pub uses_ssh: bool,
}

/// Follows one attempt to connect to a host's sshd.
pub struct SshWatch {
    machine: Arc<Machine>,
    target: Target,
    is_needed: bool,
    head_start: HeadStart,
    reporter: Reporter,
}

impl Silence {
    pub(crate) fn new(connector: Connector) -> Self {
        Self {
            connector,
            machines: Arc::default(),
            needed_addresses: Arc::default(),
            relays: Relays::default(),
            head_start: HeadStart::default(),
            is_outage: Arc::default(),
        }
    }

    /// Gives the hosts with these addresses their full time limits, and all others the short one.
    pub fn set_needed_addresses(&self, addresses: BTreeSet<String>) {
        *lock(&self.needed_addresses) = addresses;
    }

    /// Returns the watch for a connection to the host. If the host does not answer that at once, all other routes are tried, too.
    #[must_use]
    pub fn watch(&self, host: &Host, reporter: &Reporter) -> SshWatch {
        let machine = self.find_or_add_machine(&OtherHost::of(host), || Some(host.ssh.clone()));
        machine.add_route(Route::Ssh(Box::new(host.ssh.clone())));
        let is_needed = self.is_needed(&host.address);
        let head_start = self.head_start.clone();
        SshWatch { machine, target: host.ssh.clone(), is_needed, head_start, reporter: reporter.clone() }
    }

    /// Begins the wait for a host that is expected to be silent, so that it runs beside other work.
    pub fn expect_silence_of(&self, host: &Host) {
        let machine = self.find_or_add_machine(&OtherHost::of(host), || Some(host.ssh.clone()));
        machine.add_first_ssh_route();
        machine.expect_silence();
    }

    /// Leaves it to the keepalive again to notice a host that falls silent.
    pub fn end_outage(&self) {
        self.is_outage.store(false, Ordering::Relaxed);
    }

    /// Whether the run takes a host for gone that is still silent.
    pub(crate) fn has_silent_host(&self) -> bool {
        lock(&self.machines).values().any(|machine| machine.is_taken_for_gone())
    }

    /// Whether the run has taken the host with this address for gone, and the host has answered since.
    #[must_use]
    pub fn has_come_back(&self, address: &str) -> bool {
        lock(&self.machines).get(address).is_some_and(|machine| machine.has_come_back())
    }

    /// Notes that the host has answered, and tries the routes to silent hosts through it from now on.
    pub(super) fn note_session(&self, host: &Host, session: &Session) {
        self.find_or_add_machine(&OtherHost::of(host), || Some(host.ssh.clone())).note_login();
        self.relays.add(&host.name, session);
        self.head_start.note_login();
    }

    /// Forgets the earlier answers of a host whose connection, or attempt to connect, has timed out.
    pub(super) fn note_lost(&self, host: &Host) {
        let mut machines = lock(&self.machines);
        if machines.get(&host.address).is_some_and(|machine| machine.has_answered() && !machine.has_come_back()) {
            machines.remove(&host.address);
        }
    }

    /// Waits for the `answer` to a call, unless its route has been silent for long enough.
    pub(crate) async fn call_unless_silent<T>(
        &self,
        inventory: &Inventory,
        reporter: &Reporter,
        call: RemoteCall<'_>,
        answer: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let machine = self.find_or_add_machine(call.target, || find_ssh_target(inventory, call.target));
        if call.uses_ssh {
            machine.add_first_ssh_route();
        }
        let short_limit = choose_short_limit(machine.ssh.as_ref(), self.is_needed(&call.target.address));
        let limit = short_limit.map_or(call.limit, |short_limit| short_limit.min(call.limit));
        let route = Route::ClientPort { relay: call.relay.map(|relay| relay.name.clone()), port: call.target.port };
        let has_near_relay = call.relay.is_some_and(|relay| self.relays.is_near(&relay.name));
        let limit_of_silence =
            if has_near_relay && short_limit.is_some() { Limit::OfMachine(limit) } else { Limit::OfRoute(limit) };
        let head_start = if short_limit.is_some() { self.head_start.clone() } else { HeadStart::default() };
        let silence = async {
            machine.wait_for_silence(route, limit_of_silence, &head_start, reporter).await;
            // Without attempts in the background, only the call itself can show that the host is back.
            if call.relay.is_some_and(|relay| !self.relays.has(&relay.name)) {
                std::future::pending::<()>().await;
            }
        };
        let result = tokio::select! {
            biased;
            result = answer => result,
            () = silence => Err(CallError::Timeout { call: "connect", limit }),
        };
        if result.is_ok() {
            machine.note_answer();
        }
        result
    }

    fn is_needed(&self, address: &str) -> bool {
        lock(&self.needed_addresses).contains(address)
    }

    /// Returns the machine with the host's address.
    fn find_or_add_machine(&self, host: &OtherHost, find_ssh: impl FnOnce() -> Option<Target>) -> Arc<Machine> {
        let mut machines = lock(&self.machines);
        let machine = machines.entry(host.address.clone()).or_insert_with(|| {
            let machine = Arc::new(Machine::new(host, find_ssh()));
            tokio::spawn(try_routes_until_answer(machine.clone(), self.connector.clone(), self.relays.clone()));
            machine
        });
        machine.add_route(Route::ClientPort { relay: None, port: host.port });
        machine.clone()
    }
}

impl Watch for SshWatch {
    fn wait_for_silence<'a>(&'a self, hop: &'a Hop) -> BoxFuture<'a, Duration> {
        let short_limit = choose_short_limit(Some(&self.target), self.is_needed || hop.is_timeout_configured);
        let mut limit = short_limit.map_or(hop.tcp_limit(), |short_limit| short_limit.min(hop.tcp_limit()));
        let mut head_start = if short_limit.is_some() { self.head_start.clone() } else { HeadStart::default() };
        // A jump host looks a name up as part of the handshake, and its name server may be slow.
        if matches!(hop.proxy, Proxy::Jump(_)) && hop.host.parse::<IpAddr>().is_err() {
            limit = hop.connect_timeout;
            head_start = HeadStart::default();
        }
        Box::pin(async move {
            let route = Route::Ssh(Box::new(self.target.clone()));
            self.machine.wait_for_silence(route, Limit::OfRoute(limit), &head_start, &self.reporter).await;
            limit
        })
    }

    fn note_answer(&self) {
        self.machine.note_answer();
    }
}

/// Returns how long a host may be silent, if that is less than the limit of a call. `ssh` has the host's settings.
fn choose_short_limit(ssh: Option<&Target>, is_needed: bool) -> Option<Duration> {
    let limit_of_command = ssh.and_then(|ssh| ssh.tcp_timeout);
    let has_own_limit = ssh.is_some_and(|ssh| ssh.connect_timeout.is_some());
    if is_needed || has_own_limit {
        return limit_of_command;
    }
    Some(limit_of_command.unwrap_or(SILENCE_LIMIT).min(SILENCE_LIMIT))
}

/// Returns the SSH settings of a host. One that the inventory lacks gets those that all hosts have.
fn find_ssh_target(inventory: &Inventory, other: &OtherHost) -> Option<Target> {
    if let Some(host) = inventory.hosts.iter().find(|host| host.address == other.address) {
        return Some(host.ssh.clone());
    }
    entry_for(inventory, other).map(|host| host.ssh)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;

    #[test]
    fn only_a_host_that_the_run_can_do_without_gets_the_short_limit() {
        for (what, ssh, limit_of_command, is_needed, expected) in [
            ("a dead member's host", "{}", None, false, Some(3)),
            ("a host of a deploy", "{}", None, true, None),
            ("a limit in the inventory", "{ connect_timeout: 30s }", None, false, None),
            ("`status`", "{ connect_timeout: 5s }", Some(2), false, Some(2)),
            ("`history`", "{}", Some(5), false, Some(3)),
        ] {
            let mut target = inventory(&format!("cluster: a\nssh: {ssh}\nhosts: [192.0.2.1]")).hosts[0].ssh.clone();
            target.tcp_timeout = limit_of_command.map(Duration::from_secs);
            assert_eq!(choose_short_limit(Some(&target), is_needed), expected.map(Duration::from_secs), "{what}");
        }
    }
}
