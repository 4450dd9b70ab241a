//! What a host knows of the backups that its member takes.

use sha2::{Digest as _, Sha256};

/// The state of a host's backup timer. Times are seconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupTimer {
    /// The digest of all its files. Empty if the timer does not run.
    pub digest: String,
    /// Whether it is enabled, but stopped.
    pub paused: bool,
    /// When the member took its last backup that reached all targets.
    pub good: Option<i64>,
    /// When the second backup after that one is due, or the second after the timer's installation.
    pub due: Option<i64>,
    /// When and why its last attempt failed.
    pub failed: Option<(i64, String)>,
    /// Why the job has not worked yet since it was installed or changed.
    pub untried: Option<String>,
}

impl BackupTimer {
    /// The digest of a job, from the SHA-256 of each of its files.
    #[must_use]
    pub fn digest_of(files: impl Iterator<Item = impl AsRef<[u8]>>) -> String {
        data_encoding::HEXLOWER.encode(&files.fold(Sha256::new(), Sha256::chain_update).finalize())
    }

    /// What to do about a job that failed for this reason.
    #[must_use]
    pub fn remedy(why: &str) -> &'static str {
        let has = |texts: &[&str]| texts.iter().any(|text| why.contains(text));
        if has(&["etcdserver: permission denied", "etcdserver: user name"]) {
            "etcd's authentication is on: set `backup.client` to the certificate of a user with the role `root` \
             (`etcd-ha certs issue --name USER`)"
        } else if has(&[": not found", "command not found", "age cannot"]) {
            "install the missing program"
        } else if has(&["cannot write metrics"]) {
            "set `backup.metrics_folder` to a folder that root can write to"
        } else if has(&["cannot copy to"]) {
            "check that the member reaches the target and may write there with its `member_credentials`"
        } else if has(&["MiB of space", "o space left"]) {
            "make room there, or set another `backup.member_folder`"
        } else if has(&["write to", "another user"]) {
            "make `backup.member_folder` writable for root, or for the user that a share maps root to, but not for all"
        } else if has(&["the other members"]) {
            "repair the member that has the wrong data with `etcd-ha replace HOST`"
        } else {
            "check that the member is healthy, and that the certificate of any `backup.client` is valid"
        }
    }

    /// Reads a line of `observe.sh`.
    pub(super) fn read(&mut self, line: &str) {
        match line.split_once(' ') {
            Some(("good", time)) => self.good = time.parse().ok(),
            Some(("due", time)) => self.due = time.parse().ok(),
            Some(("failed", text)) => {
                self.failed = text.split_once(' ').and_then(|(time, why)| Some((time.parse().ok()?, why.to_owned())));
            }
            Some(("untried", why)) => self.untried = Some(why.to_owned()),
            Some(("paused", _)) => self.paused = true,
            _ => {}
        }
    }
}
