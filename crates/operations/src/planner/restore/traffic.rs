//! Tells the user how many bytes a restore or a recovery sends over the controller's link, which may decide the outage.

use model::cluster::restore::Restore;
use model::cluster::{Cluster, Fact, SnapshotPlace};
use model::inventory::Host;
use report::{count, human_bytes};

const UNLESS_COMPRESSED: &str = " A slow link gets it compressed.";

/// Describes the transfers of the restore of a backup. Empty if the restore is resumed, and all hosts have the data.
pub(super) fn describe_traffic_of_restore(cluster: &Cluster<'_>, restore: &Restore) -> String {
    let has_snapshot_to_send = restore.file.is_some();
    if !has_snapshot_to_send {
        return String::new();
    }
    let sources = &restore.sources;
    let uploads = sources.count_uploads(&cluster.inventory.hosts);
    let upload_size = sources.gzip.as_ref().map_or(restore.record.size, |gzip| gzip.size);
    let mut total = upload_size.saturating_mul(uploads as u64);
    let mut parts = format!("{} of {}", count(uploads, "upload"), human_bytes(upload_size));
    if let Some(size) = estimate_last_snapshot(cluster) {
        total = total.saturating_add(size);
        parts += &format!(", and a last snapshot of {}", human_bytes(size));
    }
    let compression = if sources.gzip.is_some() { "" } else { UNLESS_COMPRESSED };
    format!("{} will cross this machine's link: {parts}.{compression}\n", human_bytes(total))
}

/// Returns the size of the largest database of the members that answer. `None` if no last snapshot will be taken.
fn estimate_last_snapshot(cluster: &Cluster<'_>) -> Option<u64> {
    if *cluster.local.snapshots == SnapshotPlace::Unwanted {
        return None;
    }
    cluster.members.as_ref()?.reports().map(|(_, report)| report.status.db_size).max()
}

/// Describes the transfers of a recovery from `survivor`. `None` if the size of its database is unknown.
pub(super) fn describe_traffic_of_recovery(cluster: &Cluster<'_>, survivor: &Host) -> Option<String> {
    let size = find_database_size(cluster, survivor)?;
    let hosts = cluster.inventory.hosts.len();
    let total = human_bytes(size.saturating_mul(hosts as u64));
    let uploads = count(hosts.saturating_sub(1), "upload");
    let parts = format!("{} from {}, and {uploads} of that size", human_bytes(size), survivor.name);
    Some(format!("About {total} will cross this machine's link: {parts}.{UNLESS_COMPRESSED}\n"))
}

/// Returns the size that the host's member reports or, if the member is not ready, that of its file.
fn find_database_size(cluster: &Cluster<'_>, host: &Host) -> Option<u64> {
    let mut reports = cluster.members.iter().flat_map(|members| members.reports());
    if let Some((_, report)) = reports.find(|(probe, _)| probe.host == host.name) {
        return Some(report.status.db_size);
    }
    let Fact::Known(facts) = cluster.node(host).facts() else { return None };
    let size = facts.data_files.database_size;
    if size == 0 { None } else { Some(size) }
}
