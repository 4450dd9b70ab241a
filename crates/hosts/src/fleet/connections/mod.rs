//! One connection to each host of a run, and the lock that goes with it.

pub mod boot;
pub mod lock;
pub mod silence;

use self::silence::RemoteCall;
use self::silence::outage::OutageWatch;
use crate::fleet::data::wals::WalProgress;
use crate::fleet::error::TaskError;
use crate::fleet::options::FleetOptions;
use crate::host::{Connection, HostError, HostLock};
use common::boxed;
use common::error::Explain as _;
use etcd::api::CallError;
use futures::future::join_all;
use model::host::OtherHost;
use model::inventory::{Host, Inventory};
use report::{Event, Reporter};
use ssh::ErrorKind;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

/// The connection to one host. It lasts over all passes.
#[derive(Default)]
pub(crate) struct Link {
    pub connection: Mutex<Option<Result<Connection, Arc<HostError>>>>,
    pub lock: Mutex<Option<HostLock>>,
    /// Whether this run has held the host's lock.
    pub locked: AtomicBool,
    /// The beginning of the WAL file that this run has last read from the host.
    pub known_wal: Mutex<Option<WalProgress>>,
}

/// The rules for connecting to a host. All passes of a run share them.
pub(crate) struct ConnectionRules {
    /// Limits how many hosts are connected to or observed at once.
    permits: Semaphore,
    /// Whether a host must be locked before anything is done there.
    locking: AtomicBool,
}

impl ConnectionRules {
    pub(crate) fn new(max_parallel_hosts: usize) -> Self {
        Self { permits: Semaphore::new(max_parallel_hosts.max(1)), locking: AtomicBool::new(false) }
    }
}

/// The connections of one pass. Once the run has taken its locks, none is handed out without its host's lock.
pub struct Connections {
    inventory: Arc<Inventory>,
    reporter: Reporter,
    options: FleetOptions,
    /// By the name of the host.
    links: BTreeMap<String, Arc<Link>>,
    rules: Arc<ConnectionRules>,
}

impl Connections {
    /// Opens no connection yet. `links` has an entry for each host name, with any connection that the run has opened before.
    pub(crate) fn new(
        inventory: &Arc<Inventory>,
        reporter: &Reporter,
        options: &FleetOptions,
        links: BTreeMap<String, Arc<Link>>,
        rules: &Arc<ConnectionRules>,
    ) -> Self {
        Self {
            inventory: inventory.clone(),
            reporter: reporter.clone(),
            options: options.clone(),
            links,
            rules: rules.clone(),
        }
    }

    pub(crate) fn find_link(&self, host: &Host) -> Option<&Link> {
        self.links.get(&host.name).map(AsRef::as_ref)
    }

    /// A permit to connect to a host or to observe it. Take it before locking the connection, so that no task waits for
    /// another while holding one.
    pub(crate) async fn acquire_permit(&self) -> Option<SemaphorePermit<'_>> {
        // The semaphore is never closed.
        self.rules.permits.acquire().await.ok()
    }

    /// Returns the SSH connection to `host`. Opens one if there is none yet, or the last one has closed.
    ///
    /// # Errors
    /// The host cannot be reached. Later calls fail with the same cause, without another attempt.
    pub async fn get(&self, host: &Host) -> Result<Connection, TaskError> {
        let link = self.find_link(host).ok_or_else(|| TaskError::unobserved(host))?;
        if let Some(result) = reuse_last_attempt(&*link.connection.lock().await) {
            return result;
        }
        // The permit limits how many hosts are connected to at once.
        let _permit = self.acquire_permit().await;
        self.connect_with_held_permit(host).await
    }

    /// Returns the SSH connection to `host`, and opens it if needed. The result is kept for later calls, even a failure.
    /// The caller must hold a permit from [`Self::acquire_permit`], which limits the number of parallel attempts.
    #[boxed]
    pub(crate) async fn connect_with_held_permit(&self, host: &Host) -> Result<Connection, TaskError> {
        let link = self.find_link(host).ok_or_else(|| TaskError::unobserved(host))?;
        let mut last_attempt = link.connection.lock().await;
        if let Some(result) = reuse_last_attempt(&last_attempt) {
            return result;
        }
        if let Some(Ok(closed_connection)) = &*last_attempt
            && closed_connection.session().has_timed_out()
        {
            self.options.silence.note_lost(host);
        }
        let attempt = self.open_and_lock(host).await.map_err(Arc::new);
        if let Err(error) = &attempt
            && let HostError::Ssh { source, .. } = &**error
            && matches!(source.kind, ErrorKind::TcpTimeout(_))
        {
            self.options.silence.note_lost(host);
        }
        *last_attempt = Some(attempt.clone());
        attempt.map_err(TaskError::Host)
    }

    /// Opens a new SSH connection with the run's options. If the run has already taken its locks, this host is locked too.
    async fn open_and_lock(&self, host: &Host) -> Result<Connection, HostError> {
        let password = self.options.become_password.clone();
        let watch = self.options.silence.watch(host, &self.reporter);
        let connection = Connection::open_watched(&self.options.connector, host, password, Some(&watch)).await?;
        self.options.silence.note_session(host, connection.session());
        self.lock_late(host, &connection).await?;
        self.warn_if_untrusted(host, &connection);
        if let Some(bandwidth) = &self.options.bandwidth {
            connection.session().throttle(bandwidth);
        }
        Ok(connection)
    }

    /// Warns if `host` must not receive secrets, because its host key has changed or its sudo logs the input of commands.
    fn warn_if_untrusted(&self, host: &Host, connection: &Connection) {
        let Err(error) = connection.check_trust() else { return };
        let problem = common::error::line(&error);
        let message = match error.hint() {
            Some(hint) => format!("{problem}; {hint}"),
            None => problem,
        };
        self.reporter.emit(Event::Warning { host: Some(host.name.clone()), message });
    }

    /// Waits for the `answer` of the member on `target`, unless that host is silent. The call goes through `relay`, or else from
    /// this machine.
    pub async fn call_unless_silent<T>(
        &self,
        target: &OtherHost,
        relay: Option<&Host>,
        answer: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let call = RemoteCall { target, relay, limit: self.options.call_limit, uses_ssh: !self.options.direct };
        self.options.silence.call_unless_silent(&self.inventory, &self.reporter, call, Box::pin(answer)).await
    }

    /// Ends the connection to `host` within seconds if that host dies, until [`silence::Silence::end_outage`].
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn watch_during_outage(&self, host: &Host) -> Result<(), TaskError> {
        let session = self.get(host).await?.session().clone();
        let mut other_sessions = Vec::new();
        for other in self.inventory.hosts.iter().filter(|other| other.name != host.name) {
            // The task of that host reports its failure.
            if let Ok(connection) = self.get(other).await {
                other_sessions.push(connection.session().clone());
            }
        }
        let watch = OutageWatch {
            silence: self.options.silence.clone(),
            reporter: self.reporter.clone(),
            host: host.clone(),
            session,
            other_sessions,
            host_count: self.inventory.hosts.len(),
        };
        watch.start();
        Ok(())
    }

    /// The connection to `host` if it is open, without waiting.
    pub fn find_open_connection(&self, host: &Host) -> Option<Connection> {
        reuse_last_attempt(&*self.find_link(host)?.connection.try_lock().ok()?)?.ok()
    }

    /// Drops the connection to a host that boots. Its lock goes with the host.
    pub(crate) async fn disconnect(&self, host: &Host) {
        let Some(link) = self.find_link(host) else { return };
        drop(link.lock.lock().await.take());
        if let Some(Ok(connection)) = link.connection.lock().await.take() {
            connection.close().await;
        }
    }

    /// Allows another attempt to connect to the hosts that could not be reached.
    pub(crate) async fn forget_failures(&self) {
        for link in self.links.values() {
            link.connection.lock().await.take_if(|connection| connection.is_err());
        }
    }

    /// Releases all locks and closes all connections.
    #[boxed]
    pub(crate) async fn close(&self) {
        self.unlock().await;
        let closing = self.links.values().map(|link| async {
            if let Some(Ok(connection)) = &*link.connection.lock().await {
                connection.close().await;
            }
        });
        join_all(closing).await;
    }
}

/// The open connection if it still works, or why there is none.
fn reuse_last_attempt(slot: &Option<Result<Connection, Arc<HostError>>>) -> Option<Result<Connection, TaskError>> {
    match slot {
        Some(Ok(connection)) if !connection.session().is_closed() => Some(Ok(connection.clone())),
        Some(Err(error)) => Some(Err(TaskError::Host(error.clone()))),
        Some(Ok(_)) | None => None,
    }
}
