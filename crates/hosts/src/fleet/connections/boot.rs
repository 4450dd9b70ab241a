//! Waits for a host that boots.

use crate::fleet::{Fleet, TaskError};
use model::inventory::Host;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two attempts to connect.
const PAUSE: Duration = Duration::from_secs(1);

/// How long the members of other clusters on the host may take to start.
const NEIGHBOURS: Duration = Duration::from_secs(60);

impl Fleet {
    /// Has this machine reboot after the run, if a task has asked for that and the other members can still spare it.
    pub async fn reboot_controller(&self, is_healthy: bool) {
        let Some((host, script)) = self.controller.own_reboot.get() else { return };
        if !is_healthy {
            return self
                .warn(&host.name, "it does not reboot, since the run has not ended with a healthy cluster".to_owned());
        }
        let scheduled = async {
            Ok::<_, TaskError>(self.connection(host).await?.run_after_release("schedule the reboot", script).await?)
        };
        if let Err(error) = scheduled.await {
            self.warn(&host.name, format!("it does not reboot: {}", common::error::line(&error)));
        }
    }

    /// Waits until the host has booted again, and takes its lock again. `before` is its last boot ID. Returns false if it does not
    /// come back within `limit`.
    ///
    /// # Errors
    /// Another run has locked the host meanwhile.
    pub async fn wait_for_boot(&self, host: &Host, before: &str, limit: Duration) -> Result<bool, TaskError> {
        let (started, mut back) = (Instant::now(), None);
        while started.elapsed() < limit {
            let minutes = started.elapsed().as_secs() / 60;
            let since = if minutes > 0 { format!(", for {minutes} min") } else { String::new() };
            self.progress(&host.name, "reboot", format!("waiting until the host is back{since}"));
            tokio::time::sleep(PAUSE).await;
            self.connections.disconnect(host).await;
            self.observe_again(host).await;
            match self.facts(host).await {
                Ok(facts) if facts.system.boot_id != before => {
                    let back = back.get_or_insert_with(Instant::now);
                    if facts.neighbours.units.values().all(|runs| *runs) || back.elapsed() > NEIGHBOURS {
                        return Ok(true);
                    }
                }
                Err(error) if error.is_of_lock() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(false)
    }
}
