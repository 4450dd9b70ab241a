//! Why the gate is closed, and what has to happen first.

use crate::cluster::health::{AccessDenial, ClusterHealth, HealthIssue, quorum};
use crate::cluster::problem::Problem;
use crate::cluster::space::NoRoom;
use crate::host::OtherHost;
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "gate.")]
pub enum Closed {
    #[error("{0}")]
    Problem(Problem),
    #[error("{0}")]
    Denied(AccessDenial),
    #[error("{0}")]
    Full(NoRoom),
    #[error("the member does not serve, so the old data may be the only good one")]
    OldDataNeeded,
    #[error("member `{0}`: {1} ({2})")]
    Unhealthy(String, HealthIssue, Margin),
    #[error("member `{0}`: {1}")]
    WrongData(String, HealthIssue),
    #[error("all members have to serve; member `{0}`: {1}")]
    NotAllServe(String, HealthIssue),
    #[error("`{0}` cannot be reached over SSH, so its member may be down ({1})")]
    NoSsh(String, Margin),
    #[error("`{0}` cannot be reached over SSH; if its member is down, {1} ({2})")]
    MayBeDown(String, Consequence, Margin),
    /// A task has to run on a host that cannot be reached. Contains the error of the connection.
    #[error("{0}")]
    HostNeeded(String),
    #[error("TLS to `{0}` fails, so it is unknown whether it votes ({1})")]
    NoTls(String, Margin),
    #[error("`{0}` runs, but does not answer this machine, so it is unknown whether it votes ({1})")]
    NoAnswer(String, Margin),
    #[error("`{0}` is already down, and {1} ({2})")]
    AlreadyDown(String, Consequence, Margin),
    #[error("`{0}` is down, and {1} ({2})")]
    Down(String, Consequence, Margin),
    #[error("{0} ({1})")]
    OutsiderDown(Problem, Margin),
    #[error("{0}, and {1} ({2})")]
    OutsiderNeeded(Problem, Consequence, Margin),
    #[error("two members cannot spare one, three can ({0})")]
    TwoMembers(Margin),
    #[error("it is the last member")]
    LastMember,
    #[error("member `{0}` is still a voter ({1})")]
    StillVoter(String, Margin),
    #[error("there is no quorum to decide it ({margin}); to be repaired: {}", to_repair(.hosts, .outsider.as_ref()))]
    NoQuorum { hosts: Vec<String>, outsider: Option<Problem>, margin: Margin },
}

fn to_repair(hosts: &[String], outsider: Option<&Problem>) -> String {
    let hosts = hosts.iter().map(|host| format!("`{host}`"));
    hosts.chain(outsider.map(ToString::to_string)).collect::<Vec<_>>().join(", ")
}

/// Why another member that is down forbids a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Consequence {
    #[error("there is no quorum")]
    NoQuorum,
    #[error("the quorum would be lost")]
    QuorumLost,
    #[error("the quorum needs it")]
    NeededForQuorum,
    #[error("is to be repaired first")]
    RepairFirst,
    #[error("all voters have to be up to add a member")]
    NoJoin,
}

/// What has to happen before the gate opens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FirstStep {
    Start(String),
    RepairOrReplace(String),
    /// Bring back a host that cannot be reached, or move its member to a new host.
    ReachOrReplace(String),
    /// Remove a member that does not serve, and that the inventory lacks.
    Prune,
    StopBoth,
    LogIn(AccessDenial),
    RaiseQuota(NoRoom),
    Explain,
    RemoveRival(OtherHost),
    ReplaceData(String),
    CompareData,
}

impl FirstStep {
    /// The step if a change needs a host that cannot be reached. `None` without a quorum, which a replacement needs.
    #[must_use]
    pub fn for_unreachable_host(health: &ClusterHealth, host: &str) -> Option<Self> {
        if !health.has_quorum() {
            return None;
        }
        Some(Self::ReachOrReplace(host.to_owned()))
    }

    /// The step if members have different data.
    #[must_use]
    pub fn for_data(health: &ClusterHealth) -> Self {
        for problem in &health.problems {
            if let Problem::Rival(host, _) = problem {
                return Self::RemoveRival(host.clone());
            }
        }
        health.with_wrong_data().next().map_or(Self::CompareData, |member| Self::ReplaceData(member.probe.host.clone()))
    }
}

/// The quorum margin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Margin {
    pub voters: usize,
    /// The number of healthy voters, including the one to be changed.
    pub healthy: usize,
}

impl Margin {
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.healthy >= quorum(self.voters)
    }
}

impl fmt::Display for Margin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { voters, healthy } = *self;
        let needed = quorum(voters);
        let spare = healthy.saturating_sub(needed);
        let word = if voters == 1 { "voter" } else { "voters" };
        write!(f, "{voters} {word}, {healthy} healthy, {needed} needed: {spare} to spare")
    }
}
