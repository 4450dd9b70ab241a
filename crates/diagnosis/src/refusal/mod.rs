//! Why a request is refused, and what the user can do instead. The planner checks the commands before the user sees them.

mod adoption;
mod backups;
mod certificates;
mod changes;
mod cluster;
mod connections;
mod data;
mod firewalls;
mod kept_disks;
mod obstacles;
mod recovery;
mod restores;
mod rotation;
mod steps;
#[cfg(test)]
mod tests;

pub use adoption::AdoptionObstacle;
pub use backups::{BackupObstacle, NAME_THE_BACKUP};
pub use certificates::{CertificateObstacle, REMOVE_CERTIFICATES};
pub use changes::{ChangeObstacle, USE_GATED_TASKS};
pub use connections::{AuthEdit, ConflictKind, ConnectionObstacle};
pub use firewalls::FirewallObstacle;
pub use kept_disks::KeptDiskObstacle;
pub use recovery::RecoveryObstacle;
pub use restores::RestoreObstacle;
pub use rotation::{RightFolder, RotationObstacle};
pub use steps::{Joint, Refusal, Step};
