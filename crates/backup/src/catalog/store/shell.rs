//! Backups in a folder of another host.

use crate::scripts::{DeleteBackupScript, ListBackupsScript, StoreBackupScript};
use common::error::{ExitStatus, line};
use common::shell::quote;
use common::units::disk_time;
use etcd::snapshot::{ENCRYPTED, manifest};
use hosts::fleet::TaskError;
use hosts::host::{Connection, Script, Stream};
use ssh::{Progress, Said};
use std::collections::BTreeMap;
use std::path::Path;
use storage::StorageError;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

/// The most files that one script reads.
const FILES_AT_ONCE: usize = 180;
/// The most bytes that one script reads. In Base64, they stay below its maximum output.
const BYTES_AT_ONCE: u64 = 2 << 20;
/// How many bytes a manifest may have gained since the listing, by the proof of a verification.
const GROWTH: u64 = 8 << 10;

/// Lists the files in a host's folder, with their sizes in bytes. Empty if the folder does not exist.
pub(super) async fn list(connection: &Connection, folder: &str) -> Result<BTreeMap<String, u64>, TaskError> {
    let text = ListBackupsScript { folder: &folder }.text();
    let answer = connection.run(Script::read_only("list backups", &text)).await?;
    // The script prints `SIZE ./NAME` for each file. Other lines are skipped.
    let parse_line = |line: &str| {
        let (size, name) = line.split_once(" ./").filter(|(_, name)| !name.contains('/'))?;
        Some((name.to_owned(), size.parse().ok()?))
    };
    Ok(String::from_utf8_lossy(&answer).lines().filter_map(parse_line).collect())
}

/// The first bytes of a file that are to be read.
struct Head<'a> {
    name: &'a str,
    length: u64,
}

/// Reads the manifests with these names, in the same order. `sizes` is the listing that has the names.
pub(super) async fn read_manifests(
    connection: &Connection,
    folder: &str,
    names: &[String],
    sizes: &BTreeMap<String, u64>,
) -> Result<Vec<Result<Vec<u8>, StorageError>>, TaskError> {
    let mut contents = Vec::new();
    for batch in split_into_batches(names, sizes) {
        match &batch[..] {
            [large] if large.length > BYTES_AT_ONCE => contents.push(read_as_stream(connection, folder, large).await?),
            heads => contents.extend(read_with_one_script(connection, folder, heads).await?),
        }
    }
    Ok(contents)
}

/// Groups the files so that the output of one script can hold each group. A file that is too large for that is alone in its group.
fn split_into_batches<'a>(names: &'a [String], sizes: &BTreeMap<String, u64>) -> Vec<Vec<Head<'a>>> {
    let mut batches: Vec<Vec<Head<'a>>> = Vec::new();
    let mut bytes_in_last_batch = 0;
    for name in names {
        let listed_size = sizes.get(name).copied().unwrap_or_default();
        let head = Head { name, length: listed_size.saturating_add(GROWTH).min(manifest::MAX_SIZE) };
        bytes_in_last_batch += head.length;
        match batches.last_mut() {
            Some(batch) if batch.len() < FILES_AT_ONCE && bytes_in_last_batch <= BYTES_AT_ONCE => batch.push(head),
            _ => {
                bytes_in_last_batch = head.length;
                batches.push(vec![head]);
            }
        }
    }
    batches
}

async fn read_with_one_script(
    connection: &Connection,
    folder: &str,
    heads: &[Head<'_>],
) -> Result<Vec<Result<Vec<u8>, StorageError>>, TaskError> {
    let read = |Head { name, length }: &Head<'_>| {
        let path = quote(&format!("{folder}/{name}"));
        // `!` is no character of Base64.
        format!("[ -r {path} ] || printf !; head -c {length} {path} | base64 -w 0; echo\n")
    };
    let text: String = heads.iter().map(read).collect();
    let answer = connection.run(Script::read_only("read manifests", &text)).await?;
    let lines = answer.split(|byte| *byte == b'\n').take(heads.len());
    let unreadable = |_| StorageError::Io(std::io::Error::other("the file is gone, or this login may not read it"));
    Ok(lines.map(|line| data_encoding::BASE64.decode(line).map_err(unreadable)).collect())
}

/// The outer error is one of the connection, and the inner one concerns only this file.
async fn read_as_stream(
    connection: &Connection,
    folder: &str,
    head: &Head<'_>,
) -> Result<Result<Vec<u8>, StorageError>, TaskError> {
    let script = format!("head -c {} {}\n", head.length, quote(&format!("{folder}/{}", head.name)));
    let stream = connection.stream("read a manifest", &script).await?;
    let mut content = Vec::new();
    match receive(stream, head.length, &mut content).await {
        Ok(()) => Ok(Ok(content)),
        Err(error) if error.is_out_of_reach() => Err(error),
        Err(error) => Ok(Err(StorageError::Io(std::io::Error::other(line(&error))))),
    }
}

/// Uploads the local file `from` to a host as `folder/name`, replacing any such file. The host checks that it has this SHA-256.
pub(super) async fn put(
    connection: &Connection,
    folder: &str,
    name: &str,
    sha256: &str,
    from: &Path,
    progress: Progress,
) -> Result<(), TaskError> {
    let text = StoreBackupScript { folder: &folder, name: &name, sha256: &sha256, replace: &"yes" }.text();
    // The host needs longer to store and hash a large file. The size only sets that time limit, so an unknown one is no error.
    let size = from.metadata().map_or(0, |file| file.len());
    let extra_time = 2 * disk_time(size);
    connection.run(Script::new("store a backup", &text).with_file(from, progress).extend_limit(extra_time)).await?;
    Ok(())
}

/// Deletes a file, and the marks that the members' job keeps beside it.
pub(super) async fn delete(connection: &Connection, folder: &str, name: &str) -> Result<(), TaskError> {
    let text = DeleteBackupScript { folder: &folder, name: &name }.text();
    connection.run(Script::new("delete a backup", &text)).await?;
    Ok(())
}

/// Copies a file of this size to the controller.
pub(super) async fn get(
    connection: &Connection,
    folder: &str,
    name: &str,
    size: u64,
    to: &Path,
) -> Result<(), TaskError> {
    let script = format!("cat {}\n", quote(&format!("{folder}/{name}")));
    let stream = if name.ends_with(ENCRYPTED) {
        connection.stream("send a file", &script).await?
    } else {
        connection.stream_secrets("send a file", &script).await?
    };
    let file = tokio::fs::File::create(to).await.map_err(StorageError::Io)?;
    receive(stream, size, tokio::io::BufWriter::with_capacity(1 << 20, file)).await
}

/// Writes what a script prints into `file`. Fails if the script fails, or prints more than `limit` bytes.
pub(crate) async fn receive(
    mut stream: Stream,
    limit: u64,
    mut file: impl AsyncWrite + Unpin,
) -> Result<(), TaskError> {
    let (mut size, mut why) = (0, "it is larger than announced, or its sender was killed".to_owned());
    while size <= limit
        && let Some(said) = stream.next().await?
    {
        match said {
            Said::Out(bytes) => {
                size += bytes.len() as u64;
                file.write_all(&bytes).await.map_err(StorageError::Io)?;
            }
            Said::Err(bytes) => why = String::from_utf8_lossy(&bytes).trim().to_owned(),
        }
    }
    if size > limit || stream.status() != Some(0) {
        let hint = "check the host's disk, and run the same command again";
        return Err(TaskError::problem(ExitStatus::Failed, format!("the host did not send the file: {why}"), hint));
    }
    Ok(file.flush().await.map_err(StorageError::Io)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_script_reads_more_than_its_output_can_hold() {
        const MIB: u64 = 1 << 20;
        for (what, listed_sizes, files_per_batch) in [
            ("no manifests", vec![], vec![]),
            ("many small ones", vec![900; 200], vec![180, 20]),
            ("2,000 revocations in each", vec![MIB / 2; 7], vec![3, 3, 1]),
            ("a large one among others", vec![900, 5 * MIB, 900, 900], vec![1, 1, 2]),
            ("a listing that lies", vec![u64::MAX, u64::MAX], vec![1, 1]),
        ] {
            let names: Vec<String> = (0..listed_sizes.len()).map(|number| number.to_string()).collect();
            let sizes = names.iter().cloned().zip(listed_sizes).collect();
            let batches = split_into_batches(&names, &sizes);
            assert_eq!(batches.iter().map(Vec::len).collect::<Vec<_>>(), files_per_batch, "{what}");
            assert!(batches.iter().flatten().map(|head| head.name).eq(&names), "{what}");
            assert!(batches.iter().flatten().all(|head| head.length <= manifest::MAX_SIZE), "{what}");
        }
    }
}
