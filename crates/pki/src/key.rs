//! Private keys.

use super::error::PkiError;
use super::pem;
use super::settings::KeyAlgorithm;
use getrandom::SysRng;
use getrandom::rand_core::UnwrapErr;
use pkcs8::EncodePrivateKey;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use std::fmt;
use std::thread;
use zeroize::Zeroizing;

/// A private key in PEM form. It is wiped from memory when dropped, and `Debug` does not show it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretPem(Zeroizing<String>);

impl SecretPem {
    pub(super) fn new(text: Zeroizing<String>) -> Self {
        Self(text)
    }

    pub(super) fn of(key: &KeyPair) -> Self {
        Self(pem::encode("PRIVATE KEY", key.serialized_der()))
    }

    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretPem(redacted)")
    }
}

/// A certificate with its private key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pair {
    /// The certificate in PEM form.
    pub certificate: String,
    pub key: SecretPem,
}

impl Pair {
    /// A member's certificate whose key only its host has.
    pub(super) fn with_key_on_host(certificate: &str) -> Self {
        Self { certificate: certificate.to_owned(), key: SecretPem::default() }
    }

    /// Whether only the member's host has the key.
    #[must_use]
    pub fn is_key_on_host(&self) -> bool {
        !self.certificate.is_empty() && self.key.expose().is_empty()
    }

    /// Whether this PEM text begins with the same certificate.
    #[must_use]
    pub fn has_certificate(&self, text: &str) -> bool {
        pem::first_certificate(text).is_some_and(|der| pem::first_certificate(&self.certificate) == Some(der))
    }
}

/// A private key whose DER bytes are wiped from memory when dropped. The crypto library's own copy is not.
pub(super) type Key = Zeroizing<KeyPair>;

/// Generates `count` keys. An RSA key takes up to seconds, so all processors share the work.
pub(super) fn generate(algorithm: KeyAlgorithm, count: usize) -> Result<Vec<Key>, PkiError> {
    let threads = thread::available_parallelism().map_or(1, Into::into);
    thread::scope(|scope| {
        let generate = |first: usize| {
            let numbers = (first..count).step_by(threads);
            scope.spawn(move || numbers.map(|_| generate_one(algorithm)).collect::<Result<Vec<_>, _>>())
        };
        let workers: Vec<_> = (0..threads.min(count)).map(generate).collect();
        let mut keys = Vec::with_capacity(count);
        for worker in workers {
            // The random number generator panics if the system has no random numbers.
            keys.extend(worker.join().map_err(|_| not_generated("there are no random numbers"))??);
        }
        Ok(keys)
    })
}

pub(super) fn generate_one(algorithm: KeyAlgorithm) -> Result<Key, PkiError> {
    let bits = match algorithm {
        KeyAlgorithm::EcdsaP256 => {
            return KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(Zeroizing::new).map_err(not_generated);
        }
        KeyAlgorithm::Rsa2048 => 2048,
        KeyAlgorithm::Rsa3072 => 3072,
        KeyAlgorithm::Rsa4096 => 4096,
    };
    // With ring, rcgen does not generate RSA keys.
    let key = rsa::PrivateKey::new(&mut UnwrapErr(SysRng), bits).map_err(not_generated)?;
    let der = key.to_pkcs8_der().map_err(not_generated)?;
    KeyPair::try_from(der.as_bytes()).map(Zeroizing::new).map_err(not_generated)
}

fn not_generated(reason: impl ToString) -> PkiError {
    PkiError::Failed { action: "generate a private key".to_owned(), reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_does_not_show_the_key() {
        let secret = SecretPem::of(&generate_one(KeyAlgorithm::EcdsaP256).unwrap());
        assert_eq!(format!("{secret:?}"), "SecretPem(redacted)");
        assert!(secret.expose().starts_with("-----BEGIN PRIVATE KEY-----\n"));
    }

    #[test]
    fn generates_different_keys() {
        for (algorithm, count) in [0, 1, 2, 3, 7]
            .map(|count| (KeyAlgorithm::EcdsaP256, count))
            .into_iter()
            .chain([(KeyAlgorithm::Rsa2048, 3)])
        {
            let mut keys: Vec<_> = generate(algorithm, count).unwrap().iter().map(|key| key.serialize_der()).collect();
            keys.sort();
            keys.dedup();
            assert_eq!(keys.len(), count);
        }
    }
}
