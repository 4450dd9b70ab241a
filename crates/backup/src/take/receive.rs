//! Downloads a database file from a host, and makes a checked snapshot of it while it arrives.

use crate::catalog::store::receive;
use crate::snapshot::{LocalFile, Opened, open_checked_snapshot, unreadable};
use crate::workspace::Workspace;
use common::error::{ExitStatus, line};
use etcd::snapshot::{NewSnapshot, SnapshotError, gzip};
use hosts::fleet::{TaskError, blocking};
use hosts::host::{Connection, should_compress_download};
use std::io::{self, Read};
use storage::StorageError;
use tokio::net::unix::pipe;

/// A database file on a host.
pub(super) struct RemoteDatabase<'a> {
    pub connection: &'a Connection,
    /// Two scripts that print the file: as it is, and through gzip.
    pub plain_script: String,
    pub gzip_script: String,
    /// In bytes. No more is accepted.
    pub size: u64,
    /// What messages call the data.
    pub name: String,
}

/// Downloads a database into the empty `file`, compressed if the link is slow, and opens it as a snapshot.
pub(super) async fn receive_database(
    workspace: &Workspace<'_>,
    database: RemoteDatabase<'_>,
    file: NewSnapshot,
) -> Result<Opened, TaskError> {
    let notifier = workspace.notifier;
    let path = file.path().to_owned();
    let mut file = notifier.show_writing("downloading", &path, database.size, download(&database, file)).await?;
    let checking = blocking(move || file.verify(0).map(|contents| (file, contents)));
    let checked = notifier.show_waiting("checking the snapshot", checking).await?;
    let (file, contents) = checked.map_err(|error| explain_failure(&database.name, &error))?;
    open_checked_snapshot(notifier, database.name, LocalFile::temporary(file), contents).await
}

/// Passes the script's output through a pipe to a thread that unpacks, hashes and writes it.
async fn download(database: &RemoteDatabase<'_>, file: NewSnapshot) -> Result<NewSnapshot, TaskError> {
    let RemoteDatabase { connection, size, .. } = *database;
    let is_compressed = should_compress_download(connection, size).await?;
    let script = if is_compressed { &database.gzip_script } else { &database.plain_script };
    // gzip makes data that does not compress a little larger.
    let max_received = if is_compressed { size + size / 100 } else { size };
    let stream = connection.stream_secrets("send a file", script).await?;

    let (arrived, sender) = io::pipe().map_err(StorageError::Io)?;
    let sender = pipe::Sender::from_owned_fd(sender.into()).map_err(StorageError::Io)?;
    let writing = blocking(move || {
        if is_compressed {
            write_snapshot(file, gzip::decoder(arrived), size)
        } else {
            write_snapshot(file, arrived, size)
        }
    });
    let (received, written) = tokio::join!(receive(stream, max_received, sender), writing);
    let written = written?;
    // If the thread fails first, as on a full disk, it breaks the pipe, and has the cause.
    let has_thread_failed_first = written.is_err() && received.as_ref().is_err_and(is_broken_pipe);
    if !has_thread_failed_first {
        received?;
    }
    written.map_err(|error| explain_failure(&database.name, &error))
}

fn is_broken_pipe(error: &TaskError) -> bool {
    matches!(error, TaskError::Storage(StorageError::Io(source)) if source.kind() == io::ErrorKind::BrokenPipe)
}

/// Writes a database of at most `size` bytes as a snapshot, and reads the input to its end.
fn write_snapshot(mut file: NewSnapshot, database: impl Read, size: u64) -> Result<NewSnapshot, SnapshotError> {
    // One more byte lets a decoder reach its own checksum.
    let mut database = database.take(size.saturating_add(1));
    file.write_database(&mut database)?;
    io::copy(&mut database, &mut io::sink())?;
    Ok(file)
}

fn explain_failure(name: &str, error: &SnapshotError) -> TaskError {
    if matches!(error, SnapshotError::Write { .. }) {
        return TaskError::problem(ExitStatus::Failed, line(error), crate::workspace::HOW_TO_MAKE_ROOM);
    }
    unreadable(name, error)
}
