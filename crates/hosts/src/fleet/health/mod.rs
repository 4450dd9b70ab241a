//! Whether the members serve, have the same data, and form one cluster.

pub mod cache;
mod compare;
pub mod left_out;
pub mod quorum;
mod second_cluster;
pub mod starting;
pub mod verdict;
