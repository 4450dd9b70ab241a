//! The fixes that need a takeover.

use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use model::cluster::Cluster;

/// Whether the remedy of the finding changes files of an installation that is not taken over.
pub(super) fn needs_takeover(cluster: &Cluster<'_>, finding: &Finding) -> bool {
    let mut foreign = cluster.observed().filter(|(_, facts)| facts.installation().is_foreign());
    match finding.fix() {
        Some(Fix::RenewFound) => foreign.next().is_some(),
        Some(Fix::RestoreFiles | Fix::Revoke | Fix::Remove | Fix::Rebuild) => {
            foreign.any(|(host, _)| finding.host() == Some(&host.name))
        }
        _ => false,
    }
}

/// Leaves the remedies to the user that need a takeover.
pub(crate) fn leave_takeover_fixes_to_user(cluster: &Cluster<'_>, findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| needs_takeover(cluster, finding)) {
        let fix = finding.fix().map(Fix::describe).unwrap_or_default();
        let loss = format!("loses nothing, but takes the members over; it will {fix}");
        finding.postpone();
        finding.remedies.push(Remedy::Choose(Command::TakingOver(Command::Repair.into()), loss));
    }
}
