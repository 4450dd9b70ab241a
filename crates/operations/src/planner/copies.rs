//! Which copy of the data advice names first: the one that loses least, also if `latest` leaves it out.

use super::evidence::{Halt, Need, or_ask};
use super::next_pass::Remark;
use crate::planner::planning::Planning;
use crate::request::{Data, Intent};
use diagnosis::command::{Command, Source, command_line};
use diagnosis::undo::advise_put_back;
use model::cluster::bootstrap::Found;
use model::cluster::{BackupSearch, Cluster, DataCopy};
use model::host::Stage;
use model::inventory::Inventory;

/// A restore that advice can name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RestoreChoice {
    Latest,
    /// A copy that `latest` leaves out, with what its restore loses.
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
    for copy in copies {
        let choice = if copy.is_left_out { choose_left_out(cluster, copy) } else { RestoreChoice::Latest };
        if !choices.contains(&choice) {
            choices.push(choice);
        }
    }
    let may_have_unseen_backup = choices.is_empty() || search.problem.is_some();
    if may_have_unseen_backup && !choices.contains(&RestoreChoice::Latest) {
        choices.push(RestoreChoice::Latest);
    }
    Ok(choices)
}

/// Whether the hosts belong to a cluster, and the copy is not known to be of that one.
fn is_of_other_cluster(cluster: &Cluster<'_>, copy: &DataCopy) -> bool {
    let ids: Vec<_> = cluster.observed().filter_map(|(host, facts)| Found::on(host, facts).cluster()).collect();
    !ids.is_empty() && ids.iter().all(|id| Some(id.0) != copy.cluster)
}

/// Members go on serving after a snapshot, even after that of a `destroy`, so no copy is known to have all writes.
fn choose_left_out(cluster: &Cluster<'_>, copy: &DataCopy) -> RestoreChoice {
    let saved = copy.taken.map(|taken| format!(", saved {}", pki::format_time(taken))).unwrap_or_default();
    let mut loss = format!("loses the writes after this copy, which `latest` leaves out ({}{saved})", copy.content);
    if is_of_other_cluster(cluster, copy) {
        loss += "; it has the data of another cluster ID than the hosts, as from before a restore";
    }
    let name = copy.name.clone();
    let source = if cluster.last_restore().is_some() { Source::BackupAgain(name) } else { Source::Backup(name) };
    RestoreChoice::LeftOut { source, loss }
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
    let has_quorum = cluster.members.as_ref().is_some_and(|members| members.has_quorum());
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
