//! Tells whether a run has changed the PKI folder.

use super::settings::Settings;
use sha2::{Digest as _, Sha256};
use std::path::Path;

/// The depth of the deepest file, `rotation/old/clients/NAME.pem`. The limit also ends a loop of links.
const DEPTH: usize = 4;

/// The digest of the names and contents of the folder's files that are not hidden.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fingerprint(Vec<u8>);

impl Fingerprint {
    #[must_use]
    pub fn of(settings: &Settings) -> Self {
        let mut digest = Sha256::new();
        add(&mut digest, &settings.dir, DEPTH);
        Self(digest.finalize().to_vec())
    }
}

fn add(digest: &mut Sha256, folder: &Path, depth: usize) {
    let names = super::folder::Folder::new(folder).files().unwrap_or_default();
    for path in names.iter().map(|name| folder.join(name)) {
        if path.is_file() {
            digest.update(path.as_os_str().as_encoded_bytes());
            digest.update(super::folder::read(&path).unwrap_or_default().as_bytes());
        } else if depth > 1 {
            add(digest, &path, depth - 1);
        }
    }
}
