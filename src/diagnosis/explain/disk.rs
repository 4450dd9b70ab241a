//! Disks that are full.

use super::view::{ClusterView, HostView};
use crate::diagnosis::finding::{Finding, Remedy};
use crate::host::Space;
use crate::inventory::Host;
use crate::report::human_bytes;

/// The kind of the finding.
pub(super) const DISK_FULL: &str = "disk-full";

/// The usage of the disk with the data directory.
pub(super) fn usage(host: &Host, found: &HostView) -> Option<String> {
    let Space { free, mount, free_inodes, .. } = found.facts.space.get(&host.paths.data)?;
    let data = &host.paths.data;
    let size = found.close_up.data_disk.map_or_else(String::new, |size| format!(" of {}", human_bytes(size)));
    let inodes = free_inodes.filter(|inodes| *inodes < 1000);
    let inodes = inodes.map_or_else(String::new, |inodes| format!(", {inodes} inodes"));
    let location = if mount == data { String::new() } else { format!(", which contains {data}") };
    Some(format!("{}{size} free{inodes} at {mount}{location}", human_bytes(*free)))
}

/// The finding if the disk with the data directory is full, even if the member has not noticed it yet.
pub(super) fn full(view: &ClusterView, host: &Host, found: &HostView) -> Option<Finding> {
    let space = found.facts.space.get(&host.paths.data)?;
    if !space.is_full() {
        return None;
    }
    let down = (!found.facts.unit.ready()).then(|| found.unit_state());
    let finding = Finding::fault(DISK_FULL, "the disk with its data is full").on(host);
    Some(finding.because(usage(host, found)).because(down).next(make_room(view, host, found)))
}

/// The steps that make room on the disk.
pub(super) fn make_room(view: &ClusterView, host: &Host, found: &HostView) -> Vec<Remedy> {
    let data = &host.paths.data;
    // Other programs may share the disk.
    let mount = found.facts.space.get(data).map_or(data, |space| &space.mount);
    let depth = if mount == data { 1 } else { 2 };
    vec![
        Remedy::text(format!(
            "free some space there, but keep {data}/member; etcd then starts again by itself. This shows what uses the space:"
        )),
        view.exec(host, &format!("du -xh --max-depth={depth} {}", ssh::quote(mount))),
    ]
}
