//! The certificates, keys and revocation list that a member should have.

use super::config::{REVOCATIONS, values};
use super::safeguards::ALLOWED_PEER_NAMES;
use super::sha256::sha256;
use crate::host::{FileKind, FileState, Generation, HostFacts, Installation, USER};
use crate::inventory::{Host, Safeguards};
use pki::{HeldCertificates, Holding, MemberCertificates, Pki, Rotation};
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// The member's own files.
const LEAVES: [&str; 4] = ["server.pem", "server-key.pem", "peer.pem", "peer-key.pem"];

/// A certificate, a key or a revocation list.
pub struct CertificateFile {
    pub name: &'static str,
    /// Empty if the host has the file.
    pub content: Zeroizing<Vec<u8>>,
    /// The file on the host of which this is a copy.
    pub source: Option<String>,
    /// The SHA-256 of the content, in lower-case hex.
    pub sha256: String,
    /// The permission bits.
    pub mode: u32,
}

impl CertificateFile {
    fn new(name: &'static str, content: impl AsRef<[u8]>) -> Self {
        let (content, mode) = (content.as_ref(), if name.ends_with("-key.pem") { 0o600 } else { 0o644 });
        Self { name, content: Zeroizing::new(content.to_vec()), source: None, sha256: sha256(content), mode }
    }

    /// A file from elsewhere may have a key beside the certificate, so only its owner can read a copy.
    fn copy(name: &'static str, source: String, sha256: &str) -> Self {
        Self { name, content: Zeroizing::default(), source: Some(source), sha256: sha256.to_owned(), mode: 0o600 }
    }

    /// All files of the host's member. `None` if the PKI or the host lacks one.
    #[must_use]
    pub fn all(host: &Host, facts: &HostFacts, pki: &Pki, now: OffsetDateTime) -> Option<Vec<Self>> {
        if !host.tls.has_certificates() {
            return Some(Vec::new());
        }
        let reads_list = Safeguards::of_entry(host, facts).is_some_and(|checks| checks.revocation_list);
        if let Some(list) = &host.kept_certificates {
            let revokes_anything = pki::revoked_serials(list).is_some_and(|serials| !serials.is_empty());
            if revokes_anything || (reads_list && facts.tls.revocation_list.is_empty()) {
                return Self::list_kept(host, facts, list);
            }
            return Self::list_kept(host, facts, &facts.tls.revocation_list);
        }
        let from_elsewhere = || Self::list_managed_elsewhere(host, facts);
        let issued = || Self::list_chosen(host, facts, pki.member(&host.name)?);
        let is_external = host.tls.files.is_some();
        let mut files = match pki.rotation() {
            None if is_external => from_elsewhere()?,
            Some(rotation) if is_external && rotation.stage == pki::Stage::Abort => from_elsewhere()?,
            None => [Self::of_ca(pki)].into_iter().chain(issued()?).collect(),
            Some(rotation) => {
                let leaves = if is_external && !rotation.stage.is_finishing() {
                    from_elsewhere()?.into_iter().filter(|file| !file.is_ca()).collect()
                } else {
                    pki.members_keep_theirs()
                        .then(|| Self::present(host, facts, rotation, now))
                        .flatten()
                        .or_else(issued)?
                };
                let of_peers = host.tls.has_peer_ca().then(|| Self::new("peer-ca.pem", rotation.trusted_by_peers()));
                [Self::of_ca(pki)].into_iter().chain(of_peers).chain(leaves).collect()
            }
        };
        // Two copies of the PKI folder may have signed the same list, and another signature is no reason for a restart.
        let has_same_list = facts.tls.revoked == pki.revocations().serials && !facts.tls.revocation_list.is_empty();
        let list = if has_same_list { &facts.tls.revocation_list } else { &pki.revocations().der };
        let has_list = has_same_list || pki.has_list();
        if has_list && (reads_list || !pki.revocations().serials.is_empty()) {
            files.push(Self::new(REVOCATIONS, list));
        }
        Some(files)
    }

    /// Lists the TLS files that the member would get if the PKI folder brought nothing new. `None` if the host lacks one.
    #[must_use]
    pub fn list_present(host: &Host, facts: &HostFacts) -> Option<Vec<Self>> {
        if !host.tls.has_certificates() {
            return Some(Vec::new());
        }
        let revocation_list = &facts.tls.revocation_list;
        if host.tls.files.is_none() || host.kept_certificates.is_some() {
            return Self::list_kept(host, facts, revocation_list);
        }
        let mut files = Self::list_managed_elsewhere(host, facts)?;
        if !revocation_list.is_empty() {
            files.push(Self::new(REVOCATIONS, revocation_list));
        }
        Some(files)
    }

    /// Lists the member's active CAs, certificates and keys, with this revocation list. `None` if a certificate or key is missing.
    fn list_kept(host: &Host, facts: &HostFacts, revocation_list: &[u8]) -> Option<Vec<Self>> {
        let mut files = Vec::new();
        for (stem, file_name) in [("ca", "ca.pem"), ("peer-ca", "peer-ca.pem")] {
            if let Some(pem) = facts.tls.certificates.get(stem) {
                files.push(Self::new(file_name, pem));
            }
        }
        files.extend(Self::active(host, facts)?);
        if !revocation_list.is_empty() {
            files.push(Self::new(REVOCATIONS, revocation_list));
        }
        Some(files)
    }

    /// Lists copies of the files that another tool puts on the host. `None` if the inventory names none, or one is missing.
    fn list_managed_elsewhere(host: &Host, facts: &HostFacts) -> Option<Vec<Self>> {
        let mut copies = Vec::new();
        for (name, path) in host.tls.files.as_ref()?.by_name() {
            let source = facts.tls.sources.get(name)?;
            copies.push(Self::copy(name, path.to_owned(), &source.sha256));
        }
        Some(copies)
    }

    /// Copies of the certificates that the member has, unless they have expired and the new CA can replace them.
    fn present(host: &Host, facts: &HostFacts, rotation: &Rotation, now: OffsetDateTime) -> Option<Vec<Self>> {
        let are_replaced = rotation.stage.has_new_clients() && have_expired(facts, now);
        if are_replaced { None } else { Self::active(host, facts) }
    }

    /// Lists the files of the member's chosen certificates. Those whose key only the host has are copies of its active files.
    fn list_chosen(host: &Host, facts: &HostFacts, chosen: MemberCertificates<'_>) -> Option<Vec<Self>> {
        let mut files = Vec::from(Self::of_member(chosen));
        for file in &mut files {
            let pair = if file.name.starts_with("server") { chosen.server } else { chosen.peer };
            if pair.is_key_on_host() {
                let copy = Self::active(host, facts)?.into_iter().find(|copy| copy.name == file.name)?;
                *file = Self { mode: file.mode, ..copy };
            }
        }
        Some(files)
    }

    /// Copies of the certificates and keys that the member has.
    #[must_use]
    pub fn active(host: &Host, facts: &HostFacts) -> Option<Vec<Self>> {
        let (active, generation, config) = (facts.config.active.as_ref()?, facts.generation()?, &host.paths.config);
        let is_old = facts.installation() == Installation::Layout1;
        let folder = if is_old { format!("{config}/ssl") } else { format!("{config}/generations/{active}/ssl") };
        let copy = |name: &'static str| {
            let file = Self::copy(name, format!("{folder}/{name}"), generation.sha256(&format!("ssl/{name}"))?);
            let mode = generation.files.get(&format!("ssl/{name}"))?.mode & 0o644 | 0o600;
            Some(if name.ends_with("-key.pem") { file } else { Self { mode, ..file } })
        };
        LEAVES.into_iter().map(copy).collect()
    }

    /// Whether etcd reads it only when it starts.
    #[must_use]
    pub fn is_ca(&self) -> bool {
        self.name.ends_with("ca.pem")
    }

    #[must_use]
    pub fn is_revocation_list(&self) -> bool {
        self.name == REVOCATIONS
    }

    /// The file with the CA certificates that the member trusts.
    #[must_use]
    pub fn of_ca(pki: &Pki) -> Self {
        Self::new("ca.pem", pki.ca_pem())
    }

    /// The member's own certificates and keys.
    #[must_use]
    pub fn of_member(own: MemberCertificates<'_>) -> [Self; 4] {
        [
            Self::new("server.pem", &own.server.certificate),
            Self::new("server-key.pem", own.server.key.expose()),
            Self::new("peer.pem", &own.peer.certificate),
            Self::new("peer-key.pem", own.peer.key.expose()),
        ]
    }

    /// The path in a generation, and the state on a host.
    pub(super) fn as_observed(&self) -> (String, FileState) {
        let kind = FileKind::File { sha256: self.sha256.clone() };
        (format!("ssl/{}", self.name), FileState { kind, mode: self.mode, owner: format!("{USER}:{USER}") })
    }

    /// Whether the generation has this file, with the right owner and mode.
    #[must_use]
    pub fn is_in(&self, generation: &Generation) -> bool {
        let (path, state) = self.as_observed();
        generation.files.get(&path) == Some(&state)
    }
}

/// The end of a generation's name: a digest of its environment file, and of the certificate files with these digests.
pub(super) fn name_suffix<'a>(digests: impl Iterator<Item = &'a str>, environment: &'a str) -> String {
    sha256(digests.chain([environment]).collect::<String>()).chars().take(8).collect()
}

/// Describes the certificates that the host's member could keep. Those of another tool's installation do not count.
#[must_use]
pub fn describe_holding(host: &Host, facts: &HostFacts) -> Holding {
    if !facts.supervisor().uses_our_files() || CertificateFile::active(host, facts).is_none() {
        return Holding::Nothing;
    }
    let leaving_certificates = facts.tls.pki_record.list_leaving_certificates();
    let text_of = |name: &str| facts.tls.certificates.get(name).cloned().unwrap_or_default();
    Holding::Certificates(HeldCertificates {
        ca: text_of("ca"),
        server: text_of("server"),
        peer: text_of("peer"),
        allowed_peer_names: facts
            .config
            .environment
            .as_deref()
            .and_then(|text| values(text).remove(ALLOWED_PEER_NAMES)),
        leaving_serials: leaving_certificates.into_iter().filter_map(|certificate| certificate.serial).collect(),
        is_retired: facts.retirement.mark.is_some() && !facts.has_wal(),
        are_unaltered: is_as_staged(facts),
        may_change: true,
    })
}

/// Whether nobody has changed the active certificates and keys, as the generation's name shows.
pub(super) fn is_as_staged(facts: &HostFacts) -> bool {
    let names = ["ca.pem"].into_iter().chain(LEAVES).chain([REVOCATIONS]);
    let digests = names.filter_map(|name| facts.generation()?.sha256(&format!("ssl/{name}")));
    let suffix = name_suffix(digests, facts.config.environment.as_deref().unwrap_or_default());
    facts.config.active.as_ref().is_some_and(|name| name.contains(&format!("-{suffix}")))
}

/// Whether one of the member's own certificates on the host has expired.
#[must_use]
pub fn have_expired(facts: &HostFacts, now: OffsetDateTime) -> bool {
    let ends = ["server", "peer"].into_iter().filter_map(|name| pki::not_after(facts.tls.certificates.get(name)?));
    ends.min().is_some_and(|end| end < now)
}
