//! Copies of a member's data beside the data folder, as a restore by hand leaves them.

use crate::cause::Cause;
use crate::command::command_line;
use crate::finding::Finding;
use crate::remedy::Remedy;
use common::shell::quote;
use model::cluster::bootstrap::Found;
use model::host::{DataFolder, HostFacts};
use model::inventory::{Host, Inventory};

/// Such a folder, with the revision of its database.
pub struct OtherData<'a> {
    pub host: &'a Host,
    pub facts: &'a HostFacts,
    pub folder: &'a DataFolder,
    pub revision: i64,
}

/// Returns the notice if the folder may have writes that the serving cluster lacks.
#[must_use]
pub fn report_other_data(inventory: &Inventory, other: &OtherData<'_>, live_revision: i64) -> Option<Finding> {
    const REVISION_WITHOUT_WRITES: i64 = 1;
    let OtherData { host, facts, folder, revision } = *other;
    let live_cluster = Found::on(host, facts).cluster();
    let is_of_live_cluster = folder.head.is_some_and(|head| Some(head.cluster) == live_cluster);
    if revision <= REVISION_WITHOUT_WRITES || (is_of_live_cluster && revision <= live_revision) {
        return None;
    }
    let mut evidence = format!("it has revision {revision}, and the cluster has {live_revision}");
    if !is_of_live_cluster {
        evidence += "; the cluster IDs may differ, and then a higher revision need not mean later writes";
    }
    let file = inventory.shell_path();
    let name = quote(&folder.backup_name(&host.name)).to_string();
    let notice = Finding::notice(Cause::OtherData { path: folder.path().to_owned() }).on(host).because([evidence]);
    Some(notice.next([
        Remedy::text("if keys are missing, this brings back those that the folder has, and keeps later writes:"),
        Remedy::Shell(command_line(&file, "backup put-back", &format!("{name} --prefix ''"))),
        Remedy::text(
            "with `--overwrite`, it also brings back old values; delete the folder once nothing in it is needed",
        ),
    ]))
}
