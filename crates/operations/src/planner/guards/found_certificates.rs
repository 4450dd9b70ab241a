//! The ways to new certificates for adopted members whose own have expired or are lost.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::Decision;
use crate::planner::pass::{Edit, Pass};
use crate::planner::restore::refused;
use crate::request::Intent;
use diagnosis::command::{Command, adopt_again};
use diagnosis::finding::Finding;
use diagnosis::refusal::CertificateObstacle;
use diagnosis::remedy::{Fix, Remedy};
use diagnosis::rules::key_on_host;
use model::cluster::Cluster;
use model::inventory::{Host, without_certificates};
use std::sync::Arc;

/// Whether the host answers, and lacks the certificates for a member: the files that the inventory names, or any for a new host.
fn lacks_certificates(cluster: &Cluster<'_>, host: &Host) -> bool {
    let Some(files) = host.tls.files.as_ref().filter(|_| host.adopted.is_some()) else { return false };
    cluster
        .node(host)
        .facts()
        .is_known_and(|facts| files.by_name().iter().any(|(name, _)| !facts.tls.sources.contains_key(*name)))
}

pub(crate) fn can_issue(cluster: &Cluster<'_>, host: &Host) -> bool {
    !cluster.local.lacks_ca_key && !host.tls.has_peer_ca()
}

/// The command that puts a CA key from a host into the PKI folder, if there is such a key.
fn take_key(cluster: &Cluster<'_>, host: &Host) -> Option<String> {
    key_on_host(cluster).filter(|_| !host.tls.has_peer_ca()).map(|_| adopt_again(cluster.inventory, "--take-ca-key"))
}

/// The finding without the remedies that need certificates which nothing can issue.
pub(crate) fn drop_fixes_needing_certificates(cluster: &Cluster<'_>, mut finding: Finding) -> Finding {
    let Some(host) = finding.host().and_then(|name| cluster.inventory.host(name)) else { return finding };
    let needs_them = |remedy: &Remedy| matches!(remedy, Remedy::Repair(Fix::RestoreFiles | Fix::Remove | Fix::Rebuild));
    if !finding.remedies.iter().any(needs_them) || !lacks_certificates(cluster, host) || can_issue(cluster, host) {
        return finding;
    }
    finding.remedies = vec![Remedy::text(
        "it lacks the files of its `certificates`: put them back, or let etcd-ha issue new ones with the CA key",
    )];
    if let Some(line) = take_key(cluster, host) {
        return finding.next([Remedy::Shell(line)]);
    }
    let can_decide = cluster.members.as_ref().is_some_and(|members| members.has_undisputed_quorum());
    finding.next(can_decide.then(|| {
        Remedy::Choose(
            Command::Remove(host.name.clone()),
            "loses that member's vote, until it joins with a new CA".to_owned(),
        )
    }))
}

/// Whether a restore has to leave the host out, since it gets no certificates.
pub(crate) fn stays_without(cluster: &Cluster<'_>, host: &Host) -> bool {
    lacks_certificates(cluster, host) && !can_issue(cluster, host)
}

impl Decision<'_> {
    /// The passes of a rescue, in which etcd-ha issues the certificates that hosts have lost. The inventory then stops naming them.
    pub(crate) fn with_missing_certificates(&self, mut passes: Vec<Pass>) -> Result<Vec<Pass>, Halt> {
        let (cluster, written) = (self.cluster, &self.request.inventory);
        if !matches!(self.request.intent, Intent::Repair | Intent::Replace { .. } | Intent::Restore { .. }) {
            return Ok(passes);
        }
        let mut names: Vec<String> = Vec::new();
        for pass in passes.iter_mut().filter(|pass| pass.playbook.stages_config()) {
            let is_changed = |host: &Host| pass.limit.is_empty() || pass.limit.contains(&host.name);
            let is_lacking = |host: &Host| {
                is_changed(host)
                    && host.tls.files.is_some()
                    && written
                        .host(&host.name)
                        .is_some_and(|own| own.address == host.address && lacks_certificates(cluster, own))
            };
            for host in pass.scope.inventory.hosts.iter().filter(|host| is_lacking(host)) {
                if !can_issue(cluster, host) {
                    return Err(refused(CertificateObstacle::FoundFilesMissing {
                        host: host.name.clone(),
                        adopt_command: take_key(cluster, host),
                    }));
                }
                names.push(host.name.clone());
            }
            if !names.is_empty() {
                let hosts = Arc::make_mut(&mut pass.scope.inventory).hosts.iter_mut();
                hosts.filter(|host| names.contains(&host.name)).for_each(|host| host.tls.files = None);
            }
        }
        let Some(last) = passes.last_mut().filter(|_| !names.is_empty()) else { return Ok(passes) };
        names.dedup();
        let (path, text) = (written.path.display(), written.written().to_owned());
        let by_hand = format!("remove `certificates` from {} by hand", names.join(", "));
        let mut edit = last.edit.clone().unwrap_or(Edit { old: text.clone(), new: text, by_hand, notes: Vec::new() });
        if let Some(new) = without_certificates(&edit.new, |name| names.iter().any(|own| own == name)) {
            edit.notes
                .push(format!("removed `certificates` of {} from {path}: etcd-ha issues them now", names.join(", ")));
            last.edit = Some(Edit { new, ..edit });
        }
        Ok(passes)
    }
}
