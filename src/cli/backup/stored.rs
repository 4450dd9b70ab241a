//! `etcd-ha backup list`, `verify` and `prune`.

use crate::cli::backups::{Identity, place, with_backups};
use crate::cli::context::Context;
use crate::cli::query::Query;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::backup::{Listing, Proof, Stored};
use etcd_ha::fleet::TaskError;
use etcd_ha::inventory::Place;
use etcd_ha::report::{count, human_bytes, json, table, visible, whole_seconds};
use serde_json::json;
use time::OffsetDateTime;

#[derive(Debug, Args)]
pub(super) struct List {
    /// Where to look. The default is the inventory's targets and the members' folders, or the current folder.
    #[arg(value_name = "TARGET", value_parser = place)]
    places: Vec<Place>,
    #[command(flatten)]
    query: Query,
}

#[derive(Debug, Args)]
pub(super) struct Verify {
    /// `latest`, or the name, path or URL of a backup.
    file: String,
    /// Also restore it into a private etcd on this machine, and compare what that serves.
    #[arg(long)]
    drill: bool,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

#[derive(Debug, Args)]
pub(super) struct Prune {
    /// Show what would be deleted, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

pub(super) fn proof(backup: &Stored) -> Proof {
    backup.manifest.as_ref().map(|manifest| manifest.proof.clone()).unwrap_or_default()
}

/// Prints a line of the result, as text or as JSON.
fn print_line(context: &Context, text: &str, value: &serde_json::Value) -> Result<(), Error> {
    Ok(context.output.out(&if context.is_json() { json(value) } else { visible(text) + "\n" })?)
}

pub(super) fn print(context: &Context, backup: &Stored, proof: &Proof) -> Result<(), Error> {
    let value = json!({ "v": 1, "backup": backup.to_string(), "size": backup.size, "taken": json!(backup.manifest)["taken"], "proof": proof });
    print_line(context, &format!("{backup}: {}, {proof}", human_bytes(backup.size)), &value)
}

pub(super) fn print_deleted(context: &Context, backups: &[Stored], dry_run: bool) -> Result<(), Error> {
    let verb = if dry_run { "would delete" } else { "deleted" };
    backups.iter().try_for_each(|backup| {
        print_line(
            context,
            &format!("{verb} {backup}"),
            &json!({ "v": 1, "deleted": backup.to_string(), "dry_run": dry_run }),
        )
    })
}

/// Prints an error after which the command goes on.
pub(super) fn report(context: &Context, error: TaskError) -> ExitStatus {
    let error = Error::from(error);
    context.output.err(&error.render());
    error.exit()
}

impl List {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let Listing { backups, failures } = with_backups(self.query, context, inventory, async |backups| {
            Ok(backups.list(&backups.places(&self.places)).await)
        })?;
        let row = |backup: &Stored| {
            let age =
                backup.manifest.as_ref().map(|manifest| (OffsetDateTime::now_utc() - manifest.taken).as_seconds_f64());
            let cells = [
                backup.to_string(),
                age.map(whole_seconds).unwrap_or_default(),
                human_bytes(backup.size),
                proof(backup).to_string(),
            ];
            cells.map(|cell| visible(&cell)).to_vec()
        };
        if context.is_json() {
            backups.iter().try_for_each(|backup| print(context, backup, &proof(backup)))?;
        } else if !backups.is_empty() {
            let head = ["BACKUP", "AGE", "SIZE", "STATE"].map(str::to_owned).to_vec();
            context.output.out(&table(&std::iter::once(head).chain(backups.iter().map(row)).collect::<Vec<_>>()))?;
        } else if failures.is_empty() {
            context
                .output
                .err("no backups; `etcd-ha backup` takes one, and `etcd-ha backup list TARGET` looks elsewhere\n");
        }
        Ok(failures.into_iter().map(|(_, error)| report(context, error)).max().unwrap_or(ExitStatus::Done))
    }
}

impl Verify {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.applied_to(self.query.target.load()?);
        with_backups(self.query, context, inventory, async |backups| {
            let (mut exit, mut good) = (ExitStatus::Done, None);
            for mut copy in backups.copies(&self.file).await? {
                match backups.verify(&mut copy).await {
                    Ok(proof) => {
                        print(context, &copy, &proof)?;
                        if proof.is_good() {
                            _ = good.get_or_insert(copy.to_string())
                        } else {
                            exit = ExitStatus::Refused
                        }
                    }
                    Err(error) => exit = exit.max(report(context, error)),
                }
            }
            if let Some(name) = good.filter(|_| self.drill) {
                let keys = backups.drill(&backups.open(&name).await?).await?;
                let text = format!(
                    "drill passed: the restored etcd serves {} with the backup's hash",
                    count(keys as usize, "key")
                );
                print_line(context, &text, &json!({ "v": 1, "drill": name, "keys": keys }))?;
            }
            Ok(exit)
        })
    }
}

impl Prune {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.applied_to(self.query.target.load()?);
        if inventory.backup.keep.is_none() {
            context.output.warn("the inventory has no `backup.keep`, so all backups stay");
        }
        with_backups(self.query, context, inventory, async |backups| {
            let mut exit = ExitStatus::Done;
            for place in backups.places(&[]) {
                match backups.prune(&place, self.dry_run).await {
                    Ok(deleted) => print_deleted(context, &deleted, self.dry_run)?,
                    Err(error) => exit = exit.max(report(context, error)),
                }
            }
            Ok(exit)
        })
    }
}
