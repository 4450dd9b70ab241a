//! The lock that a run holds on a host: flock(2) in a process that ends with the controller or its connection.
//!
//! The process reads its stdin. It ends at the end of stdin, which comes at once if the controller dies, and if nothing
//! has arrived for [`SILENCE`], since sshd may take hours to notice a broken connection. A controller that was asleep
//! may therefore have lost the lock, so every script of the run checks the lock first.
//!
//! A script can outlive its controller. The next holder of the lock waits a moment for the scripts of the previous run,
//! then kills them. This is safe, since a run can be killed at any point.

use super::connection::Connection;
use super::elevate::{DIALOGUE_LIMIT, Shell};
use super::error::HostError;
use super::held::Held;
use super::lock_script::{AFTERMATH, SILENCE, release, status, take};
use super::run::Script;
use super::scripts::AfterRunScript;
use model::host::{LOCK_FOLDER, LockHolder, RunName, SYNC};
use std::time::Duration;

/// The time limit for releasing a lock.
const RELEASE_LIMIT: Duration = Duration::from_secs(1);

/// A lock that this run holds.
pub struct HostLock {
    held: Held,
    /// Whether a member on the host was defragmenting itself when the lock was taken. It begins no further maintenance.
    pub has_met_maintenance: bool,
}

impl HostLock {
    /// Releases the lock, and waits a moment for the host to confirm.
    pub async fn release(self) {
        let _ = tokio::time::timeout(RELEASE_LIMIT, self.held.end()).await;
    }
}

impl Connection {
    /// Takes the lock for a run. From then on, scripts of this connection fail with [`HostError::LockLost`] once the
    /// run has lost the lock. A run may take over its own lock after a broken connection. The inner `Err` is the
    /// current holder. With `again`, the call fails if another run held the lock in the meantime, or a user released it.
    ///
    /// # Errors
    /// The host cannot be locked or reached.
    pub async fn lock(&self, run: &RunName, again: bool) -> Result<Result<HostLock, LockHolder>, HostError> {
        const WHAT: &str = "take the lock";
        let script = take(LOCK_FOLDER, run, again, SILENCE, AFTERMATH);
        let started = self.start_held(WHAT, &script, Shell::Waiting, DIALOGUE_LIMIT).await;
        if let Err(HostError::Garbled { .. }) = started {
            // A script whose input ends finds out more.
            self.run(Script::read_only("check whether scripts run", "true\n")).await?;
        }
        let (held, answer) = started?;
        let has_met_maintenance = answer == "taken during maintenance";
        if answer == "taken" || has_met_maintenance {
            self.guard(&run.id);
            return Ok(Ok(HostLock { held, has_met_maintenance }));
        }
        drop(held);
        let host = self.host().to_owned();
        match answer.as_str() {
            "lost" => return Err(HostError::LockLost { host }),
            "not root" => return Err(HostError::NotRoot { host }),
            _ => {}
        }
        if let Some(why) = answer.strip_prefix("cannot ") {
            return Err(HostError::NoLock { host, why: self.shorten(why) });
        }
        LockHolder::of(answer.as_bytes()).map(Err).ok_or_else(|| self.garbled(WHAT, "it does not name the holder"))
    }

    /// Waits until the host's members have ended their own maintenance, but no longer than `limit`. Returns whether they have.
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn await_end_of_maintenance(&self, limit: Duration) -> Result<bool, HostError> {
        let text = format!("if flock -s -w {} {LOCK_FOLDER}/maintenance true; then echo ended; fi\n", limit.as_secs());
        let answer = self.run(Script::read_only("wait for a defragmentation", &text).extend_limit(limit)).await?;
        Ok(answer.trim_ascii() == b"ended")
    }

    /// Has the host run a script after the end of this run, and under its lock.
    ///
    /// # Errors
    /// systemd does not accept the script, or the host cannot be reached.
    pub async fn run_after_release(&self, what: &str, script: &str) -> Result<(), HostError> {
        let text = AfterRunScript { lock: &LOCK_FOLDER, later: &[SYNC, script].concat() }.text();
        self.run(Script::new(what, &text)).await.map(drop)
    }

    /// The holder of the lock, if there is one.
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn lock_holder(&self) -> Result<Option<LockHolder>, HostError> {
        const WHAT: &str = "read who holds the lock";
        let answer = self.run(Script::read_only(WHAT, &status(LOCK_FOLDER))).await?;
        if answer.trim_ascii() == b"free" {
            return Ok(None);
        }
        LockHolder::of(&answer).map(Some).ok_or_else(|| self.garbled(WHAT, "neither free nor held"))
    }

    /// Takes the lock away from a run, which stops it. Returns false if the run does not hold it any more.
    ///
    /// # Errors
    /// The run still holds it, or the host cannot be reached.
    pub async fn break_lock(&self, run: &RunName) -> Result<bool, HostError> {
        let answer = self.run(Script::new("take the lock away", &release(LOCK_FOLDER, run))).await?;
        Ok(answer.trim_ascii() == b"taken away")
    }
}
