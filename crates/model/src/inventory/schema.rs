//! The keys of an inventory with their types. The doc comments are the descriptions in the JSON Schema.

mod users;

pub(super) use users::{AllKeys, Auth, ClientEntry};

use super::model::{Become, Confirm, Firewall, Hardening};
use super::tls::{ClientCertificates, ClientSchemes, PeerScheme};
use super::values::{HostKeyChecking, PathOrSecret, ReleaseDigest, Scheme, Settings, Time};
use crate::yaml::{Entries, Field, Texts};
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use std::borrow::Cow;
use std::num::NonZeroU16;

/// Returns the JSON Schema of an inventory in which each key and value has its usual spelling.
#[must_use]
pub fn build_usual_schema() -> serde_json::Value {
    let mut schema = SchemaSettings::draft2020_12().into_generator().into_root_schema_for::<Inventory>();
    schema.insert("title".to_owned(), "etcd-ha inventory".into());
    schema.to_value()
}

impl<T: JsonSchema> JsonSchema for Field<T> {
    fn inline_schema() -> bool {
        T::inline_schema()
    }

    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}

/// A cluster of etcd and the hosts that it runs on.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["cluster", "hosts"]))]
pub(super) struct Inventory {
    /// Name of the cluster, also used for its token.
    #[schemars(regex(pattern = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$"))]
    pub(super) cluster: Field<String>,
    /// Version, options and ports of etcd.
    pub(super) etcd: Field<Etcd>,
    /// Source of the binaries: exactly one of `url`, `archive` and `binaries`. Default: the official release.
    pub(super) release: Field<Release>,
    /// Certificate authority and certificates. All are on the controller.
    pub(super) pki: Field<Pki>,
    /// Protocols of the ports. Default: TLS with client certificates on both.
    pub(super) tls: Field<Tls>,
    /// etcd's authentication: whether it is on, and etcd-ha's own login.
    pub(super) auth: Field<Auth>,
    /// Applications by name, each with its rights. A deploy gives each one a user in etcd.
    #[schemars(with = "std::collections::BTreeMap<String, ClientEntry>", extend("type" = ["object", "null"]))]
    pub(super) clients: Field<Entries<ClientEntry>>,
    /// The cluster was set up by others. `etcd-ha adopt` writes this.
    pub(super) adopted: Field<Adopted>,
    /// SSH connections. Each host can override each key.
    pub(super) ssh: Field<Ssh>,
    /// Folders on the hosts. Each host can override each key.
    pub(super) paths: Field<Paths>,
    /// Name of the systemd unit. The folders on the hosts are named after it, too. For a second cluster on the same hosts: `etcd-events`, for example. Default: etcd.
    #[schemars(regex(pattern = r"^[A-Za-z0-9][A-Za-z0-9._@-]{0,62}(\.service)?$"))]
    pub(super) service: Field<String>,
    /// Further lines for the section `[Service]` of the unit, such as `Nice=-10`.
    pub(super) unit: Field<Texts>,
    /// `minimal` is for hosts on which systemd cannot hide files from a service, such as unprivileged containers. Default: full.
    pub(super) hardening: Field<Hardening>,
    /// `manage` opens the ports in firewalld or ufw, the peer port only for members, and closes them when members leave. Default: ignore.
    pub(super) firewall: Field<Firewall>,
    /// Networks and addresses for which `firewall: manage` opens the ports for clients and metrics, or `all`. Default: all, unless the hosts' firewalls limit the port already.
    pub(super) client_networks: Field<Texts>,
    /// When backups are taken, where they go, and how long they stay.
    pub(super) backup: Field<Backup>,
    /// Near the quota, the members compact and defragment by themselves, and disarm the alarm NOSPACE. Adopted members never do. Default: true.
    pub(super) auto_maintain: Field<bool>,
    /// `always`: every command that restarts, removes or deletes shows its plan and asks, if stdin is a terminal. The default answer is then No. Default: auto.
    pub(super) confirm: Field<Confirm>,
    /// The members' hosts. An odd number: 3 members tolerate one failure, 5 tolerate two.
    pub(super) hosts: Field<Vec<Field<Host>>>,
}

/// Version, options and ports of etcd.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Etcd {
    /// Version of etcd, for example 3.6.18. Default: the version that the cluster runs; for a new cluster, the newest known release of 3.6, which `etcd-ha init` writes, too.
    #[schemars(regex(pattern = r"^[vV]?[0-9]+\.[0-9]+\.[0-9]+$"))]
    pub(super) version: Field<String>,
    /// etcd's options by flag name without dashes, checked against the options of the version. Sizes can have a unit, as in 8GiB.
    pub(super) settings: Field<Settings>,
    /// Options that this etcd-ha does not know. All members get them as they are written, and etcd ignores a wrong name.
    pub(super) unchecked_settings: Field<Settings>,
    /// Port for clients. Default: 2379.
    pub(super) client_port: Field<NonZeroU16>,
    /// Port for the other members. Default: 2380.
    pub(super) peer_port: Field<NonZeroU16>,
    /// Also serve http://127.0.0.1:2379 on the host, without TLS. Default: false.
    pub(super) local_plaintext: Field<bool>,
    /// Also serve metrics and health on a separate port. The port for clients always serves them.
    pub(super) metrics: Field<Metrics>,
}

/// Protocols of the ports.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Tls {
    /// What the port for clients serves. The way between `http` and `https` leads through `both`. Default: https.
    pub(super) clients: Field<ClientSchemes>,
    /// What the port for peers serves. `auto` is etcd's `peer-auto-tls`. Default: https.
    pub(super) peers: Field<PeerScheme>,
    /// `identify`: clients need a certificate, whose common name is their user. `require`: the name does not count. `ignore`: they need none. Default: identify.
    pub(super) client_certificates: Field<ClientCertificates>,
    /// With `hosts.certificates`: accept that a client's certificate also opens the port for peers, where etcd checks no rights. Default: false.
    pub(super) accept_open_peer_port: Field<bool>,
}

/// A cluster that others have set up.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["cluster_id"]))]
pub(super) struct Adopted {
    /// ID of the cluster, in hexadecimal. Only members with this ID are taken over.
    pub(super) cluster_id: Field<String>,
    /// Something else keeps managing the members: only queries, backups and `maintain` work. Default: false.
    pub(super) read_only: Field<bool>,
    /// `kubeadm`: the members are its static pods. etcd-ha backs them up, repairs and restores them, unless `read_only` is set.
    pub(super) managed_by: Field<Manager>,
}

/// The tool that keeps the members' settings, version and certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(super) enum Manager {
    Kubeadm,
}

/// A member's certificates on its host.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["ca", "cert", "key"]))]
pub(super) struct Certificates {
    /// File with the CA certificates.
    pub(super) ca: Field<String>,
    /// File with the certificate for clients.
    pub(super) cert: Field<String>,
    /// File with its key.
    pub(super) key: Field<String>,
    /// File with the CA certificates of peers. Default: `ca`.
    pub(super) peer_ca: Field<String>,
    /// File with the certificate for peers. Default: `cert`.
    pub(super) peer_cert: Field<String>,
    /// File with its key. Default: `key`.
    pub(super) peer_key: Field<String>,
}

/// The separate port for metrics.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Metrics {
    /// The port. Default: 2381.
    pub(super) port: Field<NonZeroU16>,
    /// `https` requires a client certificate, as the port for clients does; `http` does not. Default: https.
    pub(super) scheme: Field<Scheme>,
}

/// Options and ports of one member.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct HostEtcd {
    /// Options of this member. They override those of `etcd.settings`.
    pub(super) settings: Field<Settings>,
    /// Port for clients.
    pub(super) client_port: Field<NonZeroU16>,
    /// Port for the other members.
    pub(super) peer_port: Field<NonZeroU16>,
    /// Also serve http://127.0.0.1:2379 on the host, without TLS.
    pub(super) local_plaintext: Field<bool>,
}

/// Source of the binaries.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Release {
    /// URL of the archive (https, http or file). {version} and {arch} are replaced.
    pub(super) url: Field<String>,
    /// SHA-256 digests of archives, by architecture or by version and architecture. `etcd-ha upgrade` writes them. Default: the file SHA256SUMS beside the archive.
    pub(super) sha256: Field<Entries<ReleaseDigest>>,
    /// A local archive, or a folder that contains it. {version} and {arch} are replaced.
    pub(super) archive: Field<String>,
    /// A local folder with the binaries etcd, etcdctl and, since 3.5, etcdutl.
    pub(super) binaries: Field<String>,
}

/// Certificate authority and certificates.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Pki {
    /// Folder on the controller. Default: beside the inventory, prod.pki for prod.yaml.
    pub(super) dir: Field<String>,
    /// Certificate of your own CA (PEM). Requires `ca_key`.
    pub(super) ca_cert: Field<String>,
    /// Private key of `ca_cert` (PEM): a path, or a source with `file` or `command`. A command runs only when something has to be signed.
    pub(super) ca_key: Field<PathOrSecret>,
    /// Encrypt the key of a new CA. The first deploy asks for the passphrase. Default: false.
    pub(super) encrypt_ca_key: Field<bool>,
    /// Algorithm of new keys. Default: ecdsa-p256.
    #[schemars(with = "String", extend("enum" = ["ecdsa-p256", "rsa-2048", "rsa-3072", "rsa-4096"]))]
    pub(super) key: Field<pki::KeyAlgorithm>,
    /// Lifetime of a new CA. Default: 87600h (ten years).
    pub(super) ca_lifetime: Field<Time>,
    /// Lifetime of the members' certificates. Default: 87600h (ten years).
    pub(super) leaf_lifetime: Field<Time>,
    /// Remaining lifetime at which certificates are renewed. Default: 30d.
    pub(super) renew_before: Field<Time>,
    /// Fields of the certificates' subjects, in addition to the common name.
    pub(super) subject: Field<Subject>,
}

/// Fields of the certificates' subjects, in addition to the common name.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Subject {
    /// C: two letters, for example DE.
    #[schemars(regex(pattern = r"^[A-Za-z]{2}$"))]
    pub(super) country: Field<String>,
    /// ST: state or province.
    pub(super) state: Field<String>,
    /// L: town or city.
    pub(super) locality: Field<String>,
    /// O: company or institution.
    pub(super) organization: Field<String>,
}

/// SSH connections.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Ssh {
    /// Destination of SSH if it is not the host's `address`: a name, an address or an alias of ssh_config. Only under a host.
    pub(super) address: Field<String>,
    /// User to log in as. Default: that of ssh_config, or else the local user.
    pub(super) user: Field<String>,
    /// Port of sshd. Default: that of ssh_config, or else 22.
    pub(super) port: Field<NonZeroU16>,
    /// Jump hosts as `[user@]host[:port]`, the nearest first: a list, or separated by commas. `none` disables them. Default: ProxyJump of ssh_config.
    pub(super) jump: Field<Texts>,
    /// The ssh_config file, or `none`. Default: those of the user and the system, as for `ssh`.
    pub(super) config: Field<String>,
    /// Run commands as root through `sudo` (or `true`) or `doas`. Default: sudo for users other than root.
    pub(super) r#become: Field<Become>,
    /// Private key file, or a list of them. Default: those of ssh_config, or else the agent's keys and OpenSSH's default files in ~/.ssh.
    pub(super) identity: Field<Texts>,
    /// Files with host keys. Default: those of ssh_config, or else ~/.ssh/known_hosts and /etc/ssh/ssh_known_hosts.
    pub(super) known_hosts: Field<Texts>,
    /// Fingerprint of the host's key (`SHA256:…`), or a list of them, instead of files with host keys. Only under a host.
    pub(super) host_key: Field<Texts>,
    /// How to treat unknown host keys. Default: as in ssh_config; else a terminal gets a question, and scripts get `strict`.
    pub(super) host_key_checking: Field<HostKeyChecking>,
    /// Timeout for connecting, and for logging in. Default: 10s.
    pub(super) connect_timeout: Field<Time>,
    /// Interval of keepalive probes on an idle connection. The third unanswered probe closes it. Default: 5s.
    pub(super) keepalive: Field<Time>,
}

/// Folders on a host.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Paths {
    /// Releases of etcd. Default: /opt/etcd.
    pub(super) install: Field<String>,
    /// Configuration and certificates. Default: /etc/etcd.
    pub(super) config: Field<String>,
    /// etcd's data. Default: /var/lib/etcd.
    pub(super) data: Field<String>,
    /// Write-ahead log of etcd, for a disk of its own. Default: in `data`.
    pub(super) wal: Field<String>,
    /// With `adopted.read_only`: etcd's `wal-dir` itself, instead of `wal`, which has the log in its subfolder `wal`.
    pub(super) wal_dir: Field<String>,
    /// Links to the active binaries. Default: /usr/local/bin.
    pub(super) bin: Field<String>,
}

/// Backups.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Backup {
    /// When the members take backups by themselves, as a calendar expression of systemd: `daily`, `*:0/15`, or `never`.
    /// Default: hourly, and only into `member_folder`.
    pub(super) schedule: Field<String>,
    /// Where backups go. Default for `etcd-ha backup`: the folder `CLUSTER.backups` beside the inventory.
    pub(super) targets: Field<Vec<Field<Target>>>,
    /// Which backups stay on each member, and at each target when `etcd-ha backup prune` runs. Default: all at a target; on a
    /// member 5 hourly and 5 daily ones and the last one or, with a `schedule`, the last 7.
    pub(super) keep: Field<Keep>,
    /// Compress backups with gzip, before any encryption. Their names then have `.db.gz`. Default: false.
    pub(super) compress: Field<bool>,
    /// Encrypt backups with age before they are stored.
    pub(super) encrypt: Field<Encrypt>,
    /// Folder on the members for the backups that they take. Default: /var/backups/etcd.
    pub(super) member_folder: Field<String>,
    /// Folder of node_exporter's textfile collector on the members, for metrics of backups and certificates.
    pub(super) metrics_folder: Field<String>,
    /// With a `schedule`: client certificate with which the members take backups. Default: each member's own certificate.
    pub(super) client: Field<Client>,
    /// Keep 2 GB of write-ahead log, unless `max-wals` is set, and note the time for `backup rewind --at`. Default: false.
    pub(super) rewind: Field<bool>,
    /// Accept that no backup has the keys of etcd's v2 API. Without it, `backup` fails and `deploy` refuses once there are any. Default: false.
    pub(super) without_v2_keys: Field<bool>,
}

/// A place for backups.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["to"]))]
pub(super) struct Target {
    /// A folder on the controller, `ssh://USER@HOST/FOLDER` or `s3://BUCKET/PREFIX`.
    pub(super) to: Field<String>,
    /// With a `schedule`: the members' credentials for S3, or their private key for SSH.
    pub(super) member_credentials: Field<Credentials>,
    /// S3: the controller's credentials. Default: AWS's variables, or else its profile in ~/.aws.
    pub(super) credentials: Field<Credentials>,
    /// S3: URL of the server. Default: AWS.
    pub(super) endpoint: Field<String>,
    /// S3: region. Default: that of AWS's variables or profile, or the one that the server names.
    pub(super) region: Field<String>,
    /// S3: put the bucket into the path instead of the host name. Default: true with an `endpoint`, or with a dot in the bucket's name.
    pub(super) path_style: Field<bool>,
    /// S3: larger backups are uploaded in parts of this size, from 5MiB to 512MiB. Default: 16MiB.
    pub(super) part_size: Field<String>,
    /// S3: CA certificates of the server (PEM). Default: the system's.
    pub(super) ca: Field<String>,
    /// SSH, with a `schedule`: the host's public key, by which the members recognize it. This machine does, too, if it is an Ed25519 key.
    pub(super) public_key: Field<String>,
    /// SSH: the controller's connection to the host, where it differs.
    pub(super) ssh: Field<Ssh>,
}

/// Which backups stay.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Keep {
    /// The newest ones. Default: 7.
    pub(super) last: Field<u32>,
    /// Keep one backup per hour, for the last N hours that have one. Default: 0.
    pub(super) hourly: Field<u32>,
    /// Keep one backup per day (UTC), for the last N days that have one. Default: 0.
    pub(super) daily: Field<u32>,
    /// Keep one backup per week, for the last N weeks that have one. Default: 0.
    pub(super) weekly: Field<u32>,
    /// Keep one backup per calendar month (UTC), for the last N months that have one. Default: 0.
    pub(super) monthly: Field<u32>,
}

/// Encryption of backups.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["recipients"]))]
pub(super) struct Encrypt {
    /// Public key (`age1…`), or a list of them. Each of their private keys decrypts a backup.
    pub(super) recipients: Field<Texts>,
    /// Private key, to verify and restore backups. It stays on the controller.
    pub(super) identity: Field<Secret>,
}

/// A client certificate.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["cert", "key"]))]
pub(super) struct Client {
    /// File with the certificate (PEM).
    pub(super) cert: Field<String>,
    /// File with its key (PEM).
    pub(super) key: Field<String>,
}

/// The source of a secret.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Secret {
    /// File on the controller.
    pub(super) file: Field<String>,
    /// Shell command on the controller that prints it.
    pub(super) command: Field<String>,
}

/// The source of credentials for a target.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Credentials {
    /// File on the controller.
    pub(super) file: Field<String>,
    /// Shell command on the controller that prints them.
    pub(super) command: Field<String>,
    /// S3: profile in that file or, without one, in ~/.aws.
    pub(super) profile: Field<String>,
    /// S3: use the role of the EC2 instance instead. Default: false.
    pub(super) instance_role: Field<bool>,
}

/// A host that runs one member.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("required" = ["name", "address"]))]
pub(super) struct Host {
    /// Name of the member. It must be unique.
    #[schemars(regex(pattern = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$"))]
    pub(super) name: Field<String>,
    /// IP address (IPv6 without brackets) or DNS name for the other members and clients.
    pub(super) address: Field<String>,
    /// Address for the other members. The member listens for them only there, whatever `listen` says.
    pub(super) peer_address: Field<String>,
    /// The member's certificates on this host, if they are managed elsewhere. A deploy copies them again when they have changed. Default: etcd-ha issues them.
    pub(super) certificates: Field<Certificates>,
    /// Name of the systemd unit on this host, if it differs.
    pub(super) service: Field<String>,
    /// Further lines of the unit on this host, instead of those for all hosts.
    pub(super) unit: Field<Texts>,
    /// Other names and addresses under which clients reach the member. They are added to its certificates.
    pub(super) extra_names: Field<Texts>,
    /// IP addresses on which the member listens, or 0.0.0.0 for all. Default: `address`, or all if that is a name or, behind NAT, not an address of the host, or if `extra_names` has more addresses.
    pub(super) listen: Field<Texts>,
    /// SSH connections to this host, where they differ.
    pub(super) ssh: Field<Ssh>,
    /// Folders on this host, where they differ.
    pub(super) paths: Field<Paths>,
    /// `minimal` if systemd cannot hide files from a service there.
    pub(super) hardening: Field<Hardening>,
    /// Written by `etcd-ha adopt` if the host did not answer. Its old unit is not taken over until `adopt` has read it.
    pub(super) unread: Field<bool>,
    /// Options and ports of this member, where they differ.
    pub(super) etcd: Field<HostEtcd>,
}
