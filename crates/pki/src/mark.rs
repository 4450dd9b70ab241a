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

    /// Sets or removes the mark. Does nothing if there is no PKI folder.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn update(self, settings: &Settings, is_wanted: bool) -> Result<(), PkiError> {
        if !settings.dir.exists() || self.is_set(settings) == is_wanted {
            return Ok(());
        }
        let folder = Folder::open(&settings.dir)?;
        if is_wanted { self.write_into(&folder) } else { folder.remove(self.file_name()) }
    }

    pub(super) fn write_into(self, folder: &Folder) -> Result<(), PkiError> {
        folder::write(&folder.file(self.file_name()), b"", 0o644, true)
    }
}
