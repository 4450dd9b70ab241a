//! The digest by which files are compared.

use sha2::{Digest as _, Sha256};

/// The SHA-256 of a file's content, in lower-case hex.
#[must_use]
pub fn sha256(content: impl AsRef<[u8]>) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(content))
}
