//! Finds the backup that the user names, and tells of those that the user may want instead.

pub mod doubt;

use crate::catalog::REWOUND;
use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::catalog::store::Store;
use crate::catalog::{LATEST, Listing, Stored, named};
use crate::choose::doubt::{Doubt, Live, doubt};
use crate::session::Backups;
use common::boxed;
use common::error::{ExitStatus, line};
use diagnosis::refusal::{BackupObstacle, NAME_THE_BACKUP};
use etcd::snapshot::database_in;
use etcd::snapshot::history::breaks;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, main_cluster};
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::{live_cluster, strays};
use model::cluster::restore::LastRestore;
use model::host::Stage;
use model::inventory::Place;
use report::{count, one_line};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use time::OffsetDateTime;

/// The word for the newest rewound backup.
const LAST_REWOUND: &str = "rewound";
/// How many backups a restore reads because their manifests do not say what they contain, and after how many bytes it stops.
const MAX_READ: (usize, u64) = (50, 2 << 30);
/// The time limit for listing a place if backups are only mentioned.
const MENTION_LIMIT: Duration = Duration::from_secs(4);

/// What a backup is needed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    Restore,
}

/// The most informative copy of each backup, the newest first.
fn distinct(backups: &[Stored]) -> Vec<Stored> {
    let rank = |copy: &&Stored| {
        let entry = copy.entry();
        (!entry.is_usable(), copy.manifest.is_none(), entry.mark.is_none(), !entry.point.is_known())
    };
    let mut best: Vec<&Stored> = backups.iter().collect();
    best.sort_by_key(|copy| (&copy.file, rank(copy)));
    best.dedup_by_key(|copy| copy.file.clone());
    best.sort_by_key(|copy| copy.order());
    best.into_iter().cloned().collect()
}

/// A problem with `latest`, and a line for each candidate: the newest backup, `other`, and those before the last breaks.
fn with_candidates(problem: &str, backups: &[Stored], other: Option<usize>) -> String {
    let breaks = breaks(&backups.iter().map(Stored::entry).collect::<Vec<_>>());
    let positions: BTreeSet<usize> =
        (0..backups.len()).filter(|index| breaks[*index].is_some()).take(3).chain(other).chain([0]).collect();
    let candidates = positions.into_iter().filter_map(|index| backups.get(index));
    candidates.fold(problem.to_owned(), |text, backup| format!("{text}\n    {}", backup.summary()))
}

/// Why `latest` has no meaning while the hosts are split, and a line with the newest backup of each side.
fn with_newest_of_each_side(split: &Split, backups: &[Stored]) -> String {
    let mut text = split.to_string();
    for side in &split.sides {
        if let Some(newest) = backups.iter().find(|backup| backup.entry().point.cluster == Some(side.cluster.0)) {
            text += &format!("\n    {}", newest.summary());
        }
    }
    text
}

/// The file that a path on the controller means: itself, or the database in a data folder. `None` if there is no such path.
fn local_file(path: &Path) -> Result<Option<PathBuf>, TaskError> {
    if !path.is_dir() {
        return Ok(path.is_file().then(|| path.to_owned()));
    }
    // A data folder belongs to etcd's user.
    std::fs::read_dir(path).map_err(|source| TaskError::Local { path: path.display().to_string(), source })?;
    database_in(path).map(Some).ok_or_else(|| {
        let problem = format!("the folder `{}` is not the data folder of one member", path.display());
        let hint =
            "name a backup in it, or the folder that has `member/snap/db`; `etcd-ha backup list FOLDER` shows backups";
        TaskError::problem(ExitStatus::Usage, problem, hint)
    })
}

/// Fails if nothing was found, and a place that could not be read may have the backup.
fn require_answer(name: &str, found: usize, failures: &[(Place, TaskError)]) -> Result<(), TaskError> {
    if found > 0 || failures.is_empty() {
        return Ok(());
    }
    let places: Vec<String> = failures.iter().map(|(place, _)| format!("`{place}`")).collect();
    let problem = format!("the backup `{name}` was not found, but {} could not be searched", places.join(", "));
    let hint = "run the same command again when that works, or name a backup by its path or URL";
    Err(TaskError::problem(ExitStatus::Failed, problem, hint))
}

impl Backups<'_> {
    /// All copies of the backup that the user names: by [`LATEST`], its name, its path or its URL.
    #[boxed(?Send)]
    pub(super) async fn find(&self, name: &str, purpose: Purpose) -> Result<Vec<Stored>, TaskError> {
        if name == LATEST {
            return self.latest(purpose).await;
        }
        if let Some(path) = local_file(Path::new(name))?
            && let (Some(folder), Some(file)) = (path.parent(), path.file_name())
        {
            let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
            return named(&Store::new(self, &Place::Folder(folder.into())), &file.to_string_lossy()).await;
        }
        if name == LAST_REWOUND {
            let Listing { backups, failures } = self.rewound().await;
            failures.iter().for_each(|(_, error)| self.warn(format!("{}; a newer backup may be there", line(error))));
            require_answer(name, backups.len(), &failures)?;
            return Ok(backups.into_iter().max_by_key(Stored::taken).into_iter().collect());
        }
        if let Some((folder, file)) = name.rsplit_once('/') {
            let is_host = |name: &str| self.fleet.inventory.hosts.iter().any(|host| host.name == name);
            let place = match folder.split_once(':') {
                Some((host, folder)) if is_host(host) => Place::Member { host: host.into(), folder: folder.into() },
                _ => self.configured(Place::parse(&format!("{folder}/"))?),
            };
            return named(&Store::new(self, &place), file).await;
        }
        let mut listing = self.list_named(&self.all_places(&[]), name).await;
        // A backup at one of the inventory's places can be read without any host.
        if listing.backups.is_empty() {
            let places = with_member_folders(self, self.all_places(&[]), Unreachable::Report).await;
            listing = self.list_named(&places, name).await;
        }
        let Listing { backups, failures } = listing;
        failures.iter().for_each(|(_, error)| self.warn(line(error)));
        require_answer(name, backups.len(), &failures)?;
        Ok(backups)
    }

    async fn rewound(&self) -> Listing {
        let places = [self.targets(&[]), Vec::from_iter(self.beside_inventory()), vec![self.spare_place()]].concat();
        let find = async |store: &Store<'_>| {
            self.backups_among(
                store,
                store.list(REWOUND).await?.into_iter().filter(|(name, _)| name.starts_with(REWOUND)).collect(),
            )
            .await
        };
        self.gather(&places, find).await
    }

    async fn latest(&self, purpose: Purpose) -> Result<Vec<Stored>, TaskError> {
        let places = with_member_folders(self, self.places(&[]), Unreachable::Report).await;
        let Listing { backups: mut copies, failures } = self.sample(&places).await;
        let members_have_backups = self.fleet.inventory.backup.schedule.is_some()
            || copies.iter().any(|copy| matches!(copy.place, Place::Member { .. }));
        let mut backups = distinct(&copies);
        for (place, error) in &failures {
            if !matches!(place, Place::Member { .. }) {
                let problem = format!("it is not known which backup is the latest: {}", line(error));
                return Err(TaskError::problem(
                    ExitStatus::Failed,
                    with_candidates(&problem, &backups, None),
                    NAME_THE_BACKUP,
                ));
            }
            if members_have_backups || copies.is_empty() {
                self.warn(format!("{}; a newer backup may be there", line(error)));
            }
        }
        require_answer(LATEST, backups.len(), &failures)?;
        if (purpose == Purpose::Restore || backups.is_empty())
            && let Some(rewound) = self.rewound().await.backups.into_iter().max_by_key(Stored::taken)
            && rewound.taken() > backups.first().and_then(Stored::taken)
        {
            self.warn(format!(
                "`latest` leaves out a newer, rewound backup, which the name `{LAST_REWOUND}` selects: {}",
                rewound.summary()
            ));
        }
        let Some(newest) = backups.first().cloned() else { return Ok(Vec::new()) };
        newest.require_known_format()?;
        let restores = purpose == Purpose::Restore;
        if restores {
            self.read_unknown(&mut backups).await;
            let mut snapshots = self.list(&self.snapshot_places()).await.backups;
            snapshots.retain(|snapshot| snapshot.place != self.base_place());
            if let Some(snapshot) = snapshots.first().filter(|snapshot| snapshot.taken() > newest.taken()) {
                self.step(format!("`latest` leaves out a newer snapshot: {}", snapshot.summary()));
            }
        }
        // Reading the controller's own backups of a single cluster needs no member.
        let asks = restores || members_have_backups || has_several_clusters(&backups);
        if asks && let Some(split) = self.fleet.split().await {
            let candidates = with_newest_of_each_side(&split, &backups);
            if restores {
                return Err(TaskError::refused(BackupObstacle::LatestInDoubt { candidates }));
            }
            self.warn(format!("{candidates}\n    `latest` takes {newest}"));
        } else if let Some((doubt, other)) = doubt(&backups, if asks { self.live().await } else { None }) {
            let (what, refuses) = match doubt {
                Doubt::Abandoned => ("is from a stray member, or from a cluster that was replaced".to_owned(), true),
                Doubt::Damaged => ("is marked as damaged".to_owned(), restores),
                Doubt::Undescribed => ("has no readable manifest".to_owned(), restores),
                Doubt::Empty => ("has no keys".to_owned(), restores),
                Doubt::Lost(kind) => (format!("was taken after {kind}"), restores),
                Doubt::Settled(kind) => (format!("was taken after {kind}"), false),
            };
            let problem = with_candidates(&format!("the newest backup {what}; the candidates are:"), &backups, other);
            if refuses {
                return Err(TaskError::refused(BackupObstacle::LatestInDoubt { candidates: problem }));
            }
            let text = format!("{problem}\n    `latest` takes the first one");
            if matches!(doubt, Doubt::Settled(_)) && !restores { self.step(text) } else { self.warn(text) }
        }
        copies.retain(|copy| copy.file == newest.file);
        Ok(copies)
    }

    /// When `etcd-ha backup` last stored a backup, by the targets that answer at once. A timer's backup has its member in its name.
    #[boxed(?Send)]
    pub async fn last_by_hand(&self) -> Option<OffsetDateTime> {
        let list =
            async |place| tokio::time::timeout(Duration::from_secs(1), self.sample_in(&Store::new(self, place))).await;
        let targets = self.targets(&[]);
        let backups = join_all(targets.iter().map(list)).await.into_iter().flatten().flatten().flatten();
        backups
            .filter(|backup| backup.entry().is_usable() && backup.file.contains("Z.db"))
            .filter_map(|backup| backup.taken())
            .max()
    }

    /// The backup to try if the latest one turns out to be unusable.
    pub(super) async fn before_latest(&self) -> Option<Stored> {
        let places = with_member_folders(self, self.places(&[]), Unreachable::Skip).await;
        let backups = distinct(&self.sample(&places).await.backups);
        backups.into_iter().skip(1).find(|backup| backup.entry().is_usable())
    }

    /// Reads the backups whose manifests lack the revision or the number of keys.
    async fn read_unknown(&self, backups: &mut [Stored]) {
        if backups.len() < 2 {
            return;
        }
        let is_unknown = |backup: &Stored| backup.entry().is_usable() && !backup.entry().point.is_known();
        let mut bytes = 0u64;
        for (index, backup) in backups.iter_mut().filter(|backup| is_unknown(backup)).take(MAX_READ.0).enumerate() {
            bytes = bytes.saturating_add(backup.size);
            if index < 2 || bytes <= MAX_READ.1 {
                // After an error it stays unknown, which the warning below says.
                let _ = self.open_copy(&Store::new(self, &backup.place), backup).await;
            }
        }
        if let left @ 1.. = backups.iter().filter(|backup| is_unknown(backup)).count() {
            let left = count(left, "backup");
            self.warn(format!("`latest` was not compared with {left} of unknown content; see `etcd-ha backup list`"));
        }
    }

    /// The cluster that the last restore created, unless the members have left it; otherwise that of most members.
    /// `None` if only the user can tell.
    pub(super) async fn live(&self) -> Option<Live> {
        let facts = join_all(self.fleet.inventory.hosts.iter().map(|host| self.fleet.facts(host)));
        let (facts, members) = tokio::join!(facts, self.fleet.standing_cluster(None));
        let reports = || members.iter().flat_map(|members| members.reports());
        let runs = |id| reports().next().is_none() || reports().any(|(_, report)| report.status.cluster.0 == id);
        match LastRestore::on(facts.iter().flatten().map(|facts| &**facts)) {
            Some(last)
                if last.reached(Stage::Verified) && !last.reached(Stage::Undoing) && runs(last.record.cluster_id) =>
            {
                Some(Live { cluster: last.record.cluster_id, restored: Some(last.record.begun) })
            }
            _ => {
                let found = self.fleet.look_for_second_cluster().await;
                let has_second_cluster = Split::among(&found).is_some() || !strays(&found).is_empty();
                let cluster =
                    if has_second_cluster { live_cluster(&found) } else { main_cluster(members.as_ref().ok()?) };
                Some(Live { cluster: cluster?.0, restored: None })
            }
        }
    }

    /// The newest backup or snapshot with data at these places that was taken before a time.
    ///
    /// # Errors
    /// None was found, but a place did not answer within a few seconds. The text says so.
    #[boxed(?Send)]
    pub async fn existing(&self, places: &[Place], before: OffsetDateTime) -> Result<Option<Stored>, String> {
        let list = async |place| tokio::time::timeout(MENTION_LIMIT, self.sample_in(&Store::new(self, place))).await;
        let (mut backups, mut silent) = (Vec::new(), None);
        for (place, list) in places.iter().zip(join_all(places.iter().map(list)).await) {
            match list {
                Ok(Ok(found)) => backups.extend(found),
                // No restore could read a backup there, and the caller reports the host itself.
                _ if is_on_unreachable_host(self.fleet, place) => {}
                _ => silent = Some(one_line(&format!("`{place}` could not be searched for backups of this cluster"))),
            }
        }
        backups.retain(|backup| {
            let point = backup.entry().point;
            backup.taken() < Some(before) && point.keys != Some(0) && point.revision != Some(1)
        });
        // Before the first backup of an adopted cluster, its name was that of another one.
        let adopted = self.fleet.inventory.adopted().map(|adopted| adopted.cluster_id.to_string());
        let of_adopted =
            backups.iter().filter(|backup| backup.manifest.as_ref().map(|it| &it.cluster_id) == adopted.as_ref());
        let first = of_adopted.filter_map(Stored::taken).min().filter(|_| adopted.is_some());
        backups.retain(|backup| backup.taken() >= first);
        let backups = distinct(&backups);
        let better = doubt(&backups, None).filter(|(doubt, _)| !matches!(doubt, Doubt::Settled(_)));
        match (backups.into_iter().nth(better.and_then(|(_, other)| other).unwrap_or(0)), silent) {
            (None, Some(problem)) => Err(problem),
            (found, _) => Ok(found),
        }
    }
}

fn is_on_unreachable_host(fleet: &Fleet, place: &Place) -> bool {
    let Place::Member { host, .. } = place else { return false };
    fleet.inventory.host(host).is_none_or(|host| fleet.connections.existing(host).is_none())
}

pub(super) fn has_several_clusters(backups: &[Stored]) -> bool {
    backups.windows(2).any(|pair| pair[0].entry().point.cluster != pair[1].entry().point.cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_that_was_not_read_may_have_the_backup() {
        let place = Place::Member { host: "node01".into(), folder: "/backups".into() };
        let failed = [(place, TaskError::Unobserved { host: "node01".into() })];
        for (found, failures, is_answer) in [(0, &[][..], true), (1, &failed, true), (0, &failed, false)] {
            assert_eq!(require_answer(LATEST, found, failures).is_ok(), is_answer, "{found} {failures:?}");
        }
    }
}
