//! Points to the backups of a cluster that has no data, or may have lost it.

use backup::choose::find_backup_with_data;
use backup::member_folders::Unreachable;
use backup::{Catalog, Stored, Workspace};
use diagnosis::Observation;
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::finding::Finding;
use diagnosis::remedy::Remedy;
use hosts::fleet::Fleet;
use report::one_line;
use std::time::Duration;
use time::OffsetDateTime;

/// How long the hosts may take to name their folders with backups.
const FOLDERS_LIMIT: Duration = Duration::from_secs(4);

/// The best backup at any place, or why there may be one although none was found.
async fn search(fleet: &Fleet) -> Option<Result<Stored, String>> {
    let workspace = Workspace::from_environment(&fleet.inventory.cluster, &drop)?;
    let catalog = Catalog::new(fleet, &workspace);
    let usual = catalog.places.searched_with_snapshots();
    let all = tokio::time::timeout(FOLDERS_LIMIT, catalog.add_member_folders(usual.clone(), Unreachable::Skip)).await;
    let found =
        find_backup_with_data(&catalog, &fleet.inventory, all.as_ref().unwrap_or(&usual), OffsetDateTime::now_utc())
            .await
            .transpose();
    if found.is_none() && all.is_err() {
        return Some(Err("the hosts could not be searched for backups of this cluster".to_owned()));
    }
    found
}

/// Whether there is a backup, or may be one in a place that could not be searched.
pub(crate) async fn may_have_backup(fleet: &Fleet) -> bool {
    search(fleet).await.is_some()
}

fn list_command(fleet: &Fleet) -> String {
    format!("etcd-ha backup list -i {}", fleet.inventory.shell_path())
}

fn restore(backup: &Stored) -> Command {
    Command::Restore(Source::Backup(one_line(&backup.to_string())), Vec::new())
}

/// The warning of a run that creates a cluster.
pub(crate) async fn warning(fleet: &Fleet) -> Option<String> {
    // Each first deploy comes here, so the hosts are not asked for earlier folders.
    let workspace = Workspace::from_environment(&fleet.inventory.cluster, &drop)?;
    let catalog = Catalog::new(fleet, &workspace);
    let places = catalog.places.searched_with_snapshots();
    Some(match find_backup_with_data(&catalog, &fleet.inventory, &places, fleet.started).await.transpose()? {
        Ok(backup) => format!(
            "a new cluster starts empty, but backups exist, such as {}; `{}` restores it, and `{}` shows all",
            backup.summary(),
            restore(&backup).line(&fleet.inventory.shell_path()),
            list_command(fleet)
        ),
        Err(problem) => format!("a new cluster starts empty, and {problem}; try `{}`", list_command(fleet)),
    })
}

/// The notice of `explain`, if no host has data, or the cluster was never written to. A lost quorum has its own choices.
pub async fn finding(fleet: &Fleet, observation: &Observation<'_>) -> Option<Finding> {
    let cluster = observation.cluster;
    let serves = observation.health.as_ref().is_some_and(|health| health.can_elect());
    let is_empty = if serves {
        let (probe, _) = cluster.members.as_ref()?.reports().next()?;
        fleet.member(cluster.inventory.host(&probe.host)?).await.ok()?.revision().await.ok()? == 1
    } else {
        !cluster.observed().any(|(_, facts)| facts.has_data())
    };
    if !is_empty {
        return None;
    }
    let list = Remedy::Shell(list_command(fleet));
    match search(fleet).await? {
        Ok(backup) => {
            let lead = "if no member has the data any more, restore a backup; that also sets up empty hosts:";
            let notice = Finding::notice(Cause::BackupsExist { is_empty: serves })
                .because([format!("there is {}", backup.summary())]);
            Some(notice.next([list, Remedy::run(lead, restore(&backup))]))
        }
        Err(problem) => (!serves).then(|| Finding::notice(Cause::BackupsUnknown { error: problem }).next([list])),
    }
}
