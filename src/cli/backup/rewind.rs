//! `etcd-ha backup rewind`

use super::replay_flags::ReplayFlags;
use super::stored;
use crate::cli::backups::{place, tell, with_backups};
use crate::cli::context::Context;
use crate::cli::query::Query;
use crate::cli::terminal::times;
use backup::Notice;
use backup::rewind::{Moment, Search};
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus, line};
use model::inventory::Place;
use serde_json::json;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("moment").required(true))]
pub(super) struct Rewind {
    /// The data just before the write that made this revision. `backup timeline` shows the revisions of deletions.
    #[arg(long, value_name = "REVISION", group = "moment", value_parser = clap::value_parser!(i64).range(2..))]
    before_revision: Option<i64>,
    /// The data at this time, or up to ten seconds earlier: `14:02` in UTC, `2026-11-26T14:02:00+01:00`, or an age such as `30m`. Needs
    /// `backup: { rewind: true }` in the inventory since before that time.
    #[arg(long, value_name = "TIME", group = "moment", value_parser = times::typed)]
    at: Option<times::Typed>,
    /// Store it here instead of at the inventory's targets: a folder, `ssh://USER@HOST/FOLDER` or `s3://BUCKET/PREFIX`.
    #[arg(long, value_name = "TARGET", value_parser = place)]
    to: Vec<Place>,
    /// Replay and compare, but store neither the backup nor the log.
    #[arg(long)]
    dry_run: bool,
    /// Has no effect, since a rewind asks no question.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    replay: ReplayFlags,
    #[command(flatten)]
    query: Query,
}

impl Rewind {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let flags = self.replay.identity.flag();
        let (inventory, search) = self.replay.applied_to(self.query.target.load()?);
        let search = Search { is_dry: self.dry_run, places: [search.places, self.to.clone()].concat(), ..search };
        let at = self.at.map(|at| at.echoed("--at", context));
        let moment = at.map_or(Moment::BeforeRevision(self.before_revision.unwrap_or_default()), Moment::At);
        let (is_plain, flags) =
            (inventory.backup.recipients.is_empty(), format!("{flags} -i {}", inventory.shell_path()));
        with_backups(self.query, context, inventory, async |backups| {
            let snapshot = backups.rewind_to(moment, &search).await?;
            let targets = backups.catalog.places.named_or_targets(&self.to);
            if let Some(manifest) = snapshot.manifest.as_ref().filter(|_| self.dry_run) {
                let value = json!({ "v": 1, "dry_run": true, "proof": manifest.proof, "rewound": manifest.rewound });
                stored::print_line(context, &format!("would store {}", manifest.proof), &value)?;
                return Ok(ExitStatus::Done);
            }
            // The earlier backup may have needed an earlier key.
            if let Err(error) = backups.check_identity().await {
                context.output.warn(&line(&error));
            }
            if is_plain {
                stored::warn_of_work_trees(context, &targets, backups.catalog.places.default_folder());
            }
            let (mut exit, mut first) = (ExitStatus::Done, None);
            let mut copies = backups.store_backup(&snapshot, &targets).await?;
            // The replay may not be possible a second time.
            if copies.iter().all(Result::is_err) {
                copies.extend(backups.store_backup(&snapshot, &[backups.workspace.folder.spare_place()]).await?);
            }
            for copy in copies {
                match copy {
                    Ok(copy) => {
                        stored::print(context, &copy, &copy.proof())?;
                        first.get_or_insert(common::shell::quote(&copy.to_string()));
                    }
                    Err(error) => exit = stored::report(context, error),
                }
            }
            if let Some(name) = first.filter(|_| !context.is_json()) {
                let next = format!(
                    "`etcd-ha backup diff {name}{flags}` shows the changes since; `put-back` with that name writes keys back"
                );
                tell(context, Notice::Step(next));
            }
            Ok(exit)
        })
    }
}
