//! Tries the authentication methods one after the other.
//!
//! The server decides which methods it accepts. If it accepts a credential but requires another one
//! (AuthenticationMethods in sshd_config(5)), all methods are tried again.

use std::path::Path;

use russh::MethodSet;
use russh::client::{AuthResult, Handle};
use russh::keys::agent::AgentIdentity;
use russh::keys::agent::client::AgentClient;
use tokio::net::UnixStream;

use super::access::Access;
use super::order::{Candidate, candidates};
use crate::client::Client;
use crate::prompt::AuthTimer;
use crate::{Attempt, AuthFailure, Credential, Login, Method, Outcome};

/// How many credentials in a row a server may accept as insufficient.
const MAX_PARTIAL: usize = 8;

pub(super) type Agent = AgentClient<UnixStream>;

/// A failed login.
pub(crate) struct LoginError {
    pub(crate) failure: AuthFailure,
    /// Whether the server closed the connection.
    pub(crate) disconnected: bool,
}

/// The connection ended.
pub(super) struct Disconnected;

/// The result of a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    LoggedIn,
    /// The server accepted the credential and requires another method.
    Partial,
    /// The method has nothing more to try.
    Exhausted,
}

/// The state of an authentication.
pub(super) struct Authentication<'a> {
    pub(super) handle: &'a mut Handle<Client>,
    pub(super) user: &'a str,
    pub(super) login: &'a Login,
    pub(super) access: &'a Access<'a>,
    pub(super) timer: &'a AuthTimer,
    pub(super) agent: Option<Agent>,
    pub(super) candidates: Vec<Candidate<'a>>,
    /// The methods that the server accepts now. `None` before its first answer.
    accepted: Option<MethodSet>,
    pub(super) tried: Vec<Attempt>,
    /// The number of keys that were not tried.
    pub(super) untried: usize,
    /// The keys and certificates that the server has refused since it last accepted a credential.
    pub(super) refused_keys: Vec<Vec<u8>>,
    pub(super) accepted_keys: Vec<Vec<u8>>,
    /// The number of refused keys and certificates in total.
    pub(super) key_refusals: usize,
    /// The number of typed passwords that the server refused.
    pub(super) mistyped: u32,
    /// Whether the server refused the password from the command line.
    pub(super) password_is_wrong: bool,
}

/// Logs in on a new connection.
pub(crate) async fn log_in(
    handle: &mut Handle<Client>,
    user: &str,
    login: &Login,
    access: &Access<'_>,
    timer: &AuthTimer,
) -> Result<(), LoginError> {
    let (mut agent, mut identities, mut remark) = (None, Vec::new(), None);
    if let Some(socket) = login.agent.as_ref().filter(|_| login.methods.contains(&Method::PublicKey)) {
        match connect_agent(socket, handle).await {
            Ok((connected, listed)) => (agent, identities) = (Some(connected), listed),
            Err(why) => remark = Some(format!("the agent at `{}` cannot be used: {why}", socket.display())),
        }
    }
    let mut authentication = Authentication {
        handle,
        user,
        login,
        access,
        timer,
        agent,
        candidates: candidates(login, &access.keys, &access.certificates, &identities),
        accepted: None,
        tried: Vec::new(),
        untried: 0,
        refused_keys: Vec::new(),
        accepted_keys: Vec::new(),
        key_refusals: 0,
        mistyped: 0,
        password_is_wrong: false,
    };
    let disconnected = match authentication.run().await {
        Ok(true) => return Ok(()),
        Ok(false) => false,
        Err(Disconnected) => true,
    };
    let Authentication { tried, untried, accepted, .. } = authentication;
    let accepted = accepted.iter().flat_map(|methods| methods.iter()).map(String::from).collect();
    let failure = AuthFailure {
        user: user.to_owned(),
        is_default_user: login.is_default_user,
        tried,
        untried,
        accepted,
        remark,
        jump: access.is_jump_host,
    };
    Err(LoginError { failure, disconnected })
}

/// Connects to the agent and lists its keys and certificates.
async fn connect_agent(
    path: &Path,
    handle: &Handle<Client>,
) -> Result<(Agent, Vec<AgentIdentity>), russh::keys::Error> {
    let mut agent = AgentClient::connect(UnixStream::connect(path).await?);
    // The agent lists keys that are restricted to certain hosts only after it knows the host. Older agents refuse this
    // request, which has no effect.
    if let Some(binding) = handle.agent_session_binding() {
        let _ = agent.bind_session(binding, false).await;
    }
    let identities = agent.request_identities().await?;
    Ok((agent, identities))
}

impl Authentication<'_> {
    /// Returns `false` if nothing is left to try.
    async fn run(&mut self) -> Result<bool, Disconnected> {
        for _ in 0..MAX_PARTIAL {
            match self.try_methods().await? {
                Step::LoggedIn => return Ok(true),
                Step::Partial => {}
                Step::Exhausted => break,
            }
        }
        // Without any attempt, the server has not named its methods yet.
        Ok(self.accepted.is_none() && self.request_methods().await?)
    }

    async fn try_methods(&mut self) -> Result<Step, Disconnected> {
        for method in &self.login.methods {
            // Offering a key at once saves a round trip.
            if *method != Method::PublicKey && self.accepted.is_none() && self.request_methods().await? {
                return Ok(Step::LoggedIn);
            }
            if !self.accepts(*method) {
                continue;
            }
            let step = match method {
                Method::PublicKey => self.public_keys().await?,
                Method::KeyboardInteractive => self.keyboard_interactive().await?,
                _ => self.password().await?,
            };
            if step != Step::Exhausted {
                return Ok(step);
            }
        }
        Ok(Step::Exhausted)
    }

    /// Whether the server accepts a method, as far as known.
    pub(super) fn accepts(&self, method: Method) -> bool {
        self.accepted.as_ref().is_none_or(|accepted| accepted.contains(&method))
    }

    /// Asks the server for its methods with a request that has no credential (RFC 4252, 5.2). Returns `true` if the
    /// server requires none.
    async fn request_methods(&mut self) -> Result<bool, Disconnected> {
        let answer = self.handle.authenticate_none(self.user).await.map_err(|_| Disconnected)?;
        Ok(self.step(answer)? == Step::LoggedIn)
    }

    fn step(&mut self, answer: AuthResult) -> Result<Step, Disconnected> {
        let AuthResult::Failure { remaining_methods, partial_success } = answer else { return Ok(Step::LoggedIn) };
        if partial_success {
            // The server may accept them as the next credential.
            self.refused_keys.clear();
        }
        // russh also reports the end of the connection as a refusal.
        if self.handle.is_closed() {
            return Err(Disconnected);
        }
        self.accepted = Some(remaining_methods);
        Ok(if partial_success { Step::Partial } else { Step::Exhausted })
    }

    pub(super) fn record(&mut self, credential: Credential, key: Option<String>, outcome: Outcome) {
        self.tried.push(Attempt { credential, key, outcome });
    }

    /// Records the server's answer to a credential. `refusal` is the outcome if the server refused it.
    pub(super) fn record_answer(
        &mut self,
        credential: Credential,
        key: Option<String>,
        answer: AuthResult,
        refusal: Outcome,
    ) -> Result<Step, Disconnected> {
        match answer {
            AuthResult::Success => {}
            AuthResult::Failure { partial_success: true, .. } => self.record(credential, key, Outcome::Partial),
            AuthResult::Failure { .. } => self.record(credential, key, refusal),
        }
        self.step(answer)
    }
}
