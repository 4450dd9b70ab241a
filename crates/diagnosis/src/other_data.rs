//! Copies of the data on the hosts of a serving cluster, as a restore by hand leaves them.

use crate::cause::Cause;
use crate::command::command_line;
use crate::finding::Finding;
use crate::remedy::Remedy;
use common::shell::quote;
use etcd::identity::ClusterId;
use model::cluster::UnusedDatabase;
use model::inventory::Inventory;

/// The cluster that serves.
#[derive(Debug, Clone, Copy)]
pub struct LiveData {
    pub cluster: ClusterId,
    pub revision: i64,
}

/// Returns a notice for each cluster ID whose latest database may have writes that the serving cluster lacks.
#[must_use]
pub fn report_other_data(inventory: &Inventory, databases: &[UnusedDatabase], live: LiveData) -> Vec<Finding> {
    let mut latest_first: Vec<&UnusedDatabase> = databases.iter().collect();
    latest_first.sort_by_key(|database| std::cmp::Reverse(database.revision));
    let mut reported_clusters = Vec::new();
    let mut notices = Vec::new();
    for database in latest_first {
        let is_older_copy = database.cluster == Some(live.cluster) && database.revision <= live.revision;
        if !is_older_copy && !reported_clusters.contains(&database.cluster) {
            reported_clusters.push(database.cluster);
            notices.extend(describe_database(inventory, database, live));
        }
    }
    notices
}

fn describe_database(inventory: &Inventory, database: &UnusedDatabase, live: LiveData) -> Option<Finding> {
    let host = inventory.host(&database.host)?;
    let mut evidence = format!("it has revision {}, and the cluster has {}", database.revision, live.revision);
    if database.cluster != Some(live.cluster) {
        evidence += "; the cluster IDs may differ, and then a higher revision need not mean later writes";
    }
    let file = inventory.shell_path();
    let name = quote(&database.backup_name()).to_string();
    let notice = Finding::notice(Cause::OtherData { path: database.place().to_owned() }).on(host).because([evidence]);
    Some(notice.next([
        Remedy::text("if keys are missing, this brings back those that the copy has, and keeps later writes:"),
        Remedy::Shell(command_line(&file, "backup put-back", &format!("{name} --prefix ''"))),
        Remedy::text(
            "with `--overwrite`, it also brings back old values; delete the copy once nothing in it is needed",
        ),
    ]))
}
