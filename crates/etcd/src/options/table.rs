//! The table of etcd's options.
//!
//! The sources are `server/embed/config.go` and `server/etcdmain/config.go` of all releases from 3.4.0 to 3.7.1.

use semver::Version;
use std::fmt;
use std::ops::RangeInclusive;

/// An option that users can set.
pub(super) struct EtcdOption {
    pub(super) name: &'static str,
    pub(super) known: Availability,
    pub(super) kind: Kind,
    pub(super) successor: Option<Successor>,
}

/// The values of an option.
pub(super) enum Kind {
    /// As for Go's `strconv.ParseBool`.
    Bool,
    Number(RangeInclusive<u64>),
    /// A number of milliseconds, which users may also write with a unit.
    Milliseconds(RangeInclusive<u64>),
    /// A size in bytes up to this maximum.
    Bytes(u64),
    /// As for Go's `time.ParseDuration`.
    Duration,
    PositiveDuration,
    /// A duration, or a number of hours or revisions.
    Retention,
    /// One of several words.
    Words(&'static [(&'static str, Availability)]),
    /// `Name=true,Other=false`
    Gates(&'static [(&'static str, Availability)]),
    /// Any text on a single line.
    Text,
}

/// What replaces an option in later versions.
#[derive(Clone, Copy)]
pub(super) enum Successor {
    /// Another name for the same option.
    Option(&'static str),
    /// An option with other values.
    Instead(&'static str),
    Gate(&'static str),
}

/// The first patch release of 3.4, 3.5, 3.6 and 3.7 with a feature; `None` if the minor version never had it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Availability(pub(super) [Option<u64>; 4]);

const FIRST_MINOR: u64 = 4;

impl Availability {
    fn minors(self) -> impl Iterator<Item = (u64, u64)> {
        (FIRST_MINOR..).zip(self.0).filter_map(|(minor, patch)| Some((minor, patch?)))
    }

    pub(super) fn includes(self, version: &Version) -> bool {
        self.minors().any(|(minor, patch)| minor == version.minor && version.patch >= patch)
    }

    /// Whether the next minor version lacks the feature.
    pub(super) fn ends_after(self, version: &Version) -> bool {
        self.minors().all(|(minor, _)| minor != version.minor + 1)
    }
}

/// `from 3.4.25 and 3.5.8 on`, `until 3.6`, `in 3.4 only`
impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let series = |(minor, patch): (u64, u64)| {
            if patch == 0 { format!("3.{minor}") } else { format!("3.{minor}.{patch}") }
        };
        let minors: Vec<(u64, u64)> = self.minors().collect();
        match minors.as_slice() {
            [] => write!(f, "nowhere"),
            [first, later @ ..] if self.0.last().is_some_and(Option::is_some) => {
                // Patch releases of later minor versions are backports.
                let backports = later.iter().filter(|(_, patch)| *patch > 0);
                let starts: Vec<String> = std::iter::once(first).chain(backports).copied().map(series).collect();
                write!(f, "from {} on", starts.join(" and "))
            }
            [only] => write!(f, "in {} only", series(*only)),
            [(FIRST_MINOR, 0), .., (last, _)] => write!(f, "until 3.{last}"),
            [first, .., (last, _)] => write!(f, "from {} until 3.{last}", series(*first)),
        }
    }
}

pub(super) const FEATURE_GATES: &str = "feature-gates";

const ALL: Availability = Availability([Some(0), Some(0), Some(0), Some(0)]);
const FROM_3_5: Availability = Availability([None, Some(0), Some(0), Some(0)]);
const FROM_3_6: Availability = Availability([None, None, Some(0), Some(0)]);
const FROM_3_7: Availability = Availability([None, None, None, Some(0)]);
const ONLY_3_4: Availability = Availability([Some(0), None, None, None]);
const ONLY_3_5: Availability = Availability([None, Some(0), None, None]);
const ONLY_3_6: Availability = Availability([None, None, Some(0), None]);
const TO_3_6: Availability = Availability([Some(0), Some(0), Some(0), None]);
const IN_3_5_AND_3_6: Availability = Availability([None, Some(0), Some(0), None]);
const SINCE_3_4_25: Availability = Availability([Some(25), Some(8), Some(0), Some(0)]);
const SINCE_3_5_5_TO_3_6: Availability = Availability([None, Some(5), Some(0), None]);
const SINCE_3_5_14_TO_3_6: Availability = Availability([None, Some(14), Some(0), None]);

const NUMBER: Kind = Kind::Number(0..=u64::MAX);
const NUMBER_32: Kind = Kind::Number(0..=u32::MAX as u64);
const FREELIST: Kind = Kind::Words(&[("array", ALL), ("map", ALL)]);
const TLS_VERSION: Kind = Kind::Words(&[("TLS1.2", ALL), ("TLS1.3", ALL)]);

const fn option(name: &'static str, known: Availability, kind: Kind) -> EtcdOption {
    EtcdOption { name, known, kind, successor: None }
}

/// An option that later versions replace.
const fn old(name: &'static str, known: Availability, kind: Kind, successor: Successor) -> EtcdOption {
    EtcdOption { name, known, kind, successor: Some(successor) }
}

/// A boolean option that 3.6 replaces by a feature gate.
const fn gated(name: &'static str, known: Availability, gate: &'static str) -> EtcdOption {
    old(name, known, Kind::Bool, Successor::Gate(gate))
}

/// The options that users cannot set: the reason, or the key of the inventory that sets them, and the names.
pub(super) const MANAGED: &[(&str, &str)] = &[
    ("the host's `name` is the member's name", "name"),
    ("`paths.data` is the data folder", "data-dir"),
    ("`paths.wal` is the folder for the write-ahead log", "wal-dir"),
    (
        "the host's `address`, `listen`, `etcd.client_port` and `etcd.peer_port` set it",
        "listen-peer-urls listen-client-http-urls initial-advertise-peer-urls advertise-client-urls",
    ),
    ("the host's `address`, `listen`, `etcd.client_port` and `etcd.local_plaintext` set it", "listen-client-urls"),
    ("etcd-ha sets it from `hosts` in every run", "initial-cluster initial-cluster-state"),
    ("every bootstrap gets a new token, so that old data never joins a new cluster", "initial-cluster-token"),
    (
        "`hosts` lists the members; etcd-ha does not use discovery",
        "discovery discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-fallback \
         discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time \
         discovery-keepalive-timeout discovery-key discovery-password discovery-proxy discovery-request-timeout \
         discovery-srv discovery-srv-name discovery-token discovery-user",
    ),
    ("3.6 has no v2 API, and data written through it prevents the upgrade", "experimental-enable-v2v3"),
    ("it is for downgrades from 3.5, which etcd-ha does not support", "next-cluster-version-compatible"),
    (
        "all `hosts` are members; etcd-ha does not run proxies",
        "proxy proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval proxy-write-timeout",
    ),
    (
        "`pki`, `tls` and the host's `certificates` set it",
        "auto-tls cert-file client-cert-auth client-cert-file client-key-file key-file peer-auto-tls peer-cert-file \
         peer-client-cert-auth peer-client-cert-file peer-client-key-file peer-key-file peer-trusted-ca-file \
         self-signed-cert-validity trusted-ca-file",
    ),
    ("it removes all other members", "force-new-cluster"),
    ("without fsync, a power cut loses acknowledged writes", "unsafe-no-fsync"),
    ("etcd ignores all other options if there is a configuration file", "config-file"),
    ("`etcd.version` is the version to run", "version"),
];

/// The options that users can set, except for those in [`RENAMED`].
pub(super) const OPTIONS: &[EtcdOption] = &[
    // Member
    option("snapshot-count", ALL, NUMBER),
    option("heartbeat-interval", ALL, Kind::Milliseconds(1..=50_000)),
    // etcd refuses more than 50 s (maxElectionMs).
    option("election-timeout", ALL, Kind::Milliseconds(1..=50_000)),
    option("initial-election-tick-advance", ALL, Kind::Bool),
    option("max-snapshots", ALL, NUMBER),
    option("max-wals", ALL, NUMBER),
    option("quota-backend-bytes", ALL, Kind::Bytes(i64::MAX as u64)),
    option("backend-bbolt-freelist-type", FROM_3_5, FREELIST),
    old(
        "experimental-backend-bbolt-freelist-type",
        ONLY_3_4,
        FREELIST,
        Successor::Option("backend-bbolt-freelist-type"),
    ),
    option("backend-batch-interval", ALL, Kind::Duration),
    option("backend-batch-limit", ALL, NUMBER_32),
    option("max-txn-ops", ALL, NUMBER_32),
    option("max-request-bytes", ALL, Kind::Bytes(i32::MAX as u64)),
    option("max-concurrent-streams", Availability([Some(20), Some(5), Some(0), Some(0)]), NUMBER_32),
    option("enable-grpc-gateway", ALL, Kind::Bool),
    option("enable-v2", Availability([Some(0), Some(0), None, None]), Kind::Bool),
    option("grpc-keepalive-min-time", ALL, Kind::Duration),
    option("grpc-keepalive-interval", ALL, Kind::Duration),
    option("grpc-keepalive-timeout", ALL, Kind::Duration),
    option("socket-reuse-port", FROM_3_5, Kind::Bool),
    option("socket-reuse-address", FROM_3_5, Kind::Bool),
    option("raft-read-timeout", FROM_3_5, Kind::Duration),
    option("raft-write-timeout", FROM_3_5, Kind::Duration),
    // Clustering
    option("strict-reconfig-check", ALL, Kind::Bool),
    option("pre-vote", ALL, Kind::Bool),
    option("max-learners", FROM_3_6, Kind::Number(1..=i32::MAX as u64)),
    option("auto-compaction-retention", ALL, Kind::Retention),
    option("auto-compaction-mode", ALL, Kind::Words(&[("periodic", ALL), ("revision", ALL)])),
    option(
        "v2-deprecation",
        FROM_3_5,
        Kind::Words(&[
            ("not-yet", ONLY_3_5),
            ("write-only", ALL),
            ("write-only-drop-data", ALL),
            ("write-only-skip-check", Availability([None, Some(32), Some(13), Some(0)])),
            ("gone", ALL),
        ]),
    ),
    // Security
    option("client-crl-file", ALL, Kind::Text),
    option("client-cert-allowed-hostname", ALL, Kind::Text),
    option("peer-crl-file", ALL, Kind::Text),
    option("peer-cert-allowed-cn", ALL, Kind::Text),
    option("peer-cert-allowed-hostname", ALL, Kind::Text),
    option("cipher-suites", ALL, Kind::Text),
    option("tls-min-version", SINCE_3_4_25, TLS_VERSION),
    option("tls-max-version", SINCE_3_4_25, TLS_VERSION),
    option("cors", ALL, Kind::Text),
    option("host-whitelist", ALL, Kind::Text),
    // Authentication
    option("auth-token", ALL, Kind::Text),
    option("auth-token-ttl", Availability([Some(10), Some(0), Some(0), Some(0)]), NUMBER_32),
    option("bcrypt-cost", ALL, Kind::Number(4..=31)),
    // Logging
    option("logger", ALL, Kind::Words(&[("zap", ALL), ("capnslog", ONLY_3_4)])),
    option("log-outputs", ALL, Kind::Text),
    old("log-output", ONLY_3_4, Kind::Text, Successor::Option("log-outputs")),
    option(
        "log-level",
        ALL,
        Kind::Words(&[("debug", ALL), ("info", ALL), ("warn", ALL), ("error", ALL), ("panic", ALL), ("fatal", ALL)]),
    ),
    option("log-format", FROM_3_6, Kind::Words(&[("json", ALL), ("console", ALL)])),
    old("log-package-levels", ONLY_3_4, Kind::Text, Successor::Instead("log-level")),
    old("debug", ONLY_3_4, Kind::Bool, Successor::Instead("log-level")),
    option("enable-log-rotation", FROM_3_5, Kind::Bool),
    option("log-rotation-config-json", FROM_3_5, Kind::Text),
    // Profiling and metrics
    option("enable-pprof", ALL, Kind::Bool),
    option("metrics", ALL, Kind::Words(&[("basic", ALL), ("extensive", ALL)])),
    option("listen-metrics-urls", ALL, Kind::Text),
    // Features
    option(
        FEATURE_GATES,
        FROM_3_6,
        Kind::Gates(&[
            ("AllAlpha", ALL),
            ("AllBeta", ALL),
            ("CompactHashCheck", ALL),
            ("FastLeaseKeepAlive", FROM_3_7),
            ("InitialCorruptCheck", ALL),
            ("LeaseCheckpoint", ALL),
            ("LeaseCheckpointPersist", ALL),
            ("PriorityRequest", FROM_3_7),
            ("SetMemberLocalAddr", ALL),
            ("StopGRPCServiceOnDefrag", ALL),
            ("TxnModeWriteWithSharedBuffer", ALL),
        ]),
    ),
    gated("experimental-initial-corrupt-check", TO_3_6, "InitialCorruptCheck"),
    gated("experimental-compact-hash-check-enabled", SINCE_3_5_5_TO_3_6, "CompactHashCheck"),
    gated("experimental-enable-lease-checkpoint", TO_3_6, "LeaseCheckpoint"),
    gated(
        "experimental-enable-lease-checkpoint-persist",
        Availability([Some(20), Some(2), Some(0), None]),
        "LeaseCheckpointPersist",
    ),
    gated("experimental-txn-mode-write-with-shared-buffer", IN_3_5_AND_3_6, "TxnModeWriteWithSharedBuffer"),
    gated("experimental-stop-grpc-service-on-defrag", SINCE_3_5_14_TO_3_6, "StopGRPCServiceOnDefrag"),
];

/// An option that 3.6 introduced under this name, and the versions that have it with the prefix `experimental-`.
macro_rules! renamed {
    ($name:literal, $experimental:expr, $kind:expr) => {
        [
            old(concat!("experimental-", $name), $experimental, $kind, Successor::Option($name)),
            option($name, FROM_3_6, $kind),
        ]
    };
}

pub(super) const RENAMED: &[[EtcdOption; 2]] = &[
    renamed!("bootstrap-defrag-threshold-megabytes", IN_3_5_AND_3_6, NUMBER_32),
    renamed!("compact-hash-check-time", SINCE_3_5_5_TO_3_6, Kind::PositiveDuration),
    renamed!("compaction-batch-limit", TO_3_6, NUMBER_32),
    renamed!("compaction-sleep-interval", Availability([None, Some(16), Some(0), None]), Kind::Duration),
    renamed!("corrupt-check-time", TO_3_6, Kind::Duration),
    renamed!("distributed-tracing-address", IN_3_5_AND_3_6, Kind::Text),
    renamed!("distributed-tracing-instance-id", IN_3_5_AND_3_6, Kind::Text),
    renamed!("distributed-tracing-sampling-rate", Availability([None, Some(11), Some(0), None]), NUMBER_32),
    renamed!("distributed-tracing-service-name", IN_3_5_AND_3_6, Kind::Text),
    renamed!("downgrade-check-time", IN_3_5_AND_3_6, Kind::Duration),
    renamed!("enable-distributed-tracing", IN_3_5_AND_3_6, Kind::Bool),
    renamed!("memory-mlock", IN_3_5_AND_3_6, Kind::Bool),
    renamed!("peer-skip-client-san-verification", TO_3_6, Kind::Bool),
    renamed!("snapshot-catchup-entries", SINCE_3_5_14_TO_3_6, NUMBER),
    renamed!("warning-apply-duration", Availability([Some(16), Some(0), Some(0), None]), Kind::Duration),
    renamed!("warning-unary-request-duration", ONLY_3_6, Kind::Duration),
    renamed!("watch-progress-notify-interval", Availability([Some(11), Some(0), Some(0), None]), Kind::Duration),
];

/// All options that users can set.
pub(super) fn options() -> impl Iterator<Item = &'static EtcdOption> {
    OPTIONS.iter().chain(RENAMED.as_flattened())
}

pub(super) fn find(name: &str) -> Option<&'static EtcdOption> {
    options().find(|option| option.name == name)
}

/// Lists the options of all versions of etcd: those that users can set, and those that etcd-ha manages.
pub fn list_option_names() -> impl Iterator<Item = &'static str> {
    let managed_names = MANAGED.iter().flat_map(|(_reason, names)| names.split_whitespace());
    options().map(|option| option.name).chain(managed_names)
}

/// Whether this version of etcd has an option of exactly this name that users can set.
#[must_use]
pub fn is_known(name: &str, version: &Version) -> bool {
    find(name).is_some_and(|option| option.known.includes(version))
}

/// Whether only earlier minor versions have this option. Nothing is known to end after the last version of the table.
#[must_use]
pub fn is_removed(name: &str, version: &Version) -> bool {
    find(name).is_some_and(|EtcdOption { known, .. }| {
        known.0.last() == Some(&None) && known.minors().all(|(minor, _)| minor < version.minor)
    })
}

/// The reason why users cannot set an option.
#[must_use]
pub fn managed(name: &str) -> Option<&'static str> {
    MANAGED.iter().find(|(_, names)| names.split(' ').any(|managed| managed == name)).map(|(reason, _)| *reason)
}

pub(super) fn has_feature_gates(version: &Version) -> bool {
    FROM_3_6.includes(version)
}

/// The environment variable of an option: `heartbeat-interval` becomes `ETCD_HEARTBEAT_INTERVAL`.
#[must_use]
pub fn environment_name(option: &str) -> String {
    format!("ETCD_{}", option.to_ascii_uppercase().replace('-', "_"))
}

/// The option of an environment variable: `ETCD_HEARTBEAT_INTERVAL` becomes `heartbeat-interval`.
#[must_use]
pub fn option_name(variable: &str) -> String {
    variable.trim_start_matches("ETCD_").to_ascii_lowercase().replace('_', "-")
}
