//! Finds out whether a source has a version.

use crate::cache::Cache;
use crate::job::Job;
use crate::source::Location;
use crate::{
    Arch, DigestOrigin, Fault, Network, ReleaseError, Source, digest, key_fixing_version, obtain, pack, remote,
};
use semver::Version;
use std::collections::BTreeMap;
use std::path::Path;

/// The answers for a missing file. An S3 bucket that may not be listed answers with 403.
const MISSING_STATUSES: [u16; 3] = [403, 404, 410];
/// The size limit of the program `etcd` in bytes. It has about 25 MB.
const PROGRAM_LIMIT: u64 = 512 << 20;

/// Whether the source has this version. `digests` are those that the inventory has for this version only.
///
/// If the source can have only one version, only its content tells which, so the archive is downloaded into the cache.
///
/// # Errors
/// The answer is unknown: the source cannot be reached, or its archive is damaged.
pub fn is_available(
    network: &Network,
    source: &Source,
    digests: &BTreeMap<Arch, String>,
    version: &Version,
    arch: Arch,
    cache: &Path,
) -> Result<bool, ReleaseError> {
    let job = Job { version, arch, on_progress: &|_| {} };
    let has_one_version = key_fixing_version(source).is_some();
    let source = source.clone().pinned(digests);
    let obtain = || obtain(network, &source, version, arch, cache, job.on_progress).map(drop);
    let found = match &source {
        Source::Binaries(folder) if has_one_version => return program_names_version(&job, folder),
        Source::Url { template, sha256 } if !has_one_version => match Location::parse(&job.fill(template))? {
            Location::Web(url) => {
                remote::probe(&Cache::at(cache), &job, network, &url, digest::configured(sha256, arch)?)
            }
            Location::File(_) => obtain(),
        },
        _ => obtain(),
    };
    match found {
        Ok(()) => Ok(true),
        Err(error) if is_missing(&error) || (has_one_version && is_other_version(&error)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn is_missing(error: &ReleaseError) -> bool {
    match error {
        ReleaseError::NotFound { .. }
        | ReleaseError::Rejected { fault: Fault::NoDigest(_) | Fault::WebPage { .. }, .. } => true,
        ReleaseError::Status { status, .. } => MISSING_STATUSES.contains(status),
        _ => false,
    }
}

fn is_other_version(error: &ReleaseError) -> bool {
    let ReleaseError::Rejected { fault, .. } = error else { return false };
    matches!(fault, Fault::WrongContent { .. } | Fault::WrongDigest { origin: DigestOrigin::Inventory, .. })
}

/// Looks for the version's number in the program, which may not run on this machine. Each host checks `etcd --version` later.
fn program_names_version(job: &Job<'_>, folder: &Path) -> Result<bool, ReleaseError> {
    let path = pack::folder_for_arch(job, &job.fill_path(folder))?.join("etcd");
    let program = common::files::read(&path, PROGRAM_LIMIT).map_err(ReleaseError::io("read", &path))?;
    Ok(String::from_utf8_lossy(&program).contains(&job.version.to_string()))
}
