//! Archives from a web server.
//!
//! A published version never changes. So the cache answers for every URL whose archive it contains, without a request.

use crate::cache::{Cache, Known};
use crate::digest::{self, SUMS_LIMIT};
use crate::download::Download;
use crate::error::{DigestOrigin, Fault};
use crate::http::{self, Network, Retries};
use crate::job::Job;
use crate::{Archive, ReleaseError};
use std::fs;
use url::Url;

/// Returns the archive at `url`. `configured` is its digest in the inventory.
pub(crate) fn archive(
    cache: &Cache,
    job: &Job<'_>,
    network: &Network,
    url: &Url,
    configured: Option<String>,
) -> Result<Archive, ReleaseError> {
    let key = source_key(job, url);
    let remember = |archive: Archive| {
        cache.write_source(&key, &Known { sha256: archive.sha256.clone(), inputs: Vec::new() });
        archive
    };

    if let Some(sha256) = configured.clone().or_else(|| cache.known_digest(&key, &[])) {
        if let Some(archive) = cache.checked(job, &sha256) {
            return Ok(archive);
        }
        let _lock = cache.lock(job, &sha256)?;
        if let Some(archive) = cache.verify(job, &sha256)? {
            return Ok(remember(archive));
        }
    }

    let (sha256, origin) = match configured {
        Some(digest) => (digest, DigestOrigin::Inventory),
        None => published_digest(job, network, url)?,
    };
    let _lock = cache.lock(job, &sha256)?;
    if let Some(archive) = cache.verify(job, &sha256)? {
        return Ok(remember(archive));
    }
    let part = cache.folder("partial")?.join(format!("{sha256}.part"));
    Download { network, job, url, sha256: &sha256, origin: &origin, part: &part }.run()?;
    match cache.insert(job, &sha256, &part, &http::redacted(url)) {
        Ok(archive) => Ok(remember(archive)),
        Err(error) => {
            // The file is complete, but no usable release. A later run could not resume it.
            let _ = fs::remove_file(&part);
            Err(error)
        }
    }
}

/// Returns the archive if the cache contains it and it was checked.
pub(crate) fn cached(cache: &Cache, job: &Job<'_>, url: &Url, configured: Option<String>) -> Option<Archive> {
    cache.checked(job, &configured.or_else(|| cache.known_digest(&source_key(job, url), &[]))?)
}

fn source_key(job: &Job<'_>, url: &Url) -> String {
    format!("{url}\n{}", job.file_name())
}

/// The digest in the `SHA256SUMS` next to the archive, and the URL of that file.
fn published_digest(job: &Job<'_>, network: &Network, url: &Url) -> Result<(String, DigestOrigin), ReleaseError> {
    let mut sums_url = url.join("SHA256SUMS").map_err(|error| ReleaseError::BadUrl(error.to_string()))?;
    // The query may contain a token.
    sums_url.set_query(url.query());
    let place = http::redacted(&sums_url);
    job.report(&format!("fetching `{place}`"), 0, None);
    let mut retries = Retries::new(network);
    let sums = loop {
        match http::text(network, &sums_url, SUMS_LIMIT) {
            Ok(text) => break text,
            Err(failure) => retries.wait_after(failure, job)?,
        }
    };
    let name = url.path().rsplit('/').next().unwrap_or_default();
    match digest::find(&sums, name).or_else(|| digest::find(&sums, &job.file_name())) {
        Some(digest) => Ok((digest, DigestOrigin::Sums(place))),
        None => Err(Fault::NoDigest(name.to_owned()).of(place)),
    }
}
