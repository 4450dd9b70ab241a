//! Finds the backup that `latest` means, and refuses it if a restore of it may be a mistake.

use super::doubt::{Doubt, find_doubt_about_newest};
use super::{LAST_REWOUND, LATEST, Purpose, fail_if_search_is_inconclusive};
use crate::catalog::listing::BackupFilter;
use crate::catalog::member_folders::Unreachable;
use crate::catalog::order::sort_newest_first;
use crate::catalog::{Catalog, ListingFailure, Stored};
use crate::live::identity::{Live, identify_live_cluster};
use crate::workspace::{Notifier, Workspace};
use common::error::{ExitStatus, line};
use diagnosis::refusal::{BackupObstacle, NAME_THE_BACKUP};
use etcd::snapshot::history::breaks;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::bootstrap::split::Split;
use model::inventory::{Inventory, Place};
use report::count;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// How many backups a restore reads because their manifests do not say what they contain, and after how many bytes it stops.
const MIN_BACKUPS_READ: usize = 2;
const MAX_BACKUPS_READ: usize = 50;
const MAX_BYTES_READ: u64 = 2 << 30;

/// Finds all copies of the newest backup. Empty if there is no backup.
///
/// The newest backup may have been taken after the accident, or from another cluster. Such doubts refuse a restore, and are
/// mostly warnings if the backup is only read.
pub(super) async fn find_latest(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    purpose: Purpose,
) -> Result<Vec<Stored>, TaskError> {
    let places = catalog.add_member_folders(catalog.places.searched(), Unreachable::Report).await;
    let (copies, failures) = catalog.list(&places, BackupFilter::NewestAndSomeOlder).await.split();
    check_listing_failures(catalog.workspace.notifier, &fleet.inventory, &copies, &failures)?;
    let newest = match purpose {
        Purpose::Restore => choose_newest_to_restore(fleet, catalog, &copies).await?,
        Purpose::Read => choose_newest_to_read(fleet, catalog, &copies).await?,
    };
    let Some(newest) = newest else { return Ok(Vec::new()) };
    Ok(copies.into_iter().filter(|copy| copy.file == newest.file).collect())
}

/// Returns the newest backup of `copies`, or `None` if there is none. Refuses it if a comparison with the older backups and the
/// running cluster suggests that restoring it is a mistake.
async fn choose_newest_to_restore(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    copies: &[Stored],
) -> Result<Option<Stored>, TaskError> {
    let mut newest_first = pick_one_copy_of_each(copies);
    warn_of_newer_rewound_backup(catalog, newest_first.first()).await;
    mention_newer_snapshot(catalog, newest_first.first()).await;
    let Some(newest) = newest_first.first().cloned() else { return Ok(None) };
    newest.require_known_format()?;
    fill_in_revisions_and_key_counts(catalog, &mut newest_first).await;
    check_newest_against_hosts(fleet, catalog.workspace.notifier, &newest, &newest_first, Purpose::Restore).await?;
    Ok(Some(newest))
}

/// Returns the newest backup of `copies` for a command that only reads it, or `None` if there is none.
/// Tells the user of doubts about that backup, and refuses one from a stray member or a replaced cluster.
async fn choose_newest_to_read(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    copies: &[Stored],
) -> Result<Option<Stored>, TaskError> {
    let notifier = catalog.workspace.notifier;
    let newest_first = pick_one_copy_of_each(copies);
    let Some(newest) = newest_first.first().cloned() else {
        // The listing leaves out the results of `backup rewind`, which may be what the user is looking for.
        warn_of_newer_rewound_backup(catalog, None).await;
        return Ok(None);
    };
    newest.require_known_format()?;
    // Asking the hosts takes time, so it is skipped unless the backups may be from different clusters.
    let may_mix_clusters = do_members_take_backups(&fleet.inventory, copies) || has_several_clusters(&newest_first);
    if may_mix_clusters {
        check_newest_against_hosts(fleet, notifier, &newest, &newest_first, Purpose::Read).await?;
    } else {
        let unknown_live_cluster = None;
        check_newest(notifier, &newest_first, unknown_live_cluster, Purpose::Read)?;
    }
    Ok(Some(newest))
}

/// Checks the `newest` of `backups` against the cluster that the hosts run. If the hosts are split into several clusters, each
/// has its own newest backup, and `latest` is ambiguous: a restore is refused, and a read gets a warning.
async fn check_newest_against_hosts(
    fleet: &Fleet,
    notifier: Notifier<'_>,
    newest: &Stored,
    backups: &[Stored],
    purpose: Purpose,
) -> Result<(), TaskError> {
    let Some(split) = fleet.health_cache.find_split().await else {
        let live_cluster = identify_live_cluster(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache).await;
        return check_newest(notifier, backups, live_cluster, purpose);
    };
    let candidates = describe_newest_of_each_side(&split, backups);
    if purpose == Purpose::Restore {
        return Err(TaskError::refused(BackupObstacle::LatestInDoubt { candidates }));
    }
    notifier.warn(format!("{candidates}\n    `latest` takes {newest}"));
    Ok(())
}

/// Whether the members have a schedule for backups, or backups from an earlier one.
fn do_members_take_backups(inventory: &Inventory, copies: &[Stored]) -> bool {
    inventory.backup.schedule.is_some() || copies.iter().any(|copy| matches!(copy.place, Place::Member { .. }))
}

/// Decides whether `latest` can be chosen although some places could not be listed. The newest backup may be there.
///
/// - A failure on a member's host is tolerated, since hosts are often down when a backup is needed.
/// - A failure at any other place is an error.
/// - If no backup was found at all, every failure is an error.
fn check_listing_failures(
    notifier: Notifier<'_>,
    inventory: &Inventory,
    copies: &[Stored],
    failures: &[ListingFailure],
) -> Result<(), TaskError> {
    for (place, error) in failures {
        if !matches!(place, Place::Member { .. }) {
            let problem = format!("it is not known which backup is the latest: {}", line(error));
            let no_alternative = None;
            let problem = append_candidate_list(&problem, &pick_one_copy_of_each(copies), no_alternative);
            return Err(TaskError::problem(ExitStatus::Failed, problem, NAME_THE_BACKUP));
        }
        let may_hide_backup = do_members_take_backups(inventory, copies) || copies.is_empty();
        if may_hide_backup {
            notifier.warn(format!("{}; a newer backup may be there", line(error)));
        }
    }
    fail_if_search_is_inconclusive(LATEST, copies.len(), failures)
}

/// Looks for a reason to distrust the newest backup, which is the first of `backups`. If there is one, refuses the backup or
/// tells the user, with a list of other candidates. `live` is the cluster that runs now, if known.
fn check_newest(
    notifier: Notifier<'_>,
    backups: &[Stored],
    live: Option<Live>,
    purpose: Purpose,
) -> Result<(), TaskError> {
    let Some((objection, alternative)) = find_doubt_about_newest(backups, live) else { return Ok(()) };
    let problem = format!("the newest backup {}; the candidates are:", describe_doubt(objection));
    let candidates = append_candidate_list(&problem, backups, alternative);
    let mut message = format!("{candidates}\n    `latest` takes the first one");
    if let (Doubt::CleanedUp, Some(position)) = (objection, alternative) {
        message += &format!("; {}", backups[position].describe().offer_put_back());
    }
    match choose_reaction(objection, purpose) {
        DoubtReaction::Refuse => return Err(TaskError::refused(BackupObstacle::LatestInDoubt { candidates })),
        DoubtReaction::Warn => notifier.warn(message),
        DoubtReaction::Mention => notifier.step(message),
    }
    Ok(())
}

/// What a command does about a doubt about the newest backup.
enum DoubtReaction {
    Refuse,
    Warn,
    Mention,
}

/// Decides how serious a doubt about the newest backup is. A restore changes the cluster's data, so it is stricter than a read.
fn choose_reaction(doubt: Doubt, purpose: Purpose) -> DoubtReaction {
    match doubt {
        // The backup is from another cluster than the one that runs, so even reading it would mislead.
        Doubt::Abandoned => DoubtReaction::Refuse,
        Doubt::Damaged | Doubt::Undescribed | Doubt::Empty | Doubt::Lost(_) => match purpose {
            Purpose::Restore => DoubtReaction::Refuse,
            Purpose::Read => DoubtReaction::Warn,
        },
        // Older backups show a loss of data, but a restore has caused it, or it was no accident, or the data is back.
        Doubt::Settled(_) | Doubt::CleanedUp => match purpose {
            Purpose::Restore => DoubtReaction::Warn,
            Purpose::Read => DoubtReaction::Mention,
        },
    }
}

/// Completes the sentence "the newest backup ...".
pub(super) fn describe_doubt(doubt: Doubt) -> String {
    match doubt {
        Doubt::Abandoned => "is from a stray member, or from a cluster that was replaced".to_owned(),
        Doubt::Damaged => "is marked as damaged".to_owned(),
        Doubt::Undescribed => "has no readable manifest".to_owned(),
        Doubt::Empty => "has no keys".to_owned(),
        Doubt::CleanedUp => "was taken more than a day after most keys were deleted".to_owned(),
        Doubt::Lost(event) | Doubt::Settled(event) => format!("was taken after {event}"),
    }
}

/// Warns if `backup rewind` has made a backup after the `newest` ordinary one. The user may expect `latest` to mean that result.
async fn warn_of_newer_rewound_backup(catalog: &Catalog<'_>, newest: Option<&Stored>) {
    let listing = catalog.list_rewound().await;
    let rewound_backups = listing.warn_of_failures(catalog.workspace.notifier, "a newer, rewound backup may be there");
    let Some(rewound) = rewound_backups.into_iter().max_by_key(Stored::taken) else { return };
    if rewound.taken() > newest.and_then(Stored::taken) {
        catalog.workspace.notifier.warn(format!(
            "`latest` leaves out a newer, rewound backup, which the name `{LAST_REWOUND}` selects: {}",
            rewound.summary()
        ));
    }
}

/// Tells the user if another command, such as an upgrade, has taken a snapshot after the `newest` backup, since `latest` ignores
/// it.
async fn mention_newer_snapshot(catalog: &Catalog<'_>, newest: Option<&Stored>) {
    let Workspace { folder, notifier } = catalog.workspace;
    let listing = catalog.list(&folder.snapshot_places(), BackupFilter::Ordinary).await;
    let mut snapshots = listing.warn_of_failures(*notifier, "a newer snapshot may be there");
    // Bases are internal snapshots, kept only as starting points for replays of the write-ahead log.
    snapshots.retain(|snapshot| snapshot.place != folder.base_place());
    if let Some(newest_snapshot) = snapshots.first()
        && newest_snapshot.taken() > newest.and_then(Stored::taken)
    {
        notifier.step(format!("`latest` leaves out a newer snapshot: {}", newest_snapshot.summary()));
    }
}

/// Opens the backups whose manifests lack the revision or the number of keys, which fills those in. A loss of data shows only by
/// comparing these numbers. The effort is limited, and a warning counts the backups that stay unknown.
async fn fill_in_revisions_and_key_counts(catalog: &Catalog<'_>, backups: &mut [Stored]) {
    let has_nothing_to_compare = backups.len() <= 1;
    if has_nothing_to_compare {
        return;
    }
    let unknown_backups = backups.iter_mut().filter(|backup| has_unknown_content(backup));
    let mut total_bytes = 0u64;
    for (already_read, backup) in unknown_backups.take(MAX_BACKUPS_READ).enumerate() {
        total_bytes = total_bytes.saturating_add(backup.size);
        if already_read >= MIN_BACKUPS_READ && total_bytes > MAX_BYTES_READ {
            break;
        }
        // Opening writes the numbers into `backup.manifest`. After an error they stay unknown, which the warning below says.
        let _ = catalog.open_copy(backup).await;
    }
    let still_unknown = backups.iter().filter(|backup| has_unknown_content(backup)).count();
    if still_unknown > 0 {
        catalog.workspace.notifier.warn(format!(
            "`latest` was not compared with {} of unknown content; see `etcd-ha backup list`",
            count(still_unknown, "backup")
        ));
    }
}

fn has_unknown_content(backup: &Stored) -> bool {
    backup.entry().is_usable() && !backup.entry().point.is_known()
}

/// Finds the backup to try if the latest one turns out to be unusable.
pub(super) async fn find_backup_before_latest(catalog: &Catalog<'_>) -> Option<Stored> {
    let places = catalog.discover_places().await;
    let listing = catalog.list(&places, BackupFilter::NewestAndSomeOlder).await;
    let copies = listing.warn_of_failures(catalog.workspace.notifier, "a usable backup may be there");
    let newest_first = pick_one_copy_of_each(&copies);
    newest_first.into_iter().skip(1).find(|backup| backup.entry().is_usable())
}

/// Picks the most informative copy of each backup, and returns those with the newest first. Copies share their file name.
pub(super) fn pick_one_copy_of_each(backups: &[Stored]) -> Vec<Stored> {
    let mut copies: Vec<&Stored> = backups.iter().collect();
    // The best copy of each file comes first, and is the one that `dedup_by_key` keeps.
    copies.sort_by_key(|copy| (&copy.file, Reverse(rate_copy(copy))));
    copies.dedup_by_key(|copy| copy.file.clone());
    let mut newest_first: Vec<Stored> = copies.into_iter().cloned().collect();
    sort_newest_first(&mut newest_first);
    newest_first
}

/// How informative a copy of a backup is. Greater is better, and earlier fields count more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CopyQuality {
    is_usable: bool,
    has_manifest: bool,
    records_break_in_history: bool,
    has_revision_and_key_count: bool,
}

fn rate_copy(copy: &Stored) -> CopyQuality {
    let entry = copy.entry();
    CopyQuality {
        is_usable: entry.is_usable(),
        has_manifest: copy.manifest.is_some(),
        records_break_in_history: entry.mark.is_some(),
        has_revision_and_key_count: entry.point.is_known(),
    }
}

/// A problem with `latest`, and a line for each candidate: the newest backup, `other`, and those before the last breaks.
fn append_candidate_list(problem: &str, backups: &[Stored], other: Option<usize>) -> String {
    let breaks = breaks(&backups.iter().map(Stored::entry).collect::<Vec<_>>());
    let positions: BTreeSet<usize> =
        (0..backups.len()).filter(|index| breaks[*index].is_some()).take(3).chain(other).chain([0]).collect();
    let candidates = positions.into_iter().filter_map(|index| backups.get(index));
    candidates.fold(problem.to_owned(), |text, backup| format!("{text}\n    {}", backup.summary()))
}

/// Why `latest` has no meaning while the hosts are split, and a line with the newest backup of each side.
fn describe_newest_of_each_side(split: &Split, backups: &[Stored]) -> String {
    let mut text = split.to_string();
    for side in &split.sides {
        if let Some(newest) = backups.iter().find(|backup| backup.entry().point.cluster == Some(side.cluster.0)) {
            text += &format!("\n    {}", newest.summary());
        }
    }
    text
}

pub(crate) fn has_several_clusters(backups: &[Stored]) -> bool {
    backups.windows(2).any(|pair| pair[0].entry().point.cluster != pair[1].entry().point.cluster)
}
