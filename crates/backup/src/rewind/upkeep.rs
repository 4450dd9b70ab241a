//! Keeps the way back open across a restore and an upgrade, neither of which a replay can cross.

use super::logs::{Logs, OLDEST, Search};
use crate::catalog::Stored;
use crate::session::Backups;
use common::boxed;
use hosts::fleet::TaskError;
use semver::Version;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The end of the names of these bases, before `.db`.
const NEW_BASE: &str = "-base";
/// So many of them are kept, beside those that saved logs need.
pub(super) const KEPT_BASES: usize = 3;
/// The leader compares the members' versions every four seconds.
const AGREEMENT: Duration = Duration::from_secs(15);

pub(super) fn is_new_base(backup: &Stored) -> bool {
    backup.file.trim_end_matches(etcd::snapshot::ENCRYPTED).ends_with(&format!("{NEW_BASE}.db"))
}

impl Backups<'_> {
    /// Saves the members' log with its base, as `timeline` does. An upgrade's own entries would soon displace it.
    #[boxed(?Send)]
    pub async fn keep_log(&self, running: &Version) -> Result<(), TaskError> {
        if *running >= OLDEST {
            self.candidates(&mut Logs::save(self, &Search::default()).await?).await;
        }
        Ok(())
    }

    /// Takes the backup that the log continues from now on.
    #[boxed(?Send)]
    pub async fn take_base(&self) -> Result<(), TaskError> {
        let running = self.running_version(&self.log_holders().await.1).await;
        if running < OLDEST {
            return Ok(());
        }
        let (member, deadline) = (self.live_keys().await?.client, Instant::now() + AGREEMENT);
        let is_earlier = |agreed: String| agreed.parse::<Version>().is_ok_and(|agreed| agreed.minor != running.minor);
        while member.cluster_version().await.is_ok_and(is_earlier) && Instant::now() < deadline {
            sleep(Duration::from_millis(200)).await;
        }
        self.require_space("the backup", 2 * member.size().await)?;
        let mut snapshot = self.take(None).await?;
        if let Some(manifest) = &mut snapshot.manifest {
            manifest.file = format!("{}{NEW_BASE}.db", manifest.file.trim_end_matches(".db"));
        }
        for stored in self.store(&snapshot, &[self.base_place()]).await? {
            stored?;
        }
        self.expire_bases().await;
        Ok(())
    }
}
