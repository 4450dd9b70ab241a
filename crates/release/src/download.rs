//! Downloads that resume where an earlier attempt, of this run or another, ended.
//!
//! The expected digest names the partial file and decides whether its bytes fit together. So a download needs no
//! validators (`ETag`, `If-Range`) and can continue from another mirror.

use crate::digest::Hasher;
use crate::error::{DigestOrigin, Fault};
use crate::http::{self, Failure, Network, Retries};
use crate::job::Job;
use crate::{ReleaseError, check};
use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};
use url::Url;

/// The size limit of a download in bytes. A release has about 25 MB.
const DOWNLOAD_LIMIT: u64 = 512 << 20;
/// New bytes after which all retries are available again: the link is bad, but it works.
const RETRY_RESET: u64 = 1 << 20;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Download<'a> {
    pub(crate) network: &'a Network,
    pub(crate) job: &'a Job<'a>,
    pub(crate) url: &'a Url,
    /// The expected digest.
    pub(crate) sha256: &'a str,
    /// Where the expected digest comes from.
    pub(crate) origin: &'a DigestOrigin,
    /// The partial file. It is complete in the end.
    pub(crate) part: &'a Path,
}

struct PartialFile<'a> {
    path: &'a Path,
    file: File,
    hasher: Hasher,
    size: u64,
}

impl<'a> PartialFile<'a> {
    /// Opens or creates the file. Its content may come from an earlier run.
    fn open(path: &'a Path) -> Result<Self, ReleaseError> {
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map_err(ReleaseError::io("open", path))?;
        let mut hasher = Hasher::default();
        let size = io::copy(&mut file, &mut hasher).map_err(ReleaseError::io("read", path))?;
        Ok(Self { path, file, hasher, size })
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), ReleaseError> {
        self.file
            .write_all(bytes)
            .and_then(|()| self.hasher.write_all(bytes))
            .map_err(ReleaseError::io("write", self.path))?;
        self.size += bytes.len() as u64;
        Ok(())
    }

    fn clear(&mut self) -> Result<(), ReleaseError> {
        self.file
            .set_len(0)
            .and_then(|()| self.file.seek(SeekFrom::Start(0)))
            .map_err(ReleaseError::io("write", self.path))?;
        self.hasher = Hasher::default();
        self.size = 0;
        Ok(())
    }

    fn digest(&self) -> String {
        self.hasher.clone().hex()
    }
}

impl Download<'_> {
    /// Fetches the missing bytes, checks the digest and syncs the file to the disk.
    pub(crate) fn run(&self) -> Result<(), ReleaseError> {
        let mut part = PartialFile::open(self.part)?;
        let mut retries = Retries::new(self.network);
        // If the bytes of two responses do not fit together, the whole file is fetched again, once.
        let mut resumed = part.size > 0;
        let mut restarted = false;
        let mut largest = part.size;
        while part.digest() != self.sha256 {
            match self.attempt(&mut part) {
                Ok(()) if part.digest() == self.sha256 => {}
                Ok(()) if resumed && !restarted => {
                    part.clear()?;
                    (resumed, restarted) = (false, true);
                }
                Ok(()) => return Err(self.reject(&part)),
                Err(failure) => {
                    if part.size >= largest.saturating_add(RETRY_RESET) {
                        retries.reset();
                    }
                    largest = largest.max(part.size);
                    retries.wait_after(failure, self.job)?;
                    resumed = part.size > 0;
                }
            }
        }
        part.file.sync_all().map_err(ReleaseError::io("write", self.part))
    }

    /// Requests the missing bytes once and reads the response to its end.
    fn attempt(&self, part: &mut PartialFile<'_>) -> Result<(), Failure> {
        let mut response = http::get(self.network, self.url, part.size)?;
        match (response.status, response.start) {
            (206, Some(start)) if start == part.size => {}
            // The server does not support ranges and sends the whole file.
            (200, _) => part.clear()?,
            // The server sends another range or has no such range, so the partial file is not the start of this file.
            _ => {
                part.clear()?;
                response = http::get(self.network, self.url, 0)?;
            }
        }
        let total = response.length.map(|length| part.size.saturating_add(length));
        let too_large = || Fault::TooLarge(DOWNLOAD_LIMIT).of(http::redacted(self.url));
        if total.is_some_and(|total| total > DOWNLOAD_LIMIT) {
            return Err(too_large().into());
        }

        let message = format!("downloading `{}`", self.job.file_name());
        let mut reported: Option<Instant> = None;
        let mut buffer = vec![0; 128 * 1024];
        loop {
            if reported.is_none_or(|reported| reported.elapsed() >= PROGRESS_INTERVAL) {
                self.job.report(&message, part.size, total);
                reported = Some(Instant::now());
            }
            match response.read(&mut buffer)? {
                0 => break,
                n => part.append(&buffer[..n])?,
            }
            if part.size > DOWNLOAD_LIMIT {
                part.clear()?;
                return Err(too_large().into());
            }
        }
        self.job.report(&message, part.size, total);
        Ok(())
    }

    /// Deletes a file with a wrong digest.
    fn reject(&self, part: &PartialFile<'_>) -> ReleaseError {
        let fault = check::wrong_digest(self.part, self.job, part.digest(), self.sha256, self.origin);
        let _ = fs::remove_file(self.part);
        fault.of(http::redacted(self.url))
    }
}
