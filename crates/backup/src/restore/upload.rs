//! Compresses the snapshot of a restore if the hosts then have it sooner.

use crate::workspace::StateFolder;
use etcd::snapshot::{NewSnapshot, Reader, gzip};
use hosts::fleet::{TaskError, blocking};
use hosts::host::{Connection, measure_upload_rate};
use model::cluster::transfer::{is_compressed_upload_faster, is_compressible};
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::Path;

/// Whether so many `uploads` of the `snapshot` end sooner if it is compressed first. Measures the link of `connection` for that,
/// unless the data is small or does not compress.
///
/// # Errors
/// The snapshot cannot be read, the link cannot be measured, or the disk has no room for the compressed file.
pub async fn should_compress_upload(
    folder: &StateFolder,
    connection: &Connection,
    snapshot: &Path,
    uploads: usize,
) -> Result<bool, TaskError> {
    let read_error = |source| TaskError::Local { path: snapshot.display().to_string(), source };
    let reader = Reader::open(snapshot).map_err(read_error)?;
    let size = reader.size().map_err(read_error)?;
    let ratio = blocking(move || gzip::estimate_ratio(reader)).await?.map_err(read_error)?;
    if !is_compressible(ratio) {
        return Ok(false);
    }
    let sample = folder.create_temporary()?;
    let write_sample = |bytes| {
        grow_with_random_bytes(sample.path(), bytes).map_err(|error| folder.scratch_error(error))?;
        Ok::<_, TaskError>(sample.path())
    };
    let rate = measure_upload_rate(connection, size, write_sample).await?;
    if !rate.is_some_and(|rate| is_compressed_upload_faster(rate, uploads, ratio)) {
        return Ok(false);
    }
    // The compressed file stays until the end of the run, and must leave room for the last snapshot.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the ratio is between 0 and 1")]
    let compressed_size = (size as f64 * ratio) as u64;
    folder.require_space("the compression", compressed_size.saturating_add(size))?;
    Ok(true)
}

/// Appends to a file until it has this size. A tunnel that compresses cannot shrink random bytes.
fn grow_with_random_bytes(path: &Path, size: u64) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).open(path)?;
    // gzip looks back 32 KiB, so a larger block can be repeated.
    let mut block = vec![0_u8; 256 << 10];
    rand::fill(&mut block[..]);
    while file.metadata()?.len() < size {
        file.write_all(&block)?;
    }
    Ok(())
}

/// Compresses a snapshot into a temporary file.
///
/// # Errors
/// The disk is full.
pub async fn compress_for_upload(folder: &StateFolder, snapshot: &Path) -> Result<NewSnapshot, TaskError> {
    let compressed = folder.create_temporary()?;
    let from = snapshot.to_owned();
    let to = compressed.path().to_owned();
    let compressing = blocking(move || gzip::compress(Reader::open(&from)?, &to));
    compressing.await?.map_err(|error| folder.scratch_error(error))?;
    Ok(compressed)
}
