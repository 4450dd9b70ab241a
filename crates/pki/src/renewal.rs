//! Extends the CA with its own key, so that all its certificates stay valid.

use super::authority::parse;
use super::error::{CaProblem, PkiError};
use super::folder::{self, Folder, NewFile};
use super::issue::extended;
use super::key::{Pair, SecretPem};
use super::passphrase::{Passphrase, PassphraseRequest};
use super::rotating::Trusted;
use super::settings::{CA_CERTIFICATE, CA_KEY, Settings};
use super::trust::has_key_of;
use super::validity::{end_of, in_seconds, period};
use super::{authority, former, pem};
use time::OffsetDateTime;

/// Makes the CA valid for `ca_lifetime` from now on, also after it has expired. It never gets shorter.
///
/// A CA that the inventory names has to be renewed by its owner, unless it is a root with its key from a command.
/// This only accepts it in place of the members' copy.
///
/// # Errors
/// If there is no CA key, the passphrase is missing or wrong, the members trust another CA, or the CA is not ours to extend.
pub fn renew_ca(
    settings: &Settings,
    members: &Trusted,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let (now, folder, files) = (in_seconds(now), Folder::open(&settings.dir)?, settings.ca_files());
    if files.external && !may_prolong_named_ca(settings, members) {
        let authority = settings.authority(None, now);
        let is_renewed =
            |ca: &authority::Authority| members.files.iter().any(|had| *had != former::digest(&ca.trusted));
        return match authority {
            Ok(ca) if !has_key_of(&members.clients, &ca.certificate) => Err(PkiError::NotTrusted(files.certificate)),
            Ok(ca) if is_renewed(&ca) => former::remember(&folder, members.files.clone()),
            Err(error) if !error.is_expired_ca() => Err(error),
            _ => Err(PkiError::IssuedElsewhere(files.certificate)),
        };
    }
    let Some(Pair { certificate: text, key }) = read_ca_texts(settings, &folder)? else {
        // This names the file that is lost.
        settings.authority(None, now)?;
        return Err(PkiError::NoCaKey(settings.dir.clone()));
    };
    let no_passphrase = || PkiError::NoPassphrase(PassphraseRequest { key: files.key.clone(), new: false });
    let key = files.read_key(key.expose(), passphrase)?.ok_or_else(no_passphrase)?;
    let mut bundle = pem::certificates(&text).unwrap_or_default();
    let own = bundle.iter_mut().find(|der| parse(der).is_ok_and(|ca| authority::belongs_to(&key, &ca)));
    let own = own.ok_or_else(|| files.unusable(CaProblem::Mismatch))?;
    let failed = |reason| PkiError::Failed { action: "renew the CA".to_owned(), reason };
    let ca = parse(own).map_err(failed)?;
    if !has_key_of(&members.clients, own) {
        return Err(PkiError::NotTrusted(files.certificate));
    }
    if !authority::names_itself(&ca) {
        return Err(PkiError::IssuedElsewhere(files.certificate));
    }
    let (start, end) = period(&ca);
    *own = extended(own, &key, start, end.max(end_of(now, settings.ca_lifetime))).map_err(failed)?;
    let renewed: String = bundle.iter().map(|der| pem::encode_certificate(der)).collect();
    files.checked(authority::Authority::new(&renewed, key, now))?;
    former::remember(&folder, members.files.clone())?;
    if files.external {
        return folder::write(&files.certificate, renewed.as_bytes(), 0o644, true);
    }
    folder.write(&[], &[NewFile::public(CA_CERTIFICATE, renewed)])
}

/// Whether etcd-ha may give the CA in `pki.ca_cert` a later expiry date. It may if the key comes from a command, and the file is
/// still the one that the members have. A different file means that the user has renewed the CA by other means.
fn may_prolong_named_ca(settings: &Settings, members: &Trusted) -> bool {
    if settings.key_command.is_none() {
        return false;
    }
    let local_file = folder::read(&settings.ca_files().certificate).unwrap_or_default();
    let local_digest = former::digest(&super::only_certificates(&local_file));
    let digests_on_members = &members.files;
    digests_on_members.iter().all(|digest| *digest == local_digest)
}

/// Reads the CA's certificate and key without checking them, since the CA may have expired. `None` if one is missing.
fn read_ca_texts(settings: &Settings, folder: &Folder) -> Result<Option<Pair>, PkiError> {
    if let Some(command) = &settings.key_command {
        settings.fetch_ca_key()?;
        let path = settings.ca_files().certificate;
        let certificate = folder::read(&path).map_err(|source| PkiError::Read { path, source })?.to_string();
        return Ok(command.fetched_key().map(|key| Pair { certificate, key: key.clone() }));
    }
    let Some(certificate) = folder.read(CA_CERTIFICATE)? else { return Ok(None) };
    let Some(key) = folder.read(CA_KEY)? else { return Ok(None) };
    Ok(Some(Pair { certificate: certificate.to_string(), key: SecretPem::new(key) }))
}
