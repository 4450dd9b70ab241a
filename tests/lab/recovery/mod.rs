//! Clusters that have lost members, data or their quorum.

pub mod broken_states;
pub mod colleagues;
pub mod combinations;
pub mod dead_hosts;
pub mod disks;
pub mod harm;
pub mod one_cluster;
pub mod outvoted;
pub mod power;
pub mod processes;
pub mod repair;
pub mod returning_hosts;
pub mod silent_hosts;
pub mod sources_of_data;
pub mod stand_ins;
pub mod two_clusters;
pub mod wrong_data;
