//! Whether the members serve, have the same data, and form one cluster.

pub mod left_out;
pub mod quorum;
pub mod verdict;
