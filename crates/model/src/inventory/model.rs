//! The checked inventory, with every default filled in.

use super::backup::BackupSettings;
use super::safeguards::SafeguardGoal;
use super::tls::Tls;
use crate::host::{OtherUnit, Supervisor};
use etcd::identity::ClusterId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

/// A cluster and its hosts.
#[derive(Debug, Clone, PartialEq)]
pub struct Inventory {
    pub path: PathBuf,
    pub cluster: String,
    /// The desired version of etcd.
    pub version: semver::Version,
    pub source: Source,
    /// The source of the binaries.
    pub release: common::release::Source,
    /// SHA-256 digests of release archives by version, in lower-case hex.
    pub digests: BTreeMap<semver::Version, BTreeMap<common::release::Arch, String>>,
    pub pki: pki::Settings,
    pub confirm: Confirm,
    /// The value of the key. [`Inventory::do_members_maintain_themselves`] has its effect.
    pub auto_maintain: bool,
    /// Whether the user accepts that the peer port admits clients, with certificates that etcd-ha does not issue.
    pub accepts_open_peer_port: bool,
    pub firewall: Firewall,
    pub client_networks: Option<ClientNetworks>,
    pub backup: BackupSettings,
    /// The user as which etcd-ha calls the members, and the source of its password.
    pub auth: Option<(String, common::storage::SecretSource)>,
    pub users: super::clients::UserSettings,
    /// The members' hosts, in the order of the file.
    pub hosts: Vec<Host>,
    /// Warnings, one sentence each.
    pub warnings: Vec<String>,
    /// Warnings that matter only when the inventory is written or applied.
    pub advice: Vec<String>,
}

impl Inventory {
    /// The path as a word for a shell, for commands that users copy.
    #[must_use]
    pub fn shell_path(&self) -> String {
        common::shell::quote(&self.path.display().to_string())
    }

    /// The source of the binaries, with the digests of the desired version.
    #[must_use]
    pub fn source(&self) -> common::release::Source {
        match self.digests.get(&self.version) {
            Some(digests) => self.release.clone().pinned(digests),
            None => self.release.clone(),
        }
    }
}

/// The text from which an inventory was read. It is no part of the inventory's meaning, so it does not count in comparisons.
#[derive(Clone, Default)]
pub struct Source {
    pub(super) text: std::sync::Arc<str>,
    pub(super) lacks_version: bool,
    /// Whether the text names no version. Unlike `lacks_version`, this holds once a version is chosen, too.
    pub(super) is_version_implied: bool,
    /// The folder for which `~` stands.
    pub(super) home: Option<PathBuf>,
}

impl PartialEq for Source {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.lacks_version.fmt(f)
    }
}

/// The name that no new member may have.
pub const ROOT: &str = "root";

/// etcd's HTTP gateway treats a client without a common name as the user that the server's certificate names.
pub const WHY_NOT_ROOT: &str =
    "etcd treats some clients as the user with the member's name, and its user `root` has all permissions";

/// A host, which runs one member.
#[derive(Debug, Clone, PartialEq)]
pub struct Host {
    /// The member's name.
    pub name: String,
    /// The address for peers and clients: an IP address (IPv6 without brackets) or a DNS name.
    pub address: String,
    /// The address for peers, if it is another one.
    pub peer_address: Option<String>,
    pub client_port: u16,
    pub peer_port: u16,
    /// The addresses on which the member listens. Empty: `address`, or all of them if that is a name or not on the host, or if
    /// `extra_names` has more addresses.
    pub listen: Vec<IpAddr>,
    /// Other names and addresses of the member for clients.
    pub extra_names: Vec<String>,
    /// Whether the member also serves clients on the host at <http://127.0.0.1:2379>, without TLS.
    pub local_plaintext: bool,
    /// The separate port for metrics.
    pub metrics: Option<Metrics>,
    /// etcd's options by flag name, with values as etcd reads them.
    pub settings: BTreeMap<String, String>,
    pub ssh: common::ssh_target::Target,
    /// How commands run as root. Default: sudo for users other than root.
    pub r#become: Option<Become>,
    pub paths: Paths,
    /// The name of the systemd unit, without `.service`.
    pub service: String,
    pub hardening: Hardening,
    /// Further lines of the unit's section `[Service]`.
    pub unit: Vec<String>,
    /// The unit file that the host keeps in a pass, instead of the one that this program would write.
    pub kept_unit: Option<String>,
    /// If the member keeps its CA file and certificates in a pass, since the PKI folder does not fit them: its revocation list.
    pub kept_certificates: Option<Vec<u8>>,
    pub safeguard_goal: SafeguardGoal,
    /// Names that the member's certificates get in a pass, before the member uses them.
    pub coming_names: Vec<String>,
    /// Those of its names that come from the host, and not from the user. A certificate gets them only if an earlier one had them.
    pub unproven_names: Vec<String>,
    pub tls: Tls,
    /// The cluster that others have set up, if the inventory is of such a one.
    pub adopted: Option<Adopted>,
}

/// A cluster that etcd-ha did not set up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Adopted {
    /// Only data with this ID counts as the inventory's.
    pub cluster_id: ClusterId,
    /// Whether something else keeps managing the members.
    pub read_only: bool,
    /// Whether the host did not answer at the adoption, so that its keys follow those of the others.
    pub unread: bool,
    pub supervisor: Supervisor,
}

impl Inventory {
    /// The warning for a new inventory or a new cluster with only one member. Later runs do not repeat it.
    #[must_use]
    pub fn warn_of_single_member(&self) -> Option<String> {
        let warning = "1 member tolerates no failure: while its host is down, so is the cluster";
        (self.hosts.len() == 1).then(|| warning.to_owned())
    }

    /// Whether clients can use TLS.
    #[must_use]
    pub fn serves_https(&self) -> bool {
        self.hosts.iter().all(|host| host.tls.serves_https())
    }

    #[must_use]
    pub fn adopted(&self) -> Option<Adopted> {
        self.hosts.first()?.adopted
    }

    /// Whether the members compact and defragment by themselves near the quota. Adopted ones are left to their owner's routine.
    #[must_use]
    pub fn do_members_maintain_themselves(&self) -> bool {
        self.auto_maintain && self.adopted().is_none()
    }

    /// Whether the members get a job, for backups or for their maintenance.
    #[must_use]
    pub fn has_job_on_members(&self) -> bool {
        self.backup.schedule.is_some() || self.do_members_maintain_themselves()
    }

    /// Whether the members are static pods of kubeadm, also if etcd-ha only reads them.
    #[must_use]
    pub fn is_of_kubeadm(&self) -> bool {
        self.hosts.iter().any(Host::is_of_kubeadm)
    }

    /// Whether etcd-ha stops and starts the members as static pods of kubeadm.
    #[must_use]
    pub fn has_pods(&self) -> bool {
        self.hosts.iter().any(|host| host.supervisor() == Supervisor::Kubelet)
    }

    /// Whether etcd-ha issues the certificates of all members.
    #[must_use]
    pub fn issues_all_certificates(&self) -> bool {
        self.hosts.iter().all(|host| host.tls.is_issued())
    }

    /// Whether the cluster was set up with certificates from elsewhere for all hosts, such as those of a company's CA.
    #[must_use]
    pub fn orders_certificates(&self) -> bool {
        self.adopted().is_none() && self.hosts.iter().all(|host| host.tls.files.is_some())
    }
}

impl Host {
    /// Whether the inventory says that something else keeps managing the member.
    pub fn is_read_only(&self) -> bool {
        self.adopted.is_some_and(|adopted| adopted.read_only)
    }

    /// Whether clients may have written keys through etcd's v2 API: it is enabled, or other tools have set the member up.
    #[must_use]
    pub fn may_serve_v2_api(&self) -> bool {
        self.adopted.is_some() || self.settings.contains_key("enable-v2")
    }

    /// What runs the member after a deploy. An adopted member has our unit then.
    #[must_use]
    pub fn supervisor(&self) -> Supervisor {
        match self.adopted {
            Some(adopted) if adopted.read_only => Supervisor::OtherUnit(OtherUnit::ReadOnly),
            Some(adopted) => adopted.supervisor,
            None => Supervisor::OwnUnit,
        }
    }

    /// Whether the member is a static pod of kubeadm. For one that etcd-ha only reads, the place of its CA certificate shows that.
    #[must_use]
    pub fn is_of_kubeadm(&self) -> bool {
        let has_ca_of_kubeadm = self.tls.files.as_ref().is_some_and(|files| files.ca.ends_with("/pki/etcd/ca.crt"));
        self.supervisor().gets_files_from_kubeadm() || (self.is_read_only() && has_ca_of_kubeadm)
    }

    /// The file to which a member logs, if nothing goes to the journal.
    #[must_use]
    pub fn log_file(&self) -> Option<&str> {
        let mut outputs = self.settings.get("log-outputs")?.split(',');
        let first = outputs.clone().next()?;
        outputs.all(|output| output.starts_with('/')).then_some(first)
    }

    /// Whether the member may not listen on 127.0.0.1, or its certificate may not name that, since others have set it up.
    #[must_use]
    pub fn may_lack_loopback(&self) -> bool {
        self.adopted.is_some() || self.tls.files.is_some()
    }

    /// The address at which the other members reach this one.
    #[must_use]
    pub fn peer_address(&self) -> &str {
        self.peer_address.as_deref().unwrap_or(&self.address)
    }

    /// Whether the member serves only the clients on its own host, as etcd does by default.
    #[must_use]
    pub fn is_private(&self) -> bool {
        matches!(self.listen[..], [only] if only.is_loopback())
    }

    /// The names and addresses that the member's certificates need.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let mut names = vec![self.address.clone(), self.name.clone()];
        names.extend(self.peer_address.clone().filter(|peer| *peer != self.address));
        names.extend(self.extra_names.iter().cloned());
        names.extend(self.listen.iter().filter(|address| !address.is_unspecified()).map(ToString::to_string));
        names
    }

    /// Whether both entries are for the same unit on the same machine, whatever the member's name, addresses and ports are.
    #[must_use]
    pub fn is_at_place_of(&self, other: &Self) -> bool {
        // A command sets this limit, so an inventory that is parsed again lacks it.
        let mut other_ssh = other.ssh.clone();
        other_ssh.tcp_timeout = self.ssh.tcp_timeout;
        self.ssh == other_ssh && self.service == other.service
    }

    /// The addresses among its `extra_names` at which other hosts reach the member, besides `address`.
    pub fn extra_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let others = self.extra_names.iter().filter(|name| **name != self.address);
        others.filter_map(|name| name.parse().ok()).filter(|address: &IpAddr| !address.is_loopback())
    }
}

/// How far the unit restricts etcd.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Hardening {
    /// etcd sees only the files that it needs.
    #[default]
    Full,
    /// For hosts on which systemd cannot hide files from a service, such as unprivileged containers.
    Minimal,
}

/// For whom a managed firewall opens the ports for clients and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientNetworks {
    All,
    /// At least one, each as `ADDRESS/LENGTH`.
    Only(BTreeSet<String>),
}

/// What etcd-ha does with the hosts' firewalls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Firewall {
    /// The user opens the ports.
    #[default]
    Ignore,
    /// etcd-ha opens and closes its ports in firewalld or ufw.
    Manage,
}

/// Which commands ask before they change something.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum Confirm {
    /// Some commands ask, if stdin and stderr are a terminal.
    #[default]
    Auto,
    /// Every command that restarts, removes or deletes asks, if stdin is a terminal.
    Always,
}

/// A separate port for metrics and health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metrics {
    pub port: u16,
    /// Whether the port requires TLS and a client certificate.
    pub tls: bool,
}

/// How commands run as root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Become {
    /// They run as the login user.
    #[serde(rename = "false")]
    No,
    #[serde(alias = "true")]
    Sudo,
    Doas,
}

/// Folders on a host, as absolute paths.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paths {
    /// Releases, `/opt/etcd` by default.
    pub install: String,
    /// Configuration and certificates, `/etc/etcd` by default.
    pub config: String,
    /// etcd's data, `/var/lib/etcd` by default.
    pub data: String,
    /// The folder for the write-ahead log, if it is not in `data`.
    pub wal: Option<String>,
    /// The name of the log's own folder in `wal`. It is another one than `wal` only in clusters that are adopted for reading.
    pub wal_name: String,
    /// Links to the active binaries, `/usr/local/bin` by default.
    pub bin: String,
}
