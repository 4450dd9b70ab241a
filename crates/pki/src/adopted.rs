//! Certificates that others have issued.

use super::authority::{Authority, parse};
use super::details::Details;
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::issue::{CLOCK_SKEW, extended};
use super::key::SecretPem;
use super::passphrase::Passphrase;
use super::settings::{CA_CERTIFICATE, CA_KEY, Settings};
use super::validity::{end_of, in_seconds};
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

/// The CAs that can sign certificates of an existing cluster once more.
pub struct Signers {
    authorities: Vec<Authority>,
    settings: Settings,
    now: OffsetDateTime,
}

impl Signers {
    /// The CA of the PKI folder if it has a key, and the valid ones of `found`. Each of those is the text of a CA file and of a key.
    ///
    /// # Errors
    /// The folder's CA cannot be used, or its passphrase is missing.
    pub fn new(
        settings: &Settings,
        found: &[(String, Zeroizing<String>)],
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let read =
            |(ca, key): &(String, Zeroizing<String>)| Authority::new(ca, key_file::read_plain(key).ok()?, now).ok()?;
        let mut authorities: Vec<Authority> = found.iter().filter_map(read).collect();
        if !settings.is_without_ca_key() {
            authorities.push(settings.signer(passphrase, now)?);
        }
        Ok(Self { authorities, settings: settings.clone(), now: in_seconds(now) })
    }

    /// The first certificate in `text` with a new validity, and with its key, names and usages. `None` if none of the CAs issued it.
    #[must_use]
    pub fn renewed(&self, text: &str) -> Option<String> {
        let der = pem::first_certificate(text)?;
        let leaf = parse(&der).ok().filter(|leaf| !leaf.is_ca())?;
        let authority = self.authorities.iter().find(|authority| authority.issued(&leaf))?;
        let end = end_of(self.now, self.settings.leaf_lifetime).max(leaf.validity().not_after.to_datetime());
        let start = (self.now - CLOCK_SKEW).max(authority.not_before);
        let renewed = extended(&der, authority.key.as_deref()?, start, end.min(authority.not_after)).ok()?;
        Some(pem::encode_certificate(&renewed))
    }

    /// Renews the client certificate that a folder without the CA key has got from a host.
    ///
    /// # Errors
    /// The folder cannot be read or written.
    pub fn renew_admin(&self) -> Result<(), PkiError> {
        let folder = Folder::open(&self.settings.dir)?;
        match folder
            .read("admin.pem")?
            .filter(|_| self.settings.is_without_ca_key())
            .and_then(|text| self.renewed(&text))
        {
            Some(renewed) => folder.write(&[], &[NewFile::public("admin.pem", renewed)]),
            None => Ok(()),
        }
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
