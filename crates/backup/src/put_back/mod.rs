//! Compares keys of a backup with the running cluster, and prepares their return.

mod encryption;
mod entries;
mod keys;
mod plan;
mod related;
mod sides;
mod source;

pub(crate) use plan::MADE;
pub use plan::{Fate, Plan};

use crate::keys::Selection;
use crate::live::LiveKeys;
use crate::session::{Backups, unreadable};
use common::boxed;
use diagnosis::refusal::BackupObstacle;
use entries::Entry;
use etcd::snapshot::KeyFile;
use hosts::fleet::TaskError;
use hosts::fleet::blocking;
use model::inventory::{Host, Inventory};
use model::kubernetes::Uid;
use plan::{Limits, Scene, Terminating};
use report::count;
use rpc::{Unwritten, Writes};
use sides::{Present, Selected};
use source::Source;
use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use tokio::sync::watch;

/// etcd's defaults of `max-txn-ops` and `max-request-bytes`.
const MAX_OPERATIONS: usize = 128;
const MAX_REQUEST: usize = 3 << 19;
/// The bytes of a request that are reserved for its header.
const HEADER: usize = 1024;

/// Where the values come from.
#[derive(Debug, Clone, PartialEq)]
pub enum Values {
    /// `latest`, or the name, path or URL of a backup.
    Backup(String),
    /// What `undelete` has found.
    Deleted(Arc<KeyFile>),
}

/// The keys that the user wants back.
#[derive(Debug, Clone, PartialEq)]
pub struct Wanted {
    pub values: Values,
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
    /// `None` until all transactions are sent.
    #[must_use]
    pub fn unwritten(&self) -> Option<&Unwritten> {
        self.writes.unwritten.get()
    }

    /// Whether etcd has rejected a key.
    #[must_use]
    pub fn has_rejections(&self) -> bool {
        self.unwritten().is_some_and(|unwritten| !unwritten.rejected.is_empty())
    }
}

/// A higher setting may not be deployed yet, so only a lower one counts.
pub(crate) fn limits(inventory: &Inventory) -> Limits {
    let lowest = |option: &str, default: usize| {
        inventory.hosts.iter().filter_map(|host| host.settings.get(option)?.parse().ok()).fold(default, usize::min)
    };
    // The transaction around each key counts as one more operation, and the request has a header.
    Limits {
        keys: lowest("max-txn-ops", MAX_OPERATIONS).saturating_sub(1),
        bytes: lowest("max-request-bytes", MAX_REQUEST).saturating_sub(HEADER),
    }
}

/// The owners and claims of the planned objects. Kubernetes deletes an object without its owner, and releases a volume without its claim.
fn find_prerequisites(backup: &Selected, plan: &Plan) -> BTreeSet<Vec<u8>> {
    let mut places = BTreeSet::new();
    for object in plan.transactions.iter().flatten().filter_map(|place| backup.at(*place).object) {
        let claim = object.claim.as_ref().map(|claim| Uid::of(&claim.uid));
        places.extend(object.owners.iter().chain(&claim).filter_map(|uid| backup.place_of(*uid)));
    }
    places.into_iter().map(|place| backup.keys[place].to_vec()).collect()
}

/// Only the member knows the exact size of a request, so a plan cannot tell whether such values fit.
fn warn_of_large_values(backup: &Selected, plan: &Plan, inventory: &Inventory) -> Option<String> {
    let setting = |host: &Host| host.settings.get("max-request-bytes")?.parse().ok();
    let limit = inventory.hosts.iter().map(|host| setting(host).unwrap_or(MAX_REQUEST)).min()?;
    // A request has the key twice: in the guard and in the put.
    let request_size = |place: usize| HEADER + 2 * backup.keys[place].len() + backup.size(place);
    let large = plan.transactions.iter().flatten().filter(|place| request_size(**place) > limit).count();
    if large == 0 {
        return None;
    }
    Some(format!("{} may be too large for `max-request-bytes`, which is {limit}", count(large, "value")))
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
    /// Compares the selected keys of a backup with the cluster. `None` if the backup has none of them.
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
        let (mut source, backup_revision) = self.read_selected(wanted).await?;
        if source.selected.places().is_empty() {
            return Ok(None);
        }
        let live = self.live_keys().await?;
        // In another cluster, the same ID is another lease.
        if !other_cluster {
            let living = live.living(source.leases.iter().map(|(_, id)| *id).collect()).await?;
            source.selected.attached =
                source.leases.iter().filter(|(_, id)| living.contains(id)).map(|(row, _)| *row).collect();
        }
        let source = Arc::new(source);
        let (backup, registry, revision) = (&source.selected, &selection.registry, live.revision);
        let now = self.read_present(&live, Arc::clone(&source), wanted).await?;
        let mut limits = limits(&self.fleet.inventory);
        limits.keys =
            limits.keys.saturating_sub(backup.places().any(|place| backup.claim_key(place, registry).is_some()).into());
        let scene = Scene { backup, now: &now, registry, overwrite, limits };
        let mut plan = scene.plan().map_err(refusal)?;
        plan.warnings.extend(require_readable(&scene, &plan, wanted)?);
        plan.warnings.extend(warn_of_large_values(backup, &plan, &self.fleet.inventory));
        let written = plan.transactions.iter().flatten();
        if let leased @ 1.. = written.clone().filter(|place| backup.has_living_lease(**place)).count() {
            plan.warnings.push(format!(
                "{} with a lease that still lives: a lock among them is held again until that lease ends",
                count(leased, "key")
            ));
        }
        if let Some(since) = backup_revision
            && !other_cluster
            && !plan.transactions.is_empty()
        {
            let is_absent = |key: &[u8]| backup.keys.place(key).is_some_and(|place| now.at(place).is_none());
            if let later @ 1.. = crate::undelete::written_since(&live, selection, since, is_absent).await {
                plan.warnings.push(format!(
                    "at least {} had a later value than in this backup; `etcd-ha undelete` brings back the last ones",
                    count(later, "absent key")
                ));
            }
        }

        let bytes = written.clone().map(|place| (backup.keys[*place].len() + backup.size(*place)) as u64).sum();
        let file = File::options().read(true).write(true).open(self.temporary()?.path());
        let mut writes = Writes::new(file.map_err(|source| self.scratch_error(source))?, written.count(), bytes, stop);
        if !dry {
            writes.prerequisites = find_prerequisites(backup, &plan);
            // The values are copied, since the backup may change while the user thinks about the question.
            let (registry, name, file) = (registry.clone(), source.name.clone(), source.file.clone());
            let copied = blocking(move || {
                for places in &plan.transactions {
                    let puts = places.iter().map(|place| source.put(*place, &now, &registry));
                    if let Err(error) = writes.push(puts.collect::<Result<_, _>>()?) {
                        return Ok(Err(error));
                    }
                }
                Ok(Ok((plan, writes)))
            });
            let copied = self
                .reading("reading the values", &[&file], copied)
                .await?
                .map_err(|error| unreadable(&name, &error))?;
            (plan, writes) = copied.map_err(|source| self.scratch_error(source))?;
        }
        Ok(Some(PutBack { plan, revision, writes: Arc::new(writes) }))
    }

    /// Also returns the revision of a backup.
    async fn read_selected(&self, wanted: &Wanted) -> Result<(Source, Option<i64>), TaskError> {
        const DELETED: &str = "the deleted values";
        let selection = wanted.selection.clone();
        let opened = match wanted.values.clone() {
            Values::Backup(name) => self.open(&name).await?,
            Values::Deleted(keys) => {
                let read = move || {
                    Source::read(DELETED.to_owned(), keys.file(), keys.count(), &selection, |visit| {
                        keys.key_values(visit)
                    })
                };
                return Ok((blocking(read).await?.map_err(|error| unreadable(DELETED, &error))?, None));
            }
        };
        if let Some(why) = self.why_foreign(&opened).await?
            && !wanted.other_cluster
        {
            return Err(TaskError::refused(BackupObstacle::KeysOfOtherCluster {
                backup: opened.name.clone(),
                why: why.to_string(),
            }));
        }
        self.check_data(&opened).await?;
        let name = opened.name.clone();
        let read = self.read("reading the keys", &opened, move |keys| {
            Source::read(name, keys.file(), keys.count() as usize, &selection, |visit| keys.key_values(visit))
        });
        Ok((read.await?, Some(opened.contents.newest)))
    }

    /// Compares the cluster with the backup.
    async fn read_present(
        &self,
        live: &LiveKeys<'_>,
        source: Arc<Source>,
        wanted: &Wanted,
    ) -> Result<Present, TaskError> {
        let (registry, name, mut keys) = (wanted.selection.registry.clone(), source.name.clone(), self.key_file()?);
        let related = related::read_related(live, &source.selected, &registry, wanted.overwrite, &mut keys);
        self.waiting("reading the live keys", related).await?;
        let file = keys.file().clone();
        let compare = move || {
            Present::collect(&source.selected, &registry, keys.count(), |add| {
                keys.key_values(|one, _| {
                    add(&one.key, Entry::of(&one, &registry), source.has(&one).map_err(std::io::Error::other)?);
                    Ok(())
                })
            })
        };
        self.reading("comparing the keys", &[&file], blocking(compare))
            .await?
            .map_err(|error| unreadable(&name, &error))
    }

    fn scratch_error(&self, source: std::io::Error) -> TaskError {
        TaskError::Local { path: self.scratch().display().to_string(), source }
    }
}
