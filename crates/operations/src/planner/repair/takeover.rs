//! The fixes that need a takeover.

use crate::planner::guards::adopted::find_adopted_hosts;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use model::cluster::Cluster;

/// Whether the remedy of the finding changes files of an installation that is not taken over.
pub(super) fn needs_takeover(cluster: &Cluster<'_>, finding: &Finding) -> bool {
    let adopted_hosts = find_adopted_hosts(cluster);
    match finding.fix() {
        Some(Fix::RenewFound) => !adopted_hosts.is_empty(),
        Some(Fix::RestoreFiles | Fix::Revoke | Fix::Remove | Fix::Move | Fix::Rebuild) => {
            adopted_hosts.iter().any(|(host, _)| finding.host() == Some(&host.name))
        }
        _ => false,
    }
}

/// Keeps a repair from applying the fixes that need a takeover: the change from another tool's systemd unit to etcd-ha's.
/// A takeover needs the user's consent, so those findings offer `repair --take-over` instead.
pub(crate) fn leave_takeover_fixes_to_user(cluster: &Cluster<'_>, findings: &mut [Finding]) {
    for finding in findings {
        if needs_takeover(cluster, finding) {
            replace_fix_with_takeover_offer(finding);
        }
    }
}

/// Replaces the finding's automatic fix with the offer to run `repair --take-over`.
fn replace_fix_with_takeover_offer(finding: &mut Finding) {
    let fix_description = finding.fix().map(Fix::describe).unwrap_or_default();
    let consequence = format!("loses nothing, but takes the members over; it will {fix_description}");
    let repair_with_takeover = Command::TakingOver(Command::Repair.into());
    // Postponing drops all remedies but the manual steps.
    finding.postpone();
    finding.remedies.push(Remedy::Choose(repair_with_takeover, consequence));
}
