//! Commands that wait for more input, such as a shell between two scripts.
//!
//! It takes one round trip to open a session, and another until its command accepts input. A parked command has done both. It
//! ends if another command needs its session.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use russh::client::Msg;
use russh::{ChannelMsg, ChannelReadHalf, ChannelWriteHalf};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The number of commands that wait at most.
const MAX_PARKED: usize = 2;

/// The channel of a parked command, and what its owner has noted about it.
pub(super) struct Idle {
    pub reader: ChannelReadHalf,
    pub writer: Arc<ChannelWriteHalf<Msg>>,
    pub note: u64,
}

impl Idle {
    /// Returns the command when it is `wanted`, unless it has printed something or ended before. Unread output would block the
    /// other channels.
    async fn watch(mut self, wanted: oneshot::Receiver<()>) -> Option<Self> {
        let disturbed = async { while let Some(ChannelMsg::WindowAdjusted { .. }) = self.reader.wait().await {} };
        let is_wanted = tokio::select! {
            biased;
            () = disturbed => false,
            wanted = wanted => wanted.is_ok(),
        };
        if is_wanted {
            return Some(self);
        }
        drop(self.reader);
        // Fails only if the connection has ended.
        let _ = self.writer.close().await;
        None
    }
}

/// A parked command. It ends when this is dropped.
struct Watched {
    want: oneshot::Sender<()>,
    task: JoinHandle<Option<Idle>>,
}

/// The parked commands of a connection, the newest last.
#[derive(Default)]
pub(super) struct Parked(Mutex<Vec<Watched>>);

impl Parked {
    fn all(&self) -> MutexGuard<'_, Vec<Watched>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, idle: Idle) {
        let (want, wanted) = oneshot::channel();
        let mut all = self.all();
        all.push(Watched { want, task: tokio::spawn(idle.watch(wanted)) });
        if all.len() > MAX_PARKED {
            all.remove(0);
        }
    }

    /// The newest command that still waits.
    pub(super) async fn take(&self) -> Option<Idle> {
        loop {
            let Watched { want, task } = self.all().pop()?;
            let _ = want.send(());
            if let Ok(Some(idle)) = task.await {
                return Some(idle);
            }
        }
    }

    pub(super) fn count(&self) -> usize {
        self.all().iter().filter(|watched| !watched.task.is_finished()).count()
    }

    /// Ends all commands. Returns whether there was one.
    pub(super) fn end_all(&self) -> bool {
        !std::mem::take(&mut *self.all()).is_empty()
    }
}
