//! Writes keys of a backup into the running cluster, beside all other writes.

mod plan;

pub use plan::{Fate, Plan};

use super::keys::Selection;
use super::session::{Backups, Opened};
use crate::cluster::space::quota_in_settings;
use crate::fleet::TaskError;
use crate::inventory::{Host, Inventory};
use crate::kubernetes::{self, Object, Registry};
use crate::report::human_bytes;
use common::error::ExitStatus;
use common::words::quoted;
use etcd::client::GuardedPut;
use etcd::snapshot::KeyValue;
use plan::{Entry, Limits, Scene, Terminating};
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

/// etcd's defaults of `max-txn-ops` and `max-request-bytes`.
const MAX_OPERATIONS: usize = 128;
const MAX_REQUEST: usize = 3 << 19;

/// A put-back that is planned, and has written nothing yet.
pub struct PutBack {
    pub plan: Plan,
    /// The revision with which the backup was compared.
    pub revision: i64,
    backup: Opened,
    /// For each key of the plan: the length of its value, and the revision of the key in the cluster, or 0.
    guards: Vec<(usize, i64)>,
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
    wants: impl Fn(&[u8]) -> bool + Send + 'static,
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
                found.extend(wants(&one.key).then(|| entry(one)));
                Ok(())
            })?;
            Ok(found)
        })
        .await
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
    TaskError::problem(ExitStatus::Refused, problem, hint)
}

impl Backups<'_> {
    /// Compares the selected keys of a backup with a snapshot of the cluster. `None` if the backup has none of them.
    ///
    /// # Errors
    /// The backup is damaged or of another cluster, no member is up to date, or Kubernetes would delete the keys again.
    pub async fn plan_put_back(
        &self,
        name: &str,
        selection: &Selection,
        overwrite: bool,
        other_cluster: bool,
    ) -> Result<Option<PutBack>, TaskError> {
        let opened = self.open(name).await?;
        if let Some(why) = self.why_foreign(&opened).await?.filter(|_| !other_cluster) {
            let problem = format!("`{}` is a backup of another cluster: {why}", opened.name);
            let hint = "check the file and the inventory; `--other-cluster` puts its keys back nevertheless";
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        self.check_data(&opened).await?;
        let (registry, selected) = (&selection.registry, selection.clone());
        let mut backup = entries(self, &opened, registry, move |key| selected.has(key)).await?;
        if backup.is_empty() {
            return Ok(None);
        }
        backup.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let (live, selected) = (self.take(None).await?, selection.clone());
        let matters = move |key: &[u8]| {
            let kind = selected.registry.read(key).map(|key| key.kind);
            selected.has(key) || kind.is_some_and(|kind| kind != "events")
        };
        let now: HashMap<_, _> = entries(self, &live, registry, matters).await?.into_iter().collect();
        let scene = Scene { backup: &backup, now: &now, registry, overwrite, limits: limits(&self.fleet.inventory) };
        let plan = scene.plan().map_err(refusal)?;
        let written = backup.iter().zip(&plan.keys).filter(|(_, (_, fate))| fate.writes());
        self.require_room(written.map(|((key, entry), _)| (key.len() + entry.size) as u64).sum()).await?;
        let guards = backup.iter().map(|(key, then)| (then.size, now.get(key).map_or(0, |now| now.revision))).collect();
        Ok(Some(PutBack { plan, revision: live.contents.newest, backup: opened, guards }))
    }

    /// Writes the keys of the plan under the hosts' lock. Returns those that another client has written first.
    ///
    /// # Errors
    /// Another run holds the lock, or a transaction fails. The same command then writes the rest.
    pub async fn put_back(&self, put_back: &PutBack) -> Result<Vec<Vec<u8>>, TaskError> {
        let (values, offsets) = self.copy_values(put_back).await?;
        self.fleet.begin_change().await?.into_iter().for_each(|warning| self.warn(warning));
        let (member, transactions) = (self.serving_host().await?, &put_back.plan.transactions);
        let client = self.fleet.member(member).await?;
        let mut overtaken = Vec::new();
        for (number, places) in (1..).zip(transactions) {
            let put = |place: &usize| {
                let (key, (size, expected)) = (put_back.plan.keys[*place].0.clone(), put_back.guards[*place]);
                let mut value = vec![0; size];
                values.read_exact_at(&mut value, offsets[*place]).map(|()| GuardedPut { key, value, expected })
            };
            let puts = places.iter().map(put).collect::<Result<_, _>>().map_err(|source| self.scratch_error(source))?;
            let written = client.put_guarded(puts).await;
            let written = written.map_err(|source| TaskError::Member { member: member.name.clone(), source })?;
            let lost = places.iter().zip(written).filter(|(_, is_written)| !is_written);
            overtaken.extend(lost.map(|(place, _)| put_back.plan.keys[*place].0.clone()));
            if transactions.len() > 1 && (number == 1 || number % 100 == 0) {
                self.step(format!("transaction {number} of {}", transactions.len()));
            }
        }
        Ok(overtaken)
    }

    /// etcd does not count the writes of a nested transaction against its quota.
    async fn require_room(&self, bytes: u64) -> Result<(), TaskError> {
        let members = self.fleet.standing_cluster(None).await?;
        let quota = self.fleet.inventory.hosts.iter().map(|host| quota_in_settings(&host.settings)).min();
        if bytes == 0 || !(members.is_full() || quota.is_some_and(|quota| members.largest_database() + bytes > quota)) {
            return Ok(());
        }
        let problem = format!("the database has no room for {} more", human_bytes(bytes));
        Err(TaskError::problem(
            ExitStatus::Refused,
            problem,
            "`etcd-ha usage` shows what fills it, and `etcd-ha maintain` frees space",
        ))
    }

    async fn serving_host(&self) -> Result<&Host, TaskError> {
        let members = self.fleet.standing_cluster(Some(tokio::time::Instant::now())).await?;
        let serves = |host: &&Host| members.member(&host.name).is_some_and(|member| member.issue.is_none());
        self.fleet.inventory.hosts.iter().find(serves).ok_or_else(|| {
            TaskError::problem(
                ExitStatus::Unhealthy,
                "no member accepts writes",
                "`etcd-ha explain` says what to repair",
            )
        })
    }

    /// Copies the values to write into a temporary file, since the backup has them in another order. Returns their offsets.
    async fn copy_values(&self, put_back: &PutBack) -> Result<(Arc<File>, Vec<u64>), TaskError> {
        let temporary = self.temporary()?;
        let file = File::options().read(true).write(true).open(temporary.path());
        let file = Arc::new(file.map_err(|source| self.scratch_error(source))?);
        let (mut offsets, mut by_key, mut end) = (Vec::new(), HashMap::new(), 0);
        for ((key, fate), (size, _)) in put_back.plan.keys.iter().zip(&put_back.guards) {
            offsets.push(end);
            if fate.writes() {
                by_key.insert(key.clone(), end);
                end += *size as u64;
            }
        }
        let copy = Arc::clone(&file);
        let write =
            move |one: KeyValue| by_key.get(&one.key).map_or(Ok(()), |offset| copy.write_all_at(&one.value, *offset));
        let copied = self.read("reading the values", &put_back.backup, move |keys| {
            let mut written = Ok(());
            keys.key_values(|one| {
                written = std::mem::replace(&mut written, Ok(())).and_then(|()| write(one));
                Ok(())
            })?;
            Ok(written)
        });
        copied.await?.map_err(|source| self.scratch_error(source))?;
        Ok((file, offsets))
    }

    fn scratch_error(&self, source: std::io::Error) -> TaskError {
        TaskError::Local { path: self.scratch().display().to_string(), source }
    }
}
