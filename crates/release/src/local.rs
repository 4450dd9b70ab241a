//! Archives on the controller. They stay where they are.

use crate::cache::{Cache, Record, Stamp};
use crate::digest::{self, SUMS_LIMIT};
use crate::error::DigestOrigin;
use crate::job::Job;
use crate::{Archive, ReleaseError, check};
use common::files;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Returns the archive at `path`, or the one with the official name in that folder.
///
/// `configured` is its digest in the inventory. Without it and without a `SHA256SUMS` next to the archive, any digest is
/// accepted. The content is always checked.
pub(crate) fn archive(
    cache: &Cache,
    job: &Job<'_>,
    path: &Path,
    configured: Option<String>,
) -> Result<Archive, ReleaseError> {
    let path = find(job, path)?;
    let expected = match configured {
        Some(digest) => Some((digest, DigestOrigin::Inventory)),
        None => published_digest(&path)?,
    };
    let key = source_key(job, &path)?;
    let stamp = Stamp::of(&path).map_err(ReleaseError::io("read", &path))?;
    if let Some(record) = cache.read_source::<Record>(&key)
        && expected.as_ref().is_none_or(|(digest, _)| *digest == record.sha256)
        && let Some(archive) = record.archive(job, &path)
    {
        return Ok(archive);
    }

    let place = path.display().to_string();
    job.report(&format!("checking `{place}`"), 0, None);
    let found = digest::of_file(&path)?;
    if let Some((expected, origin)) = expected
        && expected != found
    {
        return Err(check::wrong_digest(&path, job, found, &expected, &origin).of(place));
    }
    let binaries = check::archive(&path, job).map_err(|fault| fault.of(place))?;
    let record = Record::new(job, found, stamp, binaries);
    cache.write_source(&key, &record);
    record.archive(job, &path).ok_or(ReleaseError::Changed(path))
}

/// The key of a local file or folder in the cache.
pub(crate) fn source_key(job: &Job<'_>, path: &Path) -> Result<String, ReleaseError> {
    let path = fs::canonicalize(path).map_err(ReleaseError::io("read", path))?;
    Ok(format!("{}\n{}", path.display(), job.file_name()))
}

fn find(job: &Job<'_>, path: &Path) -> Result<PathBuf, ReleaseError> {
    let candidates = if path.is_dir() {
        let name = job.file_name();
        // Mirrors of the official releases have a folder for each version.
        vec![path.join(&name), path.join(format!("v{}", job.version)).join(&name)]
    } else {
        vec![path.to_owned()]
    };
    for candidate in &candidates {
        match fs::metadata(candidate) {
            Ok(metadata) if metadata.is_file() => return Ok(candidate.clone()),
            Ok(_) => {}
            Err(error) if is_missing(&error) => {}
            Err(error) => return Err(ReleaseError::io("read", candidate)(error)),
        }
    }
    Err(ReleaseError::NotFound { what: "release archive".to_owned(), searched: candidates })
}

pub(crate) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// The digest in the `SHA256SUMS` next to the archive, and the path of that file.
fn published_digest(path: &Path) -> Result<Option<(String, DigestOrigin)>, ReleaseError> {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
        return Ok(None);
    };
    let sums = path.with_file_name("SHA256SUMS");
    let text = match files::read(&sums, SUMS_LIMIT) {
        Ok(text) => text,
        Err(error) if is_missing(&error) => return Ok(None),
        Err(error) => return Err(ReleaseError::io("read", &sums)(error)),
    };
    let digest = digest::find(&String::from_utf8_lossy(&text), name);
    Ok(digest.map(|digest| (digest, DigestOrigin::Sums(sums.display().to_string()))))
}
