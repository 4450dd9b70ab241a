//! Scripts that run until they are released, such as the one that holds the lock. The end of their stdin releases them,
//! also if the controller dies. On a terminal, a byte or the hang-up releases them.

use super::connection::Connection;
use super::elevate::{Shell, write};
use super::error::HostError;
use super::framing::HEARTBEAT;
use super::framing::{Feed, Request};
use ssh::Running;
use ssh::timing::round_trip;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The time limit for the first line, and for the end after the release.
const LIMIT: Duration = Duration::from_secs(10);

/// A script that runs until this is dropped, or the connection ends.
pub struct Held {
    release: oneshot::Sender<()>,
    kept: JoinHandle<()>,
}

impl Held {
    fn keep(running: Running, terminal: bool) -> Self {
        let (release, released) = oneshot::channel();
        Self { release, kept: tokio::spawn(keep(running, terminal, released)) }
    }

    /// Releases the script, and waits for its end for a limited time.
    pub async fn end(self) {
        drop(self.release);
        let _ = self.kept.await;
    }
}

/// Writes a `.` at each heartbeat until `released` resolves, or the script has ended. Then releases the script.
async fn keep(mut running: Running, terminal: bool, mut released: oneshot::Receiver<()>) {
    loop {
        tokio::select! {
            _ = &mut released => break,
            () = tokio::time::sleep(HEARTBEAT) => write(&running, b".").await,
            output = running.next() => {
                if !matches!(output, Ok(Some(_))) {
                    return;
                }
            }
        }
    }
    let ended = async {
        // If the connection is broken, the script has ended, too.
        if terminal {
            write(&running, b"\n").await;
        }
        if let Some(mut input) = running.input() {
            let _ = input.shutdown().await;
        }
        while let Ok(Some(_)) = running.next().await {}
    };
    let _ = tokio::time::timeout(LIMIT, ended).await;
}

impl Connection {
    /// Starts a script that runs until its stdin ends, and returns its first line.
    ///
    /// # Errors
    /// No line arrived in time, or the host cannot be reached.
    pub async fn hold(&self, what: &str, script: &str) -> Result<(Held, String), HostError> {
        self.start_held(what, &self.guarded(script, false), Shell::NewAtOnce, LIMIT).await
    }

    /// The same for a script that runs without the lock. `limit` is the time limit for its first line.
    pub(super) async fn start_held(
        &self,
        what: &str,
        script: &str,
        shell: Shell,
        limit: Duration,
    ) -> Result<(Held, String), HostError> {
        let start = async {
            let mut elevation = self.elevate(what, Request::new(script, Feed::Held), shell).await?;
            loop {
                let terminal = elevation.framed.access.terminal;
                let mut running = elevation.shell().await?;
                if let Some((line, _)) = elevation.begin(&mut running, limit).await? {
                    running.set_apart();
                    return Ok((Held::keep(running, terminal), line));
                }
            }
        };
        round_trip(self.host(), what).of(start).await
    }
}
