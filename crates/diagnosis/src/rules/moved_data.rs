//! Members whose data is still on their hosts, but not where etcd looks for it.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use common::shell::quote;
use model::cluster::HostNode;
use model::cluster::bootstrap::Found;
use model::host::DataFolder;
use time::OffsetDateTime;

/// Returns the finding with the commands that put the data back, if the host shows where it is.
pub(super) fn advise_return_of_data(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let HostNode { host, facts, .. } = *node;
    let has_files_without_log = facts.data_files.lacks_wal();
    if facts.unit.ready() || facts.has_wal() || has_files_without_log {
        return None;
    }
    let data = &host.paths.data;
    let own_folder = format!("{data}/member");
    let mut commands = Vec::new();
    let (place, last_write);
    if let Some(time) = facts.data_files.last_write_below_mount {
        place = format!("below the mount at {data}");
        last_write = time;
        commands.push(format!("umount {}", quote(data)));
        // Until then, the unit requires that mount.
        commands.push("systemctl daemon-reload".to_owned());
    } else {
        let folder = find_newest_folder_of_own_cluster(node)?;
        place = format!("in {}", folder.path());
        last_write = folder.last_write;
        // systemd starts etcd as soon as there is a log, and a move between disks is not atomic.
        commands.push(format!("systemctl stop {}", quote(&node.layout().unit)));
        if facts.data_files.has_dangling_link {
            commands.push(format!("rm {}", quote(&own_folder)));
        }
        if !facts.files.contains_key(data) {
            commands.push(format!("mkdir {}", quote(data)));
        }
        commands.push(format!("mv -T {} {}", quote(folder.path()), quote(&own_folder)));
    }
    let step = "if that is the member's data, and no older copy, this puts it back and loses nothing:";
    let time = pki::format_time(OffsetDateTime::from_unix_timestamp(last_write).ok()?);
    let finding =
        Finding::of(host, Cause::DataMoved { place, last_write }).because([format!("it was last written {time}")]);
    let finding = finding.by_hand(ManualStep::ReturnData, step);
    let finding = finding.next(commands.iter().map(|command| observation.exec(host, command)));
    Some(finding.next([observation.line("repair", "")]))
}

fn find_newest_folder_of_own_cluster<'n>(node: &HostNode<'n>) -> Option<&'n DataFolder> {
    let own_cluster = Found::on(node.host, node.facts).recorded()?;
    let folders = node.facts.data_files.other_folders.iter();
    let of_own_cluster = folders.filter(|folder| folder.head.is_some_and(|head| head.cluster == own_cluster));
    of_own_cluster.max_by_key(|folder| folder.last_write)
}
