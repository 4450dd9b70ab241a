//! The inputs of a start that are missing, or closed to the unit's user.

use super::StartInputs;
use super::inputs::{Input, shorten_path};
use model::cluster::HostNode;

/// A recursive `chown` closes many files, and the first few show that.
const SHOWN_OBSTACLES: usize = 2;

/// Returns a sentence for each of the first things that keep the member from starting.
pub(super) fn list_obstacles(node: &HostNode<'_>, start: &StartInputs) -> Vec<String> {
    let mut sentences = describe_skipped_start(node, start);
    for input in &start.inputs {
        let Some(sentence) = find_obstacle(node, start, input) else { continue };
        // One closed folder is on the way to many inputs.
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }
    sentences.truncate(SHOWN_OBSTACLES);
    sentences
}

/// Says so if systemd has not even tried the last start. Such a unit looks stopped.
pub(super) fn describe_skipped_start(node: &HostNode<'_>, start: &StartInputs) -> Vec<String> {
    // The blocks of etcd-ha work in that way, and have a finding of their own.
    if !node.facts.service.start_blocks.is_empty() {
        return Vec::new();
    }
    let mut sentences = Vec::new();
    for check in ["Condition", "Assert"] {
        let was_checked = !["", "0"].contains(&start.state.property(&format!("{check}TimestampMonotonic")));
        if was_checked && start.state.property(&format!("{check}Result")) == "no" {
            sentences.push(format!(
                "systemd has skipped its last start, since a line `{check}…=` of the unit does not hold"
            ));
        }
    }
    sentences
}

/// Describes why the unit's user cannot use an input: a folder above it is closed, or the input is missing or closed.
/// `None` if it can, or if the host has not reported its state.
fn find_obstacle(node: &HostNode<'_>, start: &StartInputs, input: &Input) -> Option<String> {
    let (target, way) = start.paths.way_to(&input.path).split_last()?;
    let needed_rights = input.role.needed_rights();
    let user = start.state.property("User");
    for folder in way {
        let entry = start.paths.entries.get(folder)?;
        if !needed_rights.is_empty() && entry.is_folder() && start.paths.is_denied('x', folder) {
            let folder = shorten_path(node, folder);
            return Some(format!("its user `{user}` may not enter {folder}, which has {}", entry.describe_access()));
        }
    }
    let noun = input.role.noun();
    let Some(entry) = start.paths.entries.get(target) else {
        return input.is_required.then(|| format!("{noun} {} is missing", input.path));
    };
    let denied_right = needed_rights.chars().find(|right| start.paths.is_denied(*right, target))?;
    let verb = match denied_right {
        'r' => "read",
        'w' => "write to",
        _ if entry.is_folder() => "enter",
        _ => "run",
    };
    let target = shorten_path(node, target);
    Some(format!("its user `{user}` may not {verb} {noun} {target}, which has {}", entry.describe_access()))
}
