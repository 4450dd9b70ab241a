//! `etcd-ha backup list`, `verify` and `prune`.

use crate::cli::backups::{Identity, change_backups, place, with_backups};
use crate::cli::context::Context;
use crate::cli::flags::change::ChangeFlags;
use crate::cli::flags::provisioning::ReleaseSource;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::{agrees_to, declined};
use backup::member_folders::Unreachable;
use backup::retention::{PlaceUsage, summarize_places};
use backup::verify::{ManifestUpdates, Verification};
use backup::{Proof, Stored};
use clap::Args;
use common::error::{Error, ExitStatus, line};
use etcd::snapshot::history::Break;
use hosts::fleet::TaskError;
use model::inventory::Place;
use report::{count, human_bytes, json, table_within, visible, whole_seconds};
use serde_json::json;
use std::path::PathBuf;
use time::OffsetDateTime;

#[derive(Debug, Args)]
pub(super) struct List {
    /// Where to look. The default is the inventory's targets or `CLUSTER.backups`, the members' folders, and the snapshots of other commands.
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
    source: ReleaseSource,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

#[derive(Debug, Args)]
pub(super) struct Prune {
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
    #[command(flatten)]
    change: ChangeFlags,
}

#[derive(Debug, Args)]
pub(super) struct Delete {
    /// The name of a backup for all its copies, or the path or URL of one copy.
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    #[command(flatten)]
    query: Query,
    #[command(flatten)]
    change: ChangeFlags,
}

fn as_json(backup: &Stored, proof: &Proof) -> serde_json::Value {
    let manifest = json!(backup.manifest);
    let is_confirmed = proof.is_confirmed();
    let mut proof = json!(proof);
    // Only some manifests have the kind of a damage, so scripts could not rely on it.
    if let Some(fields) = proof.as_object_mut() {
        fields.shift_remove("kind");
        // The state `verified` only says that the file is intact.
        fields.insert("confirmed".to_owned(), is_confirmed.into());
    }
    json!({ "v": 1, "backup": backup.to_string(), "size": backup.size, "taken": manifest["taken"], "proof": proof,
        "cluster_id": manifest["cluster_id"], "wrong_key": manifest["wrong_key"] == true, "rewound": manifest["rewound"],
        "drill_passed": manifest["drill_passed"] })
}

fn usage_as_json(usage: &PlaceUsage) -> serde_json::Value {
    let growth = usage.growth.map(|growth| growth.bytes_per_month);
    json!({ "name": usage.place.to_string(), "backups": usage.backups, "size": usage.bytes, "growth_per_month": growth })
}

/// Prints a line of the result, as text or as JSON.
pub(super) fn print_line(context: &Context, text: &str, value: &serde_json::Value) -> Result<(), Error> {
    Ok(context.output.out(&if context.is_json() { json(value) } else { visible(text) + "\n" })?)
}

pub(super) fn print(context: &Context, backup: &Stored, proof: &Proof) -> Result<(), Error> {
    let value = as_json(backup, proof);
    let text = visible(&format!("{backup}: {}, {proof}", human_bytes(backup.size))) + "\n";
    Ok(context.print(&if context.is_json() { json(&value) } else { text })?)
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

/// Lists the backups, and asks whether to delete them, if there are any.
pub(super) async fn may_delete(context: &Context, backups: impl IntoIterator<Item = &Stored>) -> bool {
    let lines: Vec<String> = backups.into_iter().map(|backup| format!("  {}\n", backup.summary())).collect();
    let plan = format!("This deletes:\n{}{} will be deleted.\n", lines.concat(), count(lines.len(), "backup"));
    lines.is_empty() || agrees_to(&context.output, &plan).await
}

/// Warns before a backup that is not encrypted goes to places that the user has named. git ignores the `default_folder`.
pub(super) fn warn_of_work_trees(context: &Context, places: &[Place], default_folder: PathBuf) {
    let ignored = Place::Folder(default_folder);
    for folder in places.iter().filter(|place| **place != ignored).filter_map(work_tree) {
        context.output.warn(&format!(
            "the backup has all secrets of the cluster, and goes into the git work tree `{}`; keep it out of commits, \
             or name another place with `--to`",
            visible(&folder.to_string_lossy())
        ));
    }
}

/// The git work tree that contains a folder of this machine.
fn work_tree(place: &Place) -> Option<PathBuf> {
    let Place::Folder(folder) = place else { return None };
    let existing = std::path::absolute(folder).ok()?.ancestors().find_map(|above| above.canonicalize().ok())?;
    existing.ancestors().find(|above| above.join(".git").exists()).map(PathBuf::from)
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
        let has_schedule = inventory.backup.has_own_schedule();
        let (listing, searched) = with_backups(self.query, context, inventory.clone(), async |backups| {
            let catalog = backups.catalog;
            if !self.places.is_empty() {
                let named = catalog.places.complete_all(&self.places);
                return Ok((catalog.list_all(&named).await, named));
            }
            let places =
                catalog.add_member_folders(catalog.places.searched_with_snapshots(), Unreachable::Report).await;
            Ok((catalog.list_all(&places).await, catalog.places.searched()))
        })?;
        let breaks = listing.breaks();
        let (backups, failures) = listing.split();
        let usages = summarize_places(&inventory, &backups, OffsetDateTime::now_utc());
        let row = |(backup, found): (&Stored, Option<Break>)| {
            let age = backup.taken().map(|taken| (OffsetDateTime::now_utc() - taken).as_seconds_f64());
            let mut mark = found.map(|kind| format!("; the last before {kind}")).unwrap_or_default();
            if let Some(time) = backup.manifest.as_ref().and_then(|manifest| manifest.drill_passed) {
                mark +=
                    &format!("; drill passed {}", crate::cli::terminal::times::age(OffsetDateTime::now_utc() - time));
            }
            let cells = [
                backup.to_string(),
                if backup.is_misdated() { "wrong date".to_owned() } else { age.map(whole_seconds).unwrap_or_default() },
                human_bytes(backup.size),
                backup.state() + &mark,
            ];
            cells.map(|cell| visible(&cell).replace('\n', " ")).to_vec()
        };
        if context.is_json() {
            for (backup, found) in backups.iter().zip(breaks) {
                let mut value = as_json(backup, &backup.proof());
                value["before_break"] = json!(found);
                value["target"] = json!(usages.iter().find(|usage| usage.place == backup.place).map(usage_as_json));
                context.output.out(&json(&value))?;
            }
        } else if !backups.is_empty() {
            let head = ["BACKUP", "AGE", "SIZE", "STATE"].map(str::to_owned).to_vec();
            let rows: Vec<_> = std::iter::once(head).chain(backups.iter().zip(breaks).map(row)).collect();
            context.output.out(&table_within(&rows, context.stdout_columns()))?;
            // Scripts take each line of stdout for a backup.
            for usage in &usages {
                context.output.err(&(visible(&usage.to_string()) + "\n"));
            }
        } else if failures.is_empty() {
            let searched: Vec<String> = searched.iter().map(|place| format!("`{place}`")).collect();
            context.output.err(&format!(
                "no backups in {}; `etcd-ha backup` takes one, and `etcd-ha backup list TARGET` looks elsewhere\n",
                visible(&searched.join(", "))
            ));
        }
        for warning in usages.iter().flat_map(|usage| &usage.warning) {
            context.output.warn(warning);
        }
        let mut exit = ExitStatus::Done;
        for (place, error) in failures {
            // Without a schedule of the user's, the command also has to work on a machine that reaches no host.
            if matches!(place, Place::Member { .. }) && !has_schedule {
                context.output.warn(&visible(&format!("{}; its member may have backups there", line(&error))));
            } else {
                exit = exit.max(report(context, error));
            }
        }
        Ok(exit)
    }
}

impl Verify {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.applied_to(self.query.target.load_for([Some(&*self.file)])?);
        let inventory = self.source.applied_to(inventory);
        if self.file == backup::LATEST
            && let Some(key) = &inventory.backup.identity
        {
            crate::cli::backups::require_secret_or_targets(&inventory, "backup.encrypt.identity", key)?;
        }
        with_backups(self.query, context, inventory, async |backups| {
            let (mut exit, mut good) = (ExitStatus::Done, None);
            let mut good_copies = Vec::new();
            let mut opened_copies = Vec::new();
            for mut copy in backups.find_copies(&self.file).await? {
                match backups.verify_copy(&mut copy).await {
                    Ok(Verification { proof, opened }) => {
                        print(context, &copy, &proof)?;
                        if proof.is_good() && opened.is_some() {
                            opened_copies.push(copy.clone());
                        }
                        if proof.is_good() {
                            good_copies.push(copy.clone());
                            _ = good.get_or_insert((copy.to_string(), opened.filter(|_| self.drill)))
                        } else {
                            exit = ExitStatus::Refused
                        }
                    }
                    Err(error) => exit = exit.max(report(context, error)),
                }
                if backups.catalog.has_broken_manifest(&copy).await? {
                    let problem = format!("the manifest beside {copy} is damaged, or is that of another backup");
                    let hint = "copy it from another place that has this backup; without a manifest, `restore` needs the backup's name";
                    exit = exit.max(report(context, TaskError::problem(ExitStatus::Refused, problem, hint)));
                }
            }
            backups.note_decryption(&opened_copies).await;
            if let Some((name, opened)) = good.filter(|_| self.drill) {
                let keys = backups.run_drill(&name, opened).await?;
                backups.note_passed_drill(good_copies).await;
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
        let mut inventory = self.identity.applied_to(self.query.target.load()?);
        if let Some(Err(error)) = inventory.backup.identity.as_ref().map(storage::encryption::read_private_key) {
            let reason = common::error::line(&error);
            context.output.warn(&format!("{reason}; only the checksums of encrypted backups are verified"));
            inventory.backup.identity = None;
        }
        if inventory.backup.keep.is_none() {
            context.output.warn("the inventory has no `backup.keep`, so all backups stay");
        }
        let asks = self.change.asks(context, &inventory);
        change_backups("backup prune", self.query, context, inventory, async |backups| {
            let mut exit = ExitStatus::Done;
            let updates = if self.change.dry_run { ManifestUpdates::Skip } else { ManifestUpdates::Write };
            let all = backups.find_expired(updates).await;
            if asks && !may_delete(context, all.iter().flat_map(|at_place| &at_place.backups).flatten()).await {
                return Ok(declined(&context.output));
            }
            for at_place in all {
                let deleted =
                    if self.change.dry_run { at_place.backups } else { backups.delete_expired(at_place).await };
                match deleted {
                    Ok(deleted) => print_deleted(context, &deleted, self.change.dry_run)?,
                    Err(error) => exit = exit.max(report(context, error)),
                }
            }
            Ok(exit)
        })
    }
}

impl Delete {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let asks = self.change.asks(context, &inventory);
        change_backups("backup delete", self.query, context, inventory, async |backups| {
            let (mut exit, mut copies) = (ExitStatus::Done, Vec::new());
            for name in &self.names {
                let (found, failures) = backups.find_copies_to_delete(name).await?.split();
                copies.extend(found);
                exit = failures.into_iter().map(|(_, error)| report(context, error)).fold(exit, Ord::max);
            }
            if asks && !may_delete(context, &copies).await {
                return Ok(declined(&context.output));
            }
            let results = if self.change.dry_run {
                copies.into_iter().map(Ok).collect()
            } else {
                backups.delete_copies(copies).await?
            };
            for result in results {
                match result {
                    Ok(copy) => print_deleted(context, &[copy], self.change.dry_run)?,
                    Err(error) => exit = exit.max(report(context, error)),
                }
            }
            Ok(exit)
        })
    }
}
