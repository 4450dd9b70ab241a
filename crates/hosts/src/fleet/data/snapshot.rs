//! Downloads a member's snapshot.

use super::compressed_snapshot::CompressedSnapshot;
use crate::fleet::{Fleet, TaskError, blocking};
use common::error::line;
use etcd::identity::ClusterId;
use etcd::snapshot::{Contents, NewSnapshot, Reader, SnapshotError, SnapshotStore, measure};
use model::cluster::health::ClusterHealth;
use model::inventory::Host;
use std::path::Path;
use std::time::Duration;
use storage::encryption::encrypt;

/// The maximum pause of a member while it sends a snapshot.
const SILENCE: Duration = Duration::from_secs(30);
/// The number of bytes that are written to the disk at once.
const PART: usize = 1 << 20;
/// The size in bytes from which a database is compressed on its way from a far host. For less, it does not pay to start a script.
const COMPRESSED_FROM: u64 = 4 << 20;

/// A verified snapshot. It has all raft entries up to `applied`.
pub struct Taken {
    pub draft: NewSnapshot,
    pub contents: Contents,
    pub applied: u64,
}

/// The cluster to which more of the answering members belong than to any other.
pub fn main_cluster(members: &ClusterHealth) -> Option<ClusterId> {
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
        Ok(blocking(move || {
            storage::encryption::check_identity(inventory.backup.identity.as_ref(), &inventory.backup.recipients)
        })
        .await??)
    }

    /// Encrypts a file for the inventory's recipients. Returns the size and the SHA-256 of the result.
    pub async fn encrypt(&self, from: &Path, to: &Path) -> Result<(u64, String), TaskError> {
        let (recipients, from, to) = (self.inventory.backup.recipients.clone(), from.to_owned(), to.to_owned());
        Ok(blocking(move || encrypt(&recipients, &from, &to).and_then(|()| Ok(measure(Reader::open(&to)?)?))).await??)
    }

    /// Downloads a member's snapshot into a temporary file in `folder`, and verifies it. If backups are encrypted, the file cannot be saved.
    /// `progress` receives the number of bytes that have arrived, and of all bytes.
    pub async fn take_snapshot(
        &self,
        host: &Host,
        folder: &Path,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Taken, TaskError> {
        let member = self.member(host).await?;
        let failed = |source| TaskError::Member { member: host.name.clone(), source };
        // The snapshot must have everything that was acknowledged before or, without a quorum, everything that the member has.
        let status = member.report().await.map_err(failed)?.status;
        let acknowledged = if status.leader.is_some() { member.acknowledged_revision().await.ok() } else { None };
        let before = match acknowledged {
            Some(revision) => revision,
            None => member.revision().await.map_err(failed)?,
        };
        let status = member.report().await.map_err(failed)?.status;
        let is_plain = self.inventory.backup.recipients.is_empty();
        let create = || {
            let store = SnapshotStore::new(folder.to_path_buf());
            on_disk(host, move || if is_plain { store.create() } else { store.create_unnamed() })
        };
        let applied = status.applied_index;
        let verify = |mut draft: NewSnapshot| {
            on_disk(host, move || draft.verify(before).map(|contents| Taken { draft, contents, applied }))
        };
        let connection = self.connections.existing(host).filter(|connection| connection.session().is_far());
        if let Some(connection) = connection.filter(|_| !self.options.direct && status.db_size >= COMPRESSED_FROM) {
            let compressed = async {
                let draft = create().await?;
                // With authentication, the member's own certificate has no right to snapshots.
                let has_users = !member.users().await.map_err(failed)?.is_empty();
                let access = if has_users { Some(self.access_on(host).await?) } else { None };
                let running = self.as_served(host).await;
                let mut download =
                    CompressedSnapshot::start(&connection, &running, access.as_ref(), status.db_size, SILENCE).await?;
                verify(receive(host, draft, async || download.next().await, progress).await?).await
            };
            // The host may lack etcdctl, or its certificate the right to take snapshots. Any other fault shows again below.
            match Box::pin(compressed).await {
                Ok(taken) => return Ok(taken),
                // The plain snapshot comes through a tunnel, of which sudo sees nothing.
                Err(error) if error.is_output_logged() => {}
                Err(error) => {
                    self.warn(
                        &host.name,
                        format!("a compressed snapshot failed, and a plain one follows: {}", line(&error)),
                    );
                }
            }
        }
        let draft = create().await?;
        let mut download = member.snapshot(SILENCE).await.map_err(failed)?;
        verify(receive(host, draft, async || download.next().await.map_err(failed), progress).await?).await
    }
}

/// Writes each part of a download while the next one arrives. `next` returns some bytes, and the number of bytes after them.
async fn receive(
    host: &Host,
    mut draft: NewSnapshot,
    mut next: impl AsyncFnMut() -> Result<Option<(Vec<u8>, u64)>, TaskError>,
    progress: &dyn Fn(u64, u64),
) -> Result<NewSnapshot, TaskError> {
    let (mut done, mut has_ended, mut arrived) = (0, false, Vec::new());
    while !(has_ended && arrived.is_empty()) {
        let part = std::mem::replace(&mut arrived, Vec::with_capacity(2 * PART));
        let download = async {
            while !has_ended && arrived.len() < PART {
                let Some((bytes, left)) = next().await? else {
                    has_ended = true;
                    break;
                };
                done += bytes.len() as u64;
                arrived.extend_from_slice(&bytes);
                progress(done, done.saturating_add(left));
            }
            Ok::<_, TaskError>(())
        };
        let (written, downloaded) = tokio::join!(on_disk(host, move || draft.write(&part).map(|()| draft)), download);
        draft = written?;
        downloaded?;
    }
    Ok(draft)
}

/// Works on the file of a member's snapshot, on a thread that may block.
pub async fn on_disk<T: Send + 'static>(
    host: &Host,
    work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
) -> Result<T, TaskError> {
    let failed = |source| TaskError::Snapshot { member: host.name.clone(), source: Box::new(source) };
    blocking(work).await?.map_err(failed)
}
