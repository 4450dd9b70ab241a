//! Compares keys of a backup with the running cluster, and prepares their return.

mod encryption;
mod plan;

pub use plan::{Fate, Plan};

use super::keys::Selection;
use super::session::{Backups, Opened};
use crate::fleet::{Put, TaskError, Writes};
use crate::inventory::Inventory;
use crate::kubernetes::{self, Group, Object, Registry};
use common::boxed;
use common::words::quoted;
use etcd::snapshot::KeyValue;
use plan::{Entry, Limits, REFERRED, Scene, Terminating};
use sha2::{Digest as _, Sha256};
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, OnceLock};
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

/// The keys of a snapshot that `wants` accepts, without their values.
async fn entries(
    backups: &Backups<'_>,
    snapshot: &Opened,
    registry: &Registry,
    mut wants: impl FnMut(&KeyValue) -> bool + Send + 'static,
) -> Result<Vec<(Vec<u8>, Entry)>, TaskError> {
    let registry = registry.clone();
    let entry = move |KeyValue { key, mod_revision, value, lease }: KeyValue| {
        let object = registry.read(&key).and_then(|key| Object::read(key.kind, &value)).map(Box::new);
        let digest = Sha256::digest(&value).into();
        (
            key,
            Entry {
                digest,
                size: value.len(),
                has_lease: lease != 0,
                revision: mod_revision,
                object,
                encryption: kubernetes::encryption(&value),
            },
        )
    };
    backups
        .read("reading the keys", snapshot, move |keys| {
            let mut found = Vec::new();
            keys.key_values(|one| {
                found.extend(wants(&one).then(|| entry(one)));
                Ok(())
            })?;
            Ok(found)
        })
        .await
}

/// Selects the live keys that a plan needs, so that its memory does not grow with other namespaces.
fn matters(wanted: &Wanted, backup: &[(Vec<u8>, Entry)]) -> impl FnMut(&KeyValue) -> bool + Send + 'static {
    let (selection, overwrite, mut seen) = (wanted.selection.clone(), wanted.overwrite, encryption::Keys::new());
    let namespaces: HashSet<_> =
        backup.iter().filter_map(|(key, _)| Some(selection.registry.group(key)?.namespace)).collect();
    move |one| {
        let is_related = |Group { namespace, kind }: Group| {
            // An object of the whole cluster can own those of any namespace.
            let is_near = namespaces.contains(&namespace) || namespaces.contains(&None);
            (overwrite && is_near)
                || namespace.is_none()
                || REFERRED.contains(&&*kind)
                || seen.insert((kind, kubernetes::encryption(&one.value)))
        };
        selection.has(&one.key) || selection.registry.group(&one.key).is_some_and(is_related)
    }
}

fn refusal(terminating: Terminating) -> TaskError {
    let (problem, hint) = match terminating {
        Terminating::Now(name) => (
            format!("Kubernetes is still deleting the namespace {}, and would delete the keys again", quoted(&name)),
            "run this again once `kubectl get namespaces` no longer lists it",
        ),
        Terminating::InBackup(name) => (
            format!("the namespace {} was being deleted when the backup was taken", quoted(&name)),
            "name an earlier one: `etcd-ha backup list` shows them",
        ),
    };
    TaskError::refused(problem, hint)
}

/// Refuses values that the API server may be unable to decrypt. Returns a warning if that cannot be ruled out.
fn require_readable(scene: &Scene<'_>, plan: &Plan, wanted: &Wanted) -> Result<Option<String>, TaskError> {
    let of = |key: &[u8], entry: &Entry| Some((scene.registry.read(key)?.kind.to_owned(), entry.encryption.clone()));
    let written = plan.transactions.iter().flatten().map(|place| &scene.backup[*place]);
    let written: encryption::Keys = written.filter_map(|(key, entry)| of(key, entry)).collect();
    match encryption::doubt(&written, &scene.now.iter().filter_map(|(key, entry)| of(key, entry)).collect()) {
        Some(doubt) if !wanted.other_encryption => {
            let hint = "an API server that cannot read one value lists none of that kind; make sure that its \
                        EncryptionConfiguration has the backup's provider and key, then add `--other-encryption`";
            Err(TaskError::refused(doubt, hint))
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
    pub(crate) async fn plan_put_back(
        &self,
        wanted: &Wanted,
        dry: bool,
        stop: watch::Receiver<bool>,
    ) -> Result<Option<PutBack>, TaskError> {
        let Wanted { ref selection, overwrite, other_cluster, .. } = *wanted;
        let opened = self.open(&wanted.backup).await?;
        if let Some(why) = self.why_foreign(&opened).await?.filter(|_| !other_cluster) {
            let problem = format!("`{}` is a backup of another cluster: {why}", opened.name);
            let hint = "check the file and the inventory; `--other-cluster` puts its keys back nevertheless";
            return Err(TaskError::refused(problem, hint));
        }
        self.check_data(&opened).await?;
        let (registry, selected) = (&selection.registry, selection.clone());
        let mut backup = entries(self, &opened, registry, move |one| selected.has(&one.key)).await?;
        if backup.is_empty() {
            return Ok(None);
        }
        backup.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let (live, matters) = (self.take(None).await?, matters(wanted, &backup));
        let now: HashMap<_, _> = entries(self, &live, registry, matters).await?.into_iter().collect();
        let mut limits = limits(&self.fleet.inventory);
        limits.keys =
            limits.keys.saturating_sub(backup.iter().any(|(_, then)| then.claim_key(registry).is_some()).into());
        let scene = Scene { backup: &backup, now: &now, registry, overwrite, limits };
        let mut plan = scene.plan().map_err(refusal)?;
        plan.warnings.extend(require_readable(&scene, &plan, wanted)?);
        let mut end = 0;
        let mut put = |place: &usize| {
            let ((key, then), offset) = (&backup[*place], end);
            end += then.size as u64;
            let revision = |key: &[u8]| now.get(key).map_or(0, |now| now.revision);
            let other = then.claim_key(registry).map(|claim| (claim.clone(), revision(&claim)));
            Put { key: key.clone(), offset, size: then.size, expected: revision(key), other }
        };
        let transactions = plan.transactions.iter().map(|places| places.iter().map(&mut put).collect()).collect();
        let values = File::options().read(true).write(true).open(self.temporary()?.path());
        let values = values.map_err(|source| self.scratch_error(source))?;
        let writes = Arc::new(Writes { values, transactions, stop, overtaken: OnceLock::new() });
        if !dry && end > 0 {
            self.copy_values(&opened, Arc::clone(&writes)).await?;
        }
        Ok(Some(PutBack { plan, revision: live.contents.newest, writes }))
    }

    /// Copies the values to write into their file, since the backup has them in another order.
    async fn copy_values(&self, backup: &Opened, writes: Arc<Writes>) -> Result<(), TaskError> {
        let copied = self.read("reading the values", backup, move |keys| {
            let offsets: HashMap<&[u8], u64> = writes.puts().map(|put| (put.key.as_slice(), put.offset)).collect();
            let write = |one: KeyValue| {
                offsets.get(&*one.key).map_or(Ok(()), |offset| writes.values.write_all_at(&one.value, *offset))
            };
            let mut written = Ok(());
            keys.key_values(|one| {
                written = std::mem::replace(&mut written, Ok(())).and_then(|()| write(one));
                Ok(())
            })?;
            Ok(written)
        });
        copied.await?.map_err(|source| self.scratch_error(source))
    }

    fn scratch_error(&self, source: std::io::Error) -> TaskError {
        TaskError::Local { path: self.scratch().display().to_string(), source }
    }
}
