//! Decides on which hosts the clients' connections have to be closed, and when.

use crate::cluster::Cluster;
use crate::cluster::health::HealthIssue;
use crate::host::{ClosingStep, HostFacts};
use crate::inventory::Host;

/// What a run does about the clients' connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClosingPlan {
    /// The hosts that the run can change.
    pub reached_hosts: Vec<String>,
    /// The other hosts that may have a member, those outside of the inventory among them. The reached ones note that, so that a
    /// later run makes up for it.
    pub unreached_hosts: Vec<String>,
    /// Whether the reached hosts get marks. If not, the run only acts on the marks that they have.
    pub sets_marks: bool,
}

impl ClosingPlan {
    /// `None` if no connection has to be closed. `takes_access` says whether the run is going to take a right or a password away.
    /// The run removes the `leaving_members` before that.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>, takes_access: bool, leaving_members: &[&str]) -> Option<Self> {
        let mut plan = Self { reached_hosts: Vec::new(), unreached_hosts: Vec::new(), sets_marks: takes_access };
        let mut has_mark = false;
        let mut has_missed_host = false;
        for (host, facts) in cluster.observed().filter(|(_, facts)| facts.login.uid == Some(0)) {
            plan.reached_hosts.push(host.name.clone());
            has_mark |= ClosingStep::of(facts).is_some();
            has_missed_host |= facts.has_wal() && facts.service.connection_marks.has_unmarked_host;
        }
        for host in &cluster.inventory.hosts {
            if !plan.reached_hosts.contains(&host.name) && !cluster.is_pending(host) {
                plan.unreached_hosts.push(host.name.clone());
            }
        }
        for outsider in cluster.members.iter().flat_map(|members| members.unknown_hosts()) {
            if outsider.serves && !leaving_members.contains(&outsider.name.as_str()) {
                plan.unreached_hosts.push(outsider.name);
            }
        }
        if has_missed_host && plan.unreached_hosts.is_empty() {
            plan.sets_marks = true;
        }
        if plan.sets_marks || has_mark { Some(plan) } else { None }
    }

    /// Whether each host with a member gets a mark.
    #[must_use]
    pub fn marks_all_hosts(&self) -> bool {
        self.sets_marks && self.unreached_hosts.is_empty()
    }
}

/// Returns why the host's member may not have applied the last change of users yet. Its clients could then open new watches with
/// their old rights. A member that is starting serves no client until it has caught up.
#[must_use]
pub fn find_sign_of_outdated_rights<'a>(
    cluster: &'a Cluster<'_>,
    host: &Host,
    facts: &HostFacts,
) -> Option<&'a HealthIssue> {
    if !facts.unit.ready() {
        return None;
    }
    let issue = cluster.members.as_ref()?.member(&host.name)?.issue.as_ref()?;
    match issue {
        HealthIssue::Unreachable(_) | HealthIssue::NoLeader | HealthIssue::Call(_) => Some(issue),
        _ => None,
    }
}
