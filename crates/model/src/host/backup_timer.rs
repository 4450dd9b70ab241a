//! What a host knows of the backups that its member takes.

use super::job_failure::{FailureKind, JobFailure};
use crate::host::HostFacts;
use etcd::api::Listed;
use etcd::identity::MemberId;
use sha2::{Digest as _, Sha256};

/// The state of a host's backup timer. Times are seconds since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupTimer {
    /// The digest of all its files. Empty if the timer does not run.
    pub digest: String,
    /// Whether it is enabled, but stopped.
    pub paused: bool,
    /// Whether the job has no schedule for backups, and only maintains the database.
    pub maintains_only: bool,
    /// When the member took its last backup that reached all targets.
    pub good: Option<i64>,
    /// When the second backup after that one is due, or the second after the timer's installation.
    pub due: Option<i64>,
    /// When and why its last attempt failed.
    pub failed: Option<(i64, JobFailure)>,
    /// Why the job has not worked yet since it was installed or changed.
    pub untried: Option<JobFailure>,
    /// The user as whom the job logs in with a password.
    pub user: Option<String>,
    /// The last time that the job compared the hash of this member's data with those of others.
    pub comparison: Option<JobComparison>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobComparison {
    /// In seconds since the epoch.
    pub time: i64,
    /// The members that took part, if their data has differed. Empty if it has agreed.
    pub disagreeing: Vec<MemberId>,
}

impl JobComparison {
    /// Reads `TIME ID...`, with decimal IDs.
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let time = words.next()?.parse().ok()?;
        let disagreeing = words.filter_map(|id| id.parse().ok()).map(MemberId).collect();
        Some(Self { time, disagreeing })
    }

    /// Whether the data has differed, and at least two of those members are still among the `listed` ones.
    #[must_use]
    pub fn shows_difference(&self, listed: &[Listed]) -> bool {
        let is_listed = |id: &&MemberId| listed.iter().any(|member| member.id == **id);
        self.disagreeing.iter().filter(is_listed).count() >= 2
    }

    /// The newest comparison that any of these hosts has noted.
    pub fn find_newest<'f>(hosts: impl Iterator<Item = &'f HostFacts>) -> Option<&'f Self> {
        let timers = hosts.filter_map(|facts| facts.backups.timer.as_ref());
        let comparisons = timers.filter_map(|timer| timer.comparison.as_ref());
        comparisons.max_by_key(|comparison| (comparison.time, comparison.disagreeing.len()))
    }
}

impl BackupTimer {
    /// The digest of a job, from the SHA-256 of each of its files.
    #[must_use]
    pub fn digest_of(files: impl Iterator<Item = impl AsRef<[u8]>>) -> String {
        data_encoding::HEXLOWER.encode(&files.fold(Sha256::new(), Sha256::chain_update).finalize())
    }

    /// Whether the member takes part in the rounds of backups.
    #[must_use]
    pub fn takes_backups(&self) -> bool {
        !self.digest.is_empty() && !self.maintains_only
    }

    /// Why the job's last attempt has failed, or why it has not worked yet.
    #[must_use]
    pub fn failure(&self) -> Option<&JobFailure> {
        self.failed.as_ref().map(|(_, failure)| failure).or(self.untried.as_ref())
    }

    /// The words that follow a remedy.
    #[must_use]
    pub fn describe_next_attempt(is_default_job: bool) -> &'static str {
        if is_default_job { "the job tries again each hour" } else { "then `etcd-ha deploy` tries it again" }
    }

    /// What to do about a job that failed for this reason.
    #[must_use]
    pub fn remedy(failure: &JobFailure) -> &'static str {
        match failure.kind() {
            FailureKind::Denied => {
                "etcd's authentication keeps the job out; a deploy gives the job a user, or the password in `auth`"
            }
            FailureKind::Program => "install the missing program",
            FailureKind::Metrics => "set `backup.metrics_folder` to a folder that root can write to",
            FailureKind::Target => {
                "check that the member reaches the target and may write there with its `member_credentials`"
            }
            FailureKind::Space => "make room there, or set another `backup.member_folder`",
            FailureKind::Folder => {
                "make `backup.member_folder` writable for root, or for the user that a share maps root to, but not for all"
            }
            FailureKind::Data => "repair the member that has the wrong data, as `etcd-ha explain` says",
            FailureKind::Stopped | FailureKind::Other => {
                "check that the member is healthy, and that the certificate of any `backup.client` is valid"
            }
        }
    }

    /// Reads a line of `observe.sh`.
    pub fn read(&mut self, line: &str) {
        match line.split_once(' ') {
            Some(("good", time)) => self.good = time.parse().ok(),
            Some(("due", time)) => self.due = time.parse().ok(),
            Some(("failed", text)) => {
                self.failed = text.split_once(' ').and_then(|(time, why)| Some((time.parse().ok()?, why.into())));
            }
            Some(("untried", why)) => self.untried = Some(why.into()),
            Some(("failed-kind", kind)) => {
                if let Some((_, failure)) = &mut self.failed {
                    failure.set_kind(kind);
                }
            }
            Some(("untried-kind", kind)) => {
                if let Some(failure) = &mut self.untried {
                    failure.set_kind(kind);
                }
            }
            Some(("compared", text)) => self.comparison = JobComparison::parse(text),
            Some(("user", name)) => self.user = Some(name.to_owned()),
            Some(("maintains-only", _)) => self.maintains_only = true,
            Some(("paused", _)) => self.paused = true,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_noted_kind_counts_instead_of_the_jobs_words() {
        for (message, kind, expected) in [
            ("cannot copy to a", "space", FailureKind::Space),
            ("cannot copy to a", "of-a-newer-job", FailureKind::Other),
            ("a: curl: not found", "target", FailureKind::Program),
            ("a: No space left on device", "target", FailureKind::Target),
            ("a: No space left on device", "folder", FailureKind::Space),
            ("Error: etcdserver: permission denied", "other", FailureKind::Denied),
        ] {
            let mut timer = BackupTimer::default();
            timer.read(&format!("failed 5 {message}"));
            timer.read(&format!("failed-kind {kind}"));
            timer.read(&format!("untried {message}"));
            timer.read(&format!("untried-kind {kind}"));
            assert_eq!(timer.failed.unwrap().1.kind(), expected, "{message}");
            assert_eq!(timer.untried.unwrap().kind(), expected, "{message}");
        }
    }
}
