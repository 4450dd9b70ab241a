//! The hosts' note of the last trial restore that has passed.

use super::HostFacts;
use time::OffsetDateTime;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassedDrill {
    pub time: OffsetDateTime,
    /// The note outlasts a `destroy`, after which the host may serve another cluster.
    pub cluster: String,
    /// The backup's file name.
    pub backup: String,
}

impl PassedDrill {
    #[must_use]
    pub fn to_line(&self) -> String {
        format!("{} {} {}", self.time.unix_timestamp(), self.cluster, common::text::one_line(&self.backup))
    }

    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let (time, rest) = line.split_once(' ')?;
        let (cluster, backup) = rest.split_once(' ')?;
        let time = OffsetDateTime::from_unix_timestamp(time.parse().ok()?).ok()?;
        Some(Self { time, cluster: cluster.to_owned(), backup: common::text::one_line(backup) })
    }

    /// The newest drill of `cluster` that any of these hosts has noted.
    pub fn find_newest<'f>(cluster: &str, hosts: impl Iterator<Item = &'f HostFacts>) -> Option<&'f Self> {
        let drills = hosts.filter_map(|facts| facts.backups.last_drill.as_ref());
        drills.filter(|drill| drill.cluster == cluster).max_by_key(|drill| drill.time)
    }
}
