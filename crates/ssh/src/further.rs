//! Further connections to a host whose sshd allows too few sessions on one (MaxSessions).
//!
//! A lock, a listener and a relay keep their sessions for as long as other commands run, so waiting for a free one would never end.
//! The connections form a chain: each has the next one.

use std::sync::{Arc, OnceLock};
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};

use super::connection::Connection;
use crate::{Session, SshError};

/// The maximum number of open connections to a host.
pub(super) const MAX_CONNECTIONS: usize = 16;

/// Connects to the same host, and logs in again.
pub(super) type Reconnect = Box<dyn Fn() -> BoxFuture<'static, Result<Session, SshError>> + Send + Sync>;

#[derive(Default)]
pub(super) struct Further {
    pub reconnect: OnceLock<Reconnect>,
    next: Mutex<Option<Login>>,
}

type Login = Shared<BoxFuture<'static, Result<Arc<Connection>, Failure>>>;

#[derive(Clone, Copy)]
enum Failure {
    OutOfReach,
    /// Another attempt could lock the account.
    Refused,
}

impl Further {
    fn next(&self) -> MutexGuard<'_, Option<Login>> {
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connection {
    /// This connection and those after it, also the closed ones.
    pub(super) fn chain(self: &Arc<Self>) -> Vec<Arc<Self>> {
        std::iter::successors(Some(Arc::clone(self)), |last| last.further.next().as_ref()?.peek()?.clone().ok())
            .collect()
    }

    /// The connection after `last`. Concurrent callers share one login, which goes on if they give up.
    pub(super) async fn after(self: &Arc<Self>, last: &Self) -> Option<Arc<Self>> {
        let open = self.chain().iter().filter(|connection| !connection.is_closed()).count();
        // Lets a concurrent caller take the session that the host has granted before this refusal.
        tokio::task::yield_now().await;
        // A host that has refused the first session has another reason than their number.
        if open >= MAX_CONNECTIONS || !self.had_session() || !(last.had_session() || last.is_closed()) {
            return None;
        }
        let reconnect = self.further.reconnect.get()?;
        let result = |joined: Result<Result<Session, SshError>, _>| match joined {
            Ok(Ok(session)) => Ok(session.0),
            Ok(Err(error)) if error.is_out_of_reach() => Err(Failure::OutOfReach),
            _ => Err(Failure::Refused),
        };
        let login = {
            let mut next = last.further.next();
            next.take_if(|login| matches!(login.peek(), Some(Err(Failure::OutOfReach))));
            next.get_or_insert_with(|| tokio::spawn(reconnect()).map(result).boxed().shared()).clone()
        };
        login.await.ok()
    }
}
