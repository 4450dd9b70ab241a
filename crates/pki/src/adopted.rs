//! Certificates that others have issued.

use super::authority::{Authority, parse};
use super::details::Details;
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::key::SecretPem;
use super::settings::{CA_CERTIFICATE, CA_KEY};
use super::{key_file, pem};
use std::path::Path;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// What a new PKI folder gets from an existing cluster, as PEM. Each text is empty if there is none.
#[derive(Clone, Default)]
pub struct Adopted {
    pub ca: String,
    pub ca_key: Zeroizing<String>,
    /// A client certificate that the members accept.
    pub certificate: String,
    pub key: Zeroizing<String>,
}

impl Adopted {
    /// Writes the files into a folder.
    ///
    /// # Errors
    /// The folder has another CA, or cannot be written.
    pub fn write(&self, folder: &Path) -> Result<(), PkiError> {
        let public = [(CA_CERTIFICATE, &self.ca), ("admin.pem", &self.certificate)];
        let public = public.into_iter().filter(|(_, text)| !text.is_empty());
        let private =
            [(CA_KEY, &self.ca_key), ("admin-key.pem", &self.key)].into_iter().filter(|(_, text)| !text.is_empty());
        let files = public.map(|(name, text)| NewFile::public(name, only_certificates(text)));
        let files = files.chain(private.map(|(name, text)| NewFile::private(name, SecretPem::new(text.clone()))));
        Folder::open(folder)?.write(&files.collect::<Vec<_>>(), &[])
    }
}

/// The certificates in a text, without the keys and comments that it may have, too.
#[must_use]
pub fn only_certificates(text: &str) -> String {
    pem::certificates(text).unwrap_or_default().iter().map(|der| pem::encode_certificate(der)).collect()
}

/// Whether two files have a certificate in common.
#[must_use]
pub fn overlap(one: &str, other: &str) -> bool {
    let other = pem::certificates(other).unwrap_or_default();
    pem::certificates(one).unwrap_or_default().iter().any(|der| other.contains(der))
}

/// Whether `key` can issue certificates as one of the CAs in `ca`.
#[must_use]
pub fn is_key_of(key: &str, ca: &str, now: OffsetDateTime) -> bool {
    key_file::read_plain(key).is_ok_and(|key| matches!(Authority::new(ca, key, now), Ok(Some(_))))
}

/// The contents of the first certificate in a text.
#[must_use]
pub fn details(text: &str, now: OffsetDateTime) -> Option<Details> {
    Details::new(&parse(&pem::first_certificate(text)?).ok()?, now).ok()
}
