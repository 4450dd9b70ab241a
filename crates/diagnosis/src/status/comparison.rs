//! When the members' data was last compared by hash. `status` itself does that only for small databases.

use common::text::whole_seconds;
use model::cluster::Cluster;
use model::host::JobComparison;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastComparison {
    /// This command has compared the data, and the verdict has the result.
    Now,
    /// The members' backup job has compared it so many seconds ago.
    ByJob {
        age: i64,
        differs: bool,
    },
    Unknown,
}

impl LastComparison {
    /// `None` unless at least two members answer.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>) -> Option<Self> {
        let health = cluster.members.as_deref()?;
        if health.is_hashed {
            return Some(Self::Now);
        }
        if health.reports().count() < 2 {
            return None;
        }
        let Some(by_job) = JobComparison::find_newest(cluster.observed().map(|(_, facts)| facts)) else {
            return Some(Self::Unknown);
        };
        let age = cluster.local.begun.unix_timestamp().saturating_sub(by_job.time).max(0);
        Some(Self::ByJob { age, differs: by_job.shows_difference(health.list()) })
    }

    /// In seconds.
    #[must_use]
    pub fn age(self) -> Option<i64> {
        match self {
            Self::Now => Some(0),
            Self::ByJob { age, .. } => Some(age),
            Self::Unknown => None,
        }
    }

    /// Whether the job has found different data, and this command could not look for itself.
    #[must_use]
    pub fn has_unconfirmed_difference(self) -> bool {
        matches!(self, Self::ByJob { differs: true, .. })
    }

    #[must_use]
    pub fn line(self) -> String {
        match self {
            Self::Now => "data last compared: just now".to_owned(),
            Self::ByJob { age, differs } => {
                let result = if differs { "; THE DATA DIFFERED: run `etcd-ha explain`" } else { "" };
                format!("data last compared: {} ago, by the backup job{result}", whole_seconds(age as f64))
            }
            Self::Unknown => "data last compared: not yet by the backup job; `etcd-ha explain` compares it".to_owned(),
        }
    }
}
