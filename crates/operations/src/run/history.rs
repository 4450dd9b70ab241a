//! Decides what the history says about a run: its keys, its other changes, and its effect on each host.

use super::outcome::Outcome;
use crate::engine::{Failure, Pending, Run};
use crate::planner::pass::{Pass, Step};
use crate::planner::restore::failure::RestoreEnd;
use crate::tasks::Topic;
use common::error::line;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::Change;
use model::cluster::restore::Action;
use model::history::secrets::hide_in_urls;
use model::history::{Changes, Effect, member_key};
use model::inventory::KeyChange;

const CONTROLLER: &str = "controller";
/// Tasks of the user's playbooks. They change a host, whatever they mean for its member.
const USER_TASKS: [&str; 3] = ["command", "copy", "systemd"];

/// What a host's first record says, in case the run is killed and writes no second one.
pub(super) fn describe_planned_pass(pass: &Pass) -> Changes {
    let mut changes = Changes::default();
    for (host, change) in list_keys(pass) {
        changes.add_key(&change, &host, Effect::Unknown);
    }
    changes
}

/// What a pass has done. `run` is the engine's result of this pass alone.
pub(super) fn describe_pass(pass: &Pass, run: &Run) -> Changes {
    let mut changes = Changes::default();
    for host in &pass.scope.inventory.hosts {
        changes.add_effect(&host.name, find_effect(&host.name, run));
    }
    for (host, change) in list_keys(pass) {
        changes.add_key(&change, &host, find_effect_of_key(&change, &host, run));
    }
    // A deploy or a repair changes the member list within a pass that does more.
    for pending in run.plan.pending.iter().filter(|pending| pending.host != CONTROLLER) {
        if matches!(pending.change, Change::AddMember | Change::RemoveMember) {
            let key = member_key(&pending.host, pending.change == Change::AddMember);
            changes.add_key(&key, &pending.host, Effect::Changed);
        }
    }
    if run.founded {
        changes.add_action("create the cluster", None);
    }
    if let Some(text) = describe_restore(pass) {
        changes.add_action(&text, None);
    }
    for pending in &run.plan.pending {
        let Some(text) = describe_action(pending) else { continue };
        let host = (pending.host != CONTROLLER).then_some(pending.host.as_str());
        changes.add_action(&text, host);
    }
    changes
}

/// What all passes of a run have done.
pub(super) fn describe_run(outcome: &Outcome) -> Changes {
    let mut changes = Changes::default();
    for planned in &outcome.passes {
        changes.merge(&planned.changes);
    }
    // The hosts record the keys about users with their files, but only etcd can give them effect.
    let has_applied_users =
        outcome.passes.iter().any(|planned| planned.pass.step == Step::Users && planned.failures.is_empty());
    if !has_succeeded(&outcome.run) && !has_applied_users {
        for change in
            changes.keys.iter_mut().filter(|change| change.key.starts_with("clients.") || change.key == "auth.enabled")
        {
            change.hosts.values_mut().for_each(|effect| *effect = Effect::Untouched);
        }
    }
    let is_undone = outcome.failed_restore.as_ref().is_some_and(|restore| restore.end == RestoreEnd::Undone);
    if is_undone {
        for effect in changes.effects.values_mut().filter(|effect| effect.may_last()) {
            *effect = Effect::RolledBack;
        }
    }
    changes
}

/// A host's failure, for the history. The message of a user's command has its arguments and its output.
pub(super) fn describe_failure(failure: &Failure) -> String {
    if failure.task == "command" {
        return "`command`: the playbook's command failed".to_owned();
    }
    format!("`{}`: {}", failure.task, line(&failure.source))
}

/// The keys that a pass is to change, each with its host.
fn list_keys(pass: &Pass) -> Vec<(String, KeyChange)> {
    let mut keys = [pass.key_changes.as_slice(), &pass.user_key_changes].concat();
    match &pass.step {
        Step::Join(host) => keys.push((host.clone(), member_key(host, true))),
        Step::Leave(host) => keys.push((host.clone(), member_key(host, false))),
        _ => {}
    }
    // The restore of a backup may know the former hosts only by their addresses.
    if let (Step::Restore { action: Action::Restore, .. }, Some(restore)) = (&pass.step, &pass.scope.restore)
        && restore.record.recovers
    {
        keys.extend(restore.left_out.iter().map(|host| (host.name.clone(), member_key(&host.name, false))));
    }
    keys
}

fn has_succeeded(run: &Run) -> bool {
    run.failures.is_empty() && run.stopped_in.is_none()
}

/// The effect that the end of a host's failed turn shows.
fn find_effect_of_failure(host: &str, run: &Run) -> Option<Effect> {
    let failure = run.failures.iter().find(|failure| failure.host == host)?;
    match &failure.source {
        TaskError::Turn(TurnError::RolledBack { .. }) => Some(Effect::RolledBack),
        // The host may have failed to return to its files, or only the member to become healthy with them.
        TaskError::Turn(TurnError::RollbackFailed { .. }) => Some(Effect::Unknown),
        TaskError::Turn(TurnError::OutOfReach { .. } | TurnError::NotSpared { .. }) => Some(Effect::Unknown),
        TaskError::Turn(TurnError::NoWayBack { .. }) => Some(Effect::Changed),
        _ => None,
    }
}

fn find_effect(host: &str, run: &Run) -> Effect {
    if let Some(effect) = find_effect_of_failure(host, run) {
        return effect;
    }
    for pending in &run.plan.pending {
        let changes_all_members = pending.host == CONTROLLER && changes_data(pending.change);
        let changes_this_host = pending.host == host && (has_succeeded(run) || !only_prepares(pending));
        if changes_all_members || changes_this_host {
            return Effect::Changed;
        }
    }
    if run.partly_changed.iter().any(|name| name == host) { Effect::Unknown } else { Effect::Untouched }
}

/// A host has the new value of a key once it has activated its files, and a new member list once etcd has it.
fn find_effect_of_key(change: &KeyChange, host: &str, run: &Run) -> Effect {
    if has_succeeded(run) {
        return Effect::Changed;
    }
    if let Some(effect) = find_effect_of_failure(host, run) {
        return effect;
    }
    for pending in &run.plan.pending {
        let has_taken_effect = if change.section() == "hosts" {
            matches!(pending.change, Change::AddMember | Change::RemoveMember)
        } else {
            pending.host == host && (pending.change.activates() || pending.task == "activate")
        };
        if has_taken_effect {
            return Effect::Changed;
        }
    }
    if run.partly_changed.iter().any(|name| name == host) { Effect::Unknown } else { Effect::Untouched }
}

fn changes_data(change: Change) -> bool {
    matches!(change, Change::Users | Change::WriteKeys | Change::Compact | Change::Downgrade)
}

/// Whether the member is as before, if the run ends after this change.
fn only_prepares(pending: &Pending) -> bool {
    match pending.change {
        _ if USER_TASKS.contains(&pending.task.as_str()) => false,
        Change::Fetch | Change::Stage | Change::Confirm | Change::MoveLeadership | Change::MarkConnections => true,
        _ => ["prepare_host", "delete_staged"].contains(&pending.task.as_str()),
    }
}

fn describe_restore(pass: &Pass) -> Option<String> {
    let Step::Restore { action, .. } = &pass.step else { return None };
    let source = hide_in_urls(&pass.scope.restore.as_ref()?.record.source);
    if *action == Action::Restore {
        Some(format!("restore {source}"))
    } else {
        Some(format!("undo the restore of {source}"))
    }
}

/// The words for a change that an auditor asks about. Only texts that quote no setting and no argument are taken as they are.
fn describe_action(pending: &Pending) -> Option<String> {
    let text = &pending.summary.text;
    let is_about_certificates = match &pending.summary.topic {
        Topic::Command { program } => return Some(format!("run `{program}`")),
        Topic::Certificates => pending.change.activates(),
        Topic::Other => pending.task == "change_pki",
    };
    if is_about_certificates || USER_TASKS.contains(&pending.task.as_str()) || changes_data(pending.change) {
        return Some(hide_in_urls(text));
    }
    let words = match pending.change {
        Change::AddMember => "add a member",
        Change::RemoveMember => "remove a member",
        Change::MoveMember => "change a member's address",
        Change::Start => "start etcd",
        Change::Stop => "stop etcd",
        Change::Restart | Change::ForceRestart => "restart etcd",
        Change::Crash => "kill etcd",
        Change::Reboot => "reboot",
        Change::Defragment => "defragment",
        Change::AllowWrites | Change::DisarmCorrupt => "disarm an alarm",
        Change::DeleteData => "delete the data",
        Change::DiscardOld => "delete the data from before a restore",
        _ => return None,
    };
    Some(words.to_owned())
}
