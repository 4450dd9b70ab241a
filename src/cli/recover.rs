//! `etcd-ha recover`

use crate::cli::backups::with_backups;
use crate::cli::context::Context;
use crate::cli::flags::common::select_hosts;
use crate::cli::restoring::{Restoring, observe_all};
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::cluster::health::quorum;
use etcd_ha::cluster::restore::{Action, Restore};
use etcd_ha::diagnosis::survivors::{Survivor, best, survivors};
use etcd_ha::inventory::{Host, Inventory};
use etcd_ha::report::table;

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

impl Recover {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let Self { from, restoring } = self;
        let inventory = restoring.inventory("recover", &context)?;
        select_hosts(&inventory, from.as_slice())?;
        let request = with_backups(restoring.operation.query(), &context, inventory.clone(), async |backups| {
            let cluster = observe_all(backups.fleet).await?;
            // An interrupted recovery goes on, unless the restored cluster has lost its quorum, too.
            if let Some(last) = cluster.last_restore()
                && let Some(unfinished) = last.unfinished()
                && !(last.allows_another()
                    && cluster.facts.values().filter(|facts| facts.has_data()).count() < quorum(last.record.members))
            {
                if unfinished.undoing || !last.record.recovers {
                    return Err(unfinished.into());
                }
                return Ok(Some((Restore { action: Action::Restore, record: last.record.clone(), file: None }, None)));
            }
            let survivors = survivors(&cluster, &backups.fleet.wals().await);
            context.output.err(&ranking(&inventory, &survivors));
            let host = best(&cluster, &survivors, restoring.without.len(), from.as_deref())?;
            context.output.err(&format!(
                "The cluster gets the data of {0}. Writes that never reached {0} are lost, even if clients saw them succeed.\n\
                 If {0} was down or cut off for long, `etcd-ha backup list` may show newer data.\n",
                host.name
            ));
            if restoring.dry_run {
                return Ok(None);
            }
            let opened = backups.salvage(host).await?;
            Ok(Some((backups.restore_of(&opened, true).await?, Some(opened))))
        })?;
        let Some((request, _opened)) = request else { return Ok(ExitStatus::Done) };
        restoring.run(&context, inventory, Some(request), "Writes that only the lost members had are gone after this.")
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
