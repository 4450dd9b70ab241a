//! What `explain` has not looked at, so that "nothing to explain" promises no more than it knows.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::{Observation, UserComparison};
use common::text::some_of;

/// Lists what may be wrong although no finding says so. Empty if there is no cluster to examine.
pub(crate) fn list_unexamined(observation: &Observation<'_>, findings: &[Finding]) -> Vec<String> {
    if findings.iter().any(|finding| finding.cause == Cause::NotDeployed) {
        return Vec::new();
    }
    let cluster = observation.cluster;
    let mut parts = Vec::new();
    let unobserved_hosts = cluster.inventory.hosts.iter().filter(|host| !cluster.node(host).is_observed());
    let unobserved_names: Vec<String> = unobserved_hosts.map(|host| host.name.clone()).collect();
    if !unobserved_names.is_empty() {
        parts.push(some_of(&unobserved_names));
    }
    parts.extend(observation.details.unexamined.iter().cloned());
    match observation.details.upkeep.as_ref().map(|upkeep| &upkeep.users) {
        Some(UserComparison::Made(_)) => {}
        Some(UserComparison::Failed(reason)) => parts.push(format!("users and rights ({reason})")),
        Some(UserComparison::NotMade) | None => parts.push("users and rights".to_owned()),
    }
    parts.push("clients' networks and logins".to_owned());
    parts
}
