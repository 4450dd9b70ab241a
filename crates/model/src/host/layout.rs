//! The names of a member's unit, folders and files on its host.
//!
//! ```text
//! /etc/etcd/generations/ID/{etcd.conf,etcd.service,ssl/,bin}   everything that a member runs with; `bin` links to its release
//! /etc/etcd/generations/found-0/{etcd.conf,unit,drop-ins/,bin}    what a takeover has replaced
//! /etc/etcd/active     links to the generation that the next start uses
//! /etc/etcd/fallback   the last change is not confirmed: links to the generation before it
//! /etc/etcd/newer      the same after `etcd-ha rollback`, whose other generation is not kept
//! /etc/etcd/previous   links to the generation that `etcd-ha rollback` returns to
//! /etc/etcd/join       allows a first start without data; the unit deletes it after that
//! /etc/etcd/layout     the version of this layout
//! /etc/etcd/{etcd.conf,ssl}   link into `active`
//! ```
//!
//! This is layout 3. Layout 2 has the same files, but its programs would issue peer certificates without the name that members require.
//! An observation shows a host with layout 1 as if it had generations (`layout1.sh`), and the first script that
//! changes its member creates them.

use crate::inventory::{CertificateFiles, Host, Paths};
use common::error::StoredFormat;

/// The first line of every text file that etcd-ha writes on a host. Files without it are foreign.
pub const MARK: &str = "# Written by etcd-ha; changes made here are undone by the next deploy.";
/// The same in layout 1.
pub const LAYOUT1_MARK: &str = "# Written by etcd-ha; changes made here are taken back by the next deploy.";
/// The layout that this program writes.
pub const LAYOUT: StoredFormat = StoredFormat { name: "a host layout", version: 3 };
/// The unit of a member, unless the inventory's `service` says otherwise.
pub const UNIT: &str = "etcd.service";
/// The system user of etcd.
pub const USER: &str = "etcd";
/// The variable with the digest of everything that a process depends on. It does not begin with `ETCD_`, since etcd
/// warns about unknown variables with that prefix.
pub const GENERATION: &str = "HA_GENERATION";
/// The generation with the unit that a takeover has found. It is never deleted.
pub const FOUND: &str = "found-0";
/// The programs of a release.
pub const BINARIES: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

/// Whether a release of etcd-ha wrote this text file.
#[must_use]
pub fn is_ours(text: &str) -> bool {
    text.starts_with(MARK) || text.starts_with(LAYOUT1_MARK)
}

/// The files in the option `log-outputs` whose folders a unit gives to the member.
#[must_use]
pub fn log_files(outputs: Option<&String>) -> Vec<String> {
    let is_below = |output: &&str| output.strip_prefix("/var/log/").is_some_and(|rest| rest.contains('/'));
    outputs.into_iter().flat_map(|outputs| outputs.split(',')).filter(is_below).map(str::to_owned).collect()
}

/// A file that one of etcd's options names, and that etcd-ha does not bring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingFile {
    pub option: &'static str,
    pub path: String,
    pub is_written: bool,
}

fn setting_files(host: &Host) -> Vec<SettingFile> {
    let mut files = Vec::new();
    for option in ["auth-token", "client-crl-file", "peer-crl-file", "log-outputs"] {
        for part in host.settings.get(option).into_iter().flat_map(|value| value.split(',')) {
            let path = match option {
                "auth-token" => part.strip_prefix("pub-key=").or(part.strip_prefix("priv-key=")),
                "log-outputs" if ["default", "stdout", "stderr", "systemd/journal"].contains(&part) => None,
                _ => Some(part),
            };
            let path = path.filter(|path| !path.is_empty() && !path.starts_with("/dev/"));
            files.extend(path.map(|path| SettingFile {
                option,
                path: path.to_owned(),
                is_written: option == "log-outputs",
            }));
        }
    }
    files
}

/// The paths and names of a member on its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostLayout {
    /// The unit's name, `etcd.service`.
    pub unit: String,
    /// The inventory's paths.
    pub paths: Paths,
    /// The folder with the write-ahead log.
    pub wal: String,
    /// Whether the member may be one that others have set up.
    pub is_adopted: bool,
    /// Whether the member is a static pod of kubeadm, even if etcd-ha may only read it.
    pub is_of_kubeadm: bool,
    /// The member's log files that are in folders below /var/log.
    pub logs: Vec<String>,
    pub setting_files: Vec<SettingFile>,
    /// The certificates that are managed elsewhere: their names in a generation, and their paths.
    pub certificate_sources: Vec<(&'static str, String)>,
}

impl HostLayout {
    /// The layout of the host's member.
    #[must_use]
    pub fn of(host: &Host) -> Self {
        // etcd replaces this folder when it creates the log, which fails for a mount point.
        let wal = match &host.paths.wal {
            Some(folder) => format!("{folder}/{}", host.paths.wal_name),
            None => format!("{}/member/wal", host.paths.data),
        };
        let sources = host.tls.files.iter().flat_map(CertificateFiles::by_name);
        Self {
            unit: format!("{}.service", host.service),
            paths: host.paths.clone(),
            wal,
            is_adopted: host.adopted.is_some(),
            is_of_kubeadm: host.is_of_kubeadm(),
            logs: log_files(host.settings.get("log-outputs")),
            setting_files: setting_files(host),
            certificate_sources: sources.map(|(name, path)| (name, path.to_owned())).collect(),
        }
    }

    /// The unit file.
    #[must_use]
    pub fn unit_file(&self) -> String {
        format!("/etc/systemd/system/{}", self.unit)
    }

    /// The name of the transient units that roll a change back, `.timer` and `.service`.
    #[must_use]
    pub fn timer(&self) -> String {
        format!("{}-rollback", self.stem())
    }

    /// The name of the transient unit that keeps clients from a learner.
    #[must_use]
    pub fn learner_unit(&self) -> String {
        format!("{}-learner", self.stem())
    }

    /// The beginning of the names of the other units. With an `@`, they would be instances of the member's template.
    fn stem(&self) -> String {
        self.unit.trim_end_matches(".service").replace('@', "-at-")
    }

    /// The link to the active generation.
    #[must_use]
    pub fn active(&self) -> String {
        format!("{}/active", self.paths.config)
    }

    /// The active environment file.
    #[must_use]
    pub fn environment_file(&self) -> String {
        format!("{}/etcd.conf", self.active())
    }

    /// Whether this unit, which etcd-ha wrote, starts the member of this config folder.
    #[must_use]
    pub fn is_started_by(&self, unit: &str) -> bool {
        let folder = if unit.starts_with(LAYOUT1_MARK) { self.paths.config.clone() } else { self.active() };
        unit.contains(&format!("EnvironmentFile={folder}/etcd.conf"))
    }

    /// The config folder of the member that one of our units starts.
    #[must_use]
    pub fn config_folder_in(unit: &str) -> Option<&str> {
        let lines = unit.strip_prefix(MARK)?.lines();
        lines
            .filter_map(|line| line.strip_prefix("EnvironmentFile="))
            .find_map(|file| file.strip_suffix("/active/etcd.conf"))
    }

    /// An active certificate or key: `server.pem`.
    #[must_use]
    pub fn certificate(&self, name: &str) -> String {
        format!("{}/ssl/{name}", self.active())
    }

    /// The file that keeps clients away from a member during a restore.
    #[must_use]
    pub fn fence_file(&self) -> String {
        format!("{}/fence", self.paths.config)
    }

    /// The folder with the script and the credentials for backups.
    #[must_use]
    pub fn backup_folder(&self) -> String {
        format!("{}/backup-job", self.paths.config)
    }

    /// The name of the units that take backups, `.timer` and `.service`. Many hosts have an `etcd-backup` of their own.
    #[must_use]
    pub fn backup_unit(&self) -> String {
        format!("{}-ha-backup", self.stem())
    }

    /// The name of the service with which the member keeps its database below the quota, without `.service`.
    #[must_use]
    pub fn maintenance_unit(&self) -> String {
        format!("{}-ha-maintain", self.stem())
    }

    /// The list of the ports that were opened. It is there before the config folder, and outlasts that.
    #[must_use]
    pub fn firewall_record(&self) -> String {
        format!("/etc/etcd-ha.d/{}.firewall", self.unit)
    }

    /// The record of the member's specs. No key of the inventory moves its folder.
    #[must_use]
    pub fn spec_record(&self) -> String {
        format!("/etc/etcd-ha.d/{}.spec", self.unit)
    }

    /// The script with which the member asks its peers after a boot.
    #[must_use]
    pub fn boot_check_script(&self) -> String {
        format!("/etc/etcd-ha.d/{}.boot-check", self.unit)
    }

    /// The mark that the member's client connections have to be closed. A member that another tool manages can have one, too.
    #[must_use]
    pub fn connection_mark(&self) -> String {
        format!("/etc/etcd-ha.d/{}.connections", self.unit)
    }

    /// The unit that notes when the member applies entries.
    #[must_use]
    pub fn marks_unit(&self) -> String {
        format!("{}-ha-marks.service", self.stem())
    }

    /// Its notes. They move and end with the member's data, so they are never those of another cluster.
    #[must_use]
    pub fn marks_file(&self) -> String {
        format!("{}/member/time-marks", self.paths.data)
    }

    /// The file that allows a member's first start.
    #[must_use]
    pub fn join_file(&self) -> String {
        format!("{}/join", self.paths.config)
    }

    /// The folder with a copy of a static pod's programs, in `bin`, and with links to its certificates, in `ssl`.
    #[must_use]
    pub fn pod_folder(&self) -> String {
        format!("{}/pod", self.paths.install)
    }
}

/// The name to which a member's data is renamed before it is deleted.
pub const TRASH_DIR: &str = ".etcd-ha-removed";
/// The beginning of the names of removed members' data. The time of the removal follows.
pub const OLD_DATA: &str = "member.old-";
