//! The passphrase of the CA key.

use common::error::Error;
use futures::future::BoxFuture;
use std::fmt;
use std::path::PathBuf;
use zeroize::Zeroizing;

/// The passphrase of the CA key. It is wiped from memory when dropped, and `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Passphrase(Zeroizing<String>);

impl Passphrase {
    /// Returns `None` for an empty passphrase, which protects nothing.
    #[must_use]
    pub fn new(text: Zeroizing<String>) -> Option<Self> {
        (!text.is_empty()).then_some(Self(text))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passphrase(redacted)")
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassphraseRequest {
    /// The file of the CA key.
    pub key: PathBuf,
    /// Whether the key does not exist yet, so that the user chooses its passphrase.
    pub new: bool,
}

/// Provides the CA key's passphrase when a certificate has to be issued.
pub trait PassphraseProvider: fmt::Debug + Send + Sync {
    /// Returns the passphrase. With `retry`, the one before was wrong.
    fn passphrase<'a>(
        &'a self,
        request: &'a PassphraseRequest,
        retry: bool,
    ) -> BoxFuture<'a, Result<Passphrase, Error>>;

    /// How many passphrases to try: a user can mistype one, a command always prints the same.
    fn max_attempts(&self) -> usize;
}
