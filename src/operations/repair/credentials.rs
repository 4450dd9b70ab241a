//! What is wrong with this machine's credentials, and which remedies are left without them.

use crate::cluster::Cluster;
use crate::cluster::health::{ClusterHealth, Refusal};
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::{Finding, Fix, Remedy};
use crate::operations::credentials::is_uncertified;

const NEW_CA: &str = "loses no data, but restarts all members at once, and all clients need new files";

pub(super) fn findings<'a>(cluster: &'a Cluster<'_>, members: &'a ClusterHealth) -> impl Iterator<Item = Finding> + 'a {
    members.refusals().into_iter().map(move |refusal| {
        let mut finding = Finding::of_refusal(&refusal, members);
        let Some(pki) = cluster.unfit_folder() else { return finding };
        finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Repair(_)));
        if !pki.new_ca && refusal != Refusal::Password {
            let lacks = format!("the PKI folder does not fit the members' CA{}", pki.since());
            finding.remedies =
                vec![Remedy::text(format!("{lacks}. Get the current PKI folder; if that is lost, move this one away"))];
        } else if refusal == Refusal::Rights {
            finding = finding.choose(Command::NewCa { supersedes: cluster.has_other_rotation(pki) }, NEW_CA);
        }
        finding
    })
}

/// The finding without the remedies that need a login or a CA which this machine lacks.
pub(super) fn limited(cluster: &Cluster<'_>, members: &ClusterHealth, mut finding: Finding) -> Finding {
    let without = |finding: &mut Finding, is_gone: fn(Fix) -> bool| {
        let all = finding.remedies.len();
        finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Repair(fix) if is_gone(*fix)));
        finding.remedies.len() < all
    };
    if members.denial().is_some() {
        if without(&mut finding, |fix| fix > Fix::Wait) {
            finding.remedies = vec![Remedy::text("its repair needs a user of etcd")];
        }
        return finding;
    }
    let Some(host) = finding.host().and_then(|name| cluster.inventory.host(name)) else { return finding };
    if is_uncertified(cluster, host)
        && without(&mut finding, |fix| matches!(fix, Fix::RestoreFiles | Fix::Remove | Fix::Rebuild))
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
