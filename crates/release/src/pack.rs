//! Packs binaries like an official release, so that hosts handle only one format.

use crate::cache::{Cache, Known, Stamp};
use crate::error::Fault;
use crate::job::Job;
use crate::{Archive, ReleaseError, digest, local};
use flate2::{Compression, GzBuilder};
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use tar::{EntryType, Header};

/// Packs the programs in `folder`, or in its subfolder for the architecture. The same programs always result in the same
/// bytes.
///
/// Version and architecture of the programs are not checked here: each host runs `etcd --version`.
pub(crate) fn binaries(cache: &Cache, job: &Job<'_>, folder: &Path) -> Result<Archive, ReleaseError> {
    let folder = folder_for_arch(job, folder)?;
    let inputs = stamps(job, &folder)?;
    let key = local::source_key(job, &folder)?;
    if let Some(sha256) = cache.known_digest(&key, &inputs)
        && let Some(archive) = cache.checked(job, &sha256)
    {
        return Ok(archive);
    }

    let place = folder.display().to_string();
    job.report(&format!("packing `{place}`"), 0, None);
    let name = digest::of_text(&key);
    let _lock = cache.lock(job, &name)?;
    let part = cache.folder("partial")?.join(format!("{name}.part"));
    pack(job, &folder, &inputs, &part)?;
    if stamps(job, &folder)? != inputs {
        return Err(ReleaseError::Changed(folder));
    }
    let sha256 = digest::of_file(&part)?;
    let _lock = cache.lock(job, &sha256)?;
    let archive = cache.insert(job, &sha256, &part, &place)?;
    cache.write_source(&key, &Known { sha256, inputs });
    Ok(archive)
}

pub(crate) fn folder_for_arch(job: &Job<'_>, folder: &Path) -> Result<PathBuf, ReleaseError> {
    if !folder.is_dir() {
        return Err(ReleaseError::NotFound {
            what: "folder of binaries".to_owned(),
            searched: vec![folder.to_owned()],
        });
    }
    let subfolder = folder.join(job.arch.as_str());
    Ok(if subfolder.is_dir() { subfolder } else { folder.to_owned() })
}

fn stamps(job: &Job<'_>, folder: &Path) -> Result<Vec<Stamp>, ReleaseError> {
    let stamp = |program: &&'static str| {
        let path = folder.join(program);
        match fs::metadata(&path) {
            Ok(metadata) if metadata.is_file() => Ok(Stamp::from(&metadata)),
            Err(error) if !local::is_missing(&error) => Err(ReleaseError::io("read", &path)(error)),
            _ => Err(Fault::MissingBinary(program).of(folder.display().to_string())),
        }
    };
    job.programs().iter().map(stamp).collect()
}

fn pack(job: &Job<'_>, folder: &Path, inputs: &[Stamp], target: &Path) -> Result<(), ReleaseError> {
    let file = File::create(target).map_err(ReleaseError::io("create", target))?;
    let write_error = |error| ReleaseError::io("write", target)(error);
    // The archive is used once, so a fast compression saves more time than a small archive.
    let gzip = GzBuilder::new().mtime(0).operating_system(255).write(io::BufWriter::new(file), Compression::fast());
    let mut tar = tar::Builder::new(gzip);
    let top = job.top_folder();
    tar.append_data(&mut header(EntryType::Directory, 0), format!("{top}/"), io::empty()).map_err(write_error)?;
    for (program, stamp) in job.programs().iter().zip(inputs) {
        let path = folder.join(program);
        let source = File::open(&path).map_err(ReleaseError::io("read", &path))?;
        // `take` limits a file that grows. The check of the archive detects one that shrinks.
        let mut header = header(EntryType::Regular, stamp.size);
        tar.append_data(&mut header, format!("{top}/{program}"), source.take(stamp.size)).map_err(write_error)?;
    }
    let mut file = tar.into_inner().and_then(|gzip| gzip.finish()).map_err(write_error)?;
    file.flush().map_err(write_error)?;
    file.get_ref().sync_all().map_err(write_error)
}

fn header(kind: EntryType, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(size);
    header
}
