//! Further connections to a host whose sshd allows too few sessions on one (MaxSessions).
//!
//! A lock, a listener and a relay keep their sessions for as long as other commands run, so waiting for a free one would never end.
//! The connections form a chain: each has the next one.

use std::sync::{Arc, OnceLock};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};

use super::connection::Connection;
use crate::{Session, SshError};

/// The maximum number of open connections to a host.
const MAX_CONNECTIONS: usize = 16;

/// Connects to the same host, and logs in again.
pub(super) type Reconnect = Box<dyn Fn() -> BoxFuture<'static, Result<Session, SshError>> + Send + Sync>;

#[derive(Default)]
pub(super) struct Further {
    pub reconnect: OnceLock<Reconnect>,
    /// Its result is `None` if the login has failed. Another attempt could lock the account.
    next: OnceLock<Shared<BoxFuture<'static, Option<Arc<Connection>>>>>,
}

impl Connection {
    /// This connection and those after it, also the closed ones.
    pub(super) fn chain(self: &Arc<Self>) -> Vec<Arc<Self>> {
        std::iter::successors(Some(Arc::clone(self)), |last| last.further.next.get()?.peek()?.clone()).collect()
    }

    /// The connection after `last`. Concurrent callers share one login, which goes on if they give up.
    pub(super) async fn after(self: &Arc<Self>, last: &Self) -> Option<Arc<Self>> {
        let open = self.chain().iter().filter(|connection| !connection.is_closed()).count();
        // Lets a concurrent caller take the session that the host has granted before this refusal.
        tokio::task::yield_now().await;
        // A host that has refused the first session has another reason than their number.
        if open >= MAX_CONNECTIONS || !last.had_session() {
            return None;
        }
        let reconnect = self.further.reconnect.get()?;
        let log_in = || tokio::spawn(reconnect()).map(|result| Some(result.ok()?.ok()?.0)).boxed().shared();
        last.further.next.get_or_init(log_in).clone().await
    }
}
