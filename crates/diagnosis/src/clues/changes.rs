//! Finds what has changed since a member last became ready.
//!
//! etcd reads its files at the start. So that start is the last moment at which they are known to be right, even if the member has
//! served long after a change.

use super::StartInputs;
use super::inputs::{Input, Role, shorten_path};
use super::paths::Entry;
use crate::slow::rfc3339;
use common::text::{count, one_line, whole_seconds};
use model::cluster::HostNode;
use serde_json::{Value, json};
use std::path::Path;

/// The text has at most so many changes. JSON has all since the last start.
const SHOWN_CHANGES: usize = 6;
/// The number of changes that are listed if none is known to be later than the last start.
const NEWEST_CHANGES: usize = 4;
/// Changes within so many seconds come from one command, such as `chmod -R`.
const SAME_COMMAND_SECONDS: f64 = 0.5;
/// A run whose end is not recorded may have made the changes of so many seconds.
const UNFINISHED_RUN_SECONDS: f64 = 120.0;

/// A run of etcd-ha on a host. Times are in seconds since the epoch, by the host's clock.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct OwnRun {
    pub id: String,
    /// `user@machine`
    pub by: String,
    pub command: String,
    /// The keys that it has changed on this host, with their values.
    pub keys: Vec<String>,
    pub begin: f64,
    /// `None` if the run was killed, or still goes on.
    pub end: Option<f64>,
}

impl OwnRun {
    /// Follows the words about a change: `; run 1a2b3c4d by ada@desk set election-timeout: 1000ms → 2500ms`.
    fn describe_origin(&self) -> String {
        let run = format!("; run {} by {}", model::history::short_run_id(&self.id), self.by);
        if self.keys.is_empty() { run } else { format!("{run} set {}", self.keys.join(", ")) }
    }

    fn has_time(&self, time: f64) -> bool {
        (self.begin..=self.end.unwrap_or(self.begin + UNFINISHED_RUN_SECONDS)).contains(&time)
    }
}

#[derive(Debug, Clone, PartialEq)]
struct Change {
    time: f64,
    /// `None` for a boot.
    path: Option<String>,
    text: String,
    /// The run of etcd-ha that has made it.
    run: Option<OwnRun>,
    /// The number of further changes for which it stands.
    merged: usize,
}

impl Change {
    fn new(time: f64, path: &str, text: String) -> Self {
        Self { time, path: Some(path.to_owned()), text, run: None, merged: 0 }
    }

    /// Whether `other` is a part of the same event: the same run, or one command for a folder and all below it.
    fn stands_for(&self, other: &Self) -> bool {
        if self.run.as_ref().is_some_and(|run| run.end.is_some()) {
            return self.run == other.run;
        }
        let (Some(folder), Some(other_path)) = (&self.path, &other.path) else { return false };
        Path::new(other_path).starts_with(folder) && (self.time - other.time).abs() <= SAME_COMMAND_SECONDS
    }

    fn describe(&self) -> String {
        let origin = self.run.as_ref().map(OwnRun::describe_origin).unwrap_or_default();
        self.describe_paths() + &origin
    }

    fn describe_paths(&self) -> String {
        let further = count(self.merged, "more path");
        let path = self.path.as_deref().unwrap_or_default();
        let mut text = match &self.run {
            Some(OwnRun { command, end: Some(_), .. }) if self.merged > 0 => {
                return format!("`etcd-ha {command}` changed {path} and {further}");
            }
            Some(OwnRun { command, end: Some(_), .. }) => return format!("`etcd-ha {command}` changed {path}"),
            Some(OwnRun { command, .. }) => format!("{}, perhaps by an unfinished `etcd-ha {command}`", self.text),
            None => self.text.clone(),
        };
        if self.merged > 0 {
            text += &format!("; {further} below it changed, too");
        }
        text
    }
}

/// The changes of one host, the newest first.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ChangeList {
    changes: Vec<Change>,
    last_ready: Option<f64>,
    /// True if nothing has changed since `last_ready`. The list then has the newest earlier changes.
    are_from_before_last_ready: bool,
    now: f64,
}

pub(super) fn list_changes(node: &HostNode<'_>, start: &StartInputs) -> ChangeList {
    let mut changes = list_changes_of_files(node, start);
    changes.extend(list_changes_of_mounts(start));
    if let Some(time) = start.state.booted {
        changes.push(Change { time, path: None, text: "the host booted".to_owned(), run: None, merged: 0 });
    }
    let last_ready = start.state.last_ready;
    let is_later = |change: &Change| last_ready.is_some_and(|ready| change.time > ready);
    let has_later_change = changes.iter().any(is_later);
    if has_later_change {
        changes.retain(is_later);
    }
    let mut changes = merge_related(changes);
    if !has_later_change {
        changes.truncate(NEWEST_CHANGES);
    }
    ChangeList {
        changes,
        last_ready,
        are_from_before_last_ready: last_ready.is_some() && !has_later_change,
        now: start.state.now,
    }
}

/// Finds the last change of each input, and of each folder and link on the way to one.
fn list_changes_of_files(node: &HostNode<'_>, start: &StartInputs) -> Vec<Change> {
    let mut changes: Vec<Change> = Vec::new();
    for input in &start.inputs {
        let Some((target, way)) = start.paths.way_to(&input.path).split_last() else { continue };
        let mut candidates = Vec::from_iter(find_change_of_input(node, start, input, target));
        for path in way {
            let Some(entry) = start.paths.entries.get(path) else { continue };
            candidates.extend(find_change_on_way(&shorten_path(node, path), entry));
        }
        for mut change in candidates {
            if changes.iter().any(|known| known.path == change.path) {
                continue;
            }
            // No run writes the user's own files, whenever they were changed.
            let is_users_file = matches!(input.role, Role::DropIn | Role::OptionFile | Role::SystemFile | Role::Helper);
            if !is_users_file {
                change.run = start.runs.iter().find(|run| run.has_time(change.time)).cloned();
            }
            changes.push(change);
        }
    }
    changes
}

/// Describes the last change of a folder or a link that leads to an input.
fn find_change_on_way(path: &str, entry: &Entry) -> Option<Change> {
    if entry.is_link() {
        return Some(Change::new(entry.changed, path, format!("the link {path} was changed")));
    }
    find_change_besides_content(&format!("the folder {path}"), path, entry)
}

/// Describes the last change of something whose content changes all the time, like a folder or a database. Writing sets both of an
/// entry's times, so only a later time of change shows a `chmod`, a `chown` or a move.
fn find_change_besides_content(subject: &str, path: &str, entry: &Entry) -> Option<Change> {
    let access = entry.describe_access();
    if entry.changed > entry.written {
        let text = format!("the owner, mode or place of {subject} was set; it has {access}");
        return Some(Change::new(entry.changed, path, text));
    }
    Some(Change::new(entry.created?, path, format!("{subject} was created; it has {access}")))
}

/// Describes the last change of an input itself. `target` is where its path leads.
fn find_change_of_input(node: &HostNode<'_>, start: &StartInputs, input: &Input, target: &str) -> Option<Change> {
    let path = shorten_path(node, target);
    let subject = format!("{} {path}", input.role.noun());
    let Some(entry) = start.paths.entries.get(target) else { return find_deletion(start, input, target, &path) };
    if input.role == Role::DropInFolder {
        return find_deletion_of_drop_in(start, &path, entry);
    }
    if entry.is_folder() || input.role.is_written_by_etcd() {
        return find_change_besides_content(&subject, &path, entry);
    }
    let mut text = if entry.changed > entry.written {
        format!("{subject} was replaced, or its owner or mode was set; it has {}", entry.describe_access())
    } else {
        format!("{subject} was written")
    };
    let is_etcd = start.state.started.as_ref().and_then(|started| started.program.as_ref()) == Some(&input.path);
    if is_etcd && let Some(version) = start.state.version() {
        text += &format!("; it is etcd {version}");
    }
    Some(Change::new(entry.changed, &path, text))
}

/// Describes a missing input. The last change of the folder above is the latest moment at which it can have gone.
fn find_deletion(start: &StartInputs, input: &Input, target: &str, shown_path: &str) -> Option<Change> {
    let may_never_have_existed = matches!(input.role, Role::DropInFolder | Role::SystemFile | Role::Log);
    if may_never_have_existed {
        return None;
    }
    let parent = start.paths.entries.get(Path::new(target).parent()?.to_str()?)?;
    Some(Change::new(parent.written, shown_path, format!("{shown_path} is missing; the folder above it was changed")))
}

/// Describes a change of the folder of drop-ins that none of the present drop-ins explains.
fn find_deletion_of_drop_in(start: &StartInputs, path: &str, folder: &Entry) -> Option<Change> {
    let mut files = start.paths.entries.iter().filter(|(file, _)| Path::new(file).parent() == Some(Path::new(path)));
    if files.any(|(_, file)| file.changed >= folder.written - SAME_COMMAND_SECONDS) {
        return None;
    }
    Some(Change::new(folder.written, path, format!("a file was added to {path}, or deleted there")))
}

/// Lists the mounts that were made after the boot, and those above the data that have ended.
fn list_changes_of_mounts(start: &StartInputs) -> Vec<Change> {
    let mut changes = Vec::new();
    for (point, mount) in &start.paths.mounts {
        let Some(time) = start.state.convert_monotonic_time(&mount.since) else { continue };
        if start.state.mounted_all.is_some_and(|end_of_boot| time > end_of_boot) {
            changes.push(Change::new(
                time,
                point,
                format!("a file system ({}) was mounted at {point}", mount.file_system),
            ));
        }
    }
    for (point, time) in &start.paths.mount_events {
        if !start.paths.mounts.contains_key(point) {
            changes.push(Change::new(*time, point, format!("the mount at {point} ended or failed")));
        }
    }
    changes
}

/// Makes one change of those that belong together, and sorts the newest first.
fn merge_related(mut changes: Vec<Change>) -> Vec<Change> {
    // A folder has to come before its files, in order to stand for them.
    changes.sort_by(|one, other| one.path.cmp(&other.path));
    let mut groups: Vec<Vec<Change>> = Vec::new();
    for change in changes {
        match groups.iter_mut().find(|group| group[0].path != change.path && group[0].stands_for(&change)) {
            Some(group) => group.push(change),
            None => groups.push(vec![change]),
        }
    }
    let mut merged: Vec<Change> = Vec::new();
    for mut group in groups {
        let is_run = group[0].run.is_some();
        // The name of a single file tells more than that of its folder.
        if !is_run && group.len() == 2 {
            merged.extend(group.into_iter().rev());
            continue;
        }
        let mut first = group.remove(0);
        first.merged = group.len();
        if is_run {
            first.time = group.iter().map(|change| change.time).fold(first.time, f64::max);
        }
        merged.push(first);
    }
    merged.sort_by(|one, other| other.time.total_cmp(&one.time));
    merged
}

impl ChangeList {
    /// Empties the list if the member has become ready after all its changes.
    pub fn keep_only_if_since_last_ready(mut self) -> Self {
        if self.are_from_before_last_ready {
            self.changes.clear();
        }
        self
    }

    /// A line for each of the newest changes, and a last line that says when the member last became ready. Empty without any change.
    pub fn describe(&self) -> Vec<String> {
        if self.changes.is_empty() {
            return Vec::new();
        }
        let shown = self.changes.iter().take(SHOWN_CHANGES);
        let mut lines: Vec<String> =
            shown.map(|change| format!("{}: {}", self.describe_time(change.time), change.describe())).collect();
        let last_ready = self.last_ready.map(|time| self.describe_time(time));
        lines.push(match last_ready {
            None => "these are the newest changes; nothing shows when the member last served".to_owned(),
            Some(time) if self.are_from_before_last_ready => {
                format!("the member last became ready {time}; no later change was found")
            }
            Some(time) if self.changes.len() > SHOWN_CHANGES => {
                format!("`-o json` has all {} changes since the member last became ready {time}", self.changes.len())
            }
            Some(time) => format!("the member last became ready {time}"),
        });
        lines
    }

    /// Such as `3 min ago (14:02:11 UTC)`. A time that is over half a day old has its date.
    fn describe_time(&self, time: f64) -> String {
        const HALF_A_DAY: f64 = 12.0 * 3600.0;
        let age = (self.now - time).max(0.0);
        let full_time = rfc3339(time);
        let (date, time_of_day) = full_time.trim_end_matches('Z').split_once('T').unwrap_or_default();
        if age < HALF_A_DAY {
            return format!("{} ago ({time_of_day} UTC)", whole_seconds(age));
        }
        format!("{} ago ({date} {time_of_day} UTC)", whole_seconds(age))
    }

    pub fn add_to_json(&self, finding: &mut Value) {
        let mut changes = Vec::new();
        for change in &self.changes {
            let finished_run = change.run.as_ref().filter(|run| run.end.is_some());
            changes.push(json!({
                "time": rfc3339(change.time),
                "path": change.path,
                "text": one_line(&change.describe()),
                "own_command": finished_run.map(|run| &run.command),
                "run": change.run.as_ref().map(|run| &run.id),
                "keys": change.run.as_ref().map(|run| &run.keys),
                "since_last_ready": self.last_ready.map(|ready| change.time > ready),
            }));
        }
        finding["last_ready"] = json!(self.last_ready.map(rfc3339));
        finding["changes"] = json!(changes);
    }
}
