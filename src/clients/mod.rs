//! What clients of a cluster need: their configuration, a user in etcd, and tunnels to the members.

pub mod any;
mod dashboard;
mod files;
pub mod kubeadm;
pub mod patroni;
pub mod prometheus;

pub use dashboard::dashboard;
pub use files::{ClientTest, test_command};
pub use query::tunnel::Forward;
pub use query::users;
