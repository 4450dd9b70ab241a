//! The versions of stored formats, and the refusal of newer ones.

use super::{ExitStatus, Explain};
use std::fmt;

/// A kind of file that etcd-ha stores. Its version rises only if an older program would misread it; new fields do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredFormat {
    /// For example `a backup manifest`.
    pub name: &'static str,
    /// The version that this program writes, and the newest one that it reads.
    pub version: u64,
}

impl StoredFormat {
    /// Checks the version that was `found` in a file. A file without one has version 1.
    ///
    /// # Errors
    /// It is newer than this program.
    pub fn check(self, file: impl fmt::Display, found: Option<u64>) -> Result<(), NewerFormat> {
        match found {
            Some(found) if found > self.version => Err(NewerFormat { format: self, file: file.to_string(), found }),
            _ => Ok(()),
        }
    }
}

/// A newer etcd-ha has written a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewerFormat {
    pub format: StoredFormat,
    pub file: String,
    pub found: u64,
}

impl fmt::Display for NewerFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { format: StoredFormat { name, version }, file, found } = self;
        // The advice is a part of the message, since lists and warnings show no hints.
        write!(f, "`{file}` is {name} of format {found}, and this program reads format {version}; use a newer etcd-ha")
    }
}

impl std::error::Error for NewerFormat {}

impl Explain for NewerFormat {
    fn exit(&self) -> ExitStatus {
        ExitStatus::Refused
    }
}
