//! The health of the members, and the verdict on the cluster.

mod issue;
mod members;
mod refusal;
mod relayed;
mod unknown;
mod verdict;

#[cfg(test)]
mod tests;

pub use issue::HealthIssue;
pub use members::{ClusterHealth, MemberHealth, MemberProbe, Verdict, quorum};
pub use refusal::AccessDenial;
pub use unknown::UnknownHost;
pub use verdict::Findings;
