//! The facts about a host that one observation collects.

mod config;
mod data;
mod files;
mod limits;
mod machine;
mod network;
mod parse;
mod runtime;
pub mod sections;
mod service;
#[cfg(test)]
mod tests;

pub use config::{ConfigFolder, Generation, Release, TlsFiles, digest_of};
pub use data::{BackupUnits, DataDir, DataFile, DataFiles, FileHealth, KeptDisk, Restores, Retirement};
pub use files::{FileKind, FileState, IN_MEMORY, Mounts, PathProblems, Space};
pub use limits::{ConnectionCount, Limits, OomKill};
pub use machine::{Login, Package, Programs, Selinux, System};
pub use network::Network;
pub use runtime::{Runtime, Suspension};
pub use service::{Neighbours, OtherEtcd, Process, Service};

use crate::host::{FOUND, HostFirewall, SpecState, UnitState};
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// A host at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostFacts {
    pub system: System,
    pub login: Login,
    pub programs: Programs,
    pub selinux: Selinux,
    pub network: Network,
    pub firewall: HostFirewall,
    pub mounts: Mounts,
    /// The existing files, folders and links, by path.
    pub files: BTreeMap<String, FileState>,
    pub path_problems: PathProblems,
    /// etcd's unit.
    pub unit: UnitState,
    /// The unit's running process.
    pub process: Option<Process>,
    pub runtime: Runtime,
    pub limits: Limits,
    pub service: Service,
    pub neighbours: Neighbours,
    pub config: ConfigFolder,
    pub tls: TlsFiles,
    /// The installed releases, by version.
    pub releases: BTreeMap<String, Release>,
    /// The data directory, unless it is empty or missing.
    pub data: Option<DataDir>,
    pub data_files: DataFiles,
    pub restores: Restores,
    pub retirement: Retirement,
    pub backups: BackupUnits,
}

impl HostFacts {
    /// The digest of a file, if it exists.
    #[must_use]
    pub fn sha256(&self, path: &str) -> Option<&str> {
        self.files.get(path)?.sha256()
    }

    /// Whether an address belongs to the host itself, and not to a router in front of it. True if that is not known.
    #[must_use]
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.network.sources.get(&address).is_none_or(|source| *source == address)
    }

    /// Whether the host no longer has the address that its member is configured for. False if that is not known, as without `ip`.
    #[must_use]
    pub fn has_lost_address(&self, former: IpAddr) -> bool {
        !self.network.sources.is_empty() && self.network.sources.get(&former) != Some(&former)
    }

    /// Whether the host is known not to have this address.
    #[must_use]
    pub fn lacks_address(&self, address: IpAddr) -> bool {
        let is_particular = !address.is_loopback() && !address.is_unspecified();
        is_particular && !self.network.addresses.is_empty() && !self.network.addresses.contains(&address)
    }

    /// What the host has recorded about its active files.
    #[must_use]
    pub fn spec_state(&self) -> Option<&SpecState> {
        if !self.supervisor().uses_our_files() {
            return None;
        }
        self.config.specs.as_ref()?.state_of(self.config.active.as_ref()?)
    }

    /// The host with the files from before its last change, and without a process. `None` if it has no such files of ours.
    #[must_use]
    pub fn before_last_change(&self) -> Option<Self> {
        let generation =
            self.config.fallback.as_ref().or(self.config.previous.as_ref()).filter(|name| *name != FOUND)?;
        let mut before = self.clone();
        before.config.active = Some(generation.clone());
        before.config.environment = Some(self.config.previous_environment.clone()?);
        before.process = None;
        before.tls.certificates.remove("server");
        before.tls.certificates.extend(self.tls.previous_certificate.clone().map(|text| ("server".to_owned(), text)));
        Some(before)
    }

    /// Whether the host has kept the data from before its last restore.
    #[must_use]
    pub fn can_undo_restore(&self) -> bool {
        self.restores.last.as_ref().is_some_and(|restore| restore.has_old)
    }

    /// Whether the member accepts a certificate that another member's list has revoked.
    #[must_use]
    pub fn lacks_revocations_of(&self, other: &Self) -> bool {
        let is_comparable = self.trusted_ca().is_some() && self.trusted_ca() == other.trusted_ca();
        is_comparable && !other.tls.revoked.is_subset(&self.tls.revoked)
    }

    /// The SHA-256 of the CA certificates that the member trusts, if it has data.
    #[must_use]
    pub fn trusted_ca(&self) -> Option<&str> {
        self.generation().filter(|_| self.data.is_some())?.sha256("ssl/ca.pem")
    }

    /// The target of a link, if it exists.
    #[must_use]
    pub fn link(&self, path: &str) -> Option<&str> {
        self.files.get(path)?.target()
    }

    /// Whether the data directory has a write-ahead log. Without one, etcd starts as a new member.
    #[must_use]
    pub fn has_wal(&self) -> bool {
        self.data.as_ref().is_some_and(|data| !data.wal.is_empty())
    }

    /// Whether the member has both its write-ahead log and its database.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.has_wal() && !self.data_files.lacks_database()
    }

    /// Whether a member's database may be there and readable, with or without its log.
    #[must_use]
    pub fn may_have_database(&self) -> bool {
        (self.has_data() || self.data_files.has_database_without_wal())
            && self.data_files.damaged() != Some(DataFile::Database)
    }

    /// The options of the member's process, if it runs and they could be read.
    #[must_use]
    pub fn process_variables(&self) -> Option<&BTreeSet<String>> {
        self.process.as_ref().map(|process| &process.variables).filter(|variables| !variables.is_empty())
    }

    /// Whether a restore has left its record or data there.
    #[must_use]
    pub fn has_restore_files(&self) -> bool {
        self.restores.last.is_some() || self.restores.has_data
    }

    /// Whether the host's member was removed from its cluster, and stopped for good.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        !self.can_start()
            && self.unit.enabled == "disabled"
            && (self.retirement.old_data || !self.retirement.successors.is_empty())
    }

    /// The path of the mark, if the host has the data of a member that must not start again.
    #[must_use]
    pub fn retired_data(&self) -> Option<&str> {
        self.retirement.mark.as_deref().filter(|_| self.has_wal() && !self.retirement.destroyed)
    }

    /// Whether the unit starts etcd: there is data, or the first start is allowed.
    #[must_use]
    pub fn can_start(&self) -> bool {
        self.has_data() || self.config.join.is_some()
    }

    /// Whether the member has never started: there is no data, and no first start is over.
    #[must_use]
    pub fn is_new(&self) -> bool {
        !self.has_wal() && (self.config.active.is_none() || self.config.join.is_some())
    }

    /// The digest of everything with which the process was started.
    #[must_use]
    pub fn running_generation(&self) -> Option<&str> {
        self.process.as_ref()?.generation.as_deref()
    }

    /// The active generation.
    #[must_use]
    pub fn generation(&self) -> Option<&Generation> {
        self.config.generations.get(self.config.active.as_ref()?)
    }

    /// Whether systemd is still preparing the unit's process, whose environment is then unknown.
    #[must_use]
    pub fn is_spawning(&self) -> bool {
        self.unit.comes_up() && self.process == Some(Process::default())
    }

    /// Whether the process was started with the active generation.
    #[must_use]
    pub fn runs_active(&self) -> bool {
        self.running_generation().is_some() && self.running_generation() == self.config.active.as_deref().map(digest_of)
    }

    /// The generation that the host keeps for a rollback, until the last change is confirmed.
    #[must_use]
    pub fn kept(&self) -> Option<&str> {
        self.config.newer.as_deref().or(self.config.fallback.as_deref())
    }

    /// The same if a rollback would change something.
    #[must_use]
    pub fn unconfirmed(&self) -> Option<&str> {
        self.kept().filter(|kept| Some(*kept) != self.config.active.as_deref())
    }

    /// Whether there are unused generations, left by an interrupted run.
    #[must_use]
    pub fn has_leftovers(&self) -> bool {
        let links = [&self.config.active, &self.config.fallback, &self.config.newer, &self.config.previous];
        self.config.generations.keys().any(|name| name != FOUND && links.iter().all(|link| link.as_ref() != Some(name)))
    }

    /// The version of a generation's release. A build suffix does not matter for compatibility, and is left out.
    #[must_use]
    pub fn version_of(&self, generation: &str) -> Option<Version> {
        let version: Version = self.config.generations.get(generation)?.release()?.parse().ok()?;
        Some(Version { build: semver::BuildMetadata::EMPTY, ..version })
    }

    /// The version of the active release.
    #[must_use]
    pub fn active_version(&self) -> Option<Version> {
        self.version_of(self.config.active.as_ref()?)
    }
}
