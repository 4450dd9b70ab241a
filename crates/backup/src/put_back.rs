//! Compares keys of a backup with the running cluster, and prepares their return.

mod encryption;
mod entries;
mod keys;
mod plan;
mod sides;

pub use plan::{Fate, Plan};

use super::keys::Selection;
use super::session::{Backups, Opened, unreadable};
use common::boxed;
use diagnosis::refusal::BackupObstacle;
use entries::Entry;
use etcd::snapshot::{KeyValue, Location, Reader, SnapshotError};
use hosts::fleet::TaskError;
use model::inventory::Inventory;
use model::kubernetes;
use model::kubernetes::{Group, Registry};
use plan::{Limits, Scene, Terminating};
use rpc::{GuardedPut, Writes};
use sides::{Present, REFERRED, Selected};
use std::collections::HashSet;
use std::fs::File;
use std::sync::Arc;
use tokio::sync::watch;

/// etcd's defaults of `max-txn-ops` and `max-request-bytes`.
const MAX_OPERATIONS: usize = 128;
const MAX_REQUEST: usize = 3 << 19;

/// The keys that the user wants back.
#[derive(Debug, Clone, PartialEq)]
pub struct Wanted {
    /// `latest`, or the name, path or URL of a backup.
    pub backup: String,
    pub selection: Selection,
    pub overwrite: bool,
    pub other_cluster: bool,
    /// Whether the user vouches that the API server can decrypt the values.
    pub other_encryption: bool,
}

/// A put-back that is planned.
#[derive(Debug, PartialEq, Eq)]
pub struct PutBack {
    pub plan: Plan,
    /// The revision with which the backup was compared.
    pub revision: i64,
    pub writes: Arc<Writes>,
}

impl PutBack {
    /// The keys that another client has written first. `None` until all others are written.
    #[must_use]
    pub fn overtaken(&self) -> Option<&[Vec<u8>]> {
        self.writes.overtaken.get().map(Vec::as_slice)
    }
}

/// A higher setting may not be deployed yet, so only a lower one counts.
fn limits(inventory: &Inventory) -> Limits {
    let lowest = |option: &str, default: usize| {
        inventory.hosts.iter().filter_map(|host| host.settings.get(option)?.parse().ok()).fold(default, usize::min)
    };
    // The transaction around each key counts as one more operation, and the request has a header.
    Limits {
        keys: lowest("max-txn-ops", MAX_OPERATIONS).saturating_sub(1),
        bytes: lowest("max-request-bytes", MAX_REQUEST).saturating_sub(1024),
    }
}

/// The selected keys of a backup, whose values stay in its file.
struct Source {
    selected: Selected,
    file: Reader,
    /// The location of each row.
    locations: Vec<Location>,
}

impl Source {
    fn value(&self, place: usize) -> Result<Vec<u8>, SnapshotError> {
        Ok(self.locations[self.selected.keys.row(place)].read(&mut self.file.clone())?.value)
    }

    /// Whether the backup has this key with this value.
    fn has(&self, one: &KeyValue) -> Result<bool, SnapshotError> {
        let place = self.selected.keys.place(&one.key).filter(|place| self.selected.size(*place) == one.value.len());
        place.map_or(Ok(false), |place| Ok(self.value(place)? == one.value))
    }

    fn put(&self, place: usize, now: &Present, registry: &Registry) -> Result<GuardedPut, SnapshotError> {
        let key = &self.selected.keys[place];
        let other = self.selected.claim_key(place, registry).map(|claim| (claim.clone(), now.revision(&claim)));
        Ok(GuardedPut { key: key.to_vec(), value: self.value(place)?, expected: now.revision(key), other })
    }
}

/// Selects the live keys that a plan needs, so that its memory does not grow with other namespaces.
fn matters(wanted: &Wanted, backup: &Selected) -> impl FnMut(&KeyValue) -> bool + Send + use<> {
    let (selection, overwrite, mut seen) = (wanted.selection.clone(), wanted.overwrite, encryption::Keys::new());
    let namespaces: HashSet<_> =
        backup.places().filter_map(|place| Some(selection.registry.group(&backup.keys[place])?.namespace)).collect();
    let mut owners = backup.places().filter_map(|place| backup.at(place).object).flat_map(|object| object.owners);
    let needs_owners = overwrite || owners.any(|owner| backup.place_of(*owner).is_none());
    move |one| {
        let is_related = |Group { namespace, kind }: Group| {
            // An object of the whole cluster can own those of any namespace.
            let is_near = namespaces.contains(&namespace) || namespaces.contains(&None);
            (needs_owners && is_near)
                || namespace.is_none()
                || REFERRED.contains(&&*kind)
                || seen.insert((kind, kubernetes::encryption(&one.value)))
        };
        selection.has(&one.key) || selection.registry.group(&one.key).is_some_and(is_related)
    }
}

fn refusal(terminating: Terminating) -> TaskError {
    TaskError::refused(match terminating {
        Terminating::Now(name) => BackupObstacle::NamespaceTerminating { name },
        Terminating::InBackup(name) => BackupObstacle::NamespaceWasTerminating { name },
        Terminating::DefinitionNow(name) => BackupObstacle::DefinitionTerminating { name },
        Terminating::DefinitionInBackup(name) => BackupObstacle::DefinitionWasTerminating { name },
    })
}

/// Refuses values that the API server may be unable to decrypt. Returns a warning if that cannot be ruled out.
fn require_readable(scene: &Scene<'_>, plan: &Plan, wanted: &Wanted) -> Result<Option<String>, TaskError> {
    // Unlike `collect`, `extend` keeps no list of all items.
    let mut written = encryption::Keys::new();
    written.extend(plan.transactions.iter().flatten().filter_map(|place| {
        let kind = scene.registry.read(&scene.backup.keys[*place])?.kind;
        Some((kind.to_owned(), scene.backup.at(*place).encryption.map(str::to_owned)))
    }));
    match encryption::doubt(&written, &scene.now.encryption) {
        Some(doubt) if !wanted.other_encryption => {
            Err(TaskError::refused(BackupObstacle::OtherEncryption { why: doubt }))
        }
        None if wanted.other_cluster && written.iter().any(|(_, key)| key.is_some()) => Ok(Some(
            "the values are encrypted, and another cluster may have another key under the same name".to_owned(),
        )),
        doubt => Ok(doubt),
    }
}

impl Backups<'_> {
    /// Compares the selected keys of a backup with a snapshot of the cluster. `None` if the backup has none of them.
    ///
    /// # Errors
    /// The backup is damaged or of another cluster, no member is up to date, or Kubernetes would delete the keys again.
    #[boxed(?Send)]
    pub async fn plan_put_back(
        &self,
        wanted: &Wanted,
        dry: bool,
        stop: watch::Receiver<bool>,
    ) -> Result<Option<PutBack>, TaskError> {
        let Wanted { ref selection, overwrite, other_cluster, .. } = *wanted;
        let opened = self.open(&wanted.backup).await?;
        if let Some(why) = self.why_foreign(&opened).await?.filter(|_| !other_cluster) {
            return Err(TaskError::refused(BackupObstacle::KeysOfOtherCluster {
                backup: opened.name.clone(),
                why: why.to_string(),
            }));
        }
        self.check_data(&opened).await?;
        let source = Arc::new(self.read_selected(&opened, selection.clone()).await?);
        let (backup, registry) = (&source.selected, &selection.registry);
        if backup.places().is_empty() {
            return Ok(None);
        }
        let (now, revision) = self.read_present(&opened, Arc::clone(&source), wanted).await?;
        let mut limits = limits(&self.fleet.inventory);
        limits.keys =
            limits.keys.saturating_sub(backup.places().any(|place| backup.claim_key(place, registry).is_some()).into());
        let scene = Scene { backup, now: &now, registry, overwrite, limits };
        let mut plan = scene.plan().map_err(refusal)?;
        plan.warnings.extend(require_readable(&scene, &plan, wanted)?);
        let written = plan.transactions.iter().flatten();
        let bytes = written.clone().map(|place| (backup.keys[*place].len() + backup.size(*place)) as u64).sum();
        let file = File::options().read(true).write(true).open(self.temporary()?.path());
        let mut writes = Writes::new(file.map_err(|source| self.scratch_error(source))?, written.count(), bytes, stop);
        if !dry {
            // The values are copied, since the backup may change while the user thinks about the question.
            let registry = registry.clone();
            let copied = self.read("reading the values", &opened, move |_| {
                for places in &plan.transactions {
                    let puts = places.iter().map(|place| source.put(*place, &now, &registry));
                    if let Err(error) = writes.push(puts.collect::<Result<_, _>>()?) {
                        return Ok(Err(error));
                    }
                }
                Ok(Ok((plan, writes)))
            });
            (plan, writes) = copied.await?.map_err(|source| self.scratch_error(source))?;
        }
        Ok(Some(PutBack { plan, revision, writes: Arc::new(writes) }))
    }

    async fn read_selected(&self, backup: &Opened, selection: Selection) -> Result<Source, TaskError> {
        let read = self.read("reading the keys", backup, move |keys| {
            let capacity = keys.count() as usize;
            let mut locations = Vec::with_capacity(capacity);
            let selected = Selected::collect(capacity, |add| {
                keys.key_values(|one, location| {
                    if selection.has(&one.key) {
                        add(&one.key, Entry::of(&one, &selection.registry));
                        locations.push(location);
                    }
                    Ok(())
                })
            })?;
            Ok(Source { selected, file: keys.file().clone(), locations })
        });
        read.await
    }

    /// Compares a new snapshot of the cluster with the backup. Also returns the snapshot's revision.
    async fn read_present(
        &self,
        backup: &Opened,
        source: Arc<Source>,
        wanted: &Wanted,
    ) -> Result<(Present, i64), TaskError> {
        let live = self.take(None).await?;
        let (mut matters, registry) = (matters(wanted, &source.selected), wanted.selection.registry.clone());
        let read = self.read("reading the keys", &live, move |keys| {
            // An error of the backup's file must not be blamed on the snapshot.
            let mut compared = Ok(());
            let now = Present::collect(&source.selected, &registry, keys.count() as usize, |add| {
                keys.key_values(|one, _| {
                    if compared.is_ok() && matters(&one) {
                        compared = source.has(&one).map(|is_same| add(&one.key, Entry::of(&one, &registry), is_same));
                    }
                    Ok(())
                })
            })?;
            Ok(compared.map(|()| now))
        });
        Ok((read.await?.map_err(|error| unreadable(&backup.name, &error))?, live.contents.newest))
    }

    fn scratch_error(&self, source: std::io::Error) -> TaskError {
        TaskError::Local { path: self.scratch().display().to_string(), source }
    }
}
