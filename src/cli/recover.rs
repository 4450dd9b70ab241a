//! `etcd-ha recover`

use crate::cli::backups::with_backups_and_version;
use crate::cli::context::Context;
use crate::cli::flags::common::select_hosts;
use crate::cli::restoring::{Restoring, observe_all};
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::cluster::Cluster;
use etcd_ha::cluster::health::quorum;
use etcd_ha::cluster::restore::{Action, Restore, Unfinished};
use etcd_ha::diagnosis::survivors::{Survivor, best, survivors};
use etcd_ha::fleet::TaskError;
use etcd_ha::host::RestoreRecord;
use etcd_ha::inventory::{Host, Inventory};
use etcd_ha::report::{table, visible};
use std::collections::BTreeMap;

/// Rebuild a cluster that has lost its quorum for good, from the survivor with the newest data.
///
/// It first looks for ways that lose nothing. It saves the survivor's data on this machine before it stops any member, and goes on
/// like `restore`. `etcd-ha restore --undo` returns to the state before.
#[derive(Debug, Args)]
pub(super) struct Recover {
    /// Take the data of this host, even if another has newer data or the quorum could come back.
    #[arg(long, value_name = "HOST")]
    from: Option<String>,
    #[command(flatten)]
    restoring: Restoring,
}

const EFFECT: &str = "This stops all members. Writes that only the lost members had are gone after this.";

/// What a recovery starts from.
enum Start {
    Interrupted(Box<RestoreRecord>),
    Survivor(Box<Host>),
}

impl Recover {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let Self { from, mut restoring } = self;
        let inventory = restoring.inventory("recover", &context)?;
        select_hosts(&inventory, from.as_slice())?;
        let start = with_backups_and_version(
            restoring.operation.query(),
            &context,
            inventory.clone(),
            async |backups| {
                let cluster = observe_all(backups.fleet).await?;
                if let Some(record) = interrupted(&cluster)? {
                    return Ok(Start::Interrupted(record.clone().into()));
                }
                let survivors = survivors(&cluster, &backups.fleet.wals().await);
                context.output.err(&ranking(&inventory, &survivors));
                let host = best(&cluster, &survivors, restoring.without.len(), from.as_deref())?;
                context.output.err(&format!(
                "The cluster gets the data of {0}. Writes that never reached {0} are lost, even if clients saw them succeed.\n",
                host.name
            ));
                if let Some(newer) = backups.newer_than(host, None).await {
                    context.output.warn(&visible(&format!("{newer}; `etcd-ha restore` may lose less")));
                }
                Ok(Start::Survivor(host.clone().into()))
            },
        )?;
        let (request, _opened) = match start {
            Start::Interrupted(record) => (Restore::of(Action::Restore, *record), None),
            Start::Survivor(_) if restoring.dry_run => return Ok(ExitStatus::Done),
            Start::Survivor(host) => {
                restoring.salvage("recover", &context, &inventory, EFFECT, async |backups, gone| {
                    // The cluster may have changed while the question was open.
                    let cluster = observe_all(backups.fleet).await?;
                    if interrupted(&cluster)?.is_some() {
                        return Err(TaskError::overtaken().into());
                    }
                    best(&cluster, &survivors(&cluster, &BTreeMap::new()), gone.len(), Some(&host.name))?;
                    let opened = backups.salvage(&host).await?;
                    if from.is_none()
                        && let Some(newer) = backups.newer_than(&host, Some(opened.contents.newest)).await
                    {
                        let hint = format!(
                            "`etcd-ha restore` with that backup loses less; `--from {}` recovers nevertheless",
                            host.name
                        );
                        return Err(TaskError::problem(ExitStatus::Refused, newer, hint).into());
                    }
                    Ok((Restore { supersedes: true, ..backups.restore_of(&opened, true, gone).await? }, Some(opened)))
                })?
            }
        };
        restoring.run(&context, inventory, Some(request), EFFECT)
    }
}

/// The interrupted recovery to go on with, unless the restored cluster has lost its quorum, too. Fails for an interrupted restore.
fn interrupted<'a>(cluster: &'a Cluster<'_>) -> Result<Option<&'a RestoreRecord>, Unfinished> {
    let Some(last) = cluster.last_restore() else { return Ok(None) };
    let has_lost_data = cluster.facts.values().filter(|facts| facts.has_data()).count() < quorum(last.record.members);
    match last.unfinished() {
        Some(_) if last.is_stranded() || (last.allows_another() && has_lost_data) => Ok(None),
        Some(unfinished) if unfinished.undoing || !last.record.recovers => Err(unfinished),
        unfinished => Ok(unfinished.map(|_| last.record)),
    }
}

/// A table of the survivors, and then of the hosts without data.
fn ranking(inventory: &Inventory, survivors: &[Survivor<'_>]) -> String {
    let row = |host: &str, last: &str, data: &str| vec![host.to_owned(), last.to_owned(), data.to_owned()];
    let mut rows = vec![row("HOST", "LAST LOG ENTRY", "DATA")];
    for Survivor { host, last, damage, .. } in survivors {
        let last = last.map_or("unreadable".to_owned(), |last| format!("term {}, index {}", last.term, last.index));
        rows.push(row(&host.name, &last, damage.unwrap_or("present")));
    }
    let is_empty = |host: &&Host| survivors.iter().all(|survivor| survivor.host.name != host.name);
    rows.extend(
        inventory
            .hosts
            .iter()
            .filter(is_empty)
            .map(|host| row(&host.name, "-", "none; if its disk is only not mounted, mount it")),
    );
    table(&rows) + "\n"
}
