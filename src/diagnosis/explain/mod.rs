//! `etcd-ha explain`: why a cluster is not healthy, and the commands that fix it.
//!
//! [`observe`] gathers everything at once. [`explain`] is pure: it finds at most one fault of each host, omits the
//! consequences of other faults, and adds the findings about the whole cluster. Commands that repair a member are those of
//! `repair`.

mod adopted;
mod certificates;
mod clients;
mod cluster;
mod data;
mod disk;
mod explanation;
mod finding;
mod member;
mod notices;
mod observe;
mod rejoin;
mod remedy;
mod shared;
mod view;

#[cfg(test)]
mod tests;

pub use explanation::explain;
pub use finding::{Explanation, Finding, Severity, Step};
pub use observe::observe;
pub use view::{ClusterView, HostView, Unreachable};
