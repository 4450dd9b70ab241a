//! Which copy of the data advice names first: the one that loses least, also if `latest` leaves it out.

use super::evidence::{Halt, Need, or_ask};
use super::next_pass::Remark;
use crate::planner::planning::Planning;
use crate::request::{Data, Intent};
use diagnosis::command::{Command, Source, command_line};
use diagnosis::undo::advise_put_back;
use etcd::identity::ClusterId;
use model::cluster::bootstrap::Found;
use model::cluster::{BackupSearch, Cluster, DataCopy, UnusedData, UnusedDatabase};
use model::host::Stage;
use model::inventory::Inventory;

/// A restore that advice can name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RestoreChoice {
    Latest,
    /// A copy that `latest` leaves out or would refuse to take, with what its restore loses.
    LeftOut {
        source: Source,
        loss: String,
    },
}

/// Returns what the search for backups has found. If the run has not searched yet, this halts the planning, so that it does.
pub(super) fn ask_for_backup_search<'c>(cluster: &'c Cluster<'_>) -> Result<&'c BackupSearch, Halt> {
    or_ask(cluster.local.backup_search.as_ref(), || Need::Backup)
}

/// Lists the restores to advise, the one that loses least first. There is at least one.
pub(crate) fn list_restore_choices(cluster: &Cluster<'_>) -> Result<Vec<RestoreChoice>, Halt> {
    let search = ask_for_backup_search(cluster)?;
    let mut copies: Vec<&DataCopy> = search.best.iter().collect();
    copies.sort_by_key(|copy| is_of_other_cluster(cluster, copy));
    let mut choices = Vec::new();
    let is_latest_refused = copies.iter().any(|copy| !copy.is_left_out && copy.doubt_about_newer.is_some());
    for copy in copies {
        let needs_name = copy.is_left_out || copy.doubt_about_newer.is_some();
        if !needs_name && is_latest_refused {
            continue;
        }
        let choice = if needs_name { choose_left_out(cluster, copy) } else { RestoreChoice::Latest };
        if !choices.contains(&choice) {
            choices.push(choice);
        }
    }
    if let Some(copy) = choose_unused_copy(cluster)? {
        let is_of_replaced_cluster = copy.cluster.is_some() && !has_cluster_id_of_a_host(cluster, &copy);
        let is_first = !is_of_replaced_cluster && search.best.iter().all(|backup| is_later_than(&copy, backup));
        choices.insert(if is_first { 0 } else { choices.len() }, describe_restore_of_unused_copy(cluster, &copy));
    }
    let may_have_unseen_backup = choices.is_empty() || search.problem.is_some();
    if may_have_unseen_backup && !is_latest_refused && !choices.contains(&RestoreChoice::Latest) {
        choices.push(RestoreChoice::Latest);
    }
    Ok(choices)
}

/// Returns what the search of the hosts has found. If the run has not searched yet, this halts the planning, so that it does.
pub(super) fn ask_for_unused_data<'c>(cluster: &'c Cluster<'_>) -> Result<&'c UnusedData, Halt> {
    or_ask(cluster.local.unused_data.as_ref(), || Need::UnusedData)
}

/// Finds the latest of the databases that no member uses. Those of the hosts' own cluster come first.
pub(super) fn choose_unused_copy(cluster: &Cluster<'_>) -> Result<Option<DataCopy>, Halt> {
    let copies = ask_for_unused_data(cluster)?.databases.iter().map(UnusedDatabase::as_copy);
    Ok(copies.max_by_key(|copy| (has_cluster_id_of_a_host(cluster, copy), copy.revision)))
}

/// Whether a host has the copy's cluster ID, in its data or in its configuration.
fn has_cluster_id_of_a_host(cluster: &Cluster<'_>, copy: &DataCopy) -> bool {
    let Some(id) = copy.cluster.map(ClusterId) else { return false };
    cluster.found().iter().any(|found| found.cluster() == Some(id) || found.recorded() == Some(id))
}

/// The times count only if a revision is unknown, since a copy of a file may have the time of its copying.
fn is_later_than(copy: &DataCopy, other: &DataCopy) -> bool {
    match (copy.revision, other.revision) {
        (Some(revision), Some(other_revision)) => revision > other_revision,
        _ => copy.taken > other.taken,
    }
}

fn describe_restore_of_unused_copy(cluster: &Cluster<'_>, copy: &DataCopy) -> RestoreChoice {
    let written = copy.taken.map(|time| format!(", written {}", pki::format_time(time))).unwrap_or_default();
    let mut loss = format!("loses the writes that an unused copy on a host lacks ({}{written})", copy.content);
    if !has_cluster_id_of_a_host(cluster, copy) {
        loss += "; it may have another cluster ID, and then its revision says nothing about its age";
    }
    RestoreChoice::LeftOut { source: name_as_source(cluster, copy), loss }
}

fn name_as_source(cluster: &Cluster<'_>, copy: &DataCopy) -> Source {
    let name = copy.name.clone();
    if cluster.last_restore().is_some() { Source::BackupAgain(name) } else { Source::Backup(name) }
}

/// Whether the hosts belong to a cluster, and the copy is not known to be of that one.
fn is_of_other_cluster(cluster: &Cluster<'_>, copy: &DataCopy) -> bool {
    let ids: Vec<_> = cluster.observed().filter_map(|(host, facts)| Found::on(host, facts).cluster()).collect();
    !ids.is_empty() && ids.iter().all(|id| Some(id.0) != copy.cluster)
}

/// Members go on serving after a snapshot, even after that of a `destroy`, so no copy is known to have all writes.
fn choose_left_out(cluster: &Cluster<'_>, copy: &DataCopy) -> RestoreChoice {
    let saved = copy.taken.map(|taken| format!(", saved {}", pki::format_time(taken))).unwrap_or_default();
    let mut loss = match &copy.doubt_about_newer {
        Some(doubt) if !copy.is_left_out => {
            format!("loses the writes after this backup ({}{saved}); the newest one {doubt}", copy.content)
        }
        _ => format!("loses the writes after this copy, which `latest` leaves out ({}{saved})", copy.content),
    };
    if is_of_other_cluster(cluster, copy) {
        loss += "; it has the data of another cluster ID than the hosts, as from before a restore";
    }
    RestoreChoice::LeftOut { source: name_as_source(cluster, copy), loss }
}

pub(crate) fn restore(copy: &DataCopy) -> Command {
    Command::Restore(Source::Backup(copy.name.clone()), Vec::new())
}

pub(crate) fn list_command(inventory: &Inventory) -> String {
    command_line(&inventory.shell_path(), "backup list", "")
}

/// Returns a warning for a run that creates a cluster, if backups of destroyed data exist, or the search has failed.
pub(super) fn describe_backups_beside_new_cluster(search: &BackupSearch, inventory: &Inventory) -> Option<String> {
    let list = list_command(inventory);
    let Some(best) = search.best.first() else {
        let problem = search.problem.as_ref()?;
        return Some(format!("a new cluster starts empty, and {problem}; try `{list}`"));
    };
    let restore = restore(best).line(&inventory.shell_path());
    Some(format!(
        "a new cluster starts empty, but backups exist, such as {best}; `{restore}` restores it, and `{list}` shows all"
    ))
}

/// Before the undo of a restore whose cluster serves, names the way that keeps the writes since.
pub(super) fn advise_put_back_before_undo(planning: &mut Planning<'_>) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let is_undo = matches!(planning.request.intent, Intent::Restore { data: Data::Before { .. }, .. });
    let has_quorum = cluster.has_quorum();
    if !is_undo || !has_quorum {
        return Ok(());
    }
    let Some(last) = cluster.last_restore().filter(|last| last.is_at(Stage::Done) && !last.record.undoes) else {
        return Ok(());
    };
    let record = last.record;
    // Such a recovery has made no other copy than the one that it has restored.
    if record.is_copied_afterwards() {
        return Ok(());
    }
    let is_from_before = |copy: &&DataCopy| {
        // The copy that a recovery has restored has nothing more than the cluster.
        copy.cluster == record.former.cluster_id && copy.taken >= Some(record.begun) && copy.name != record.source
    };
    if let Some(snapshot) = ask_for_backup_search(cluster)?.left_out.iter().find(is_from_before) {
        let put_back = advise_put_back(cluster.inventory, &snapshot.name, record);
        planning
            .remarks
            .push(Remark::Warning(format!("an undo loses the writes since the restore. Instead, {put_back}")));
    }
    Ok(())
}
