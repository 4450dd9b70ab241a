//! Points to the backups of a cluster that has no data, or may have lost it.

use backup::{Backups, Stored};
use diagnosis::Observation;
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::finding::Finding;
use diagnosis::remedy::Remedy;
use hosts::fleet::Fleet;
use report::{cluster_folder, one_line, state_folder};
use time::OffsetDateTime;

async fn search(fleet: &Fleet, before: OffsetDateTime) -> Option<Result<Stored, String>> {
    let state = cluster_folder(&state_folder(|name| std::env::var_os(name))?, &fleet.inventory.cluster);
    Box::pin(Backups { fleet, state, tell: &drop }.existing(before)).await.transpose()
}

/// Whether there is a backup, or may be one in a place that could not be searched.
pub(super) async fn may_have_backup(fleet: &Fleet) -> bool {
    search(fleet, OffsetDateTime::now_utc()).await.is_some()
}

fn list_command(fleet: &Fleet) -> String {
    format!("etcd-ha backup list -i {}", fleet.inventory.shell_path())
}

fn restore(backup: &Stored) -> Command {
    Command::Restore(Source::Backup(one_line(&backup.to_string())), Vec::new())
}

/// The warning of a run that creates a cluster.
pub(super) async fn warning(fleet: &Fleet) -> Option<String> {
    Some(match search(fleet, fleet.started).await? {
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
    match search(fleet, OffsetDateTime::now_utc()).await? {
        Ok(backup) => {
            let lead = "if no member has the data any more, restore a backup; that also sets up empty hosts:";
            let notice = Finding::notice(Cause::BackupsExist { is_empty: serves })
                .because([format!("there is {}", backup.summary())]);
            Some(notice.next([list, Remedy::run(lead, restore(&backup))]))
        }
        Err(problem) => (!serves).then(|| Finding::notice(Cause::BackupsUnknown { error: problem }).next([list])),
    }
}
