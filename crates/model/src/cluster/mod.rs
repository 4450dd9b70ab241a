//! The cluster: the health of its members, the quorum gate, and the identity of its data.

pub mod adopted;
mod after;
pub mod bootstrap;
mod change;
pub mod compare;
pub mod downgrade;
pub mod endpoints;
mod fact;
pub mod firewall;
mod foreseen;
pub mod found_version;
pub mod gate;
pub mod handshakes;
pub mod health;
pub mod last_deploy;
pub mod left_out;
mod member_state;
mod node;
pub mod offer;
mod outdated;
pub mod own_writes;
pub mod problem;
mod reach;
pub mod replacement;
pub mod restore;
mod restore_progress;
mod restriction;
pub mod space;
mod state;
mod survivor;
mod trust;
mod versions;

pub use after::after;
pub use change::{Change, Risk};
pub use fact::{Fact, Facts, Reason};
pub use foreseen::Foreseen;
pub use member_state::{MemberState, member_state};
pub use node::Node;
pub use outdated::Outdated;
pub use reach::Reach;
pub use restriction::Restriction;
pub use state::{Cluster, Disruption, HostNode, Local, LocalPki, Needs, SnapshotPlace, Turn};
pub use survivor::Survivor;
pub use trust::ExpiredCa;
pub use versions::member_version;

#[cfg(any(test, feature = "testing"))]
pub mod scene;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
