//! Finds members that count as removed, although the cluster still has them.
//!
//! etcd 3.5.26 and later can take members for removed that 3.4 had added shortly before the upgrade. It notes that in its
//! database, and serves on. The first member with 3.6 turns them away, and they stop.

use common::shell::quote;
use diagnosis::fitness::{Objection, Subject, behind};
use model::cluster::HostNode;
use model::host::OLD_DATA;
use std::fmt::Write as _;

/// Members with this minor version turn away those that are marked.
const TURNS_AWAY: u64 = 6;
/// The exit status of the script for the first member in the list. The others follow.
const FIRST: i64 = 100;

/// A script that looks for marked members in the member's database. `None` unless the member is about to get etcd 3.6.
pub(super) fn probe(node: &HostNode<'_>) -> Option<String> {
    // It takes some time for a large database, so it does not run while the upgrade has to wait.
    if node.cluster.inventory.version.minor != TURNS_AWAY
        || !node.is_before_next_minor()
        || behind(node.cluster).is_some()
    {
        return None;
    }
    let database = quote(&format!("{}/member/snap/db", node.host.paths.data));
    // The bucket `members_removed` has the ID as the key, and this word as the value right behind it.
    let marks = node.cluster.members.as_deref()?.list().iter().map(|listed| format!("-e {:x}removed", listed.id.0));
    let marks: Vec<String> = marks.collect();
    let mut script = format!("grep -aqF {} {database} || exit 0\n", marks.join(" "));
    for (status, mark) in (FIRST..).zip(marks) {
        let _ = writeln!(script, "if grep -aqF {mark} {database}; then exit {status}; fi");
    }
    Some(script)
}

/// The answer of the script, if it found a marked member.
pub(crate) fn objection(node: &HostNode<'_>) -> Option<Objection> {
    let place = usize::try_from(node.probe? - FIRST).ok()?;
    let marked = node.cluster.members.as_deref()?.list().get(place)?;
    let (name, version) = (&marked.name, &node.cluster.inventory.version);
    let marked_host = node.cluster.inventory.hosts.iter().find(|host| host.name == *name);
    let data = &marked_host.unwrap_or(node.host).paths.data;
    let running = &node.cluster.before_next_minor().next()?.1.version;
    let message = format!(
        "its data says that member `{name}` was removed, which is a fault of etcd 3.5: etcd {version} would turn `{name}` away"
    );
    let hint = format!(
        "leave `etcd.version` at {running}, and have `{name}` join again, with a new ID: `etcd-ha stop --limit {name}`, then `etcd-ha exec {name} -- mv {data}/member \
         {data}/{OLD_DATA}1`, then `etcd-ha replace {name}`"
    );
    Some(Objection::failed(Subject::Data, message).hint(Some(hint)))
}
