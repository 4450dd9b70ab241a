//! Downloads a member's snapshot.

use super::compressed_snapshot::CompressedSnapshot;
use crate::fleet::events::warn_about_host;
use crate::fleet::{FactsCache, Fleet, FleetOptions, HostHandle, MemberCredentials, TaskError, blocking};
use crate::host::{Connection, should_compress_download};
use common::boxed;
use common::error::line;
use etcd::api::CallError;
use etcd::identity::ClusterId;
use etcd::snapshot::{Contents, NewSnapshot, SnapshotError, SnapshotStore};
use model::cluster::health::ClusterHealth;
use model::inventory::Host;
use report::Reporter;
use rpc::MemberClient;
use std::path::Path;
use std::time::Duration;

/// The maximum pause of a member while it sends a snapshot.
const IDLE_LIMIT: Duration = Duration::from_secs(30);
/// The number of bytes that are written to the disk at once.
const PART: usize = 1 << 20;

/// A verified snapshot. It has all raft entries up to `applied`.
pub struct Taken {
    pub draft: NewSnapshot,
    pub contents: Contents,
    pub applied: u64,
    /// The gzip stream in which the host has sent the snapshot, if backups are stored compressed.
    pub compressed: Option<NewSnapshot>,
}

/// The cluster to which more of the answering members belong than to any other.
pub fn find_cluster_with_most_answers(members: &ClusterHealth) -> Option<ClusterId> {
    let ids: Vec<ClusterId> = members.reports().map(|(_, report)| report.status.cluster).collect();
    let count = |id: &ClusterId| ids.iter().filter(|other| *other == id).count();
    ids.iter().copied().find(|id| ids.iter().all(|other| other == id || count(other) < count(id)))
}

/// Downloads a member's snapshot into a temporary file in `folder`, and verifies it. Over a slow link, a large snapshot comes
/// compressed; if that fails, an uncompressed download follows.
/// If backups are encrypted, the temporary file has no name, so that no unencrypted data stays on the disk.
/// `progress` receives the number of bytes that have arrived, and of all bytes.
#[boxed(?Send)]
pub async fn download_snapshot(
    fleet: &Fleet,
    host: &Host,
    folder: &Path,
    progress: &dyn Fn(u64, u64),
) -> Result<Taken, TaskError> {
    let member = fleet.member(host).await?;
    let expected = ask_expected_contents(&member).await.map_err(|error| member_error(host, error))?;
    let are_backups_encrypted = !fleet.inventory.backup.recipients.is_empty();
    let are_backups_compressed = fleet.inventory.backup.compress;
    let download =
        SnapshotTransfer { host, member, expected, folder, are_backups_encrypted, are_backups_compressed, progress };

    if let Some(ssh) = find_connection_worth_compressing(&fleet.options, fleet.at(host), expected.database_size).await {
        match Box::pin(download.receive_compressed(&ssh, &fleet.credentials, &fleet.facts_cache)).await {
            Ok(snapshot) => return Ok(snapshot),
            Err(error) => warn_of_failed_compression(&fleet.reporter, host, &error),
        }
    }
    download.receive_plain().await
}

/// Warns that the compressed download of a snapshot has failed, and that a plain one follows.
/// That can still work: the host may only lack etcdctl, or its certificate the right to take snapshots.
fn warn_of_failed_compression(reporter: &Reporter, host: &Host, error: &TaskError) {
    if error.is_output_logged() {
        // The host has withheld the data because sudo would log it. sudo sees nothing of a plain download, so all is well.
        return;
    }
    let warning = format!("a compressed snapshot failed, and a plain one follows: {}", line(error));
    warn_about_host(reporter, &host.name, warning);
}

/// Returns the SSH connection to `host` if compressing a snapshot pays off: it is large, and comes over SSH on a slow link.
async fn find_connection_worth_compressing(
    options: &FleetOptions,
    host: HostHandle<'_>,
    database_size: u64,
) -> Option<Connection> {
    let calls_members_without_ssh = options.direct;
    if calls_members_without_ssh {
        return None;
    }
    let ssh = host.find_open_connection()?;
    // A host that runs no script cannot compress either. The plain download needs only a tunnel, and reports its own errors.
    let is_worth_it = should_compress_download(&ssh, database_size).await.unwrap_or(false);
    is_worth_it.then_some(ssh)
}

/// The state of a member just before its snapshot.
#[derive(Clone, Copy)]
struct ExpectedContents {
    min_revision: i64,
    applied_index: u64,
    /// In bytes.
    database_size: u64,
}

/// Asks a member what its next snapshot must contain: all writes that the cluster has acknowledged or, without a quorum,
/// all that the member has.
async fn ask_expected_contents(member: &MemberClient) -> Result<ExpectedContents, CallError> {
    let has_leader = member.report().await?.status.leader.is_some();
    // A member can still name a leader after the quorum is lost. Its own revision has to do then, or there would be no backup.
    let min_revision = if has_leader && let Ok(acknowledged_revision) = member.acknowledged_revision().await {
        acknowledged_revision
    } else {
        member.revision().await?
    };
    // The status is read again, so that the applied index includes that revision.
    let status = member.report().await?.status;
    Ok(ExpectedContents { min_revision, applied_index: status.applied_index, database_size: status.db_size })
}

/// The download of one member's snapshot.
struct SnapshotTransfer<'a> {
    host: &'a Host,
    member: MemberClient,
    expected: ExpectedContents,
    folder: &'a Path,
    are_backups_encrypted: bool,
    are_backups_compressed: bool,
    progress: &'a dyn Fn(u64, u64),
}

impl SnapshotTransfer<'_> {
    /// Downloads the snapshot through etcd's API, and verifies it.
    async fn receive_plain(&self) -> Result<Taken, TaskError> {
        let file = self.create_file().await?;
        let mut stream = self.member.snapshot(IDLE_LIMIT).await.map_err(|error| member_error(self.host, error))?;
        let next_part = async || stream.next().await.map_err(|error| member_error(self.host, error));
        let file = receive(self.host, file, next_part, self.progress).await?;
        self.verify_file(file).await
    }

    /// Has the host take the snapshot with etcdctl and send it compressed. Stores it uncompressed, and verifies it.
    async fn receive_compressed(
        &self,
        ssh: &Connection,
        credentials: &MemberCredentials,
        facts_cache: &FactsCache,
    ) -> Result<Taken, TaskError> {
        let file = self.create_file().await?;
        // If etcd has users, the member's own certificate has no right to snapshots, so etcdctl needs other credentials.
        let etcd_users = self.member.users().await.map_err(|error| member_error(self.host, error))?;
        let access = if etcd_users.is_empty() { None } else { Some(credentials.get_for_program_on(self.host).await?) };
        let observed_host = facts_cache.with_observed_endpoints(self.host).await;
        let expected_size = self.expected.database_size;
        let mut stream =
            CompressedSnapshot::start(ssh, &observed_host, access.as_ref(), expected_size, IDLE_LIMIT).await?;
        if self.are_backups_compressed {
            stream.keep_copy_in(self.create_file().await?);
        }
        let file = receive(self.host, file, async || stream.next().await, self.progress).await?;
        let taken = self.verify_file(file).await?;
        Ok(Taken { compressed: stream.into_complete_copy(), ..taken })
    }

    /// Creates the temporary file. If backups are encrypted, it gets no name, so that a crash leaves no plain data behind.
    async fn create_file(&self) -> Result<NewSnapshot, TaskError> {
        let store = SnapshotStore::new(self.folder.to_path_buf());
        let is_unnamed = self.are_backups_encrypted;
        on_disk(self.host, move || if is_unnamed { store.create_unnamed() } else { store.create() }).await
    }

    /// Checks, on a thread that may block, that the downloaded snapshot is intact and has at least the expected revision.
    async fn verify_file(&self, mut file: NewSnapshot) -> Result<Taken, TaskError> {
        let expected = self.expected;
        let verify = move || {
            let contents = file.verify(expected.min_revision)?;
            Ok(Taken { draft: file, contents, applied: expected.applied_index, compressed: None })
        };
        on_disk(self.host, verify).await
    }
}

fn member_error(host: &Host, source: CallError) -> TaskError {
    TaskError::Member { member: host.name.clone(), source }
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
