//! What a request can do with a controller that is not the current one: one whose credentials are refused, or whose PKI folder is
//! lost or old.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::pass::{Pass, Step};
use crate::planner::restore::refused;
use crate::request::Intent;
use crate::tasks::require_unfrozen;
use diagnosis::refusal::CertificateObstacle;
use hosts::fleet::TaskError;
use model::cluster::{Cluster, Fact};
use model::desired::{CertificateFile, have_expired};
use model::host::{HostFacts, Installation};
use model::inventory::{Host, Inventory};
use std::sync::Arc;

/// Whether the host's member needs certificates that the PKI folder cannot issue.
pub(crate) fn is_uncertified(cluster: &Cluster<'_>, host: &Host) -> bool {
    let has_own = |facts: &HostFacts| {
        facts.generation().is_some_and(|active| active.sha256("ssl/ca.pem").is_some())
            && CertificateFile::active(host, facts).is_some()
            && !have_expired(facts, cluster.local.begun)
    };
    host.tls.has_certificates() && cluster.unfit_folder().is_some() && !cluster.node(host).facts().is_known_and(has_own)
}

impl Decision<'_> {
    /// Refuses a request that needs a user of etcd, if this machine is none. A deploy would also give the backup job the password.
    pub(crate) fn require_login(&self) -> Result<(), Halt> {
        let Some(members) = &self.cluster.members else { return Ok(()) };
        let refusal = match self.request.intent {
            Intent::Deploy { .. } if members.refuses_password() => members.refused_login(),
            // Its certificates may make it one, or their refusal says more.
            Intent::Deploy { .. } if !self.may_keep_certificates() => None,
            Intent::Deploy { .. }
            | Intent::Remove { .. }
            | Intent::Replace { .. }
            | Intent::Maintain
            | Intent::PutBack(_) => members.denial(),
            _ => None,
        };
        refusal.map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// Refuses a deploy that would change a frozen PKI folder, before a member leaves for it.
    pub(crate) fn require_same_folder(&self) -> Result<(), Halt> {
        if !self.cluster.local.frozen_pki || !matches!(self.request.intent, Intent::Deploy { prune: true, .. }) {
            return Ok(());
        }
        let pki = self.pki()?;
        if pki.changes_folder {
            require_unfrozen(self.cluster, &pki.issue.join("; ")).map_err(Halt::Refused)
        } else {
            Ok(())
        }
    }

    /// The passes without what this machine must not give to the hosts: a refused password, and certificates of another CA.
    pub(crate) fn fit_controller(&mut self, mut passes: Vec<Pass>) -> Result<Vec<Pass>, Halt> {
        if self.cluster.members.as_ref().is_some_and(|members| members.refuses_password()) {
            passes.iter_mut().for_each(|pass| pass.playbook = pass.playbook.clone().without_backup_job());
        }
        let Some(pki) = self.cluster.unfit_folder().filter(|_| self.may_keep_certificates()) else { return Ok(passes) };
        let (inventory, cluster) = (&self.request.inventory, self.cluster);
        let lacks = format!("`{}` does not fit the members' CA{}", inventory.pki.dir.display(), pki.since());
        let list = cluster
            .observed()
            .map(|(_, facts)| facts)
            .filter(|facts| facts.has_wal())
            .max_by_key(|facts| facts.tls.revoked.len());
        for pass in passes.iter_mut().filter(|pass| pass.playbook.stages_config()) {
            let mut kept = Inventory::clone(&pass.scope.inventory);
            for host in kept.hosts.iter_mut().filter(|host| host.tls.has_certificates()) {
                if (pass.limit.is_empty() || pass.limit.contains(&host.name)) && is_uncertified(cluster, host) {
                    if let (Fact::Unknown(why), Some(_)) = (cluster.node(host).facts(), inventory.host(&host.name)) {
                        return Err(Halt::Refused(TaskError::from(why)));
                    }
                    let old = if let Intent::Replace { host, .. } = &self.request.intent { host } else { &host.name };
                    return Err(refused(CertificateObstacle::FolderCannotIssue {
                        host: host.name.clone(),
                        why: lacks.to_string(),
                        leaving: old.to_string(),
                        in_restore: matches!(pass.step, Step::Restore { .. }),
                    }));
                }
                host.kept_certificates = Some(list.map(|facts| facts.tls.revocation_list.clone()).unwrap_or_default());
            }
            pass.scope.inventory = Arc::new(kept);
            self.remarks.push(Remark::Warning(format!("the members keep their certificates, since {lacks}")));
        }
        Ok(passes)
    }

    /// Whether the request does without the folder. A deploy does so only to complete what would keep a rotation from beginning.
    fn may_keep_certificates(&self) -> bool {
        match self.request.intent {
            Intent::Repair | Intent::Rollback { .. } | Intent::Replace { .. } | Intent::Restore { .. } => true,
            Intent::Deploy { prune, .. } => {
                let (cluster, versions) = (self.cluster, self.cluster.versions());
                let is_lost = cluster.unfit_folder().is_some_and(|pki| pki.new_ca && pki.other_cas.is_empty());
                let is_half_upgraded = versions.iter().any(|member| member.version != versions[0].version);
                let is_old = cluster.observed().any(|(_, facts)| facts.installation() == Installation::Layout1);
                let removes = prune && cluster.nodes().any(|node| node.host().is_none());
                is_lost && (is_half_upgraded || is_old || removes || !self.evidence.done.is_empty())
            }
            _ => false,
        }
    }
}
