//! Makes the backup of a past moment.

mod goal_replay;

use self::goal_replay::replay_to_goal;
use super::bases::{Base, Candidate, MAX_FAILURES, find_and_keep_base_backups, has_conflicting_term};
use super::history::{cache_live_history, confirming_members, drop_changes_after, find_snapshot_with_revision};
use super::logs::{Chain, Logs, Search};
use super::marks::{Marks, shown};
use super::out_of_reach::refuse_moment;
use super::present::Present;
use crate::catalog::name::name_rewound_backup;
use crate::choose::{find_unused_data, open_to_read};
use crate::snapshot::Opened;
use crate::verify::proof::{MemberCheck, make_proof};
use crate::workspace::{Notifier, Workspace};
use common::boxed;
use common::error::ExitStatus;
use etcd::snapshot::manifest::{Manifest, Rewound};
use hosts::fleet::{Fleet, SearchFor, TaskError, add_certificates_to_manifest, add_history_to_manifest};
use model::desired::addresses::peer_url;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use time::OffsetDateTime;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Just before the write that made this revision.
    BeforeRevision(i64),
    At(OffsetDateTime),
}

/// Where a replay takes its snapshot.
#[derive(Debug, Clone, Copy)]
enum Goal {
    /// After the last entry at which the data has this revision.
    Revision(i64),
    Entry(u64, OffsetDateTime),
}

impl Goal {
    fn is_before(self, backup: &Candidate) -> bool {
        match self {
            Self::Revision(revision) => backup.revision > Some(revision),
            Self::Entry(index, time) => backup.index.map_or(backup.manifest.taken > time, |own| own > index),
        }
    }

    fn is_after(self, chain: &Chain) -> bool {
        match self {
            Self::Revision(revision) => chain.present.last_revision() < revision,
            Self::Entry(index, _) => chain.log.last().index < index,
        }
    }
}

/// The data of the moment.
struct PastData {
    snapshot: Opened,
    confirmed_by: Vec<String>,
    /// The member with the log. `None` if the data comes from the history in `base`.
    member: Option<String>,
    base: Option<Manifest>,
}

/// Makes a snapshot of a past moment, with its manifest. It replays the members' write-ahead log on an earlier backup or, if that
/// fails, takes the keys from the old revisions that a later snapshot still has.
///
/// # Errors
/// The moment cannot be reached exactly, or this machine cannot run the replay.
#[boxed(?Send)]
pub async fn rewind_to(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    moment: Moment,
    search: &Search,
) -> Result<Opened, TaskError> {
    let mut logs = Logs::download_and_save(fleet, workspace, search).await?;
    let goal = match moment {
        Moment::BeforeRevision(revision) => find_goal_before_revision(revision, &logs.present)?,
        Moment::At(time) => find_goal_at_time(workspace.notifier, time, &logs.present, &logs.marks)?,
    };
    let mut backups = find_and_keep_base_backups(&mut logs).await;
    let replay_error = match replay_any_log(goal, &mut backups, &mut logs).await {
        Ok(Some(data)) => return finish_rewind(data, &logs).await,
        Ok(None) => None,
        // The fallback runs no etcd, so it may still work.
        Err(error) => Some(error),
    };
    rewind_without_replay(moment, goal, replay_error, &mut backups, logs).await
}

/// Makes a snapshot with all writes in the log of `member`, from a backup instead of its database. `None` if no backup fits.
///
/// # Errors
/// The log cannot be downloaded, or this machine cannot run the replay.
#[boxed(?Send)]
pub(crate) async fn replay_log_on_backup(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    member: &str,
) -> Result<Option<Opened>, TaskError> {
    let search = Search { is_dry: true, ..Search::default() };
    let mut logs = Logs::download_and_save(fleet, workspace, &search).await?;
    let Some(chain) = logs.build_chain_of(member) else { return Ok(None) };
    let goal = Goal::Entry(chain.log.last().index, logs.present.time);
    let mut backups = find_and_keep_base_backups(&mut logs).await;
    let mut replayed = replay_on_newest_base(&chain, goal, &mut backups, &mut logs).await?;
    if replayed.is_none() {
        replayed = replay_on_unused_database(&chain, goal, &mut logs).await?;
    }
    let Some(mut data) = replayed else { return Ok(None) };
    let hash = data.snapshot.hash_keys(workspace.notifier).await?;
    data.snapshot.manifest = Some(make_rewound_manifest(fleet, &data, hash, &logs.present).await);
    Ok(Some(data.snapshot))
}

/// The fallback when no replay of the log reaches `moment`: takes the keys from the old revisions in a later snapshot.
/// That works only if the goal is a revision, since etcd stores no times.
///
/// If the fallback is impossible, `replay_error` is returned. If there is none, a refusal says why the moment is out of reach.
async fn rewind_without_replay(
    moment: Moment,
    goal: Goal,
    replay_error: Option<TaskError>,
    backups: &mut [Candidate],
    mut logs: Logs<'_>,
) -> Result<Opened, TaskError> {
    // The search fills this with the revisions that it sees, for the refusal.
    let mut available_revisions = Vec::new();
    if let Goal::Revision(revision) = goal
        && let Some(later) = find_snapshot_with_revision(revision, backups, &mut logs, &mut available_revisions).await
    {
        let data = rewind_keys_only(logs.fleet, logs.workspace, &later, revision, &logs.present.cluster_id).await?;
        if let Some(error) = &replay_error {
            logs.note_error(error);
        }
        logs.workspace.notifier.warn(format!(
            "no replay leads to this moment, so the keys come from etcd's history; leases, users and roles are those of revision {}",
            later.contents.newest
        ));
        return finish_rewind(data, &logs).await;
    }
    match replay_error {
        Some(error) => Err(error),
        None => Err(refuse_moment(moment, available_revisions, backups, logs).await),
    }
}

/// Returns where a replay stops to show the data just before `revision`. Fails if the cluster has not come that far.
fn find_goal_before_revision(revision: i64, present: &Present) -> Result<Goal, TaskError> {
    let newest = present.last_revision();
    let previous = revision - 1;
    if previous > newest {
        let problem = format!("there is no revision {revision}: the cluster is at {newest}");
        let hint = "`etcd-ha backup timeline` shows the revisions of deletions";
        return Err(TaskError::problem(ExitStatus::Usage, problem, hint));
    }
    Ok(Goal::Revision(previous))
}

/// Returns the log entry at which a replay stops to show the data at `time`. Entries have no time, so the last mark before it
/// decides: a mark is a member's note of how far its log had come at a time. Tells the user which mark is used.
/// Fails if `time` is in the future, or no mark is close enough before it.
fn find_goal_at_time(
    notifier: Notifier<'_>,
    time: OffsetDateTime,
    present: &Present,
    marks: &Marks,
) -> Result<Goal, TaskError> {
    if time > present.time {
        let problem = format!("{} is in the future", shown(time.unix_timestamp()));
        let hint = "a time without a day and a zone is of today in UTC; `2026-11-26T14:02:00+01:00` has both";
        return Err(TaskError::problem(ExitStatus::Usage, problem, hint));
    }
    let (mark, missing_seconds) = marks.find_last_mark_before(time.unix_timestamp())?;
    let mut message = format!("the last noted time is {}", shown(mark.time));
    if missing_seconds > 0 {
        message += &format!("; writes of the {missing_seconds} s after that are left out");
    }
    notifier.step(message);
    Ok(Goal::Entry(mark.index, time))
}

/// Takes the keys of `revision` from the old revisions in a `later` snapshot, and compares them with the members.
/// If no member can confirm the result any more, the confirmations of the later snapshot count.
async fn rewind_keys_only(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    later: &Opened,
    revision: i64,
    cluster_id: &str,
) -> Result<PastData, TaskError> {
    let snapshot = drop_changes_after(workspace, later, revision).await?;
    let check = MemberCheck { fleet, notifier: workspace.notifier, source: "its history", cluster_id };
    let mut confirmed_by = confirming_members(&check.prove_stored(&snapshot).await?);
    if confirmed_by.is_empty()
        && let Some(manifest) = &later.manifest
    {
        confirmed_by = confirming_members(&manifest.proof);
    }
    Ok(PastData { snapshot, confirmed_by, member: None, base: later.manifest.clone() })
}

/// Replays each chain (a stretch of write-ahead log without a gap) until one leads to the goal. If none does, it reads the log of
/// another member, or a saved one, and tries the chains that are new. `None` when all logs are used up.
async fn replay_any_log(
    goal: Goal,
    backups: &mut [Candidate],
    logs: &mut Logs<'_>,
) -> Result<Option<PastData>, TaskError> {
    let is_cluster_before_restore = logs.search.cluster_id.is_some();
    if is_cluster_before_restore {
        // Its members are gone, so only a saved log has their hashes, which verify a replay.
        logs.read_next_saved_log().await;
    }
    let mut tried_chains = BTreeSet::new();
    loop {
        if let Some(data) = replay_untried_chains(goal, &mut tried_chains, backups, logs).await? {
            return Ok(Some(data));
        }
        // Cache a snapshot of the members in `logs` for the caller's fallback, before a compaction drops the revision.
        if matches!(goal, Goal::Revision(_)) {
            cache_live_history(logs).await;
        }
        let has_another_log = logs.read_next_member_log().await || logs.read_next_saved_log().await;
        if !has_another_log {
            return Ok(None);
        }
    }
}

/// Replays each chain (a stretch of write-ahead log without a gap) until one leads to the goal. `None` if none does.
/// `tried_chains` remembers each chain by its end time and its first entry, so that no chain is replayed twice.
async fn replay_untried_chains(
    goal: Goal,
    tried_chains: &mut BTreeSet<(OffsetDateTime, u64)>,
    backups: &mut [Candidate],
    logs: &mut Logs<'_>,
) -> Result<Option<PastData>, TaskError> {
    let mut chains = logs.build_gapless_chains();
    // Those that the members' hashes can confirm come first.
    chains.sort_by_key(|chain| chain.present.witnesses.is_empty());
    for chain in chains {
        // A chain that a further log has extended begins earlier, and so counts as new.
        let chain_id = (chain.present.time, chain.log.first());
        let is_new = tried_chains.insert(chain_id);
        if !is_new || goal.is_after(&chain) {
            continue;
        }
        if let Some(data) = replay_on_newest_base(&chain, goal, backups, logs).await? {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

/// Replays a write-ahead log up to the goal, on the newest backup before the goal. If the result is not exact, it tries older
/// backups, up to [`MAX_FAILURES`] replays in all, and at last an empty database if the log has all writes.
/// `backups` has the oldest first. `None` if no replay is exact; `logs` then has the reasons.
async fn replay_on_newest_base(
    chain: &Chain,
    goal: Goal,
    backups: &mut [Candidate],
    logs: &mut Logs<'_>,
) -> Result<Option<PastData>, TaskError> {
    let controller = &logs.fleet.controller;
    let mut failures = 0;
    for backup in backups.iter_mut().rev() {
        if goal.is_before(backup) {
            continue;
        }
        if let Some(base) = open_base_up_to_goal(backup, goal, chain, logs).await {
            match replay_to_goal(controller, logs.workspace, goal, chain, base).await? {
                Ok(data) => return Ok(Some(data)),
                Err(reason) => logs.note_inexact(&format!("`{}`", backup.manifest.file), &reason),
            }
            failures += 1;
        }
        let is_older_than_log = backup.index.is_some_and(|index| index < chain.log.earliest_base());
        if failures == MAX_FAILURES || is_older_than_log {
            break;
        }
    }
    replay_on_empty_database(chain, goal, logs).await
}

/// Opens `backup` as the start of a replay of the log in `chain`. `None` if it is unusable for that log, or newer than the goal.
async fn open_base_up_to_goal(backup: &mut Candidate, goal: Goal, chain: &Chain, logs: &mut Logs<'_>) -> Option<Base> {
    let base = backup.open_as_base(&chain.log, logs).await?;
    // Opening has updated `backup` with its exact revision, which may be later than its manifest says.
    if goal.is_before(backup) {
        return None;
    }
    Some(base)
}

/// Replays a write-ahead log up to the goal without a backup. `None` if the log lacks the cluster's first writes, or if the
/// result is not exact.
async fn replay_on_empty_database(
    chain: &Chain,
    goal: Goal,
    logs: &mut Logs<'_>,
) -> Result<Option<PastData>, TaskError> {
    let has_all_writes = chain.log.earliest_base() == 0;
    if has_all_writes {
        match replay_to_goal(&logs.fleet.controller, logs.workspace, goal, chain, Base::default()).await? {
            Ok(data) => return Ok(Some(data)),
            Err(reason) => logs.note_inexact("the whole log", &reason),
        }
    }
    Ok(None)
}

/// Replays a write-ahead log on the latest database that it continues, among those that lie unused on the hosts.
async fn replay_on_unused_database(
    chain: &Chain,
    goal: Goal,
    logs: &mut Logs<'_>,
) -> Result<Option<PastData>, TaskError> {
    let catalog = logs.catalog();
    let mut databases = find_unused_data(logs.fleet, &catalog, SearchFor::Everything).await.databases;
    databases.retain(|database| database.cluster.is_some_and(|id| id.to_string() == logs.present.cluster_id));
    databases.retain(|database| (chain.log.earliest_base()..=chain.log.last().index).contains(&database.index));
    databases.sort_by_key(|database| Reverse(database.index));
    for database in databases {
        let name = database.backup_name();
        let opened = match open_to_read(logs.fleet, &catalog, &name).await {
            Ok(opened) if has_conflicting_term(&opened, &chain.log) => continue,
            Ok(opened) => opened,
            Err(error) => {
                logs.note_fixable_error(&error);
                continue;
            }
        };
        let base = Base { index: opened.keys.index, backup: Some(opened) };
        match replay_to_goal(&logs.fleet.controller, logs.workspace, goal, chain, base).await? {
            Ok(data) => return Ok(Some(data)),
            Err(reason) => logs.note_inexact(&format!("`{name}`"), &reason),
        }
    }
    Ok(None)
}

/// Returns the snapshot of a past moment with a new manifest, and warns if no member has confirmed its data.
/// Also deletes the old saved logs that this rewind did not need, and the backups that were kept only for them.
async fn finish_rewind(mut data: PastData, logs: &Logs<'_>) -> Result<Opened, TaskError> {
    let notifier = logs.workspace.notifier;
    if data.confirmed_by.is_empty() {
        notifier.warn("no member has given a hash to compare with, so the result is unconfirmed".to_owned());
    }
    let hash = data.snapshot.hash_keys(notifier).await?;
    data.snapshot.manifest = Some(make_rewound_manifest(logs.fleet, &data, hash, &logs.present).await);
    logs.delete_unneeded_files().await;
    Ok(data.snapshot)
}

/// Names the member whose log was replayed. Without a replay, names the member whose snapshot had the keys. Empty if unknown.
fn name_source_member(data: &PastData) -> &str {
    if let Some(member_with_log) = &data.member {
        return member_with_log;
    }
    data.base.as_ref().map_or("", |manifest| manifest.member.as_str())
}

/// Makes the manifest for the snapshot of a past moment, whose keys have this hash.
async fn make_rewound_manifest(fleet: &Fleet, data: &PastData, hash: u32, present: &Present) -> Manifest {
    let inventory = &fleet.inventory;
    let PastData { snapshot, confirmed_by, member: member_with_log, base } = data;
    let member = name_source_member(data);
    let revision = snapshot.contents.newest;
    let file = name_rewound_backup(&inventory.cluster, present.time, revision);
    // The CA's digest is optional in a manifest, so a failure to read it does not fail the rewind.
    let ca = fleet.credentials.current_ca_digest().await.ok();

    let mut manifest = Manifest::new(file, &inventory.cluster, present.cluster_id.clone(), member, &snapshot.contents);
    manifest.ca = ca;
    manifest.proof = make_proof(snapshot, hash, confirmed_by.clone());
    manifest.rewound = Some(Rewound {
        base: base.as_ref().map(|base| base.file.clone()),
        keys_only: member_with_log.is_none(),
        // After a replay, the snapshot itself lists only the private etcd as a member.
        peer_urls: inventory.hosts.iter().map(peer_url).collect(),
    });
    manifest.set_content(revision, snapshot.keys.count());
    // A manifest carries the issued and the revoked certificates. If the source is not in the inventory, another host can tell them.
    if let Some(host) = inventory.host(member).or(inventory.hosts.first()) {
        add_certificates_to_manifest(fleet, host, &mut manifest).await;
        add_history_to_manifest(fleet, &mut manifest).await;
    }
    manifest
}
