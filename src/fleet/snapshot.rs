//! Downloads a member's snapshot.

use super::{Fleet, TaskError, blocking};
use crate::cluster::health::ClusterHealth;
use crate::inventory::Host;
use crate::report::Event;
use etcd::client::{CallError, Download};
use etcd::identity::ClusterId;
use etcd::snapshot::{Contents, NewSnapshot, Reader, SnapshotError, SnapshotStore, measure};
use std::path::Path;
use std::time::Duration;
use storage::encryption::encrypt;

/// The maximum pause of a member while it sends a snapshot.
const SILENCE: Duration = Duration::from_secs(30);
/// The number of bytes that are written to the disk at once.
const PART: usize = 1 << 20;

/// A verified snapshot. It has all raft entries up to `applied`.
pub(crate) struct Taken {
    pub draft: NewSnapshot,
    pub contents: Contents,
    pub applied: u64,
}

/// The cluster to which more of the answering members belong than to any other.
pub(crate) fn main_cluster(members: &ClusterHealth) -> Option<ClusterId> {
    let ids: Vec<ClusterId> = members.reports().map(|(_, report)| report.status.cluster).collect();
    let count = |id: &ClusterId| ids.iter().filter(|other| *other == id).count();
    ids.iter().copied().find(|id| ids.iter().all(|other| other == id || count(other) < count(id)))
}

impl Fleet {
    /// Checks that the inventory's private key can decrypt new backups.
    ///
    /// # Errors
    /// It cannot.
    pub async fn check_identity(&self) -> Result<(), TaskError> {
        let inventory = self.inventory.clone();
        Ok(blocking(move || inventory.backup.check_identity()).await??)
    }

    /// Encrypts a file for the inventory's recipients. Returns the size and the SHA-256 of the result.
    pub(crate) async fn encrypt(&self, from: &Path, to: &Path) -> Result<(u64, String), TaskError> {
        let (recipients, from, to) = (self.inventory.backup.recipients.clone(), from.to_owned(), to.to_owned());
        Ok(blocking(move || encrypt(&recipients, &from, &to).and_then(|()| Ok(measure(Reader::open(&to)?)?))).await??)
    }

    /// Downloads a member's snapshot into a temporary file in `folder`, and verifies it. If backups are encrypted, the file cannot be saved.
    pub(crate) async fn take_snapshot(&self, host: &Host, folder: &Path) -> Result<Taken, TaskError> {
        let member = self.member(host).await?;
        let failed = |source| TaskError::Member { member: host.name.clone(), source };
        // The snapshot must have everything that was acknowledged before or, without a quorum, everything that the member has.
        let status = member.report().await.map_err(failed)?.status;
        let acknowledged = if status.leader.is_some() { member.acknowledged_revision().await.ok() } else { None };
        let before = match acknowledged {
            Some(revision) => revision,
            None => member.revision().await.map_err(failed)?,
        };
        let applied = member.report().await.map_err(failed)?.status.applied_index;
        let store = SnapshotStore::new(folder.to_path_buf());
        let is_plain = self.inventory.backup.recipients.is_empty();
        let mut draft = on_disk(host, move || if is_plain { store.create() } else { store.create_unnamed() }).await?;
        let mut download = member.snapshot(SILENCE).await.map_err(failed)?;
        let mut done = 0;
        loop {
            let (part, left) = next_part(&mut download).await.map_err(failed)?;
            if part.is_empty() {
                break;
            }
            done += part.len() as u64;
            draft = on_disk(host, move || draft.write(&part).map(|()| draft)).await?;
            self.reporter.emit(Event::TaskProgress {
                host: "controller".to_owned(),
                task: "snapshot".to_owned(),
                message: format!("taking a snapshot of {}", host.name),
                done: Some(done),
                total: Some(done.saturating_add(left)),
            });
        }
        on_disk(host, move || draft.verify(before).map(|contents| Taken { draft, contents, applied })).await
    }
}

/// About [`PART`] bytes of a snapshot, and the number of bytes after them. Empty at the end.
async fn next_part(download: &mut Download) -> Result<(Vec<u8>, u64), CallError> {
    let (mut part, mut left) = (Vec::new(), 0);
    while part.len() < PART
        && let Some((bytes, more)) = download.next().await?
    {
        part.extend(bytes);
        left = more;
    }
    Ok((part, left))
}

/// Works on the file of a member's snapshot, on a thread that may block.
pub(crate) async fn on_disk<T: Send + 'static>(
    host: &Host,
    work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> Result<T, TaskError> {
    let failed = |source| TaskError::Snapshot { member: host.name.clone(), source: Box::new(source) };
    blocking(work).await?.map_err(failed)
}
