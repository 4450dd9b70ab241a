//! Connects to the hosts of a run.

use common::boxed;
use std::fmt;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

use crate::timing::round_trip;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;

use super::auth::{Access, Unlocked};
use super::config::SshConfig;
use super::connect::{Approach, connect, open_and_close};
use super::host_key::{self, KnownFiles, ShownKeys};
use super::route::route;
use super::settings::Local;
use crate::{
    Credentials, ErrorKind, Hop, HostKeyStatus, PresentedKey, Prompt, Proxy, Route, Session, SshError, Target, Watch,
};

/// Connects to hosts. Clones share the answers of the user, the results of ssh_config, and the sessions on jump hosts.
#[derive(Clone)]
pub struct Connector(Arc<Shared>);

struct Shared {
    credentials: Credentials,
    unlocked: Unlocked,
    config: SshConfig,
    user: String,
    known_files: KnownFiles,
    shown_keys: ShownKeys,
    jumps: Mutex<Vec<(Hop, SharedJump)>>,
}

type SharedJump = Arc<AsyncMutex<Option<Jump>>>;

/// The last attempt to connect to a jump host, and its end.
type Jump = (Instant, Result<Session, Arc<SshError>>);

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connector").field("credentials", &self.0.credentials).finish_non_exhaustive()
    }
}

impl Default for Connector {
    /// Uses the credentials in the environment of this process.
    fn default() -> Self {
        Self::new(Credentials::from_env())
    }
}

impl Connector {
    /// Uses these credentials.
    #[must_use]
    pub fn new(credentials: Credentials) -> Self {
        Self(Arc::new(Shared {
            config: SshConfig::new(credentials.home.clone()),
            credentials,
            unlocked: Unlocked::default(),
            user: local_user(|name| std::env::var(name).ok()),
            known_files: KnownFiles::default(),
            shown_keys: ShownKeys::default(),
            jumps: Mutex::default(),
        }))
    }

    /// Determines how to reach a host: from the inventory, then ssh_config, then defaults.
    ///
    /// # Errors
    /// ssh_config is invalid.
    #[boxed]
    pub async fn route(&self, target: &Target) -> Result<Route, SshError> {
        let Credentials { home, agent, .. } = &self.0.credentials;
        let local = Local { home: home.as_deref(), agent: agent.as_deref(), user: &self.0.user };
        route(target, &self.0.config, &local).await
    }

    /// Connects to `target` and logs in, through its jump hosts if there are any.
    ///
    /// Tries all addresses of the host. TCP connect, key exchange and login can each take the target's
    /// `connect_timeout`. If the server closes the connection before the login, there are up to five more attempts
    /// within about five seconds.
    ///
    /// # Errors
    /// Names the host and the step that failed.
    pub async fn connect(&self, target: &Target) -> Result<Session, SshError> {
        self.connect_watched(target, None).await
    }

    /// The same with a `watch` that may end the wait for a silent host.
    ///
    /// # Errors
    /// Names the host and the step that failed.
    #[boxed]
    pub async fn connect_watched(&self, target: &Target, watch: Option<&dyn Watch>) -> Result<Session, SshError> {
        let route = self.route(target).await?;
        let session = self.session(&route.hop, Some(&target.name), watch).await?;
        let (connector, name, is_trusted) = (self.clone(), target.name.clone(), session.trusted().is_ok());
        session.0.further.reconnect.get_or_init(|| {
            Box::new(move || {
                let (connector, hop, name) = (connector.clone(), route.hop.clone(), name.clone());
                Box::pin(async move {
                    let further = connector.session(&hop, Some(&name), None).await?;
                    // The first connection decides whether the host gets secrets.
                    if is_trusted {
                        further.trusted()?;
                    }
                    Ok(further)
                })
            })
        });
        Ok(session)
    }

    /// Makes a TCP handshake with the target, and tells `watch` of an answer. It asks the user nothing, so it does nothing behind a
    /// `ProxyCommand`, or behind a jump host without an open session.
    ///
    /// # Errors
    /// The host has not accepted the connection.
    #[boxed]
    pub async fn test_port(&self, target: &Target, watch: &dyn Watch) -> Result<(), SshError> {
        let hop = self.route(target).await?.hop;
        let jump = match &hop.proxy {
            Proxy::None => None,
            Proxy::Command(_) => return Ok(()),
            Proxy::Jump(jump_hop) => match &*self.jump(jump_hop).lock().await {
                Some((_, Ok(session))) => Some(session.clone()),
                _ => return Ok(()),
            },
        };
        open_and_close(&hop, Approach { jump: jump.as_ref(), watch: Some(watch) }).await
    }

    /// Connects to the target, which has a name in the inventory, or to a jump host.
    async fn session(&self, hop: &Hop, target: Option<&str>, watch: Option<&dyn Watch>) -> Result<Session, SshError> {
        self.ask_if_new(hop, watch).await?;
        let jump = self.jump_session(hop).await?;
        let Shared { credentials, unlocked, known_files, .. } = &*self.0;
        let name = target.unwrap_or(&hop.name);
        let access = Access::new(credentials, unlocked, &hop.login, name, target.is_none());
        let access = access.map_err(|kind| kind.on(&hop.peer()))?;
        let trip = round_trip(name, "connect");
        trip.of(connect(hop, Approach { jump: jump.as_ref(), watch }, Some(&access), known_files)).await
    }

    /// Asks the user about the unknown keys on the way to a host, before any time limit of the caller begins. Errors are left to
    /// [`connect`](Self::connect).
    pub async fn ask_about_new_keys(&self, target: &Target, watch: &dyn Watch) {
        if self.key_prompt().is_none() {
            return;
        }
        let Ok(route) = self.route(target).await else { return };
        let mut hop = &route.hop;
        let mut watch = Some(watch);
        while self.ask_if_new(hop, watch).await.is_ok()
            && let Proxy::Jump(jump) = &hop.proxy
        {
            hop = jump;
            watch = None;
        }
    }

    fn key_prompt(&self) -> Option<&dyn Prompt> {
        self.0.credentials.prompt.as_deref().filter(|prompt| prompt.asks_about_host_keys())
    }

    /// Stores an unknown key if the user trusts it. No connection to the host stays open during the question.
    #[boxed]
    async fn ask_if_new(&self, hop: &Hop, watch: Option<&dyn Watch>) -> Result<(), SshError> {
        let Some(prompt) = self.key_prompt() else { return Ok(()) };
        if !host_key::needs_question(&hop.host_keys, &self.0.known_files) {
            return Ok(());
        }
        let ask = || async {
            let presented = self.presented_key(hop, watch).await?;
            if matches!(presented.status, HostKeyStatus::New(_)) && host_key::user_trusts(prompt, &presented.key).await
            {
                self.trust(hop, &presented)?;
            }
            Ok(())
        };
        self.0.shown_keys.of(&hop.host_keys).get_or_try_init(ask).await.copied()
    }

    /// The session on the jump host before `hop`. `None` if there is no jump host.
    async fn jump_session(&self, hop: &Hop) -> Result<Option<Session>, SshError> {
        let Proxy::Jump(jump) = &hop.proxy else { return Ok(None) };
        let session = Box::pin(self.connect_jump(jump)).await;
        session.map(Some).map_err(|error| ErrorKind::JumpHost(error).on(&hop.peer()))
    }

    /// Connects to a jump host, or reuses the session on it. Concurrent callers share one attempt and its error.
    async fn connect_jump(&self, hop: &Hop) -> Result<Session, Arc<SshError>> {
        let start = Instant::now();
        let jump = self.jump(hop);
        let mut jump = jump.lock().await;
        match &*jump {
            Some((_, Ok(session))) if !session.is_closed() => return Ok(session.clone()),
            Some((end, Err(error))) if *end >= start => return Err(Arc::clone(error)),
            _ => {}
        }
        let result = self.session(hop, None, None).await.map_err(Arc::new);
        *jump = Some((Instant::now(), result.clone()));
        result
    }

    fn jump(&self, hop: &Hop) -> Arc<AsyncMutex<Option<Jump>>> {
        let mut jumps = self.0.jumps.lock().unwrap_or_else(PoisonError::into_inner);
        let index = jumps.iter().position(|(known, _)| known == hop).unwrap_or(jumps.len());
        if index == jumps.len() {
            jumps.push((hop.clone(), Arc::default()));
        }
        Arc::clone(&jumps[index].1)
    }

    /// Gets the host key without a login on the host. Jump hosts require a login. The caller decides about the key, so
    /// the user is not asked about it later.
    ///
    /// # Errors
    /// The errors of [`connect`](Self::connect), including those for a changed, revoked or not pinned key.
    #[boxed]
    pub async fn host_key(&self, hop: &Hop) -> Result<PresentedKey, SshError> {
        _ = self.0.shown_keys.of(&hop.host_keys).set(());
        self.presented_key(hop, None).await
    }

    async fn presented_key(&self, hop: &Hop, watch: Option<&dyn Watch>) -> Result<PresentedKey, SshError> {
        let jump = self.jump_session(hop).await?;
        let session = connect(hop, Approach { jump: jump.as_ref(), watch }, None, &self.0.known_files).await?;
        session.0.events.host_key.get().cloned().ok_or_else(|| session.0.lost())
    }

    /// Adds a host key to the first of the user's known_hosts files, as OpenSSH does.
    ///
    /// # Errors
    /// The file cannot be written, or has another key for the host by now.
    pub fn trust(&self, hop: &Hop, key: &PresentedKey) -> Result<HostKeyStatus, SshError> {
        host_key::trust(&hop.host_keys, key).map_err(|kind| kind.on(&hop.peer()))
    }
}

/// The user who runs this process. OpenSSH uses the same name for logins.
fn local_user(variable: impl Fn(&str) -> Option<String>) -> String {
    let from_id = || {
        let output = Command::new("id").arg("-un").stdin(Stdio::null()).output().ok()?;
        Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let is_set = |user: &String| !user.is_empty();
    let from_environment = ["USER", "LOGNAME"].into_iter().find_map(|name| variable(name).filter(is_set));
    from_environment.or_else(|| from_id().filter(is_set)).unwrap_or_else(|| "root".to_owned())
}

#[cfg(test)]
mod tests {
    use super::local_user;

    #[test]
    fn local_user_prefers_the_environment() {
        assert_eq!(local_user(|name| (name == "LOGNAME").then(|| "me".to_owned())), "me");
        assert_eq!(local_user(|name| Some(if name == "USER" { "" } else { "me" }.to_owned())), "me");
        assert!(!local_user(|_| None).is_empty());
    }
}
