//! The files that a host should have: a pure function of the inventory, the PKI, the release and the cluster's ID.

use super::config;
use super::membership::{Membership, join_file};
use super::unit::unit;
use crate::host::{FileKind, FileState, Generation, HostFacts, USER};
use crate::inventory::{Host, Inventory};
use etcd::client::Listed;
use pki::{MemberCertificates, Pki};
use release::Archive;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// The files that a host should have.
pub struct Desired {
    /// The release archive on the controller.
    pub archive: Archive,
    /// The environment file.
    pub environment: String,
    /// The unit file.
    pub unit: String,
    pub certificates: Vec<CertificateFile>,
    /// The digest of everything that a process depends on.
    pub digest: String,
    /// The name of the generation with these files. It begins with the digest.
    pub generation: String,
    /// The file that allows a first start without data.
    pub join: String,
}

/// A certificate or a key.
pub struct CertificateFile {
    pub name: &'static str,
    /// Empty if the host has the file.
    pub content: Zeroizing<String>,
    /// The file on the host of which this is a copy.
    pub source: Option<String>,
    /// The SHA-256 of the content, in lower-case hex.
    pub sha256: String,
    /// The permission bits.
    pub mode: u32,
}

impl Desired {
    /// The files that `host` should have, or `None` if there are no certificates for it.
    #[must_use]
    pub fn of(
        inventory: &Inventory,
        host: &Host,
        facts: &HostFacts,
        membership: &Membership,
        pki: &Pki,
        archive: Archive,
    ) -> Option<Self> {
        let certificates = CertificateFile::all(host, facts, pki)?;
        let authorities = certificates.iter().filter(|file| file.is_ca());
        let trust =
            authorities.map(|file| if file.source.is_some() { file.sha256.as_str() } else { file.content.as_str() });
        let environment =
            config::environment(host, facts, &archive.version, &inventory.cluster, membership.cluster_id());
        let unit = unit(host);
        let digest = config::digest(&archive.sha256, &environment, &unit, &trust.collect::<String>());
        let environment = config::with_digest(&environment, &digest);
        let mut all = Sha256::new();
        for text in certificates.iter().map(|file| &file.sha256).chain([&environment]) {
            all.update(text);
        }
        Some(Self {
            environment,
            unit,
            generation: format!("{digest}-{}", data_encoding::HEXLOWER.encode(&all.finalize()[..4])),
            digest,
            certificates,
            join: membership.join_file(inventory),
            archive,
        })
    }

    /// The same for a member that joins a cluster with these members.
    #[must_use]
    pub fn joining(self, host: &Host, members: &[Listed]) -> Self {
        if members.is_empty() { self } else { Self { join: join_file(host, members), ..self } }
    }

    /// The name of the desired release's folder. If another build of the version is installed, the name contains the
    /// digest, since the installed one may be active, or needed for a rollback.
    #[must_use]
    pub fn release_name(&self, facts: &HostFacts) -> String {
        let version = self.archive.version.to_string();
        let named = format!("{version}+{}", self.archive.sha256.get(..8).unwrap_or_default());
        match facts.releases.get(&version) {
            Some(there) if there.archive_sha256 != self.archive.sha256 => named,
            None if facts.releases.contains_key(&named) => named,
            _ => version,
        }
    }

    /// The folder of the desired release on the host.
    #[must_use]
    pub fn release_folder(&self, host: &Host, facts: &HostFacts) -> String {
        format!("{}/releases/{}", host.paths.install, self.release_name(facts))
    }

    /// The name that the generation has or will have on the host. If someone changed the files of the generation with
    /// this name, the new one gets another name, since the changed one may be active.
    #[must_use]
    pub fn generation_on(&self, host: &Host, facts: &HostFacts) -> String {
        let folder = self.release_folder(host, facts);
        let own = |name: &str| {
            let copy = name.strip_prefix(&self.generation);
            copy.is_some_and(|copy| copy.is_empty() || copy.starts_with('.'))
        };
        let fits = |name: &&String| {
            own(name) && facts.generations.get(*name).is_some_and(|generation| self.is_in(generation, &folder))
        };
        if let Some(there) = facts.active.iter().chain(facts.generations.keys()).find(fits) {
            return there.clone();
        }
        let copies = (1..).map(|copy| format!("{}.{copy}", self.generation));
        let mut names = std::iter::once(self.generation.clone()).chain(copies);
        names.find(|name| !facts.generations.contains_key(name)).unwrap_or_default()
    }

    /// Whether a generation has the desired files, with the right owners and modes, and this release.
    #[must_use]
    pub fn is_in(&self, generation: &Generation, release_folder: &str) -> bool {
        let desired = self.as_generation(release_folder);
        desired.files.iter().all(|(name, state)| generation.files.get(name) == Some(state))
    }

    /// The generation with the desired files and this release, as it looks on a host.
    #[must_use]
    pub fn as_generation(&self, release_folder: &str) -> Generation {
        let state = |name: &str, kind, mode| (name.to_owned(), FileState { kind, mode, owner: "root:root".to_owned() });
        let text = |text: &str| FileKind::File { sha256: sha256(text) };
        let files = [
            state("etcd.conf", text(&self.environment), 0o644),
            state("etcd.service", text(&self.unit), 0o644),
            state("bin", FileKind::Link { target: release_folder.to_owned() }, 0o777),
        ];
        let certificates = self.certificates.iter().map(CertificateFile::as_observed);
        Generation { files: files.into_iter().chain(certificates).collect() }
    }

    #[must_use]
    pub fn has_ca(&self, generation: &Generation) -> bool {
        self.certificates.iter().filter(|file| file.is_ca()).all(|file| file.is_in(generation))
    }
}

impl CertificateFile {
    fn new(name: &'static str, content: &str) -> Self {
        let mode = if name.ends_with("-key.pem") { 0o600 } else { 0o644 };
        Self { name, content: Zeroizing::new(content.to_owned()), source: None, sha256: sha256(content), mode }
    }

    /// All files of the host's member. `None` if the PKI or the host lacks one.
    #[must_use]
    pub fn all(host: &Host, facts: &HostFacts, pki: &Pki) -> Option<Vec<Self>> {
        // A file from elsewhere may have a key beside the certificate.
        let copy = |(name, path): (&'static str, &str)| {
            let sha256 = facts.sources_of_certificates.get(name)?.sha256.clone();
            Some(Self { name, content: Zeroizing::default(), source: Some(path.to_owned()), sha256, mode: 0o600 })
        };
        match &host.tls.files {
            _ if !host.tls.has_certificates() => Some(Vec::new()),
            Some(files) => files.by_name().into_iter().map(copy).collect(),
            None => Some([Self::of_ca(pki)].into_iter().chain(Self::of_member(pki.member(&host.name)?)).collect()),
        }
    }

    /// Whether etcd reads it only when it starts.
    #[must_use]
    pub fn is_ca(&self) -> bool {
        self.name.ends_with("ca.pem")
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
    fn as_observed(&self) -> (String, FileState) {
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

/// The SHA-256 of a text, in lower-case hex.
#[must_use]
pub fn sha256(text: &str) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(text))
}
