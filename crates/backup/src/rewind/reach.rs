//! How far back a rewind reaches, judged by the beginning of the log and by manifests. `timeline` reads everything.

use super::bases::of_cluster;
use super::download::LogPlace;
use super::logs::OLDEST;
use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::catalog::store::Store;
use crate::session::Backups;
use common::boxed;
use etcd::snapshot::Manifest;
use futures::future::join_all;
use model::cluster::Reach;
use model::inventory::{Host, Place};
use semver::Version;
use std::time::Duration;

/// The beginning of a member's log.
#[derive(Debug, Clone, Copy)]
struct Start {
    /// A base needs the entries up to this one.
    index: u64,
    /// The log has all writes after this time, in seconds since the epoch.
    time: i64,
}

/// `minor` is the version that the members run.
///
/// The log of a majority counts: a member that has caught up by a snapshot keeps old files before a gap.
fn reach<'a>(mut starts: Vec<Start>, backups: impl Iterator<Item = &'a Manifest>, minor: u64) -> Reach {
    starts.sort_by_key(|start| start.index);
    let Some(start) = starts.get(starts.len() / 2) else { return Reach::Unknown };
    let is_continued = |backup: &&Manifest| {
        let version = backup.cluster_version.as_ref().and_then(|text| text.parse::<Version>().ok());
        let is_later = start.index == 1 || backup.taken.unix_timestamp() > start.time;
        version.is_none_or(|version| [0, minor].contains(&version.minor))
            && backup.applied.map_or(is_later, |index| index >= start.index)
    };
    match start.index {
        0 => Reach::Creation,
        _ => backups.filter(is_continued).map(|backup| backup.taken).min().map_or(Reach::Nothing, Reach::Backup),
    }
}

impl Backups<'_> {
    async fn start_on(&self, host: &Host, minor: u64) -> Option<Start> {
        let oldest = self.wal_files(&LogPlace::of(host)).await.ok()?.into_iter().next()?;
        let index = match oldest.first {
            0 => {
                let log = self.beginning_of(&LogPlace::of(host), &oldest).await.ok()??;
                log.earliest_base().max(log.minor().is_some_and(|first| first != minor).into())
            }
            first => first - 1,
        };
        Some(Start { index, time: oldest.modified })
    }

    /// `limit` is the time limit for the hosts, and for each place with backups.
    #[boxed(?Send)]
    pub async fn reach(&self, limit: Duration) -> Reach {
        let usual = self.all_places(&[]);
        let reach = self.reach_with(&usual, limit).await;
        if reach != Reach::Nothing {
            return reach;
        }
        match tokio::time::timeout(limit, with_member_folders(self, usual.clone(), Unreachable::Skip)).await {
            Ok(all) if all == usual => Reach::Nothing,
            Ok(all) => self.reach_with(&all, limit).await,
            Err(_) => Reach::Unknown,
        }
    }

    async fn reach_with(&self, places: &[Place], limit: Duration) -> Reach {
        let on_hosts = async {
            let (cluster_id, hosts) = self.log_holders().await;
            let minor = Some(self.running_version(&hosts).await).filter(|version| *version >= OLDEST)?.minor;
            let starts = join_all(hosts.into_iter().map(|host| self.start_on(host, minor))).await;
            Some((cluster_id, minor, starts.into_iter().flatten().collect::<Vec<_>>()))
        };
        let list = async |place| tokio::time::timeout(limit, self.sample_in(&Store::new(self, place))).await.ok()?.ok();
        let (on_hosts, lists) = tokio::join!(tokio::time::timeout(limit, on_hosts), join_all(places.iter().map(list)));
        let Ok(Some((cluster_id, minor, starts))) = on_hosts else { return Reach::Unknown };
        match reach(
            starts,
            lists.iter().flatten().flatten().filter_map(|backup| of_cluster(backup, &cluster_id)),
            minor,
        ) {
            Reach::Nothing if lists.iter().any(Option::is_none) => Reach::Unknown,
            reach => reach,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{backup, minute};

    #[test]
    fn the_oldest_backup_that_most_logs_continue_counts() {
        let manifest = |at, applied, version: Option<&str>| Manifest {
            applied,
            cluster_version: version.map(str::to_owned),
            ..backup("a:5:4", at).manifest.unwrap()
        };
        let backups =
            [manifest(1, Some(10), Some("3.5.0")), manifest(2, Some(20), Some("3.6.14")), manifest(4, None, None)];
        for (what, starts, want) in [
            ("no host answers", &[][..], Reach::Unknown),
            ("a new member", &[(30, 9), (0, 9), (0, 9)], Reach::Creation),
            ("a member that was down for long", &[(30, 9), (0, 9), (30, 9)], Reach::Nothing),
            ("an upgrade", &[(5, 9)], Reach::Backup(minute(2))),
            ("a manifest of an earlier release", &[(21, 3)], Reach::Backup(minute(4))),
            ("the log was purged", &[(21, 5)], Reach::Nothing),
        ] {
            let start = |(index, at): &(u64, i64)| Start { index: *index, time: minute(*at).unix_timestamp() };
            assert_eq!(reach(starts.iter().map(start).collect(), backups.iter(), 6), want, "{what}");
        }
    }
}
