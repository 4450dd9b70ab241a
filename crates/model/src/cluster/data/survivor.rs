//! What a recovery knows about a host.

use crate::inventory::Host;
use etcd::identity::ClusterId;
use etcd::wal::LogPosition;

/// A host that still has a member's data.
#[derive(Debug, Clone, PartialEq)]
pub struct Survivor<'a> {
    pub host: &'a Host,
    /// The last entry of its log, if that can be read.
    pub last: Option<LogPosition>,
    /// Why etcd cannot start with the data.
    pub damage: Option<&'static str>,
    /// Whether its database may be readable, whatever the state of its log.
    pub has_database: bool,
    pub cluster: Option<ClusterId>,
    /// Whether the inventory has another address for it than its member.
    pub moved: bool,
}
