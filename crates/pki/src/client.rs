//! Client certificates of applications, in the subfolder `clients` of the PKI folder.

use super::authority::{Authority, parse};
use super::client_name::{ADMIN, ClientName};
use super::error::PkiError;
use super::folder::{self, Folder, KEY_SUFFIX, NewFile};
use super::issue::leaf_certificate;
use super::key::{Pair, SecretPem, generate_one};
use super::kind::Kind;
use super::leaf::{self, Desired};
use super::passphrase::{Passphrase, PassphraseRequest};
use super::peer_name::PEER_NAME;
use super::pem;
use super::replaced::note_replaced;
use super::rotation::Stage;
use super::settings::{CA_CERTIFICATE, Settings};
use super::trust::not_after;
use super::validity::{end_of, expires_soon, format_time, in_seconds, period, signed};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use time::OffsetDateTime;
use zeroize::Zeroizing;

#[derive(Debug, Clone)]
pub struct ClientRequest {
    pub name: ClientName,
    /// The common name, which etcd takes for the user. The default is that of the replaced certificate, or else `name`.
    /// An empty text means none: etcd's HTTP gateway refuses certificates with a common name once authentication is enabled.
    pub common_name: Option<String>,
    /// The validity period. The default is that of the members' certificates.
    pub lifetime: Option<Duration>,
    pub replace: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedClient {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// Empty if it has none.
    pub common_name: String,
    pub not_after: OffsetDateTime,
    /// Whether it expires earlier than requested, together with its CA.
    pub expires_with_ca: bool,
    /// When the replaced certificate expires, unless it has expired.
    pub replaced: Option<OffsetDateTime>,
}

/// Issues a client certificate by the cluster's CA, and writes it and its key.
///
/// # Errors
/// If there is no CA, its key is encrypted and the passphrase is missing or wrong, a certificate of that name exists, or
/// a file cannot be written.
pub fn issue_client(
    settings: &Settings,
    request: &ClientRequest,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<IssuedClient, PkiError> {
    settings.issuing()?.fetch_ca_key()?;
    let (settings, authority) = issuer(settings, passphrase, now)?;
    issue_with(&settings, &authority, request, in_seconds(now))
}

/// Makes the checks of [`issue_client`], and writes nothing.
///
/// # Errors
/// The certificate would be refused, even with the passphrase.
pub fn require_issuable(settings: &Settings, request: &ClientRequest, now: OffsetDateTime) -> Result<(), PkiError> {
    let (settings, mut authority) = issuer(settings, None, now)?;
    authority.key = None;
    match issue_with(&settings, &authority, request, now) {
        Err(PkiError::NoPassphrase(_)) => Ok(()),
        other => other.map(drop),
    }
}

fn issuer(
    settings: &Settings,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<(Settings, Authority), PkiError> {
    Folder::open(&settings.dir)?;
    let settings = settings.issuing()?;
    if settings.is_without_ca_key() {
        return Err(PkiError::NoCaKey(settings.dir.clone()));
    }
    let authority = settings.authority(passphrase, in_seconds(now))?;
    Ok((settings, authority))
}

pub(super) fn issue_with(
    settings: &Settings,
    authority: &Authority,
    request: &ClientRequest,
    now: OffsetDateTime,
) -> Result<IssuedClient, PkiError> {
    let folder = Folder::open(&settings.dir)?;
    let (clients, name) = (folder.holding(&request.name), request.name.to_string());
    let (file, key_file) = (format!("{name}.pem"), format!("{name}{KEY_SUFFIX}"));
    let existing = clients.read(&file)?;
    if !request.replace && (existing.is_some() || clients.read(&key_file)?.is_some()) {
        return Err(PkiError::ClientExists { name, file: clients.file(&file) });
    }
    let old = existing.and_then(|text| pem::first_certificate(&text));
    let old = old.as_deref().and_then(|der| parse(der).ok());
    let old_common_name = old.as_ref().map(leaf::common_name);
    let common_name = match request.common_name.clone().or(old_common_name) {
        _ if request.name.is_admin() => Desired::new(Kind::Admin, Vec::new()).common_name,
        Some(common_name) => common_name,
        None if name == "root" => return Err(PkiError::RootNotConfirmed),
        None => name.clone(),
    };
    if common_name == PEER_NAME {
        let problem = "only members may have it, since it opens the port for peers".to_owned();
        return Err(PkiError::Invalid { subject: format!("the common name `{PEER_NAME}`"), problem });
    }
    // Last, because the caller asks for the passphrase when this fails.
    if authority.key.is_none() {
        return Err(PkiError::NoPassphrase(PassphraseRequest { key: settings.ca_files().key, new: false }));
    }
    let requested_end = end_of(now, request.lifetime.unwrap_or(settings.leaf_lifetime));
    let not_after = requested_end.min(authority.not_after);
    let key = generate_one(settings.key)?;
    let desired =
        Desired { common_name: common_name.clone(), ..Desired::new(Kind::Client { client: name.clone() }, Vec::new()) };
    let certificate = leaf_certificate(settings, authority, &desired, &key, not_after, now)?;
    // Writes the `.gitignore` of the outer folder, if it is missing.
    folder.write(&[], &[])?;
    note_replaced(&folder, &clients, &name)?;
    clients.write(&[], &NewFile::pair(&name, &Pair { certificate, key: SecretPem::of(&key) }))?;
    Ok(IssuedClient {
        certificate: clients.file(&file),
        key: clients.file(&key_file),
        common_name,
        not_after,
        expires_with_ca: request.lifetime.is_some() && not_after < requested_end,
        replaced: old.map(|old| period(&old).1).filter(|end| *end > now),
    })
}

/// The names of all client certificates, `admin` first.
///
/// # Errors
/// If the folder cannot be read.
pub fn client_names(settings: &Settings) -> Result<Vec<String>, PkiError> {
    let clients = Folder::open(&settings.dir)?.clients().certificate_stems()?;
    Ok(std::iter::once(ADMIN.to_owned()).chain(clients).collect())
}

/// A client certificate with everything that a client needs to connect to the members.
#[derive(Debug)]
pub struct ClientCertificate {
    pub name: ClientName,
    pub ca: String,
    pub pair: Pair,
    /// Empty if it has none.
    pub common_name: String,
    /// Sentences for the user about problems that do not make it unusable.
    pub warnings: Vec<String>,
}

/// Reads the admin certificate, or that of an application, from the PKI folder.
///
/// # Errors
/// If it does not exist, or it or its key cannot be used.
pub fn client_certificate(
    settings: &Settings,
    name: &ClientName,
    now: OffsetDateTime,
) -> Result<ClientCertificate, PkiError> {
    let authority = settings.issuing()?.authority(None, now)?;
    let folder = Folder::open(&settings.dir)?;
    let Some((der, pair)) = folder.holding(name).read_pair(&name.0)? else {
        return Err(if name.is_admin() {
            PkiError::NoCertificates(settings.dir.clone())
        } else {
            PkiError::NoClient { name: name.to_string(), known: client_names(settings)? }
        });
    };
    let mut warnings = Vec::new();
    let certificate = parse(&der).ok();
    let has_chain = settings.is_without_ca_key() && super::chains_to(&pair.certificate, &authority.pem);
    if !has_chain && !certificate.as_ref().is_some_and(|certificate| authority.issued(certificate)) {
        warnings.push(format!("the certificate of `{name}` was issued by another CA than the cluster's"));
    }
    if let Some(end) = not_after(&pair.certificate).filter(|end| *end <= now) {
        warnings.push(format!("the certificate of `{name}` expired on {}", format_time(end)));
    }
    let common_name = certificate.as_ref().map(leaf::common_name).unwrap_or_default();
    let both = if has_both_cas(settings) { folder.read(CA_CERTIFICATE)? } else { None };
    let ca = both.map_or(authority.pem, |both| both.to_string());
    Ok(ClientCertificate { name: name.clone(), ca, pair, common_name, warnings })
}

/// Whether clients need the old and the new CA of a rotation, which the folder's `ca.pem` has then.
fn has_both_cas(settings: &Settings) -> bool {
    Stage::read(settings).ok().flatten().is_some_and(Stage::has_new_clients)
}

/// The files of a client certificate in the PKI folder. They need not exist.
#[must_use]
pub fn client_files(settings: &Settings, name: &ClientName) -> ClientFiles {
    let folder = Folder::new(&settings.dir).holding(name);
    ClientFiles {
        ca: if has_both_cas(settings) { settings.dir.join(CA_CERTIFICATE) } else { settings.ca_files().certificate },
        certificate: folder.file(&format!("{name}.pem")),
        key: folder.file(&format!("{name}{KEY_SUFFIX}")),
    }
}

/// Certificate, key and CA in one PEM text, in the order that programs expect.
#[must_use]
pub fn pem_bundle(client: &ClientCertificate) -> Zeroizing<Vec<u8>> {
    let parts = [client.pair.certificate.as_bytes(), client.pair.key.expose().as_bytes(), client.ca.as_bytes()];
    Zeroizing::new(parts.concat())
}

/// Creates the folder for the files of applications. A cluster without TLS has none yet.
///
/// # Errors
/// If it cannot be created.
pub fn create_clients_folder(settings: &Settings) -> Result<(), PkiError> {
    let folder = Folder::open(&settings.dir)?;
    folder.write(&[], &[])?;
    folder.clients().write(&[], &[])
}

/// Writes a file that only its owner can read. With `replace`, it can exist.
///
/// # Errors
/// If the file exists or cannot be written.
pub fn write_private_file(path: &Path, bytes: &[u8], replace: bool) -> Result<(), PkiError> {
    folder::write(path, bytes, 0o600, replace)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientFiles {
    pub ca: PathBuf,
    pub certificate: PathBuf,
    pub key: PathBuf,
}

impl ClientFiles {
    /// The private file that has the client's configuration with its password.
    #[must_use]
    pub fn login_file(&self) -> PathBuf {
        self.certificate.with_extension("yaml")
    }
}

/// Writes certificate, key and CA as separate files to `folder`. Only their owner can read the folder and the files.
///
/// # Errors
/// If a file cannot be written.
pub fn write_client_files(client: &ClientCertificate, folder: &Path) -> Result<ClientFiles, PkiError> {
    let folder = Folder::new(folder);
    let (certificate, key) = (format!("{}.pem", client.name), format!("{}{KEY_SUFFIX}", client.name));
    let private = |name: &str, text: &str| NewFile::private(name, SecretPem::new(Zeroizing::new(text.to_owned())));
    let key_file = NewFile::private(&key, client.pair.key.clone());
    let files = [private("ca.pem", &client.ca), key_file, private(&certificate, &client.pair.certificate)];
    folder.write(&[], &files)?;
    Ok(ClientFiles { ca: folder.file("ca.pem"), certificate: folder.file(&certificate), key: folder.file(&key) })
}

/// A client certificate that has expired, or expires soon by the rule for the members' certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpiringClient {
    pub name: ClientName,
    pub not_after: OffsetDateTime,
    pub expired: bool,
}

impl fmt::Display for ExpiringClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let expires = if self.expired { "expired" } else { "expires" };
        write!(f, "the client certificate of `{}` {expires} on {}", self.name, format_time(self.not_after))
    }
}

impl ExpiringClient {
    /// The flags of `etcd-ha certs issue` that issue a new one.
    #[must_use]
    pub fn flags(&self) -> String {
        format!("--name {} --force", self.name)
    }
}

/// The client certificates in the PKI folder that have expired or expire soon, by name. Damaged files are left out;
/// [`show`](super::show()) reports them.
///
/// # Errors
/// If the folder cannot be read.
pub fn expiring_clients(settings: &Settings, now: OffsetDateTime) -> Result<Vec<ExpiringClient>, PkiError> {
    let folder = Folder::open(&settings.dir)?.clients();
    let mut expiring = Vec::new();
    for stem in folder.certificate_stems()? {
        let text = folder.read(&format!("{stem}.pem"))?.unwrap_or_default();
        let der = pem::first_certificate(&text);
        let (Ok(name), Some(Ok(certificate))) = (stem.parse(), der.as_deref().map(parse)) else { continue };
        let (not_before, not_after) = period(&certificate);
        if expires_soon(not_before, not_after, signed(settings.renew_before), now) {
            expiring.push(ExpiringClient { name, not_after, expired: not_after <= now });
        }
    }
    Ok(expiring)
}
