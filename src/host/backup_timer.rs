//! What a host knows of the backups that its member takes.

/// The state of a host's backup timer. Times are seconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupTimer {
    /// The SHA-256 of all its files. Empty if the timer does not run.
    pub digest: String,
    /// When the member took its last backup that reached all targets.
    pub good: Option<i64>,
    /// When the second backup after that one is due, or the second after the timer's installation.
    pub due: Option<i64>,
    /// When and why its last attempt failed.
    pub failed: Option<(i64, String)>,
}

impl BackupTimer {
    /// Reads a line of `observe.sh`.
    pub(super) fn read(&mut self, line: &str) {
        match line.split_once(' ') {
            Some(("digest", digest)) => self.digest = digest.trim_end_matches([' ', '-']).to_owned(),
            Some(("good", time)) => self.good = time.parse().ok(),
            Some(("due", time)) => self.due = time.parse().ok(),
            Some(("failed", text)) => {
                self.failed = text.split_once(' ').and_then(|(time, why)| Some((time.parse().ok()?, why.to_owned())));
            }
            _ => {}
        }
    }
}
