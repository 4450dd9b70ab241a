//! The remedies that are left without this machine's credentials.

use crate::planner::guards::credentials::needs_unobtainable_certificates;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use model::cluster::Cluster;

/// The finding without the remedies that need a login or a CA which this machine lacks.
pub(super) fn drop_fixes_needing_credentials(cluster: &Cluster<'_>, mut finding: Finding) -> Finding {
    let Some(members) = cluster.members.as_deref() else { return finding };
    let without = |finding: &mut Finding, is_gone: fn(Fix) -> bool| {
        let all = finding.remedies.len();
        finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Repair(fix) if is_gone(*fix)));
        finding.remedies.len() < all
    };
    if members.denial().is_some() {
        if without(&mut finding, Fix::needs_etcd_login) {
            finding.remedies = vec![Remedy::text("its repair needs a user of etcd")];
        }
        return finding;
    }
    let Some(host) = finding.host().and_then(|name| cluster.inventory.host(name)) else { return finding };
    if needs_unobtainable_certificates(cluster, host)
        && without(&mut finding, |fix| matches!(fix, Fix::RestoreFiles | Fix::Remove | Fix::Move | Fix::Rebuild))
    {
        finding.remedies.retain(|remedy| matches!(remedy, Remedy::Repair(_)));
        finding = finding.outside("it needs new certificates: get the current PKI folder");
        if members.has_undisputed_quorum() {
            finding = finding
                .choose(Command::Remove(host.name.clone()), "loses that member's vote, until it joins with a new CA");
        }
    }
    finding
}
