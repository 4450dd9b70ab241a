//! Hosts, networks and clients of different kinds around a cluster.

pub mod cgroups;
pub mod clients;
pub mod control_plane;
pub mod dependents;
pub mod firewalls;
pub mod kubeadm;
pub mod networks;
pub mod setups;
pub mod side_by_side;
pub mod start_blocks;
pub mod surroundings;
pub mod systems;
pub mod unlike;
