//! `etcd-ha explain`: why a cluster is not healthy, and the commands that fix it.
//!
//! [`observe`] gathers everything at once. [`explain`] is pure: it finds at most one fault of each host, omits the
//! consequences of other faults, and adds the findings about the whole cluster. It begins with the findings of `repair`,
//! and adds what only the journals and the ports show.

mod certificates;
mod clients;
mod cluster;
mod data;
mod disk;
mod explanation;
mod member;
mod notices;
mod observe;
mod rejoin;
mod remedy;
mod shared;
mod shown;
mod view;

#[cfg(test)]
mod tests;

pub use explanation::explain;
pub use observe::observe;
pub use shown::Explanation;
pub use view::{ClusterView, HostView, Unreachable};
