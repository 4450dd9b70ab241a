//! Revoked certificates.

use super::authority::Authority;
use super::client::{ClientCertificate, ClientRequest, client_names, issue_client};
use super::client_name::ClientName;
use super::connected::Connected;
use super::details::hexadecimal;
use super::error::PkiError;
use super::folder::{self, Folder};
use super::issue::revocation_list;
use super::passphrase::{Passphrase, PassphraseRequest};
use super::replaced::{note_replaced, serial_in, serials_of};
use super::rotation::Rotation;
use super::settings::Settings;
use super::validity::in_seconds;
use std::collections::BTreeSet;
use time::OffsetDateTime;
use x509_parser::prelude::FromDer as _;
use x509_parser::revocation_list::CertificateRevocationList;

const LIST: &str = "crl.der";

/// A certificate revocation list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Revocations {
    /// The signed list. etcd 3.6 and later read no PEM.
    pub der: Vec<u8>,
    /// Its serial numbers, in hexadecimal.
    pub serials: BTreeSet<String>,
}

/// The serial numbers in a list. `None` if it is damaged.
#[must_use]
pub fn revoked_serials(der: &[u8]) -> Option<BTreeSet<String>> {
    let (_, list) = CertificateRevocationList::from_der(der).ok()?;
    Some(list.iter_revoked_certificates().map(|revoked| hexadecimal(revoked.raw_serial())).collect())
}

impl Revocations {
    /// `None` if the list is damaged.
    #[must_use]
    pub fn parse(der: Vec<u8>) -> Option<Self> {
        Some(Self { serials: revoked_serials(&der)?, der })
    }

    /// Whether the first certificate in a text is revoked.
    #[must_use]
    pub fn has(&self, certificate: &str) -> bool {
        !self.serials.is_empty() && serial_in(certificate).is_some_and(|serial| self.serials.contains(&serial))
    }

    /// A list with these serial numbers, signed by the CA of `issuer`.
    pub(super) fn signed(
        serials: BTreeSet<String>,
        issuer: &Settings,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let authority = issuer.authority(passphrase, now)?;
        if authority.key.is_none() {
            return Err(PkiError::NoPassphrase(PassphraseRequest { key: issuer.ca_files().key, new: false }));
        }
        Self::signed_by(&authority, serials, now)
    }

    pub(super) fn signed_by(
        authority: &Authority,
        serials: BTreeSet<String>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let der = revocation_list(authority, &serials, now)
            .map_err(|reason| PkiError::Failed { action: "sign the revocation list".to_owned(), reason })?;
        Ok(Self { der, serials })
    }

    /// Signs a list with these revocations and further ones. Nothing is written.
    ///
    /// # Errors
    /// If the CA key is not available.
    pub fn extended(
        &self,
        serials: &BTreeSet<String>,
        settings: &Settings,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let now = in_seconds(now);
        Self::signed_by(&settings.issuing()?.signer(passphrase, now)?, &self.serials | serials, now)
    }

    pub(super) fn write(&self, folder: &Folder) -> Result<(), PkiError> {
        folder::write(&folder.file(LIST), &self.der, 0o644, true)?;
        folder.write(&[], &[])
    }

    /// The list of the PKI folder, which is empty if nothing was revoked.
    pub(super) fn read(folder: &Folder) -> Result<Self, PkiError> {
        let Some(der) = folder.read_bytes(LIST)? else { return Ok(Self::default()) };
        Self::parse(der).ok_or_else(|| PkiError::DamagedList(folder.file(LIST)))
    }
}

/// Adds serial numbers to the list in `folder`, and signs it with the CA of `issuer`.
pub(super) fn add(
    folder: &Folder,
    issuer: &Settings,
    serials: &BTreeSet<String>,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let known = Revocations::read(folder)?.serials;
    if serials.is_subset(&known) {
        return Ok(());
    }
    issuer.fetch_ca_key()?;
    Revocations::signed(&known | serials, issuer, passphrase, now)?.write(folder)
}

/// Checks that this machine can sign. That runs the command for the CA key, if the inventory has one.
///
/// # Errors
/// If the CA key is not available, or its passphrase is missing or wrong.
pub fn require_signing_key(
    settings: &Settings,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let issuer = settings.issuing()?;
    if issuer.is_without_ca_key() {
        return Err(PkiError::NoCaKey(settings.dir.clone()));
    }
    issuer.signer(passphrase, in_seconds(now)).map(drop)
}

/// Writes `list` into the folder, and deletes the folder's certificates and keys of these `members` that it revokes.
///
/// # Errors
/// If the folder cannot be read or written.
pub fn store_revocations_of_members(
    settings: &Settings,
    list: &Revocations,
    members: &[String],
) -> Result<(), PkiError> {
    let folder = Folder::open(&settings.dir)?;
    folder.create_if_missing()?;
    list.write(&folder)?;
    for stem in members.iter().flat_map(|member| [format!("{member}-server"), format!("{member}-peer")]) {
        if folder.read(&format!("{stem}.pem"))?.is_some_and(|certificate| list.has(&certificate)) {
            folder.remove_pair(&stem)?;
        }
    }
    Ok(())
}

/// Whether the folder's list has this client's certificate.
#[must_use]
pub fn is_revoked(settings: &Settings, client: &ClientCertificate) -> bool {
    Revocations::read(&Folder::new(&settings.dir)).is_ok_and(|list| list.has(&client.pair.certificate))
}

/// Checks that the folder has or had a certificate with this name.
///
/// # Errors
/// If it does not.
pub fn require_known(settings: &Settings, name: &ClientName) -> Result<(), PkiError> {
    let (known, name) = (client_names(settings)?, name.to_string());
    if known.contains(&name) || !serials_of(&Folder::open(&settings.dir)?, &name)?.is_empty() {
        return Ok(());
    }
    Err(PkiError::NothingToRevoke { name, known })
}

/// Revokes all certificates that were issued under a name, and deletes their files. With `reissue`, the name gets a new one.
///
/// # Errors
/// If the name is unknown, the CA key is not available, or a file cannot be written.
pub fn revoke(
    settings: &Settings,
    name: &ClientName,
    reissue: bool,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let (now, folder, stem) = (in_seconds(now), Folder::open(&settings.dir)?, name.to_string());
    let issuer = settings.issuing()?;
    if issuer.is_without_ca_key() {
        return Err(PkiError::NoCaKey(settings.dir.clone()));
    }
    require_known(settings, name)?;
    issuer.fetch_ca_key()?;
    let mut places = vec![Rotation::old_files(&folder).holding(name)];
    if reissue {
        let request = ClientRequest { name: name.clone(), common_name: None, lifetime: None, replace: true };
        issue_client(settings, &request, passphrase, now)?;
    } else {
        places.push(folder.holding(name));
    }
    for place in &places {
        note_replaced(&folder, place, &stem)?;
    }
    let serials = serials_of(&folder, &stem)?;
    add(&folder, &issuer, &serials, passphrase, now)?;
    if !reissue {
        Connected::forget(settings, name)?;
        // The password that `connect` has given it must not be handed out again.
        folder.clients().remove(&format!("{stem}.yaml"))?;
    }
    places.iter().try_for_each(|place| place.remove_pair(&stem))
}
