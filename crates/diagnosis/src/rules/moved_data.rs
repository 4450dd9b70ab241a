//! Members whose data is still on their hosts, but not where etcd looks for it.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use common::shell::quote;
use model::cluster::bootstrap::Found;
use model::cluster::{HostNode, UnusedData, UnusedLog};
use time::OffsetDateTime;

/// Returns the finding with the commands that put the data back, if the host shows where it is.
pub(super) fn advise_return_of_data(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let HostNode { host, facts, cluster, .. } = *node;
    if facts.unit.ready() || facts.has_wal() {
        return None;
    }
    if let Some(last_write) = facts.data_files.last_write_below_mount {
        let data = &host.paths.data;
        let cause = Cause::DataMoved { place: format!("below the mount at {data}"), last_write, last_entry: None };
        // Until the reload, the unit requires that mount.
        let commands = [format!("umount {}", quote(data)), "systemctl daemon-reload".to_owned()];
        let finding = add_commands(observation, node, Finding::of(host, cause), last_write, &commands);
        return Some(finding.next([observation.line("repair", "")]));
    }
    let unused = cluster.local.unused_data.as_ref()?;
    let log = find_longest_log_of_own_cluster(node, unused)?;
    let member_folder = find_member_folder_to_move(node, unused, log);
    let cause = Cause::DataMoved {
        place: format!("in {}", member_folder.unwrap_or(&log.folder)),
        last_write: log.last_write,
        last_entry: Some(log.last_entry),
    };
    let commands = list_commands_for_return(node, log, member_folder);
    let finding = add_commands(observation, node, Finding::of(host, cause), log.last_write, &commands);
    // A log alone needs a recovery, which `explain` offers once the log is back.
    let will_have_database = member_folder.is_some() || facts.data_files.has_database_without_wal();
    Some(finding.next([observation.line(if will_have_database { "repair" } else { "explain" }, "")]))
}

fn add_commands(
    observation: &Observation<'_>,
    node: &HostNode<'_>,
    mut finding: Finding,
    last_write: i64,
    commands: &[String],
) -> Finding {
    if let Ok(time) = OffsetDateTime::from_unix_timestamp(last_write) {
        finding = finding.because([format!("it was last written {}", pki::format_time(time))]);
    }
    let step = "if that is the member's data, and no older copy, this puts it back and loses nothing:";
    let finding = finding.by_hand(ManualStep::ReturnData, step);
    finding.next(commands.iter().map(|command| observation.exec(node.host, command)))
}

fn find_longest_log_of_own_cluster<'u>(node: &HostNode<'_>, unused: &'u UnusedData) -> Option<&'u UnusedLog> {
    let own_cluster = Found::on(node.host, node.facts).recorded()?;
    let own_logs = unused.logs.iter().filter(|log| log.host == node.host.name && log.cluster == own_cluster);
    own_logs.max_by_key(|log| (log.last_entry, log.last_write))
}

/// Returns the folder that has the log and a database, if the member needs both.
fn find_member_folder_to_move<'u>(node: &HostNode<'_>, unused: &UnusedData, log: &'u UnusedLog) -> Option<&'u str> {
    if node.facts.data_files.has_database_without_wal() {
        return None;
    }
    let folder = log.folder.strip_suffix("/wal")?;
    let has_database = unused.databases.iter().any(|database| database.host == log.host && database.place() == folder);
    has_database.then_some(folder)
}

/// The shell commands that return the `member_folder` or, without one, only the log.
fn list_commands_for_return(node: &HostNode<'_>, log: &UnusedLog, member_folder: Option<&str>) -> Vec<String> {
    let HostNode { host, facts, .. } = *node;
    let layout = node.layout();
    let data = &host.paths.data;
    let own_folder = format!("{data}/member");
    // systemd starts etcd as soon as there is a log, and a move between disks is not atomic.
    let mut commands = vec![format!("systemctl stop {}", quote(&layout.unit))];
    if facts.data_files.has_dangling_link {
        commands.push(format!("rm {}", quote(&own_folder)));
    }
    let has_own_folder = facts.data_files.lacks_wal();
    let can_move_whole_folder = !has_own_folder && host.paths.wal.is_none() && member_folder != Some(data);
    if let Some(member_folder) = member_folder
        && can_move_whole_folder
    {
        if !facts.files.contains_key(data) {
            commands.push(format!("mkdir {}", quote(data)));
        }
        commands.push(format!("mv -T {} {}", quote(member_folder), quote(&own_folder)));
        return commands;
    }
    let own_folder = quote(&own_folder);
    let wal = quote(&layout.wal);
    let mut script = format!("mkdir -p {own_folder}/snap {wal} && mv {}/*.wal {wal}", quote(&log.folder));
    if let Some(member_folder) = member_folder {
        script += &format!(" && mv {}/snap/* {own_folder}/snap", quote(member_folder));
    }
    commands.push(format!("sh -c {}", quote(&script)));
    commands.push(format!("chown -R {} {own_folder} {wal}", quote(&facts.data_user(host))));
    commands
}
