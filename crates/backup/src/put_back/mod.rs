//! Compares keys of a backup with the running cluster, and prepares their return.

mod added;
mod encryption;
mod entries;
mod keys;
mod plan;
mod prepare;
mod related;
mod sides;
mod source;

pub use added::AddedKeys;
pub use plan::{Fate, Plan};
pub use prepare::plan_put_back;

use crate::keys::Selection;
use crate::live::limits::{HEADER, MAX_REQUEST};
use diagnosis::refusal::BackupObstacle;
use etcd::snapshot::KeyFile;
use hosts::fleet::TaskError;
use model::inventory::{Host, Inventory};
use model::kubernetes::Uid;
use plan::{Scene, Terminating};
use report::count;
use rpc::{Unwritten, Writes};
use sides::Selected;
use std::collections::BTreeSet;
use std::sync::Arc;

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
    /// If set, only existing keys that were last written up to this revision are overwritten. Later writes and deletions stay.
    pub until_revision: Option<i64>,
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
    /// Only looked for before the values of a backup overwrite those with a prefix.
    pub added: AddedKeys,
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
