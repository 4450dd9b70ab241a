//! Clusters, commands and playbooks of earlier releases, and clusters of other tools.

pub mod adopted_units;
pub mod adoption;
pub mod layout1;
pub mod lost_password;
pub mod old_commands;
pub mod released;
pub mod takeover;
