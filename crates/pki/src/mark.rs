//! Empty, hidden files by which a run tells later runs with the same PKI folder that something is unfinished.

use super::error::PkiError;
use super::folder::{self, Folder};
use super::settings::Settings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// The members' certificates in the folder are for a cluster that has not served yet, or that was destroyed with its data.
    Founding,
    /// No host has recorded a client certificate that the folder has issued.
    Unrecorded,
}

impl Mark {
    const fn file_name(self) -> &'static str {
        match self {
            Self::Founding => ".founding",
            Self::Unrecorded => ".unrecorded",
        }
    }

    #[must_use]
    pub fn is_set(self, settings: &Settings) -> bool {
        settings.dir.join(self.file_name()).exists()
    }

    /// Sets the mark. Does nothing if there is no PKI folder.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn set(self, settings: &Settings) -> Result<(), PkiError> {
        if !settings.dir.exists() {
            return Ok(());
        }
        self.write_into(&Folder::open(&settings.dir)?)
    }

    /// Removes the mark, if it is set.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn clear(self, settings: &Settings) -> Result<(), PkiError> {
        if !self.is_set(settings) {
            return Ok(());
        }
        Folder::open(&settings.dir)?.remove(self.file_name())
    }

    pub(super) fn write_into(self, folder: &Folder) -> Result<(), PkiError> {
        folder::write(&folder.file(self.file_name()), b"", 0o644, true)
    }
}
