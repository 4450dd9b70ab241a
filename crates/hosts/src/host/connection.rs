//! A connection to a host.

use super::error::HostError;
use super::lock_script;
use super::privilege::{Access, ElevationFailure, Password};
use common::boxed;
use model::host::LOCK_FOLDER;
use model::inventory::{Become, Host};
use ssh::{Connector, ErrorKind, Peer, Session, SshError, Watch};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// A connection to a host, open for the whole run. Cheap to clone.
#[derive(Clone)]
pub struct Connection {
    host: Arc<str>,
    by: Become,
    password: Option<Arc<Password>>,
    /// Whether sudo or doas needs a terminal on this host.
    terminal: Arc<AtomicBool>,
    /// Whether sudo has complained that it cannot resolve the host's own name.
    own_name_unknown: Arc<AtomicBool>,
    /// Whether sudo writes the input of commands into a log.
    input_logged: Arc<AtomicBool>,
    /// Whether a script has become root.
    has_elevated: Arc<AtomicBool>,
    /// The limit of output that the host has exceeded.
    flooded: Arc<OnceLock<(Peer, usize)>>,
    /// The run that holds the lock of the host. Every script checks it first.
    guard: Arc<OnceLock<String>>,
    session: Session,
}

impl Connection {
    /// Connects and logs in. `password` is for sudo or doas.
    ///
    /// # Errors
    /// The errors of SSH.
    pub async fn open(connector: &Connector, host: &Host, password: Option<Arc<Password>>) -> Result<Self, HostError> {
        Self::open_watched(connector, host, password, None).await
    }

    /// The same with a `watch` that may end the wait for a silent host.
    #[boxed]
    pub(crate) async fn open_watched(
        connector: &Connector,
        host: &Host,
        password: Option<Arc<Password>>,
        watch: Option<&dyn Watch>,
    ) -> Result<Self, HostError> {
        let session = connector.connect_watched(&host.ssh, watch).await;
        let session = session.map_err(|source| HostError::Ssh { host: host.name.clone(), source: source.into() })?;
        let by = host.r#become.unwrap_or(if session.user() == "root" { Become::No } else { Become::Sudo });
        let password = password.filter(|_| by != Become::No && session.trusted().is_ok());
        // doas reads passwords from a terminal only.
        let terminal = by == Become::Doas && password.is_some();
        Ok(Self {
            host: host.name.as_str().into(),
            by,
            password,
            terminal: Arc::new(terminal.into()),
            own_name_unknown: Arc::default(),
            input_logged: Arc::default(),
            has_elevated: Arc::default(),
            flooded: Arc::default(),
            guard: Arc::default(),
            session,
        })
    }

    /// The SSH session, for tunnels.
    #[must_use]
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Closes the connection.
    pub async fn close(&self) {
        self.session.close().await;
    }

    /// Checks whether the host may receive secrets.
    ///
    /// # Errors
    /// The host key differs from the known one, or sudo logs the input of commands.
    pub fn check_trust(&self) -> Result<(), HostError> {
        if self.input_logged.load(Ordering::Relaxed) {
            let (host, user) = (self.host.to_string(), self.session.user().to_owned());
            return Err(HostError::InputLogged { host, user });
        }
        self.session.trusted().map_err(|source| self.ssh(source))
    }

    /// Records that sudo logs the input of commands.
    pub(super) fn set_input_logged(&self) {
        self.input_logged.store(true, Ordering::Relaxed);
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    /// From now on, scripts run only while this run holds the lock of the host.
    pub(super) fn guard(&self, run: &str) {
        // A second call has the same value.
        let _ = self.guard.set(run.to_owned());
    }

    pub(super) fn is_guarded(&self) -> bool {
        self.guard.get().is_some()
    }

    /// Adds the check for the lock to a script. The next run waits for the end of scripts that `works` marks.
    pub(super) fn guarded(&self, text: &str, works: bool) -> String {
        let guard = self.guard.get().map(|run| lock_script::guard(LOCK_FOLDER, run, works));
        guard.unwrap_or_default() + text
    }

    /// Whether scripts are known to become root. Each call that sudo refuses is an incident on the host.
    #[must_use]
    pub fn becomes_root(&self) -> bool {
        self.by == Become::No || self.has_run_script()
    }

    pub(super) fn has_run_script(&self) -> bool {
        self.has_elevated.load(Ordering::Relaxed)
    }

    /// How scripts become root on this host, as far as this is known.
    pub(super) fn access(&self) -> Access {
        let terminal = self.terminal.load(Ordering::Relaxed);
        Access { by: self.by, password: self.password.is_some(), terminal }
    }

    /// Records that a script has become root.
    pub(super) fn set_elevated(&self) {
        self.has_elevated.store(true, Ordering::Relaxed);
    }

    /// Records that sudo needs a terminal on this host.
    pub(super) fn require_terminal(&self) {
        self.terminal.store(true, Ordering::Relaxed);
    }

    pub(super) fn password(&self) -> Option<&Password> {
        self.password.as_deref()
    }

    /// Whether sudo cannot resolve the host's own name.
    pub(super) fn own_name_unknown(&self) -> bool {
        self.own_name_unknown.load(Ordering::Relaxed)
    }

    /// Records that sudo cannot resolve the host's own name.
    pub(super) fn set_own_name_unknown(&self) {
        self.own_name_unknown.store(true, Ordering::Relaxed);
    }

    /// Fails if the host answered with endless output, and has run no script. Each further attempt would cost the limit of output,
    /// and all that the host sends until it sees the end of the session.
    pub(super) fn check_flooded(&self) -> Result<(), HostError> {
        let Some((peer, limit)) = self.flooded.get().filter(|_| !self.has_run_script()) else { return Ok(()) };
        Err(self.ssh(SshError { peer: peer.clone().into(), kind: ErrorKind::OutputTooLong(*limit) }))
    }

    pub(super) fn ssh(&self, source: SshError) -> HostError {
        if let ErrorKind::OutputTooLong(limit) = source.kind {
            self.flooded.get_or_init(|| ((*source.peer).clone(), limit));
        }
        HostError::Ssh { host: self.host.to_string(), source: source.into() }
    }

    pub(super) fn garbled(&self, what: &str, problem: &str) -> HostError {
        HostError::Garbled { host: self.host.to_string(), what: what.to_owned(), problem: problem.to_owned() }
    }

    /// The error of a script that failed.
    pub(super) fn failed(&self, what: &str, status: i64, stderr: &[u8]) -> HostError {
        let (host, what) = (self.host.to_string(), what.to_owned());
        HostError::Script { host, what, status, stderr: self.redact(String::from_utf8_lossy(stderr).trim()) }
    }

    /// The error of a login shell that did not run a script.
    pub(super) fn no_shell(&self, status: String, output: &str) -> HostError {
        let (host, user) = (self.host.to_string(), self.session.user().to_owned());
        HostError::NoShell { host, user, status, output: self.shorten(output) }
    }

    /// The error of sudo or doas.
    pub(super) fn refused(&self, refusal: ElevationFailure, message: String) -> HostError {
        if refusal == ElevationFailure::PasswordRequired
            && let Err(error) = self.check_trust()
        {
            return error;
        }
        let (host, user) = (self.host.to_string(), self.session.user().to_owned());
        HostError::Privilege { host, user, command: self.access().command(), refusal, message }
    }

    /// The first 300 characters without control characters, since the host is not trusted.
    pub(super) fn shorten(&self, text: &str) -> String {
        // Any line end becomes a separator.
        let clean =
            text.split(char::is_control).map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ");
        let clean: String = self.redact(&clean).chars().take(300).collect();
        if clean.is_empty() { "no output".to_owned() } else { clean }
    }

    fn redact(&self, text: &str) -> String {
        self.password.as_ref().map_or_else(|| text.to_owned(), |password| password.redact(text))
    }
}
