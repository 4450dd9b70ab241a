//! An authenticated connection, and the sessions for commands on it.
//!
//! OpenSSH allows ten sessions per connection (MaxSessions), including those that are being closed, and administrators
//! can set a lower limit. So only a few commands run at once, and a refused session is requested again after another
//! command has ended. If none is going to end, a [further connection](super::further) has the session.

use super::further::Further;
use super::further::MAX_CONNECTIONS;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::timing::part;
use russh::client::{Handle, Msg};
use russh::{Channel, ChannelOpenFailure, Pty};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::client::{Client, Events};
use super::distance::Distance;
use super::parked::Parked;
use super::proxy::ProxyCommand;
use super::transport::Monitor;
use crate::{Bandwidth, ErrorKind, Loss, Peer, SshError};

/// The number of commands that run at once.
const MAX_COMMANDS: usize = 4;

/// How often a refused session is requested again if no other command runs.
const RETRIES: u32 = 8;

/// How often a refused session is requested again after the parked commands were ended. The host needs a moment to free theirs.
const RETRIES_AFTER_PARKED: u32 = 6;

/// The value of TERM: a terminal without capabilities.
pub(super) const TERM: &str = "dumb";

/// Disables all modes of a new terminal on Linux that change or echo bytes (RFC 4254, 8; termios(3), `cfmakeraw`).
pub(super) const RAW: &[(Pty, u32)] = &[
    (Pty::ECHO, 0),
    (Pty::ICANON, 0),
    (Pty::ISIG, 0),
    (Pty::IEXTEN, 0),
    (Pty::ICRNL, 0),
    (Pty::IXON, 0),
    (Pty::OPOST, 0),
];

pub(super) struct Connection {
    pub(super) peer: Peer,
    pub(super) user: String,
    pub(super) handle: Handle<Client>,
    /// The time limit for opening a channel.
    pub(super) limit: Duration,
    pub(super) events: Arc<Events>,
    /// Closes the connection when dropped.
    pub(super) monitor: Monitor,
    pub(super) bandwidth: OnceLock<Bandwidth>,
    pub(super) slots: Slots,
    pub(super) distance: Distance,
    pub(super) may_be_slow_to_answer: bool,
    pub(super) parked: Parked,
    pub(super) further: Further,
    /// Killed when dropped.
    pub(super) _proxy: Option<ProxyCommand>,
}

/// A session, and the connection that it is on.
pub(super) struct Opened {
    pub channel: Channel<Msg>,
    pub connection: Arc<Connection>,
}

/// The error is the reason of a refusal that may be temporary.
type Attempt = Result<Opened, &'static str>;

/// Limits the number of commands.
pub(super) struct Slots {
    permits: Arc<Semaphore>,
    /// The number of commands that run now.
    used: AtomicUsize,
    freed: Notify,
    had_session: AtomicBool,
}

impl Default for Slots {
    fn default() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(MAX_COMMANDS)),
            used: AtomicUsize::new(0),
            freed: Notify::new(),
            had_session: AtomicBool::new(false),
        }
    }
}

/// The right to run a command until this is dropped.
pub(super) struct Slot {
    connection: Arc<Connection>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.connection.slots.used.fetch_sub(1, Ordering::SeqCst);
        self.connection.slots.freed.notify_waiters();
    }
}

impl Connection {
    pub(super) fn error(&self, kind: ErrorKind) -> SshError {
        kind.on(&self.peer)
    }

    /// The error for an operation that the end of the connection interrupted.
    pub(super) fn lost(&self) -> SshError {
        self.error(ErrorKind::ConnectionLost(self.events.loss.borrow().clone().unwrap_or(Loss::Closed)))
    }

    pub(super) fn is_closed(&self) -> bool {
        self.handle.is_closed() || self.events.loss.borrow().is_some()
    }

    /// Counts a command as running. One that has its session already needs no permit.
    pub(super) fn slot(self: &Arc<Self>, permit: Option<OwnedSemaphorePermit>) -> Slot {
        self.slots.used.fetch_add(1, Ordering::SeqCst);
        Slot { connection: Arc::clone(self), _permit: permit }
    }

    /// Opens a session for a command, as soon as few enough other commands run.
    pub(super) async fn open_command(self: &Arc<Self>) -> Result<(Opened, Slot), SshError> {
        let slots = &self.slots;
        let permit = part("waiting for a turn", Arc::clone(&slots.permits).acquire_owned()).await;
        let permit = permit.map_err(|_| self.lost())?;
        let mut retries = 0;
        loop {
            let freed = slots.freed.notified();
            let mut attempt = self.open_in_place_of_parked().await?;
            if attempt.is_err() && slots.used.load(Ordering::SeqCst) == 0 {
                attempt = self.open_on_any(true).await?;
            }
            match attempt {
                Ok(opened) => return Ok((opened, self.slot(Some(permit)))),
                Err(_) if slots.used.load(Ordering::SeqCst) > 0 => {
                    let _ = timeout(Duration::from_secs(1), freed).await;
                    // The server may notice the end of a command a little later.
                    sleep(Duration::from_millis(10)).await;
                }
                Err(_) if retries < RETRIES => {
                    retries += 1;
                    sleep(Duration::from_millis(10 << retries)).await;
                }
                Err(reason) => return Err(self.error(ErrorKind::ChannelRefused(reason))),
            }
        }
    }

    /// Opens a session without waiting for other commands.
    pub(super) async fn open_apart(self: &Arc<Self>) -> Result<Opened, SshError> {
        if let Ok(opened) = self.open_on_any(true).await? {
            return Ok(opened);
        }
        self.open_in_place_of_parked().await?.map_err(|reason| self.error(ErrorKind::ChannelRefused(reason)))
    }

    pub(super) fn had_session(&self) -> bool {
        self.slots.had_session.load(Ordering::SeqCst)
    }

    /// Opens a session, and ends the parked commands if there is no free one.
    async fn open_in_place_of_parked(self: &Arc<Self>) -> Result<Attempt, SshError> {
        // Another refused request may end them before this one has its answer.
        let mut had_parked = self.chain().iter().any(|connection| connection.parked.count() > 0);
        let mut attempt = self.open_on_any(false).await?;
        if attempt.is_ok() {
            return Ok(attempt);
        }
        for connection in self.chain() {
            had_parked |= connection.parked.end_all();
        }
        let mut retries = 0;
        while had_parked && attempt.is_err() && retries < RETRIES_AFTER_PARKED {
            retries += 1;
            sleep(Duration::from_millis(10 << retries)).await;
            attempt = self.open_on_any(false).await?;
        }
        Ok(attempt)
    }

    /// Opens a session on the first connection that has a free one.
    async fn open_on_any(self: &Arc<Self>, may_connect: bool) -> Result<Attempt, SshError> {
        let mut attempt = self.request_session().await?;
        let (mut last, mut logins) = (Arc::clone(self), 0);
        while attempt.is_err() {
            let mut next = last.chain().get(1).cloned();
            if next.is_none() && may_connect && logins < MAX_CONNECTIONS {
                logins += 1;
                next = self.after(&last).await;
            }
            let Some(next) = next else { break };
            if let Some(bandwidth) = self.bandwidth.get() {
                next.bandwidth.get_or_init(|| bandwidth.clone());
            }
            // sshd may close a connection without sessions (UnusedConnectionTimeout).
            match next.request_session().await {
                Err(_) if next.is_closed() => {}
                result => attempt = result?,
            }
            last = next;
        }
        Ok(attempt)
    }

    async fn request_session(self: &Arc<Self>) -> Result<Attempt, SshError> {
        match timeout(self.limit, self.distance.measure(self.handle.channel_open_session())).await {
            Ok(Ok(channel)) => {
                self.slots.had_session.store(true, Ordering::SeqCst);
                Ok(Ok(Opened { channel, connection: Arc::clone(self) }))
            }
            Ok(Err(russh::Error::ChannelOpenFailure(failure))) => match failure {
                ChannelOpenFailure::ConnectFailed | ChannelOpenFailure::ResourceShortage => Ok(Err(reason(&failure))),
                failure => Err(self.error(ErrorKind::ChannelRefused(reason(&failure)))),
            },
            Ok(Err(_)) => Err(self.lost()),
            Err(_) => Err(self.error(ErrorKind::ChannelRefused(NO_ANSWER))),
        }
    }
}

/// The reason if the host did not answer in time.
pub(super) const NO_ANSWER: &str = "no answer";

/// The reasons in RFC 4254, 5.1.
pub(super) fn reason(failure: &ChannelOpenFailure) -> &'static str {
    match failure {
        ChannelOpenFailure::AdministrativelyProhibited => "administratively prohibited",
        ChannelOpenFailure::ConnectFailed => "connect failed",
        ChannelOpenFailure::UnknownChannelType => "unknown channel type",
        ChannelOpenFailure::ResourceShortage => "resource shortage",
        _ => "refused",
    }
}
