//! The facts about a host that one observation collects.

use super::backup_timer::BackupTimer;
use super::firewall::HostFirewall;
use super::layout::FOUND;
use super::other_host::OtherHost;
use super::restore::{HostRestore, UnreadRestore};
use super::spec_record::{SpecRecord, SpecState};
use super::started::{CertificateSource, Started};
use super::unit::UnitState;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// A host at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HostFacts {
    /// `uname -s`.
    pub kernel: String,
    /// `uname -m`.
    pub machine: String,
    /// The content of /etc/machine-id.
    pub machine_id: String,
    /// The kernel's ID of this boot. Containers share it with their host.
    pub boot_id: String,
    /// The host's clock, in seconds since the epoch.
    pub clock: Option<f64>,
    /// How far the host's clock is ahead of the controller's, in seconds. Includes the time that the answer took.
    pub clock_skew: Option<f64>,
    /// Whether sudo cannot resolve the host's own name, and may wait for DNS each time.
    pub own_name_unknown: bool,
    /// Whether sudo writes the input of scripts into a log.
    pub input_logged: bool,
    /// Why the host must not get secrets: the message and the hint.
    pub distrust: Option<(String, Option<String>)>,
    /// The user ID of scripts. It should be 0.
    pub uid: Option<u32>,
    /// Required commands that are missing.
    pub missing: Vec<String>,
    /// Missing commands without which a member still runs.
    pub lacks: Vec<&'static str>,
    /// The program that installs packages.
    pub installer: Option<String>,
    /// Whether the host has SELinux, but not the program that makes labels permanent.
    pub lacks_semanage: bool,
    /// The SELinux types of the member's folders, by their paths.
    pub labels: BTreeMap<String, String>,
    /// The types that relabelling would give them. Empty without `semanage`, and without the folders that can have no rule.
    pub default_labels: BTreeMap<String, String>,
    pub firewall: HostFirewall,
    /// What a boot mounts: the mount points in /etc/fstab and of ZFS, and the names of mount units.
    pub boot_mounts: BTreeSet<String>,
    /// Whether etcd's system user exists.
    pub account: bool,
    /// Whether systemd is PID 1.
    pub booted_by_systemd: bool,
    /// systemd's version.
    pub systemd: Option<u32>,
    /// etcd's unit.
    pub unit: UnitState,
    /// The units that ran until a command stopped the member, and that were not seen active since.
    pub stopped_dependents: BTreeSet<String>,
    /// The unit's running process.
    pub process: Option<Process>,
    /// Another etcd, if the unit has no process. While its process is starting: another etcd that uses its data.
    pub other_etcd: Option<OtherEtcd>,
    /// Whether the next start of an adopted member is not by our unit. Decisions use [`Self::installation`].
    pub has_foreign_unit: bool,
    /// Whether another unit has taken the place of ours since the takeover. Decisions use [`Self::installation`].
    pub has_rewritten_unit: bool,
    /// How the process of an adopted member was started, or else how its unit would start one, unless that is ours.
    pub started: Option<Started>,
    /// The certificates and keys that are managed elsewhere, by their names in a generation. Missing files are left out.
    pub sources_of_certificates: BTreeMap<String, CertificateSource>,
    /// The environment file and the server certificate from before the last change, whether that is confirmed or not.
    pub previous_environment: Option<String>,
    pub previous_certificate: Option<String>,
    /// The specs that the member was deployed with.
    pub specs: Option<Arc<SpecRecord>>,
    /// Those of members with other units.
    pub other_specs: Vec<SpecRecord>,
    /// A drop-in that replaces the program of etcd's unit.
    pub replaces: Option<String>,
    /// Whether systemd fails to start services from which it should hide files. Only tested before the first deploy.
    pub hides_nothing: bool,
    /// The mount points of file systems from which no program can be run. Only listed before the first deploy.
    pub noexec: BTreeSet<String>,
    /// The units of other clusters' members that etcd-ha set up there, and whether each runs. One that was disabled is left out.
    pub neighbours: BTreeMap<String, bool>,
    /// Installed packages that would interfere with the member. After the first deploy, only those that have a unit by its name.
    pub packages: BTreeSet<Package>,
    /// The config folder of a member that was set up with another `paths.config`, but has never started.
    pub never_started: Option<String>,
    /// How much the process has worked, if it is still starting: CPU time in hundredths of a second, plus pages read
    /// from disk.
    pub work: Option<u64>,
    /// How many bytes of the leader's snapshot the member has received, if a transfer is under way.
    pub incoming_snapshot: Option<u64>,
    /// The last journal lines of the unit, if it crashed.
    pub journal: String,
    /// Whether there is data of a member, but no write-ahead log.
    pub without_wal: bool,
    /// Whether there is a write-ahead log, but the database is missing or empty.
    pub without_database: bool,
    /// The damaged file of a member that crashes, if its files were examined.
    pub damaged: Option<DataFile>,
    /// A file of the member's data that does not belong to its user, which etcd therefore may not be able to use.
    pub not_owned: Option<String>,
    /// The folders above the data of an adopted member that the user of our unit may not enter.
    pub closed_parents: BTreeSet<String>,
    /// Another program's file in the folder of an adopted member's log.
    pub beside_log: Option<String>,
    /// The paths of the keys beside an adopted member's CA files, by the paths of those.
    pub ca_keys: BTreeMap<String, String>,
    /// A folder above the releases or the configuration that another user than root can change.
    pub exposed: Option<String>,
    /// Whether that folder is above the configuration.
    pub config_is_exposed: bool,
    /// The free space, by path of the inventory.
    pub space: BTreeMap<String, Space>,
    /// Paths of the inventory that are not writable.
    pub read_only: Vec<String>,
    /// The existing files, folders and links, by path.
    pub files: BTreeMap<String, FileState>,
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
    /// The files in the settings that do not exist, and those that etcd's user may not use.
    pub missing_files: BTreeSet<String>,
    pub closed_files: BTreeSet<String>,
    /// Paths that exist but are not files.
    pub odd: Vec<String>,
    /// The unit file's content.
    pub unit_text: Option<String>,
    /// The active environment file's content.
    pub environment: Option<String>,
    /// The active certificates as PEM, by name: `ca`, `peer-ca`, `server`, `peer`.
    pub certificates: BTreeMap<String, String>,
    /// The serial numbers in the active revocation list.
    pub revoked: BTreeSet<String>,
    /// That list itself.
    pub revocation_list: Vec<u8>,
    /// The client certificates and rotations that runs have recorded.
    pub pki_record: pki::Record,
    /// The content of the file that allows a first start without data.
    pub join: Option<String>,
    /// The data directory, unless it is empty or missing.
    pub data: Option<DataDir>,
    /// The last restore.
    pub restore: Option<HostRestore>,
    /// The restore before that one.
    pub previous_restore: Option<HostRestore>,
    /// One of the two that cannot be read. The observation fails then.
    pub unread_restore: Option<UnreadRestore>,
    /// The hosts that restores have left out.
    pub left_out: Vec<OtherHost>,
    /// The members that stayed when this host's member was removed.
    pub successors: Vec<OtherHost>,
    /// The path of the mark that keeps a retired member from starting.
    pub retired: Option<String>,
    /// Whether `destroy` has left that mark, which `deploy` may remove.
    pub destroyed: bool,
    /// Whether the data of a removed member lies beside the member's.
    pub old_data: bool,
    /// Whether a restore has put data beside the member's.
    pub restore_data: bool,
    /// Whether the next start keeps clients out.
    pub fenced: bool,
    pub backup_timer: Option<BackupTimer>,
    /// The text of the unit that notes time marks, and whether that unit is enabled and runs.
    pub marks_unit: Option<String>,
    pub notes_marks: bool,
    /// The number of WAL files.
    pub wal_files: u64,
    /// The installed releases, by version.
    pub releases: BTreeMap<String, Release>,
    /// The ports of interest on which a process listens.
    pub listening: BTreeSet<u16>,
    /// The listening TCP sockets. Empty without `ss`.
    pub sockets: BTreeSet<SocketAddr>,
    /// The addresses of the host's interfaces. Empty without `ip`.
    pub addresses: BTreeSet<IpAddr>,
    /// The address from which the host would connect to each member, by the member's address.
    pub sources: BTreeMap<IpAddr, IpAddr>,
    /// The addresses of members that the host reaches through a router.
    pub routed: BTreeSet<IpAddr>,
    /// The routes of the task `former_addresses`: each address, and the host's own one for connections to it, if that is not the
    /// usual one.
    pub former_routes: BTreeMap<IpAddr, Option<IpAddr>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataFile {
    Database,
    Log,
}

/// A process with the name `etcd` that does not belong to the unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherEtcd {
    /// Its process ID.
    pub process: u32,
    /// Whether it uses the data directory of the inventory.
    pub uses_data: bool,
    /// Its control group, which names the unit or the pod: `/system.slice/etcd-main.service`.
    pub group: String,
}

impl OtherEtcd {
    /// The systemd service that runs it.
    #[must_use]
    pub fn service(&self) -> Option<&str> {
        self.group.rsplit('/').next().filter(|name| name.ends_with(".service"))
    }
}

/// A package of the distribution.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Package {
    /// Its name.
    pub name: String,
    /// Whether it is a Debian package, and not an RPM.
    pub is_deb: bool,
}

impl Package {
    /// A package that `dpkg` or `rpm` knows. `None` if that cannot be its name, since the host is not trusted.
    pub(super) fn new(manager: &str, name: &str) -> Option<Self> {
        let valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "+-._:".contains(c));
        valid.then(|| Self { name: name.to_owned(), is_deb: manager == "dpkg" })
    }

    /// The command that removes it with everything that it left.
    #[must_use]
    pub fn removal(&self) -> String {
        format!("{} {}", if self.is_deb { "apt-get purge" } else { "dnf remove" }, self.name)
    }

    /// The command that removes it without its scripts. They would stop a member that runs beside it, and delete its data.
    #[must_use]
    pub fn quiet_removal(&self) -> String {
        let name = &self.name;
        if self.is_deb {
            format!("rm -f /var/lib/dpkg/info/{name}.prerm /var/lib/dpkg/info/{name}.postrm && apt-get purge {name}")
        } else {
            format!("rpm -e --noscripts {name}")
        }
    }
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
        self.sources.get(&address).is_none_or(|source| *source == address)
    }

    /// Whether the host no longer has the address that its member is configured for. False if that is not known, as without `ip`.
    #[must_use]
    pub fn has_lost_address(&self, former: IpAddr) -> bool {
        !self.sources.is_empty() && self.sources.get(&former) != Some(&former)
    }

    /// Whether the host is known not to have this address.
    #[must_use]
    pub fn lacks_address(&self, address: IpAddr) -> bool {
        let is_particular = !address.is_loopback() && !address.is_unspecified();
        is_particular && !self.addresses.is_empty() && !self.addresses.contains(&address)
    }

    /// What the host has recorded about its active files.
    #[must_use]
    pub fn spec_state(&self) -> Option<&SpecState> {
        if self.has_foreign_unit {
            return None;
        }
        self.specs.as_ref()?.state_of(self.active.as_ref()?)
    }

    /// The host with the files from before its last change, and without a process. `None` if it has no such files of ours.
    #[must_use]
    pub fn before_last_change(&self) -> Option<Self> {
        let generation = self.fallback.as_ref().or(self.previous.as_ref()).filter(|name| *name != FOUND)?;
        let mut before = self.clone();
        before.active = Some(generation.clone());
        before.environment = Some(self.previous_environment.clone()?);
        before.process = None;
        before.certificates.remove("server");
        before.certificates.extend(self.previous_certificate.clone().map(|text| ("server".to_owned(), text)));
        Some(before)
    }

    /// Whether the member accepts a certificate that another member's list has revoked.
    #[must_use]
    pub fn lacks_revocations_of(&self, other: &Self) -> bool {
        let is_comparable = self.trusted_ca().is_some() && self.trusted_ca() == other.trusted_ca();
        is_comparable && !other.revoked.is_subset(&self.revoked)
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
        self.has_wal() && !self.without_database
    }

    /// Whether a member's database may be there and readable, with or without its log.
    #[must_use]
    pub fn may_have_database(&self) -> bool {
        (self.has_data() || self.without_wal) && self.damaged != Some(DataFile::Database)
    }

    /// The options of the member's process, if it runs and they could be read.
    #[must_use]
    pub fn process_variables(&self) -> Option<&BTreeSet<String>> {
        self.process.as_ref().map(|process| &process.variables).filter(|variables| !variables.is_empty())
    }

    /// Whether a restore has left its record or data there.
    #[must_use]
    pub fn has_restore_files(&self) -> bool {
        self.restore.is_some() || self.restore_data
    }

    /// Whether the host's member was removed from its cluster, and stopped for good.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        !self.can_start() && self.unit.enabled == "disabled" && (self.old_data || !self.successors.is_empty())
    }

    /// The path of the mark, if the host has the data of a member that must not start again.
    #[must_use]
    pub fn retired_data(&self) -> Option<&str> {
        self.retired.as_deref().filter(|_| self.has_wal() && !self.destroyed)
    }

    /// Whether the unit starts etcd: there is data, or the first start is allowed.
    #[must_use]
    pub fn can_start(&self) -> bool {
        self.has_data() || self.join.is_some()
    }

    /// Whether the member has never started: there is no data, and no first start is over.
    #[must_use]
    pub fn is_new(&self) -> bool {
        !self.has_wal() && (self.active.is_none() || self.join.is_some())
    }

    /// The digest of everything with which the process was started.
    #[must_use]
    pub fn running_generation(&self) -> Option<&str> {
        self.process.as_ref()?.generation.as_deref()
    }

    /// The active generation.
    #[must_use]
    pub fn generation(&self) -> Option<&Generation> {
        self.generations.get(self.active.as_ref()?)
    }

    /// Whether systemd is still preparing the unit's process, whose environment is then unknown.
    #[must_use]
    pub fn is_spawning(&self) -> bool {
        self.unit.comes_up() && self.process == Some(Process::default())
    }

    /// Whether the process was started with the active generation.
    #[must_use]
    pub fn runs_active(&self) -> bool {
        self.running_generation().is_some() && self.running_generation() == self.active.as_deref().map(digest_of)
    }

    /// The generation that the host keeps for a rollback, until the last change is confirmed.
    #[must_use]
    pub fn kept(&self) -> Option<&str> {
        self.newer.as_deref().or(self.fallback.as_deref())
    }

    /// The same if a rollback would change something.
    #[must_use]
    pub fn unconfirmed(&self) -> Option<&str> {
        self.kept().filter(|kept| Some(*kept) != self.active.as_deref())
    }

    /// Whether there are unused generations, left by an interrupted run.
    #[must_use]
    pub fn has_leftovers(&self) -> bool {
        let links = [&self.active, &self.fallback, &self.newer, &self.previous];
        self.generations.keys().any(|name| name != FOUND && links.iter().all(|link| link.as_ref() != Some(name)))
    }

    /// The version of a generation's release. A build suffix does not matter for compatibility, and is left out.
    #[must_use]
    pub fn version_of(&self, generation: &str) -> Option<Version> {
        let version: Version = self.generations.get(generation)?.release()?.parse().ok()?;
        Some(Version { build: semver::BuildMetadata::EMPTY, ..version })
    }

    /// The version of the active release.
    #[must_use]
    pub fn active_version(&self) -> Option<Version> {
        self.version_of(self.active.as_ref()?)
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

    /// Whether a member accepts the same certificates with both. One without any certificates has no say in that.
    #[must_use]
    pub fn trusts_like(&self, other: &Self) -> bool {
        let is_same = |name: &&str| self.sha256(name) == other.sha256(name);
        [self, other].iter().any(|generation| generation.sha256("ssl/ca.pem").is_none())
            || ["ssl/ca.pem", "ssl/peer-ca.pem", "ssl/crl.der"].iter().all(is_same)
    }

    /// The digest of one of its files.
    #[must_use]
    pub fn sha256(&self, name: &str) -> Option<&str> {
        self.files.get(name)?.sha256()
    }
}

/// The unit's running process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Process {
    /// The digest of everything with which it was started, if our unit started it.
    pub generation: Option<String>,
    /// Its environment variables of interest, as `NAME=value`.
    pub variables: BTreeSet<String>,
}

/// The free space at a path, which does not have to exist yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Space {
    /// Free bytes.
    pub free: u64,
    /// The mount point.
    pub mount: String,
    /// Whether the files are kept in memory, and are gone after a reboot.
    pub in_memory: bool,
    /// Free inodes, if the file system has a limit.
    pub free_inodes: Option<u64>,
}

impl Space {
    /// Whether there is no room for one more request, which can have 1 MiB (etcd's `--max-request-bytes`).
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.free < 1 << 20 || self.free_inodes == Some(0)
    }
}

/// A file, folder or link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileState {
    /// Its kind.
    pub kind: FileKind,
    /// Its permission bits.
    pub mode: u32,
    /// Its owner, as `user:group`.
    pub owner: String,
}

impl FileState {
    fn sha256(&self) -> Option<&str> {
        if let FileKind::File { sha256 } = &self.kind { Some(sha256) } else { None }
    }

    fn target(&self) -> Option<&str> {
        if let FileKind::Link { target } = &self.kind { Some(target) } else { None }
    }
}

/// The kind of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File {
        /// Its SHA-256, in lower-case hex.
        sha256: String,
    },
    /// A folder.
    Folder,
    /// A symbolic link.
    Link {
        /// Its target.
        target: String,
    },
    /// Another kind.
    Other,
}

/// A data directory with content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataDir {
    /// The first bytes of the newest WAL file.
    pub wal: Vec<u8>,
    /// The last raft entry in the newest raft snapshot. 0 if there is none.
    pub raft_snapshot: u64,
}

/// An installed release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// The digest of its archive.
    pub archive_sha256: String,
    /// Whether the size, time and mode of its binaries are unchanged since the installation.
    pub whole: bool,
}
