//! The certificates of a cluster.

mod ca;
mod leaves;
mod list;

use self::ca::{LoadedCa, is_ca_missing, load_ca_for_plan, load_or_create_ca};
use super::error::PkiError;
use super::folder::{Folder, NewFile};
use super::key::{Pair, SecretPem};
use super::kind::Kind;
use super::leaf::{Desired, Reason};
use super::mark::Mark;
use super::names;
use super::passphrase::{Passphrase, PassphraseRequest};
use super::peer_name::{PEER_NAME, PeerName};
use super::presented::{find_presented_serials, list_serials_of_intermediates};
use super::profile::Profile;
use super::replaced::note_replaced;
use super::revocation::Revocations;
use super::rotation::Rotation;
use super::settings::{CA_CERTIFICATE, Member, Settings};
use super::situation::Situation;
use super::trust::{accepted_admin, not_after};
use super::validity::{format_time, in_seconds, signed};
use std::collections::{BTreeMap, BTreeSet};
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
    /// Takes the list from another copy of the folder, which adds this many revocations.
    Merge(usize),
    /// Signs the revocation list again, without these serial numbers that members present.
    LeaveOut(BTreeSet<String>),
    /// Signs a list without revocations, for members that get no new certificates.
    StartList,
    /// Restricts a key or the folder to its owner.
    Restrict { path: PathBuf, mode: u32 },
}

impl Change {
    /// Whether it only brings this copy of the PKI folder up to date, and does nothing for the members.
    #[must_use]
    pub fn is_upkeep(&self) -> bool {
        matches!(self, Self::Issue { kind: Kind::Admin, .. } | Self::Merge(_) | Self::Restrict { .. })
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issue { kind, reason, .. } => write!(f, "issue {kind}: {reason}"),
            Self::LeaveOut(serials) => {
                let serials: Vec<&str> = serials.iter().map(String::as_str).collect();
                write!(f, "sign the revocation list without the serial number {}", serials.join(", "))
            }
            Self::Merge(0) => f.write_str("take the revocation list of the members"),
            Self::Merge(1) => f.write_str("add 1 revocation from another copy of the PKI folder"),
            Self::Merge(count) => write!(f, "add {count} revocations from another copy of the PKI folder"),
            Self::StartList => f.write_str("sign an empty revocation list"),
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
    /// The new admin certificate with a short life, for a run that does not write the folder.
    admin_in_memory: Option<Pair>,
    /// Whether files for the members have yet to be signed.
    members_await_signature: bool,
    revocations: Revocations,
    list_origin: ListOrigin,
    /// The serial numbers that some list revokes although members present them.
    left_out: BTreeSet<String>,
    peer_name: PeerName,
    rotation: Option<Rotation>,
    members_keep_theirs: bool,
}

/// Where the revocation list comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ListOrigin {
    Nowhere,
    /// The folder, a host or a backup has one.
    Found,
    /// This run starts an empty one. Like a new certificate, it has no content until it is signed.
    New(Revocations),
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
        Self::load_for_hosts(settings, cluster, members, &Situation::default(), passphrase, now)
    }

    /// Reads the folder, and issues in memory what neither the folder nor the hosts have. `situation` describes the hosts.
    ///
    /// # Errors
    /// As [`Pki::load_or_issue`].
    pub fn load_for_hosts(
        settings: &Settings,
        cluster: &str,
        members: &[Member],
        situation: &Situation,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let forces_renewal = false;
        let desired = desired(members, &situation.peer_name, forces_renewal)?;
        Self::load(settings, cluster, desired, situation, passphrase, in_seconds(now))
    }

    /// Reads the folder, and issues new certificates for all members in memory.
    ///
    /// # Errors
    /// As [`Pki::load_or_issue`].
    pub fn renewed(
        settings: &Settings,
        cluster: &str,
        members: &[Member],
        peer_name: &PeerName,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        settings.fetch_ca_key()?;
        let situation = Situation { peer_name: peer_name.clone(), ..Situation::default() };
        Self::load(settings, cluster, desired(members, peer_name, true)?, &situation, passphrase, in_seconds(now))
    }

    fn load(
        settings: &Settings,
        cluster: &str,
        mut desired: Vec<Desired>,
        situation: &Situation,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let folder = Folder::open(&settings.dir)?;
        let rotation = Rotation::read(settings)?;
        let Situation { lists, member_chains, .. } = situation;
        let peer_name = situation.peer_name.clone();
        // A rotation belongs to one folder, which then decides alone.
        let only_folder = Situation::default();
        let situation = if rotation.is_some() { &only_folder } else { situation };
        let plans_without_folder = situation.stand_in_ca.is_some() && !folder.file(CA_CERTIFICATE).exists();
        let (issuer, members_keep_theirs) = match &rotation {
            None if plans_without_folder && desired.iter().any(Desired::is_server) => (Some(settings.clone()), false),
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
        let list_origin = if own.der.is_empty() && lists.is_empty() { ListOrigin::Nowhere } else { ListOrigin::Found };
        let presented = find_presented_serials(member_chains, &serials);
        let revocations = Revocations { serials, der: Vec::new() };
        let mut empty = Self { revocations, list_origin, peer_name, ..Self::empty(folder.clone()) };
        empty.leave_out(presented.into_iter().map(|presented| presented.serial));
        if let Some(rotation) = &rotation {
            empty.leave_out(list_serials_of_intermediates(&rotation.new));
        }
        let mut pki = match issuer {
            Some(issuer) => empty.with_ca_key(&issuer, cluster, &desired, situation, passphrase, now)?,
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
        pki.choose_list(own, lists, settings, passphrase, now)?;
        if let ListOrigin::New(list) = &pki.list_origin {
            pki.revocations = list.clone();
        }
        Ok(Self { rotation, members_keep_theirs, ..pki })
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
            admin_in_memory: None,
            members_await_signature: false,
            revocations: Revocations::default(),
            list_origin: ListOrigin::Nowhere,
            left_out: BTreeSet::new(),
            peer_name: PeerName::default(),
            rotation: None,
            members_keep_theirs: false,
        }
    }

    fn with_ca_key(
        self,
        settings: &Settings,
        cluster: &str,
        desired: &[Desired],
        situation: &Situation,
        passphrase: Option<&Passphrase>,
        now: OffsetDateTime,
    ) -> Result<Self, PkiError> {
        let folder = &self.folder;
        let exposed = folder.exposed()?;
        let mut changes: Vec<_> = exposed.into_iter().map(|(path, mode)| Change::Restrict { path, mode }).collect();
        let stand_in_ca = if is_ca_missing(settings) { situation.stand_in_ca.as_deref() } else { None };
        let LoadedCa { authority, new_files: new_ca, passphrase_request } = match stand_in_ca {
            Some(ca_of_members) => load_ca_for_plan(settings, folder, ca_of_members, now)?,
            None => load_or_create_ca(settings, cluster, folder, passphrase, now)?,
        };
        let is_new = !new_ca.is_empty();
        let is_plain = authority.key.is_some() && !is_new && passphrase.is_none();
        let mut warnings = settings.ca_files().warnings(settings.encrypt_ca_key && is_plain);
        if stand_in_ca.is_some() {
            warnings.push("this machine lacks the CA's certificate or key; a deploy needs both".to_owned());
        }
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
        let members_await_signature = passphrase_request.is_some();
        let mut pki = Self { trusted, changes, members_await_signature, warnings, new_ca, passphrase_request, ..self };
        pki.leave_out(list_serials_of_intermediates(&authority.chain));
        pki.load_or_issue_leaves(settings, &authority, desired, situation, now)?;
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

    /// # Errors
    /// If a certificate still waits for the passphrase of the CA key.
    pub fn require_signed(&self) -> Result<(), PkiError> {
        match &self.passphrase_request {
            Some(request) => Err(PkiError::NoPassphrase(request.clone())),
            None => Ok(()),
        }
    }

    /// Writes the new certificates. Without changes, it writes nothing.
    ///
    /// The folder is created with mode 0700 and a `.gitignore` for all its files; keys have mode 0600.
    ///
    /// # Errors
    /// If a file cannot be written, another run has created a CA, or a passphrase is missing.
    pub fn persist(&self) -> Result<(), PkiError> {
        self.require_signed()?;
        if self.changes.is_empty() {
            return Ok(());
        }
        let issues_admin = self.changes.iter().any(|change| matches!(change, Change::Issue { kind: Kind::Admin, .. }));
        let is_other = |old: Zeroizing<String>| *old != self.admin().certificate;
        if issues_admin && !self.creates_ca() && self.folder.read("admin.pem")?.is_some_and(is_other) {
            note_replaced(&self.folder, &self.folder, "admin")?;
        }
        if self.gives_folder_first_member_certificates()? {
            // Before the certificates: without the mark, they tell that the cluster has served.
            self.folder.write(&self.new_ca, &[])?;
            Mark::Founding.write_into(&self.folder)?;
        }
        if let ListOrigin::New(list) = &self.list_origin {
            // Before the certificates: after a kill, a run that issues none would start no list.
            self.folder.write(&self.new_ca, &[])?;
            list.write(&self.folder)?;
        }
        self.folder.write(&self.new_ca, &self.new_leaves)?;
        if self.merges() { self.revocations.write(&self.folder) } else { Ok(()) }
    }

    fn gives_folder_first_member_certificates(&self) -> Result<bool, PkiError> {
        let has_member_certificate = self.folder.files()?.iter().any(|name| name.ends_with("-server.pem"));
        Ok(!has_member_certificate && !self.issued_for_members().is_empty())
    }

    /// Whether the folder's revocation list is to be replaced.
    #[must_use]
    pub fn merges(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Merge(_) | Change::LeaveOut(_)))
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
            (_, Some(Reason::NotYetValid(start))) => Err(PkiError::AdminNotYetValid { file, start: *start }),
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
        self.admin_in_memory.as_ref()
    }

    /// Whether the folder has an admin certificate, valid or not. A folder with only the CA has none.
    #[must_use]
    pub fn has_admin_file(&self) -> bool {
        self.folder.file("admin.pem").exists()
    }

    /// Whether the members' files are incomplete until the CA key is at hand.
    #[must_use]
    pub fn members_await_signature(&self) -> bool {
        self.members_await_signature
    }

    /// The members' certificates that were issued in memory, with their keys.
    #[must_use]
    pub fn issued_for_members(&self) -> BTreeMap<Kind, Pair> {
        let mut issued = BTreeMap::new();
        for change in &self.changes {
            if let Change::Issue { kind: kind @ (Kind::Server { .. } | Kind::Peer { .. }), .. } = change {
                issued.insert(kind.clone(), self.pairs[kind].clone());
            }
        }
        issued
    }

    /// The client certificates that members refuse.
    #[must_use]
    pub fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    /// Whether there is a revocation list for the members, or will be once the changes are made.
    #[must_use]
    pub fn has_list(&self) -> bool {
        self.list_origin != ListOrigin::Nowhere
    }

    /// Whether the revocation list has existed before this value was loaded.
    #[must_use]
    pub fn has_found_list(&self) -> bool {
        self.list_origin == ListOrigin::Found
    }

    /// The common name by which the peer certificates were chosen.
    #[must_use]
    pub fn peer_name(&self) -> &PeerName {
        &self.peer_name
    }

    /// Whether all peer certificates have [`PEER_NAME`], or get it once the changes are made.
    #[must_use]
    pub fn do_all_peers_have_name(&self) -> bool {
        for (kind, pair) in &self.pairs {
            let Kind::Peer { member } = kind else { continue };
            let has_name = match Profile::of(&pair.certificate) {
                Some(certificate) => certificate.common_name == PEER_NAME,
                None => self.peer_name.for_new_certificate(member) == PEER_NAME,
            };
            if !has_name {
                return false;
            }
        }
        true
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
fn desired(members: &[Member], peer_name: &PeerName, is_renewed: bool) -> Result<Vec<Desired>, PkiError> {
    let mut desired = vec![Desired::new(Kind::Admin, Vec::new())];
    for member in members {
        let names = names::of_member(member)?;
        desired
            .push(Desired { is_renewed, ..Desired::new(Kind::Server { member: member.name.clone() }, names.clone()) });
        desired.push(Desired {
            is_renewed,
            common_name: peer_name.for_new_certificate(&member.name).to_owned(),
            keeps_any_common_name: !matches!(peer_name, PeerName::Required(_)),
            ..Desired::new(Kind::Peer { member: member.name.clone() }, names)
        });
    }
    Ok(desired)
}
