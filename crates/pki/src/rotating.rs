//! The steps of a CA rotation in the PKI folder. Each can be interrupted and repeated.

use super::authority::{Authority, parse};
use super::client::{ClientRequest, client_names, issue_with};
use super::client_name::ClientName;
use super::connected::Connected;
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::issue::ca_certificate;
use super::key::generate_one;
use super::key_file::encode;
use super::next_ca::require_stored_ca;
use super::passphrase::{Passphrase, PassphraseRequest};
use super::record::Record;
use super::replaced::note_replaced;
use super::revocation::Revocations;
use super::rotation::{FOLDER, ID, NEW_TRUST, OLD_PEER_TRUST, OLD_TRUST, Rotation, STAGE, Stage};
use super::settings::{CA_CERTIFICATE, CA_KEY, Settings};
use super::trust::{ends_with_a_ca, has_key_of, is_issued_by, shared_cas, union};
use super::validity::{format_time, in_seconds, period};
use super::{former, pem, revocation};
use std::collections::BTreeSet;
use std::path::Path;
use time::OffsetDateTime;

/// What the members trust, as their hosts show it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trusted {
    /// The CA certificates that all members have, as PEM.
    pub clients: String,
    /// The same for peers. Empty if they have no CA of their own.
    pub peers: String,
    /// The SHA-256 of each member's CA file.
    pub files: BTreeSet<String>,
    /// The serial numbers that any member refuses.
    pub revoked: BTreeSet<String>,
    pub record: Record,
}

/// Begins a rotation to the CA that the inventory names, or else to a new one. The folder need not exist.
///
/// The new key is encrypted if the old one is, or if the inventory says so.
///
/// # Errors
/// If the folder has the CA of another cluster, the members trust the named CA already, or a passphrase is missing.
pub fn begin_rotation(
    settings: &Settings,
    cluster: &str,
    members: &Trusted,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let (now, folder) = (in_seconds(now), Folder::open(&settings.dir)?);
    let mut old_file = folder.read(CA_CERTIFICATE)?.map(|text| text.to_string());
    if settings.key_command.is_some() {
        require_stored_ca(settings, cluster, &members.clients, passphrase, now)?;
        // The folder's file is only a leftover, and may be from before a colleague's rotation.
        old_file.take_if(|text| shared_cas(&[text, &members.clients]).is_empty());
    }
    let old_cas = pem::certificates(old_file.as_deref().unwrap_or_default()).unwrap_or_default();
    if !old_cas.is_empty() && !old_cas.iter().any(|der| has_key_of(&members.clients, der)) {
        return Err(PkiError::NotTrusted(folder.file(CA_CERTIFICATE)));
    }
    let (new, new_files) = new_ca(settings, cluster, &folder, passphrase, now)?;
    if has_key_of(&members.clients, &new.certificate) {
        return Err(PkiError::AlreadyTrusted(settings.ca_files().certificate));
    }
    folder.write(&[], &[])?;
    // Without a stage, the files of an interrupted attempt do not count.
    folder.remove_folder(FOLDER)?;
    if !new_files.is_empty() {
        Rotation::new_ca(&folder).write(&new_files, &[])?;
    }
    Rotation::old_files(&folder).write(&[], old_file.map(|text| NewFile::public(CA_CERTIFICATE, text)).as_slice())?;
    let (old, old_of_peers) = (members.clients.clone(), members.peers.clone());
    let rotation = Rotation { stage: Stage::Trust, id: String::new(), old, old_of_peers, new: new.trusted };
    let bundles = [&rotation.old, &rotation.trusted(), &rotation.new].map(|bundle| former::digest(bundle));
    former::remember(&folder, bundles.into_iter().chain(members.files.clone()))?;
    revocation::add(&folder, &rotation.new_issuer(settings)?, &members.revoked, passphrase, now)?;
    let id = format!("{}\n", OffsetDateTime::now_utc().unix_timestamp_nanos());
    let texts =
        [(ID, id), (OLD_TRUST, rotation.old), (OLD_PEER_TRUST, rotation.old_of_peers), (NEW_TRUST, rotation.new)];
    folder.sub(FOLDER).write(&[], &texts.map(|(name, text)| NewFile::public(name, text)))?;
    write_stage(&folder, Stage::Trust)
}

/// The new CA, with its files if it is created here.
fn new_ca(
    settings: &Settings,
    cluster: &str,
    folder: &Folder,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(Authority, Vec<NewFile>), PkiError> {
    if let Some((certificate, key)) = &settings.external_ca {
        let is_ours = |named: &Path, name: &str| {
            named.canonicalize().is_ok_and(|named| folder.file(name).canonicalize().is_ok_and(|ours| ours == named))
        };
        if is_ours(certificate, CA_CERTIFICATE) || is_ours(key, CA_KEY) {
            let subject = format!("`pki.ca_cert` `{}`", certificate.display());
            let problem =
                "a rotation needs the names `ca.pem` and `ca-key.pem` in the PKI folder for itself".to_owned();
            return Err(PkiError::Invalid { subject, problem });
        }
        return Ok((settings.authority(None, now)?, Vec::new()));
    }
    let was_encrypted = folder.read(CA_KEY)?.is_some_and(|text| text.contains(pem::ENCRYPTED_KEY));
    let encrypts = was_encrypted || settings.encrypt_ca_key;
    if encrypts && passphrase.is_none() {
        return Err(PkiError::NoPassphrase(PassphraseRequest {
            key: Rotation::new_ca(folder).file(CA_KEY),
            new: true,
        }));
    }
    create_successor(settings, cluster, if encrypts { passphrase } else { None }, now)
}

/// Creates a CA in memory, and returns it with its files. A passphrase encrypts its key.
pub(super) fn create_successor(
    settings: &Settings,
    cluster: &str,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(Authority, Vec<NewFile>), PkiError> {
    let key = generate_one(settings.key)?;
    let key_file = NewFile::private(CA_KEY, encode(&key, passphrase)?);
    // The date tells the two CAs apart.
    let certificate = ca_certificate(settings, cluster, &format!(" {}", format_time(now)), &key, now)?;
    let authority = settings.ca_files().checked(Authority::new(&certificate, key, now))?;
    Ok((authority, vec![key_file, NewFile::public(CA_CERTIFICATE, certificate)]))
}

fn write_stage(folder: &Folder, stage: Stage) -> Result<(), PkiError> {
    folder.sub(FOLDER).write(&[], &[NewFile::public(STAGE, format!("{}\n", stage.name()))])
}

/// Moves the rotation to a stage, with the clients' files that belong to it.
///
/// # Errors
/// If the new CA's key is not available, or a file cannot be written.
pub fn enter_stage(
    settings: &Settings,
    stage: Stage,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let folder = Folder::open(&settings.dir)?;
    let Some(rotation) = Rotation::read(settings)? else { return Ok(()) };
    match stage {
        Stage::Clients => write_new_client_files(settings, &folder, &rotation, passphrase, in_seconds(now))?,
        Stage::Switch => _ = rotation.new_issuer(settings)?,
        Stage::Trust | Stage::Drop | Stage::Abort => {}
    }
    write_stage(&folder, stage)?;
    if stage == Stage::Abort { put_back_client_files(settings, &folder, &rotation) } else { Ok(()) }
}

fn clients(settings: &Settings) -> Result<Vec<ClientName>, PkiError> {
    Ok(client_names(settings)?.iter().filter_map(|name| name.parse().ok()).collect())
}

/// Gives each client a certificate of the new CA with the same common name, and keeps the old one for an abort.
fn write_new_client_files(
    settings: &Settings,
    folder: &Folder,
    rotation: &Rotation,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(), PkiError> {
    let (issuer, old) = (rotation.new_issuer(settings)?, Rotation::old_files(folder));
    let authority = issuer.signer(passphrase, now)?;
    // The old file may have a root above the CA, which clients with OpenSSL need.
    let old_cas = union(&old.read(CA_CERTIFICATE)?.unwrap_or_default(), &rotation.old);
    folder.write(&[], &[NewFile::public(CA_CERTIFICATE, union(&authority.pem, &old_cas))])?;
    let revocations = Revocations::read(folder)?;
    for name in clients(settings)? {
        let (place, stem) = (folder.holding(&name), name.to_string());
        // Another copy of the folder has revoked it.
        if !name.is_admin() && place.read(&format!("{stem}.pem"))?.is_some_and(|text| revocations.has(&text)) {
            note_replaced(folder, &place, &stem)?;
            Connected::forget(settings, &name)?;
            place.remove_pair(&stem)?;
            continue;
        }
        let pair = place.read_pair(&stem).ok().flatten();
        if pair.as_ref().is_some_and(|(_, pair)| is_issued_by(&pair.certificate, &rotation.new)) {
            continue;
        }
        // A rotation extends no certificate that was meant to end before its CA.
        let end = place.read(&format!("{stem}.pem"))?.and_then(|text| pem::first_certificate(&text));
        let end = end.and_then(|der| Some(period(&parse(&der).ok()?).1));
        let end = end.filter(|end| !name.is_admin() && !ends_with_a_ca(*end, &old_cas));
        if end.is_some_and(|end| end <= now) {
            continue;
        }
        if let Some((_, pair)) = pair {
            old.holding(&name).write(&[], &NewFile::pair(&stem, &pair))?;
        }
        let lifetime = end.map(|end| (end - now).unsigned_abs());
        issue_with(&issuer, &authority, &ClientRequest { name, common_name: None, lifetime, replace: true }, now)?;
    }
    Ok(())
}

/// Returns to the clients' files from before. A client that has only had a certificate of the new CA has none afterwards.
fn put_back_client_files(settings: &Settings, folder: &Folder, rotation: &Rotation) -> Result<(), PkiError> {
    let old = Rotation::old_files(folder);
    for name in clients(settings)? {
        let (place, stem) = (folder.holding(&name), name.to_string());
        let current = place.read_pair(&stem).ok().flatten();
        let is_new = current.as_ref().map(|(_, pair)| is_issued_by(&pair.certificate, &rotation.new));
        match (is_new, old.holding(&name).read_pair(&stem)?) {
            (Some(true) | None, Some((_, pair))) => place.write(&[], &NewFile::pair(&stem, &pair))?,
            (Some(true), None) => place.remove_pair(&stem)?,
            _ => {}
        }
    }
    match old.read(CA_CERTIFICATE)? {
        Some(text) => folder.write(&[], &[NewFile::public(CA_CERTIFICATE, text.to_string())]),
        None => folder.remove(CA_CERTIFICATE),
    }
}

/// Keeps the old CA's key in `retired`, since it may have other uses.
fn retire_old_key(folder: &Folder, rotation: &Rotation) -> Result<(), PkiError> {
    let new = Rotation::new_ca(folder).read(CA_KEY)?;
    let Some(key) = folder.read(CA_KEY)?.filter(|key| Some(key) != new.as_ref()) else { return Ok(()) };
    let name: String = former::digest(&rotation.old).chars().take(8).collect();
    let files = [NewFile::like(CA_KEY, key), NewFile::public(CA_CERTIFICATE, rotation.old.clone())];
    folder.sub("retired").sub(&name).write(&[], &files)
}

/// Ends a rotation in its last stage, and deletes the members' certificates of the CA that they have dropped.
///
/// # Errors
/// If a file cannot be written.
pub fn end_rotation(settings: &Settings) -> Result<(), PkiError> {
    let folder = Folder::open(&settings.dir)?;
    let Some(rotation) = Rotation::read(settings)? else { return Ok(()) };
    if rotation.stage == Stage::Drop {
        retire_old_key(&folder, &rotation)?;
        for name in [CA_KEY, CA_CERTIFICATE] {
            match Rotation::new_ca(&folder).read(name)? {
                Some(text) => folder.write(&[], &[NewFile::like(name, text)])?,
                None => folder.remove(name)?,
            }
        }
    }
    let dropped = if rotation.stage == Stage::Drop { &rotation.old } else { &rotation.new };
    for stem in folder.certificate_stems()?.iter().filter(|stem| *stem != "ca") {
        if is_issued_by(&folder.read(&format!("{stem}.pem"))?.unwrap_or_default(), dropped) {
            folder.remove_pair(stem)?;
        }
    }
    folder.sub(FOLDER).remove(STAGE)?;
    folder.remove_folder(FOLDER)
}
