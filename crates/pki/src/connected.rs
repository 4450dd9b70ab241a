//! The endpoints that `connect` or `certs issue` has given to each client: one file `connected/NAME.KIND` with one URL per line.

use super::client_name::ClientName;
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::settings::Settings;
use std::path::PathBuf;

pub(super) const FOLDER: &str = "connected";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connected {
    pub name: ClientName,
    /// The subcommand of `connect`, or [`Connected::CERTIFICATE`].
    pub kind: String,
    pub endpoints: Vec<String>,
}

impl Connected {
    /// The kind of a client that `certs issue` has set up. Any later `connect` for that name takes its place.
    pub const CERTIFICATE: &str = "certificate";

    /// Whether both describe one client, whatever its endpoints.
    #[must_use]
    pub fn is_same_client(&self, other: &Self) -> bool {
        self.name == other.name && self.kind == other.kind
    }

    pub(super) fn file_name(&self) -> String {
        format!("{}.{}", self.name, self.kind)
    }

    #[must_use]
    pub fn file(&self, settings: &Settings) -> PathBuf {
        Folder::new(&settings.dir).sub(FOLDER).file(&self.file_name())
    }

    /// Replaces the client's earlier record.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn write(&self, settings: &Settings) -> Result<(), PkiError> {
        let folder = Folder::open(&settings.dir)?;
        folder.write(&[], &[])?;
        let lines = self.endpoints.iter().map(|endpoint| format!("{endpoint}\n")).collect();
        folder.sub(FOLDER).write(&[], &[NewFile::public(self.file_name(), lines)])
    }

    /// All records, by name.
    ///
    /// # Errors
    /// If the folder cannot be read.
    pub fn all(settings: &Settings) -> Result<Vec<Self>, PkiError> {
        let (folder, mut all) = (Folder::new(&settings.dir).sub(FOLDER), Vec::new());
        for file in folder.files()? {
            let Some((Ok(name), kind)) = file.rsplit_once('.').map(|(name, kind)| (name.parse(), kind)) else {
                continue;
            };
            let endpoints = folder.read(&file)?.unwrap_or_default().split_whitespace().map(str::to_owned).collect();
            all.push(Self { name, kind: kind.to_owned(), endpoints });
        }
        Ok(all)
    }

    /// Deletes the records of a client.
    pub(super) fn forget(settings: &Settings, name: &ClientName) -> Result<(), PkiError> {
        let folder = Folder::new(&settings.dir).sub(FOLDER);
        Self::all(settings)?.iter().filter(|one| one.name == *name).try_for_each(|one| folder.remove(&one.file_name()))
    }
}
