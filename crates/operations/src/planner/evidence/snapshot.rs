//! What the planner knows about the snapshot that a restore uses.

use etcd::snapshot::Auth;
use model::cluster::transfer::{Download, SnapshotSources};
use model::host::{ComparedBy, RestoreRecord};
use model::inventory::Host;
use semver::Version;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Where the data of a restore comes from.
#[derive(Debug, Clone, PartialEq)]
pub enum Origin {
    /// `latest`, or the name, path or URL of a backup.
    Backup(String),
    /// A copy of this host's data.
    Survivor(Box<Host>, Download),
    /// A copy of what this restore put aside, on one of these hosts. Each has the name of its release.
    Before(Box<RestoreRecord>, BTreeMap<String, String>),
}

/// A verified snapshot on the controller or, without a hash to compare by, a survivor's copy on its host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// Where it comes from, for messages.
    pub name: String,
    pub path: PathBuf,
    pub sources: SnapshotSources,
    pub sha256: String,
    /// In bytes.
    pub size: u64,
    /// The revision of its newest key.
    pub revision: i64,
    /// The revision of a member that is restored from it.
    pub newest: i64,
    /// The revision of its last compaction.
    pub compacted: i64,
    pub keys: u64,
    /// The minor version that wrote it.
    pub version: Option<Version>,
    /// The release of the member that it was taken from, if its manifest tells that.
    pub release: Option<Version>,
    /// The version that the members ran, if an upgrade has taken it as its way back.
    pub before_upgrade_from: Option<Version>,
    pub peer_urls: Vec<String>,
    /// The last raft entry that it contains.
    pub raft_index: u64,
    pub auth: Auth,
    /// When the cluster had this data, if a manifest tells that.
    pub data_as_of: Option<time::OffsetDateTime>,
    /// Whether it has authentication on, and the inventory's login fits.
    pub accepts_own_password: bool,
    /// The common name of this machine's certificate, if it cannot issue another one.
    pub user_of_own_certificate: Option<String>,
    /// Whether it or a later backup shows a CA that is later than the PKI folder's.
    pub has_later_ca: bool,
    /// The certificates that it and the later backups know, if the hosts are new since then.
    pub pki_record: pki::Record,
    /// Why it is not one of the inventory's cluster.
    pub foreign: Option<String>,
    /// What the user has to know before a restore of it.
    pub warning: Option<String>,
    pub compared_by: ComparedBy,
}
