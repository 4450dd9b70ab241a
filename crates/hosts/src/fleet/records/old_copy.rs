//! Refuses a deploy whose inventory is an old copy that would undo a later deploy.

use super::git::relate_commits;
use super::host_log::{Note, read_host_log};
use super::last_inventory::format_time;
use crate::fleet::{Fleet, TaskError};
use common::error::{ExitStatus, line};
use model::history::taken_back::{OwnCopy, PastRun, TakenBack, find_taken_back};
use model::history::{ChangedKey, member_key};
use model::inventory::{Host, MemberSpec};
use std::collections::{BTreeMap, BTreeSet};

/// The commands that bring the hosts and the inventory's file in line.
const COMMANDS_FOLLOWING_INVENTORY: [&str; 5] = ["deploy", "upgrade", "run", "replace", "remove"];
/// Those of them that edit that file, after its commit was noted.
const COMMANDS_EDITING_INVENTORY: [&str; 3] = ["upgrade", "replace", "remove"];

/// What a deploy may change.
#[derive(Debug, Clone, Copy)]
pub struct DeployExtent<'a> {
    /// Empty means all hosts.
    pub limit: &'a [String],
    pub prunes: bool,
    /// Whether the user has asked for an earlier version.
    pub downgrades: bool,
    /// The users whose passwords in etcd are not those that the inventory names.
    pub users_with_other_password: &'a [String],
}

/// Compares the observed hosts with the inventory, and reads the history of a host on which a value would change.
///
/// # Errors
/// The inventory takes back values of a deploy that it is older than.
pub async fn refuse_old_copy(fleet: &Fleet, extent: DeployExtent<'_>) -> Result<(), TaskError> {
    let Some(run) = &fleet.options.run else { return Ok(()) };
    let mut problems = Vec::new();
    // The first host's history decides about them.
    let mut users_to_check = extent.users_with_other_password;
    for (host, pending) in list_pending_keys(fleet, extent).await {
        let runs = read_runs(fleet, host).await;
        let taken_back: Vec<TakenBack> = pending.iter().filter_map(|change| find_taken_back(change, &runs)).collect();
        let Some(last_deploy) = runs.iter().rfind(|run| run.follows_inventory) else { continue };
        let mut own =
            OwnCopy { by: run.by.clone(), commit: fleet.options.invocation.commit.clone(), ..OwnCopy::default() };
        let users = std::mem::take(&mut users_to_check);
        if own.commit.is_some() && !(taken_back.is_empty() && users.is_empty()) {
            let deploys = taken_back.iter().map(|found| &found.setter).chain([last_deploy]);
            let commits: BTreeSet<&str> = deploys.filter_map(|run| Some(run.commit.as_ref()?.id.as_str())).collect();
            relate_commits(&fleet.inventory.path, commits, &mut own);
        }
        // Outside of git, only the run that has set a value tells whose value it is.
        let is_behind_last_commit =
            own.commit.is_some() && last_deploy.commit.is_some() && own.is_older_than(last_deploy);
        // The history has no passwords, so only the commit can tell an earlier one from a new one.
        if is_behind_last_commit {
            problems.extend(
                users
                    .iter()
                    .map(|user| format!("the password of `{user}` (last deployed {})", describe_origin(last_deploy))),
            );
        }
        for found in &taken_back {
            if is_behind_last_commit || own.is_older_than(&found.setter) {
                problems.push(format!("{} (set {})", found.change.describe(), describe_origin(&found.setter)));
            }
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    problems
        .insert(0, "this inventory may be an old copy, since it takes back what a later one has deployed".to_owned());
    let hint = "get the current inventory, as with `git pull`; to take these values back on purpose, add `--revert`";
    Err(TaskError::Problems { problems, hint: Some(hint.to_owned()), exit: ExitStatus::Refused })
}

/// Lists each change that the deploy would make once, under a host whose history shows who has set the present value.
async fn list_pending_keys<'f>(fleet: &'f Fleet, extent: DeployExtent<'_>) -> Vec<(&'f Host, Vec<ChangedKey>)> {
    let observed = fleet.facts_cache.observed_hosts().await;
    let mut pending: Vec<(&Host, Vec<ChangedKey>)> = Vec::new();
    let mut member_changes = Vec::new();
    for (host, facts) in &observed {
        if !extent.limit.is_empty() && !extent.limit.contains(&host.name) {
            continue;
        }
        if !facts.has_wal() {
            member_changes.push(ChangedKey::of(&member_key(&host.name, true)));
            continue;
        }
        let Some(state) = facts.spec_state() else { continue };
        let wanted = MemberSpec::of(&fleet.inventory, host);
        let undo = state.previous().map(|previous| state.deployed.spec.changes_to(&previous.spec)).unwrap_or_default();
        let mut new_changes = Vec::new();
        for exact_change in state.deployed.spec.changes_to(&wanted) {
            let change = ChangedKey::of(&exact_change);
            let is_listed = pending.iter().any(|(_, changes)| changes.contains(&change));
            let is_asked_for = extent.downgrades && change.key == "version";
            // The history cannot tell hidden values apart. Without a commit, only the host's record shows an earlier one.
            let is_new_secret =
                change.old == change.new && fleet.options.invocation.commit.is_none() && !undo.contains(&exact_change);
            if !is_listed && !is_asked_for && !is_new_secret {
                new_changes.push(change);
            }
        }
        pending.push((host, new_changes));
    }
    if extent.prunes
        && let Ok(health) = fleet.health_cache.get().await
    {
        let surplus_hosts = health.unknown_hosts();
        member_changes.extend(surplus_hosts.iter().map(|host| ChangedKey::of(&member_key(&host.name, false))));
    }
    // All members have a record of each change of the member list.
    if let Some((_first_member, changes)) = pending.first_mut() {
        changes.append(&mut member_changes);
    }
    let host_for_passwords =
        pending.first().map(|(host, _)| *host).filter(|_| !extent.users_with_other_password.is_empty());
    pending.retain(|(host, changes)| !changes.is_empty() || Some(*host) == host_for_passwords);
    pending
}

/// Reads a host's history, and keeps it for the recorder's warning. If that fails, the deploy goes on with a warning, since it may be a rescue.
async fn read_runs(fleet: &Fleet, host: &Host) -> Vec<PastRun> {
    match read_host_log(&fleet.inventory.cluster, fleet.at(host)).await {
        Ok((notes, _newer_format)) => {
            fleet.recorder.revert_check.remember_log(&notes);
            collect_runs(notes, &host.name)
        }
        Err(error) => {
            fleet.warn(
                &host.name,
                format!("its history cannot be read, so an old inventory may go unnoticed: {}", line(&error)),
            );
            Vec::new()
        }
    }
}

/// The runs since the last `destroy`, the oldest first. Each has the keys that may have lasted on `host`, and those of members.
fn collect_runs(notes: Vec<Note>, host: &str) -> Vec<PastRun> {
    let destroyed_at = notes.iter().filter(|note| note.command == "destroy").map(|note| note.time).max();
    let mut last_notes: BTreeMap<String, Note> = BTreeMap::new();
    for note in notes {
        let has_final_note = last_notes.get(&note.run).is_some_and(|known| known.exit.is_some());
        if !has_final_note && !note.is_mere_attempt() && destroyed_at.is_none_or(|time| note.time > time) {
            last_notes.insert(note.run.clone(), note);
        }
    }
    let mut runs: Vec<PastRun> = last_notes.into_values().map(|note| make_past_run(note, host)).collect();
    runs.sort_by_key(|run| run.time);
    runs
}

fn make_past_run(note: Note, host: &str) -> PastRun {
    let mut keys = note.changes.keys;
    keys.retain(|change| match change.hosts.get(host) {
        Some(effect) => effect.may_last(),
        // The key is about another member, or this host has joined later and got the value then.
        None => change.hosts.values().any(|effect| effect.may_last()),
    });
    let mut commit = note.invocation.commit;
    if let Some(commit) = &mut commit {
        commit.is_modified |= COMMANDS_EDITING_INVENTORY.contains(&note.command.as_str());
    }
    // A playbook of the user's counts only if it has deployed values.
    let has_no_values = note.command == "run" && keys.is_empty();
    let follows_inventory = COMMANDS_FOLLOWING_INVENTORY.contains(&note.command.as_str()) && !has_no_values;
    PastRun { id: note.run, time: note.time, by: note.by, commit, follows_inventory, keys }
}

fn describe_origin(run: &PastRun) -> String {
    let origin = format!("by {} on {}", run.by, format_time(run.time));
    match &run.commit {
        Some(commit) => format!("{origin}, from commit {}", commit.describe()),
        None => origin,
    }
}
