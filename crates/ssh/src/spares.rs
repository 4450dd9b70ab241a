//! Commands that are started before they are needed.
//!
//! It takes one round trip to open a session, and another until its command accepts input. A spare has done both.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use russh::Channel;
use russh::client::Msg;
use tokio::task::JoinHandle;

use super::connection::Connection;
use crate::Session;

/// With fewer, scripts that follow each other at once would wait for the next spare.
const WANTED: usize = 2;
/// An older spare is not used: sshd or an administrator may have ended it.
const MAX_AGE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Spares(Mutex<State>);

#[derive(Default)]
struct State {
    /// The oldest first.
    waiting: VecDeque<Spare>,
    /// Whether the host has refused a session. It has none to spare then.
    is_full: bool,
}

struct Spare {
    command: String,
    since: Instant,
    channel: JoinHandle<Option<Channel<Msg>>>,
}

impl Spare {
    /// Returns whether it had a session.
    async fn close(self) -> bool {
        let Ok(Some(channel)) = self.channel.await else { return false };
        // Both fail only if the connection has ended.
        let _ = channel.eof().await;
        let _ = channel.close().await;
        true
    }
}

impl Spares {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A session in which `command` waits for its input, if there is one.
    pub(super) async fn take(&self, command: &str) -> Option<Channel<Msg>> {
        let spare = self.state().waiting.pop_front_if(|spare| spare.command == command)?;
        spare.channel.await.ok()?
    }

    /// Ends all spares, and starts no more. Returns whether that frees a session.
    pub(super) async fn give_up(&self) -> bool {
        let waiting = {
            let mut state = self.state();
            state.is_full = true;
            std::mem::take(&mut state.waiting)
        };
        futures::future::join_all(waiting.into_iter().map(Spare::close)).await.contains(&true)
    }

    /// Whether a spare has its session.
    pub(super) async fn has_one(&self) -> bool {
        let Some(spare) = self.state().waiting.pop_front() else { return false };
        let Ok(Some(channel)) = spare.channel.await else { return false };
        self.state().waiting.push_front(Spare { channel: tokio::spawn(async { Some(channel) }), ..spare });
        true
    }
}

impl Session {
    /// Starts `command` for the next call that runs it without a terminal, and for the ones after that. The command must do
    /// nothing until it gets input, and end with the input.
    pub fn prepare(&self, command: &str) {
        let mut state = self.0.spares.state();
        while let Some(old) = state.waiting.pop_front_if(|old| old.command != command || old.since.elapsed() > MAX_AGE)
        {
            tokio::spawn(old.close());
        }
        while !state.is_full && state.waiting.len() <= WANTED {
            let channel = tokio::spawn(start(Arc::clone(&self.0), command.to_owned()));
            state.waiting.push_back(Spare { command: command.to_owned(), since: Instant::now(), channel });
        }
    }
}

async fn start(connection: Arc<Connection>, command: String) -> Option<Channel<Msg>> {
    let Ok(Ok(channel)) = connection.request_session().await else {
        connection.spares.state().is_full = true;
        return None;
    };
    channel.exec(true, command).await.ok()?;
    Some(channel)
}
