//! The cluster: the health of its members, the quorum gate, and the identity of its data.

mod access;
pub mod bootstrap;
mod changes;
mod data;
mod fact;
pub mod gate;
pub mod health;
mod members;
pub mod offer;
pub mod problem;
mod scope;
mod state;
mod versions;

pub use access::trust::ExpiredCa;
pub use access::{endpoints, firewall, former_members, handshakes, presented, safeguards};
pub use changes::after::after;
pub use changes::change::{Change, Risk};
pub use changes::foreseen::Foreseen;
pub use changes::last_deploy;
pub use changes::outdated::Outdated;
pub use data::backup_search::{BackupSearch, DataCopy, NewestAtTarget, StoredBackups};
pub use data::reach::Reach;
pub use data::survivor::Survivor;
pub use data::unused_data::{UnusedData, UnusedDatabase, UnusedLog, identify_cluster};
pub use data::{compare, kept_disks, own_writes, restore, space, transfer};
pub use fact::{Fact, Facts, Reason};
pub use members::member_state::{MemberState, member_state};
pub use members::node::Node;
pub use members::restriction::Restriction;
pub use members::{adopted, left_out, pods, replacement, start_hazard};
pub use scope::{Goal, Scope};
pub use state::{Cluster, Disruption, HostNode, Local, LocalPki, Needs, SnapshotPlace, Turn};
pub use versions::running::member_version;
pub use versions::{downgrade, found_version};

#[cfg(any(test, feature = "testing"))]
pub mod scene;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
