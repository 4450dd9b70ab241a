//! The certificates of a cluster.

use super::authority::Authority;
use super::ca_files::CaState;
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::issue::{ca_certificate, leaf_certificate};
use super::key::{Pair, SecretPem, generate, generate_one};
use super::key_file::encode;
use super::kind::Kind;
use super::leaf::{Desired, Leaf, Reason, Renewal, outdated};
use super::names;
use super::passphrase::{Passphrase, PassphraseRequest};
use super::replaced::note_replaced;
use super::revocation::Revocations;
use super::rotation::Rotation;
use super::settings::{CA_CERTIFICATE, CA_KEY, Member, Settings};
use super::trust::{accepted_admin, not_after};
use super::validity::{end_of, format_time, in_seconds, signed};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// Why a certificate is issued that does not exist.
const NONE_YET: &str = "there is none yet";

#[derive(Debug, Clone, Copy)]
pub struct MemberCertificates<'a> {
    /// For the client port.
    pub server: &'a Pair,
    /// For the peer port, and for connections to peers.
    pub peer: &'a Pair,
}

/// A change that [`Pki::persist`] makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Issues a certificate with a new key.
    Issue { kind: Kind, file: PathBuf, reason: Reason },
    /// Adds this many revocations, which were made with another copy of the folder.
    Merge(usize),
    /// Restricts a key or the folder to its owner.
    Restrict { path: PathBuf, mode: u32 },
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issue { kind, reason, .. } => write!(f, "issue {kind}: {reason}"),
            Self::Merge(1) => f.write_str("add 1 revocation from another copy of the PKI folder"),
            Self::Merge(count) => write!(f, "add {count} revocations from another copy of the PKI folder"),
            Self::Restrict { path, mode } => {
                write!(f, "restrict `{}` to its owner: its mode is {mode:04o}", path.display())
            }
        }
    }
}

/// The CA, a server and a peer certificate for each member, and the admin certificate.
///
/// While a passphrase is missing, certificates that have to be issued are listed in the changes, but are empty here.
#[derive(Debug)]
pub struct Pki {
    folder: Folder,
    /// The certificates of the CAs that members trust.
    trusted: String,
    pairs: BTreeMap<Kind, Pair>,
    changes: Vec<Change>,
    warnings: Vec<String>,
    new_ca: Vec<NewFile>,
    new_leaves: Vec<NewFile>,
    passphrase_request: Option<PassphraseRequest>,
    /// The folder's admin certificate, if it is to be replaced although members accept it.
    usable_admin: Option<Pair>,
    revocations: Revocations,
    rotation: Option<Rotation>,
    members_keep_theirs: bool,
}

impl Pki {
    /// Reads the folder, and issues in memory what is missing or outdated at `now`. If that takes the passphrase of the CA
    /// key, [`passphrase_request`](Self::passphrase_request) asks for it.
    ///
    /// A new CA is named after `cluster`. RSA keys keep all processors busy for up to seconds.
    ///
    /// # Errors
    /// If the CA cannot be used, its key is lost, the passphrase is wrong, a file cannot be read, or the inventory has a
    /// value that cannot be in a certificate.
    pub fn load_or_issue(
        settings: &Settings,
        cluster: &str,
        members: &[Member],
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        Self::with_lists(settings, cluster, members, &[], passphrase, now)
    }

    /// The same with the revocations of these lists, too.
    ///
    /// # Errors
    /// As [`Pki::load_or_issue`].
    pub fn with_lists(
        settings: &Settings,
        cluster: &str,
        members: &[Member],
        lists: &[Revocations],
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        Self::load(settings, cluster, desired(members, false)?, lists, passphrase, in_seconds(now))
    }

    /// The same with new certificates for all members.
    ///
    /// # Errors
    /// As [`Pki::load_or_issue`].
    pub fn renewed(
        settings: &Settings,
        cluster: &str,
        members: &[Member],
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        Self::load(settings, cluster, desired(members, true)?, &[], passphrase, in_seconds(now))
    }

    fn load(
        settings: &Settings,
        cluster: &str,
        mut desired: Vec<Desired>,
        lists: &[Revocations],
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let folder = Folder::open(&settings.dir)?;
        let rotation = Rotation::read(settings)?;
        let (issuer, members_keep_theirs) = match &rotation {
            None => ((!settings.is_without_ca_key()).then(|| settings.clone()), false),
            Some(rotation) => rotation.issuer_of_members(settings, now)?,
        };
        // Until the members switch, the admin certificate is of another CA than theirs.
        let before_switch = rotation.as_ref().filter(|rotation| !rotation.stage.is_finishing());
        desired.retain(|desired| before_switch.is_none() || desired.kind != Kind::Admin);
        // An error that names the folder is clearer than one about a file in it.
        folder.files()?;
        let own = Revocations::read(&folder)?;
        let serials = lists.iter().fold(own.serials.clone(), |all, list| &all | &list.serials);
        let empty = Self { revocations: Revocations { serials, der: Vec::new() }, ..Self::empty(folder.clone()) };
        let mut pki = match issuer {
            Some(issuer) => empty.with_ca_key(&issuer, cluster, desired, passphrase, now)?,
            None => empty.without_ca_key(now)?,
        };
        if let Some(rotation) = &rotation {
            (pki.trusted, pki.warnings) = (rotation.trusted(), Vec::new());
        }
        let usable = |place: &Folder| {
            accepted_admin(place, &pki.trusted, now).filter(|admin| !pki.revocations.has(&admin.certificate))
        };
        if before_switch.is_some() {
            let admin = [folder.clone(), Rotation::old_files(&folder)].iter().find_map(usable);
            pki.pairs.insert(Kind::Admin, admin.unwrap_or_default());
        } else if pki.admin_reason().is_some() {
            pki.usable_admin = usable(&folder);
        }
        pki.merge(own, lists, settings, passphrase, now)?;
        Ok(Self { rotation, members_keep_theirs, ..pki })
    }

    /// Finds a signed list for all revocations. Only lists that have grown apart need the CA key.
    fn merge(
        &mut self,
        own: Revocations,
        lists: &[Revocations],
        settings: &Settings,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<(), PkiError> {
        let all = std::mem::replace(&mut self.revocations, own).serials;
        let count = all.len() - self.revocations.serials.len();
        let merged = match lists.iter().find(|list| list.serials == all) {
            _ if count == 0 => return Ok(()),
            Some(list) => Ok(list.clone()),
            None => Revocations::signed(all.clone(), &settings.issuing()?, passphrase, now),
        };
        match merged {
            Ok(merged) => self.revocations = merged,
            Err(PkiError::NoPassphrase(request)) => {
                (self.passphrase_request, self.revocations.serials) = (Some(request), all)
            }
            // No host gets a list that is shorter than its own.
            Err(_) => return Ok(()),
        }
        self.warnings.push("the PKI folder is an old copy, which lacks revocations of the cluster".to_owned());
        self.changes.push(Change::Merge(count));
        Ok(())
    }

    /// No certificates at all, for members that keep theirs.
    #[must_use]
    pub fn none(settings: &Settings) -> Self {
        Self { pairs: BTreeMap::from([(Kind::Admin, Pair::default())]), ..Self::empty(Folder::new(&settings.dir)) }
    }

    fn empty(folder: Folder) -> Self {
        Self {
            folder,
            trusted: String::new(),
            pairs: BTreeMap::new(),
            changes: Vec::new(),
            warnings: Vec::new(),
            new_ca: Vec::new(),
            new_leaves: Vec::new(),
            passphrase_request: None,
            usable_admin: None,
            revocations: Revocations::default(),
            rotation: None,
            members_keep_theirs: false,
        }
    }

    fn with_ca_key(
        self,
        settings: &Settings,
        cluster: &str,
        desired: Vec<Desired>,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let folder = &self.folder;
        let exposed = folder.exposed()?;
        let mut changes: Vec<_> = exposed.into_iter().map(|(path, mode)| Change::Restrict { path, mode }).collect();
        let LoadedCa { authority, new_files: new_ca, passphrase_request } =
            load_or_create_ca(settings, cluster, folder, passphrase, now)?;
        let is_new = !new_ca.is_empty();
        let is_plain = authority.key.is_some() && !is_new && passphrase.is_none();
        let mut warnings = settings.ca_files().warnings(settings.encrypt_ca_key && is_plain);
        if is_new {
            let reason = Reason::Unusable(NONE_YET.to_owned());
            changes.push(Change::Issue { kind: Kind::Authority, file: folder.file(CA_CERTIFICATE), reason });
        } else if authority.not_after - now < signed(settings.renew_before) {
            let end = format_time(authority.not_after);
            warnings.push(format!(
                "the CA expires on {end}, and all certificates with it; `etcd-ha certs renew --ca` extends it"
            ));
        }
        for other in &authority.also_trusted {
            warnings.push(format!(
                "`pki.ca_cert` also has `{other}`: members accept every client with a certificate of it"
            ));
        }
        let trusted = authority.trusted.clone();
        let mut pki = Self { trusted, changes, warnings, new_ca, passphrase_request, ..self };
        pki.load_or_issue_leaves(settings, &authority, desired, now)?;
        Ok(pki)
    }

    /// The CA certificates and the admin's pair as they are, if there are any. Only the members judge them.
    fn without_ca_key(self, now: OffsetDateTime) -> Result<Self, PkiError> {
        let folder = &self.folder;
        let read = |name: &str| Ok::<_, PkiError>(folder.read(name)?.unwrap_or_default());
        let admin = Pair { certificate: read("admin.pem")?.to_string(), key: SecretPem::new(read("admin-key.pem")?) };
        let ends = not_after(&admin.certificate).filter(|end| *end - now < time::Duration::days(30));
        let warning = |end| {
            let file = folder.file("admin.pem");
            format!(
                "`{}` {} {}: replace it and its key with a new client certificate",
                file.display(),
                if end < now { "expired on" } else { "is valid until" },
                format_time(end)
            )
        };
        Ok(Self {
            trusted: read(CA_CERTIFICATE)?.to_string(),
            warnings: ends.map(warning).into_iter().collect(),
            pairs: BTreeMap::from([(Kind::Admin, admin)]),
            ..self
        })
    }

    /// Reads the certificates of the members and the admin, and replaces those that are missing or outdated.
    fn load_or_issue_leaves(
        &mut self,
        settings: &Settings,
        authority: &Authority,
        desired: Vec<Desired>,
        now: OffsetDateTime,
    ) -> Result<(), PkiError> {
        let not_after = end_of(now, settings.leaf_lifetime).min(authority.not_after);
        let renewal = Renewal { now, before: signed(settings.renew_before), not_after };
        let existing =
            desired.iter().map(|desired| self.load_leaf(authority, desired, renewal)).collect::<Result<Vec<_>, _>>()?;
        let outdated = existing.iter().filter(|(_, reason)| reason.is_some()).count();
        let mut keys = generate(settings.key, if authority.key.is_some() { outdated } else { 0 })?.into_iter();
        for (desired, (mut pair, reason)) in desired.into_iter().zip(existing) {
            if let Some(reason) = reason {
                let (stem, kind) = (desired.stem(), desired.kind.clone());
                self.changes.push(Change::Issue { kind, file: self.folder.file(&format!("{stem}.pem")), reason });
                if let Some(key) = keys.next() {
                    let certificate = leaf_certificate(settings, authority, &desired, &key, not_after, now)?;
                    pair = Pair { certificate, key: SecretPem::of(&key) };
                    self.new_leaves.extend(NewFile::pair(&stem, &pair));
                } else {
                    self.passphrase_request = Some(PassphraseRequest { key: settings.ca_files().key, new: false });
                    // The old admin certificate may still be valid for requests to the members.
                    if desired.kind != Kind::Admin {
                        pair = Pair::default();
                    }
                }
            }
            self.pairs.insert(desired.kind, pair);
        }
        Ok(())
    }

    /// Reads a certificate with its key, and returns why it has to be replaced, if it does.
    fn load_leaf(
        &self,
        authority: &Authority,
        desired: &Desired,
        renewal: Renewal,
    ) -> Result<(Pair, Option<Reason>), PkiError> {
        let unusable = |problem| Ok((Pair::default(), Some(Reason::Unusable(problem))));
        let (der, pair) = match self.folder.read_pair(&desired.stem()) {
            Ok(Some(existing)) => existing,
            Ok(None) => return unusable(NONE_YET.to_owned()),
            Err(PkiError::Unusable { problem, .. }) => return unusable(problem),
            Err(error) => return Err(error),
        };
        match Leaf::read(&der, &[], desired.is_server(), authority, renewal.now) {
            Ok(_) if desired.is_renewed => unusable("it is renewed on request".to_owned()),
            Ok(_) if self.revocations.has(&pair.certificate) => Ok((pair, Some(Reason::Revoked))),
            Ok(leaf) => Ok((pair, outdated(&leaf, desired, renewal))),
            Err(problem) => unusable(problem),
        }
    }

    /// Whether [`persist`](Self::persist) creates a CA.
    #[must_use]
    pub fn creates_ca(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Issue { kind: Kind::Authority, .. }))
    }

    /// The changes that [`persist`](Self::persist) makes, in their order.
    #[must_use]
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// The passphrase without which [`persist`](Self::persist) fails.
    #[must_use]
    pub fn passphrase_request(&self) -> Option<&PassphraseRequest> {
        self.passphrase_request.as_ref()
    }

    /// Sentences for the user about problems that do not stop a run.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Writes the new certificates. Without changes, it writes nothing.
    ///
    /// The folder is created with mode 0700 and a `.gitignore` for all its files; keys have mode 0600.
    ///
    /// # Errors
    /// If a file cannot be written, another run has created a CA, or a passphrase is missing.
    pub fn persist(&self) -> Result<(), PkiError> {
        if let Some(request) = &self.passphrase_request {
            return Err(PkiError::NoPassphrase(request.clone()));
        }
        if self.changes.is_empty() {
            return Ok(());
        }
        let issues_admin = self.changes.iter().any(|change| matches!(change, Change::Issue { kind: Kind::Admin, .. }));
        let is_other = |old: Zeroizing<String>| *old != self.admin().certificate;
        if issues_admin && !self.creates_ca() && self.folder.read("admin.pem")?.is_some_and(is_other) {
            note_replaced(&self.folder, &self.folder, "admin")?;
        }
        self.folder.write(&self.new_ca, &self.new_leaves)?;
        if self.merges() { self.revocations.write(&self.folder) } else { Ok(()) }
    }

    /// Whether the folder lacks revocations that were made with another copy.
    #[must_use]
    pub fn merges(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Merge(_)))
    }

    fn admin_reason(&self) -> Option<&Reason> {
        self.changes.iter().find_map(|change| match change {
            Change::Issue { kind: Kind::Admin, reason, .. } => Some(reason),
            _ => None,
        })
    }

    /// The admin certificate as the folder has it.
    ///
    /// # Errors
    /// If it is missing, has expired or is revoked.
    pub fn stored_admin(&self, now: OffsetDateTime) -> Result<&Pair, PkiError> {
        let (admin, file) = (self.admin(), self.folder.file("admin.pem"));
        let is_missing = self.trusted.is_empty() || (self.rotation.is_some() && admin.certificate.is_empty());
        match (&self.usable_admin, self.admin_reason()) {
            (Some(usable), _) => Ok(usable),
            (_, Some(Reason::Expired(end))) => Err(PkiError::AdminExpired { file, end: *end }),
            (_, Some(Reason::Revoked)) => Err(PkiError::AdminRevoked(file)),
            (_, reason) if is_missing || reason.is_some() => Err(PkiError::NoCertificates(self.folder.path.clone())),
            _ if self.revocations.has(&admin.certificate) => Err(PkiError::AdminRevoked(file)),
            _ => not_after(&admin.certificate)
                .filter(|end| *end <= now)
                .map_or(Ok(admin), |end| Err(PkiError::AdminExpired { file, end })),
        }
    }

    /// The admin certificate that was issued in memory by the folder's CA, if there is one.
    #[must_use]
    pub fn new_admin(&self) -> Option<&Pair> {
        (self.admin_reason().is_some() && self.passphrase_request.is_none() && !self.creates_ca()).then(|| self.admin())
    }

    /// The client certificates that members refuse.
    #[must_use]
    pub fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    /// The rotation of the CA that is under way.
    #[must_use]
    pub fn rotation(&self) -> Option<&Rotation> {
        self.rotation.as_ref()
    }

    /// Whether members keep the certificates that they have, since the key of their CA is not here.
    #[must_use]
    pub fn members_keep_theirs(&self) -> bool {
        self.members_keep_theirs
    }

    /// The certificates of the CAs that members trust.
    #[must_use]
    pub fn ca_pem(&self) -> &str {
        &self.trusted
    }

    #[must_use]
    pub fn member(&self, name: &str) -> Option<MemberCertificates<'_>> {
        let server = self.pairs.get(&Kind::Server { member: name.to_owned() })?;
        Some(MemberCertificates { server, peer: self.pairs.get(&Kind::Peer { member: name.to_owned() })? })
    }

    #[must_use]
    pub fn admin(&self) -> &Pair {
        &self.pairs[&Kind::Admin]
    }
}

/// The admin certificate, then the server and peer certificate of each member.
fn desired(members: &[Member], is_renewed: bool) -> Result<Vec<Desired>, PkiError> {
    let mut desired = vec![Desired::new(Kind::Admin, Vec::new())];
    for member in members {
        let names = names::of_member(member)?;
        let kinds = [Kind::Server { member: member.name.clone() }, Kind::Peer { member: member.name.clone() }];
        desired.extend(kinds.map(|kind| Desired { is_renewed, ..Desired::new(kind, names.clone()) }));
    }
    Ok(desired)
}

struct LoadedCa {
    authority: Authority,
    /// The files to write if the CA is new.
    new_files: Vec<NewFile>,
    passphrase_request: Option<PassphraseRequest>,
}

fn load_or_create_ca(
    settings: &Settings,
    cluster: &str,
    folder: &Folder,
    passphrase: Option<&Passphrase>,
    now: OffsetDateTime,
) -> Result<LoadedCa, PkiError> {
    let files = settings.ca_files();
    let request = |new| Some(PassphraseRequest { key: files.key.clone(), new });
    let mut new_files = Vec::new();
    let (key, passphrase_request) = match files.load(folder, passphrase, now)? {
        CaState::Complete(authority) => return Ok(LoadedCa { authority, new_files, passphrase_request: None }),
        CaState::KeyOnly(Some(key)) => (key, None),
        // A temporary key takes the place of the encrypted one. Nothing that it signs is written.
        CaState::KeyOnly(None) => (generate_one(settings.key)?, request(false)),
        CaState::Missing => {
            let key = generate_one(settings.key)?;
            if settings.encrypt_ca_key && passphrase.is_none() {
                (key, request(true))
            } else {
                let passphrase = passphrase.filter(|_| settings.encrypt_ca_key);
                new_files.push(NewFile::private(CA_KEY, encode(&key, passphrase)?));
                (key, None)
            }
        }
    };
    let certificate = ca_certificate(settings, cluster, "", &key, now)?;
    let authority = files.checked(Authority::new(&certificate, key, now))?;
    new_files.push(NewFile::public(CA_CERTIFICATE, certificate));
    Ok(LoadedCa { authority, new_files, passphrase_request })
}
