//! Scripts that run until they are released, such as the one that holds the lock. The end of their stdin releases them,
//! also if the controller dies. On a terminal, a byte or the hang-up releases them.

use super::connection::Connection;
use super::elevate::{Shell, write};
use super::error::HostError;
use super::framing::{Feed, Request};
use ssh::Running;
use ssh::timing::round_trip;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::oneshot;

/// The time limit for the first line, and for the end after the release.
const LIMIT: Duration = Duration::from_secs(10);

/// A script that runs until this is dropped, or the connection ends.
pub struct Held {
    running: Running,
    terminal: bool,
}

impl Held {
    /// Writes a `.` at each `interval` until `released` resolves, or the script has ended. Then releases the script.
    pub(super) async fn keep(mut self, interval: Duration, mut released: oneshot::Receiver<()>) {
        loop {
            tokio::select! {
                _ = &mut released => break,
                () = tokio::time::sleep(interval) => write(&self.running, b".").await,
                output = self.running.next() => {
                    if !matches!(output, Ok(Some(_))) {
                        return;
                    }
                }
            }
        }
        self.end().await;
    }

    /// Releases the script, and waits for its end for a limited time.
    pub async fn end(mut self) {
        let ended = async {
            // If the connection is broken, the script has ended, too.
            if self.terminal {
                write(&self.running, b"\n").await;
            }
            if let Some(mut input) = self.running.input() {
                let _ = input.shutdown().await;
            }
            while let Ok(Some(_)) = self.running.next().await {}
        };
        let _ = tokio::time::timeout(LIMIT, ended).await;
    }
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
                    return Ok((Held { running, terminal }, line));
                }
            }
        };
        round_trip(self.host(), what).of(start).await
    }
}
