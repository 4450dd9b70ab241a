//! Obtains a release from its source.

use crate::cache::Cache;
use crate::http::Network;
use crate::job::{Job, OnProgress};
use crate::source::Location;
use crate::{Arch, Archive, ReleaseError, digest, local, pack, remote};
use common::release::Source;
use semver::Version;
use std::path::Path;

/// Obtains and checks the archive of a version for an architecture.
///
/// This function blocks on files, the network and other runs that obtain the same archive. `cache` is a folder of the
/// user, for example [`default_cache_dir`](crate::default_cache_dir); missing folders are created. Several processes
/// can share it.
///
/// # Errors
///
/// The source is wrong, the network or the disk failed, or the archive failed a check.
pub fn obtain(
    network: &Network,
    source: &Source,
    version: &Version,
    arch: Arch,
    cache: &Path,
    on_progress: OnProgress<'_>,
) -> Result<Archive, ReleaseError> {
    let job = Job { version, arch, on_progress };
    let cache = Cache::at(cache);
    match source {
        Source::Url { template, sha256 } => {
            let digest = digest::configured(sha256, arch)?;
            match Location::parse(&job.fill(template))? {
                Location::File(path) => local::archive(&cache, &job, &path, digest),
                Location::Web(url) => remote::archive(&cache, &job, network, &url, digest),
            }
        }
        Source::Archive { path, sha256 } => {
            local::archive(&cache, &job, &job.fill_path(path), digest::configured(sha256, arch)?)
        }
        Source::Binaries(folder) => pack::binaries(&cache, &job, &job.fill_path(folder)),
    }
}

/// Like [`obtain`], but returns `None` if the archive has to be downloaded.
///
/// # Errors
///
/// See [`obtain`].
pub fn obtain_offline(
    source: &Source,
    version: &Version,
    arch: Arch,
    cache: &Path,
) -> Result<Option<Archive>, ReleaseError> {
    let job = Job { version, arch, on_progress: &|_| {} };
    if let Source::Url { template, sha256 } = source
        && let Location::Web(url) = Location::parse(&job.fill(template))?
    {
        return Ok(remote::cached(&Cache::at(cache), &job, &url, digest::configured(sha256, arch)?));
    }
    obtain(&Network::default(), source, version, arch, cache, job.on_progress).map(Some)
}
