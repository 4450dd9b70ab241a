//! The files that a host should have: a pure function of the inventory, the PKI, the release and the cluster's ID.

use super::certificates::{CertificateFile, is_as_staged, name_suffix};
use super::config::{self, REVOCATIONS};
use super::membership::{Membership, join_file};
use super::sha256::sha256;
use super::unit::unit_on;
use crate::host::{FileKind, FileState, Generation, HostFacts, digest_of};
use crate::inventory::{Host, Inventory, SafeguardGoal, Safeguards};
use common::release::Archive;
use etcd::api::Listed;
use pki::Pki;
use time::OffsetDateTime;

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
        now: OffsetDateTime,
    ) -> Option<Self> {
        let safeguards = Safeguards::of_entry(host, facts);
        let safeguards = safeguards.unwrap_or_else(|| Safeguards::of_new_cluster(inventory, host, pki));
        let host = &Host { safeguard_goal: SafeguardGoal::Exactly(safeguards), ..host.clone() };
        let certificates = CertificateFile::all(host, facts, pki, now)?;
        Some(Self::with_certificates(inventory, host, facts, membership, archive, certificates))
    }

    /// The files that `host` should have with these certificates, keys and revocation list.
    #[must_use]
    pub fn with_certificates(
        inventory: &Inventory,
        host: &Host,
        facts: &HostFacts,
        membership: &Membership,
        archive: Archive,
        certificates: Vec<CertificateFile>,
    ) -> Self {
        let trust = certificates.iter().filter(|file| file.is_ca()).filter_map(|file| match &file.source {
            None => str::from_utf8(&file.content).ok(),
            Some(_) => Some(file.sha256.as_str()),
        });
        let environment =
            config::environment(host, facts, &archive.version, &inventory.cluster, membership.cluster_id());
        let mut safeguards = Safeguards::of_entry(host, facts).unwrap_or_default();
        safeguards.revocation_list = certificates.iter().any(|file| file.name == REVOCATIONS);
        let environment = config::with_safeguards(&environment, host, &safeguards);
        let unit = unit_on(host, facts);
        let digest = match find_digest_to_keep(facts, &archive, &environment, &unit, &certificates) {
            Some(digest) => digest.to_owned(),
            None => config::digest(&archive.sha256, &environment, &unit, &trust.collect::<String>()),
        };
        let environment = config::with_digest(&environment, &digest);
        let suffix = name_suffix(certificates.iter().map(|file| file.sha256.as_str()), &environment);
        Self {
            environment,
            unit,
            generation: format!("{digest}-{suffix}"),
            digest,
            certificates,
            join: membership.join_file(inventory),
            archive,
        }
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
            own(name) && facts.config.generations.get(*name).is_some_and(|generation| self.is_in(generation, &folder))
        };
        if let Some(there) = facts.config.active.iter().chain(facts.config.generations.keys()).find(fits) {
            return there.clone();
        }
        let copies = (1..).map(|copy| format!("{}.{copy}", self.generation));
        let mut names = std::iter::once(self.generation.clone()).chain(copies);
        names.find(|name| !facts.config.generations.contains_key(name)).unwrap_or_default()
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

    /// The serial numbers in the revocation list.
    #[must_use]
    pub fn revoked(&self) -> std::collections::BTreeSet<String> {
        let list = self.certificates.iter().find(|file| file.name == "crl.der");
        list.and_then(|list| pki::revoked_serials(&list.content)).unwrap_or_default()
    }

    #[must_use]
    pub fn has_ca(&self, generation: &Generation) -> bool {
        self.certificates.iter().filter(|file| file.is_ca()).all(|file| file.is_in(generation))
    }
}

/// Returns the digest of the active files, if they have a revocation list and all that a process depends on stays the same. In layout
/// 2, that digest also covers the list. Computing it anew would restart the member for nothing.
fn find_digest_to_keep<'f>(
    facts: &'f HostFacts,
    archive: &Archive,
    environment: &str,
    unit: &str,
    certificates: &[CertificateFile],
) -> Option<&'f str> {
    if facts.tls.revoked.is_empty() {
        return None;
    }
    let active = facts.generation()?;
    let digest = digest_of(facts.config.active.as_ref()?);
    let has_same_release = facts.releases.get(active.release()?)?.archive_sha256 == archive.sha256;
    let has_same_options = *facts.config.environment.as_ref()? == config::with_digest(environment, digest);
    let has_same_unit = active.sha256("etcd.service")? == sha256(unit);
    let has_same_cas = certificates.iter().filter(|file| file.is_ca()).all(|file| file.is_in(active));
    let is_same = has_same_release && has_same_options && has_same_unit && has_same_cas;
    if is_same && is_as_staged(facts) { Some(digest) } else { None }
}
