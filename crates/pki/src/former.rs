//! The CA files that the members have had, by their SHA-256. A backup names its cluster's CA in this way.

use super::error::PkiError;
use super::folder::Folder;
use super::settings::Settings;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;

/// One digest per line.
const FILE: &str = "former-cas";

pub(super) fn digest(bundle: &str) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(bundle))
}

/// The digests of the CA files from before and during each renewal and rotation.
///
/// # Errors
/// If the folder cannot be read.
pub fn former_cas(settings: &Settings) -> Result<BTreeSet<String>, PkiError> {
    Folder::new(&settings.dir).lines(FILE)
}

pub(super) fn remember(folder: &Folder, digests: impl IntoIterator<Item = String>) -> Result<(), PkiError> {
    folder.add_lines(FILE, digests)
}
