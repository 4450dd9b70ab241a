//! Commands that are started before they are needed.
//!
//! It takes one round trip to open a session, and another until its command accepts input. A spare has done both.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use russh::Channel;
use russh::client::Msg;
use tokio::task::JoinHandle;

/// The number of spares beside the one that is taken next. With fewer, scripts that follow each other at once would wait for the next spare.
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

    /// Ends the spares that are too old or have another command, and has `start` add the missing ones.
    pub(super) fn refill(&self, command: &str, start: impl Fn() -> JoinHandle<Option<Channel<Msg>>>) {
        let mut state = self.state();
        let is_useless = |old: &mut Spare| old.command != command || old.since.elapsed() > MAX_AGE;
        while let Some(old) = state.waiting.pop_front_if(is_useless) {
            tokio::spawn(old.close());
        }
        while !state.is_full && state.waiting.len() <= WANTED {
            state.waiting.push_back(Spare { command: command.to_owned(), since: Instant::now(), channel: start() });
        }
    }

    /// Starts no more spares.
    pub(super) fn set_full(&self) {
        self.state().is_full = true;
    }

    /// A session in which `command` waits for its input, if there is one.
    pub(super) async fn take(&self, command: &str) -> Option<Channel<Msg>> {
        let spare = self.state().waiting.pop_front_if(|spare| spare.command == command)?;
        spare.channel.await.ok()?
    }

    /// Ends all spares, and starts no more. Returns whether that frees a session.
    pub(super) async fn give_up(&self) -> bool {
        self.set_full();
        let waiting = std::mem::take(&mut self.state().waiting);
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
