//! The facts about the files with which a member runs.

use super::files::FileState;
use crate::host::{CertificateSource, SpecRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The content of the member's config folder.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ConfigFolder {
    /// The version of the layout, if the host has a file that names it.
    pub layout: Option<u64>,
    /// The generations, by name.
    pub generations: BTreeMap<String, Generation>,
    /// The generation that the next start uses.
    pub active: Option<String>,
    /// The generation that the host returns to, unless its member becomes healthy with the active one.
    pub fallback: Option<String>,
    /// During `etcd-ha rollback`: the generation that was active before. The host returns to it if the member does not become
    /// healthy.
    pub newer: Option<String>,
    /// The generation before the last confirmed change.
    pub previous: Option<String>,
    /// The rollback that the host made by itself, if no change was confirmed since: its time in seconds since the epoch,
    /// the digest of the change, and whether the member ever ran with it (`failed` or `untried`).
    pub rolled_back: Option<String>,
    /// The active environment file's content.
    pub environment: Option<String>,
    /// The environment file from before the last change, whether that is confirmed or not.
    pub previous_environment: Option<String>,
    /// The specs that the member was deployed with.
    pub specs: Option<Arc<SpecRecord>>,
    /// The content of the file that allows a first start without data.
    pub join: Option<String>,
}

/// The member's certificates, and the host's records about certificates.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TlsFiles {
    /// The active certificates as PEM, by name: `ca`, `peer-ca`, `server`, `peer`.
    pub certificates: BTreeMap<String, String>,
    /// The server certificate from before the last change.
    pub previous_certificate: Option<String>,
    /// The certificates and keys that are managed elsewhere, by their names in a generation. Missing files are left out.
    pub sources: BTreeMap<String, CertificateSource>,
    /// The paths of the keys beside an adopted member's CA files, by the paths of those.
    pub ca_keys: BTreeMap<String, String>,
    /// The serial numbers in the active revocation list.
    pub revoked: BTreeSet<String>,
    /// That list itself.
    pub revocation_list: Vec<u8>,
    /// The client certificates and rotations that runs have recorded.
    pub pki_record: pki::Record,
}

impl TlsFiles {
    /// The member's server and peer certificate, as PEM.
    #[must_use]
    pub fn own_certificates(&self) -> Vec<String> {
        ["server", "peer"].into_iter().filter_map(|name| self.certificates.get(name).cloned()).collect()
    }
}

/// The digest of everything that a process depends on, in the name of a generation.
#[must_use]
pub fn digest_of(generation: &str) -> &str {
    generation.split('-').next().unwrap_or_default()
}

/// A set of files with which a member runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Generation {
    /// Its files, by their names: `etcd.conf`, `ssl/ca.pem`.
    pub files: BTreeMap<String, FileState>,
}

impl Generation {
    /// The folder of its release, `/opt/etcd/releases/3.5.33`.
    #[must_use]
    pub fn release_folder(&self) -> Option<&str> {
        self.files.get("bin")?.target()
    }

    /// The name of its release.
    #[must_use]
    pub fn release(&self) -> Option<&str> {
        self.release_folder()?.rsplit('/').next()
    }

    /// Whether both have the same CAs and the same revocation list.
    #[must_use]
    pub fn trusts_like(&self, other: &Self) -> bool {
        self.has_same_tls_files(other, &["ssl/ca.pem", "ssl/peer-ca.pem", "ssl/crl.der"])
    }

    /// Whether these files are the same in both. A generation without any certificates has no say in that.
    #[must_use]
    pub fn has_same_tls_files(&self, other: &Self, names: &[&str]) -> bool {
        let is_same = |name: &&str| self.sha256(name) == other.sha256(name);
        [self, other].iter().any(|generation| generation.sha256("ssl/ca.pem").is_none()) || names.iter().all(is_same)
    }

    /// The digest of one of its files.
    #[must_use]
    pub fn sha256(&self, name: &str) -> Option<&str> {
        self.files.get(name)?.sha256()
    }
}

/// An installed release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// The digest of its archive.
    pub archive_sha256: String,
    /// Whether the size, time and mode of its binaries are unchanged since the installation.
    pub whole: bool,
}
