//! Keeps each request from dropping writes that only one member has, unless the user has chosen that.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::pass::{Pass, Step};
use crate::planner::repair::{dispute, is_left_out, own_writes, suspicion};
use crate::planner::restore::refused;
use crate::request::{Data, Intent};
use crate::tasks::HostTaskKind;
use common::error::line;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::refusal::{Joint, Refusal, RestoreObstacle};
use model::cluster::bootstrap::split::Split;
use model::cluster::own_writes::{OwnWrites, Sides, Suspicion};
use model::cluster::{Cluster, SnapshotPlace};
use model::host::HostFacts;
use model::inventory::Host;

fn drops_data(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::RemoveMember(_) | HostTaskKind::RetireData(_))
}

fn starts_member(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::Start(_) | HostTaskKind::Restart(_) | HostTaskKind::Reboot(_))
}

fn require_saved(host: &Host, found: &OwnWrites) -> Result<(), Halt> {
    let OwnWrites::Found(Sides { backup: Some(Err(why)), .. }) = found else { return Ok(()) };
    Err(refused(RestoreObstacle::OwnWritesNotSaved { host: host.name.clone(), why: why.to_string() }))
}

/// Refuses requests that would take one side for the cluster while only the user can choose. A repair lists the choices, and a
/// restore is one of them.
pub(crate) fn require_one_cluster(intent: &Intent, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let needs_side = matches!(
        intent,
        Intent::Deploy { .. } | Intent::Remove { .. } | Intent::Replace { .. } | Intent::Maintain | Intent::PutBack(_)
    );
    // An unfinished restore explains a second cluster, and has its own refusal.
    if !needs_side || cluster.unfinished_restore().is_some() {
        return Ok(());
    }
    match Split::of(cluster) {
        Some(split) => Err(diagnosis::split::refusal(split).into()),
        None => Ok(()),
    }
}

impl Decision<'_> {
    /// Refuses passes that could drop such writes. A repair has left those to the user already.
    pub(crate) fn spare_own_writes(&mut self, passes: &[Pass]) -> Result<(), Halt> {
        if matches!(self.request.intent, Intent::Repair | Intent::Restore { .. } | Intent::Destroy { .. }) {
            return Ok(());
        }
        for host in self.hosts_at_risk(passes)? {
            let Some(dispute) = dispute(self.cluster, self.evidence, &host)? else { continue };
            let found = own_writes(self.cluster, self.evidence, &host)?;
            // With a restore, the user has decided against the data of the hosts that it left out.
            let is_decided = is_left_out(self.cluster, &host) && matches!(found, OwnWrites::Found(_));
            if !self.request.discards_writes && !is_decided {
                return Err(self.refuse_to_drop(&host, dispute));
            }
            require_saved(&host, &found)?;
            self.warn_with_sides(dispute.headline(), &dispute.evidence);
        }
        Ok(())
    }

    /// The figures change while clients write, so they are no part of the warning: a new warning causes a new question.
    pub(crate) fn warn_with_sides(&mut self, warning: String, sides: &[String]) {
        self.remarks.extend([Remark::Warning(warning), Remark::Note(sides.join("\n") + "\n")]);
    }

    /// The hosts whose data the passes may put aside, or expose to a leader with another history.
    fn hosts_at_risk(&self, passes: &[Pass]) -> Result<Vec<Host>, Halt> {
        let mut at_risk = Vec::new();
        for pass in passes {
            let changes = |host: &&Host| pass.limit.is_empty() || pass.limit.contains(&host.name);
            for host in pass.scope.inventory.hosts.iter().filter(changes) {
                let Some(host) = self.cluster.inventory.host(&host.name) else {
                    if matches!(pass.step, Step::Leave(_)) && pass.playbook.has_task(drops_data) {
                        at_risk.push(host.clone());
                    }
                    continue;
                };
                if !self.cluster.node(host).facts().is_known_and(HostFacts::may_have_database) {
                    continue;
                }
                if pass.playbook.has_task(drops_data) {
                    self.evidence.require_hashes(false)?;
                    at_risk.push(host.clone());
                } else if pass.playbook.has_task(starts_member)
                    && suspicion(self.cluster, host) == Some(Suspicion::MayBeOutvoted)
                {
                    at_risk.push(host.clone());
                }
            }
        }
        Ok(at_risk)
    }

    fn refuse_to_drop(&self, host: &Host, dispute: Finding) -> Halt {
        let name = &host.name;
        let mut refusal = Refusal::of(dispute.cause).text(Joint::Line, dispute.evidence.join("\n"));
        refusal.subject = Some(name.clone());
        refusal.file = Some(self.request.inventory.shell_path());
        let refusal = match self.request.intent {
            Intent::Remove { .. } | Intent::Replace { .. } => {
                refusal.text(Joint::Line, "to give those writes up, add `--discard-writes`")
            }
            Intent::Deploy { prune: true, .. } => {
                let removal = Command::RemoveDiscarding(format!("{name}={}", host.address));
                refusal.run(Joint::Line, "to give those writes up, run ", removal, "")
            }
            _ => refusal,
        };
        refusal
            .run(Joint::Line, &format!("with `{name}` in the inventory, "), Command::Repair, " lists all choices")
            .into()
    }

    /// Saves and names such writes before all members lose their data, which the user confirms. The last snapshot has only the majority's.
    pub(crate) fn warn_of_own_writes(&mut self) -> Result<(), Halt> {
        let cluster = self.cluster;
        let survivor = match &self.request.intent {
            Intent::Restore { data: Data::Survivor { from }, .. } => from.as_ref(),
            Intent::Restore { data: Data::Backup { .. } | Data::Before { .. }, .. }
            | Intent::Destroy { data: true } => None,
            _ => return Ok(()),
        };
        // The engine refuses every other command during an unfinished restore.
        if *cluster.local.snapshots == SnapshotPlace::Unwanted || cluster.unfinished_restore().is_some() {
            return Ok(());
        }
        // A restore keeps the old data on the hosts, and compares the hashes itself.
        let deletes = matches!(self.request.intent, Intent::Destroy { .. });
        if deletes {
            self.evidence.require_hashes(false)?;
        } else if let Some(error) = &self.evidence.withheld_log {
            self.remarks.push(Remark::Warning(format!("the members' data was not compared: {}", line(&**error))));
            return Ok(());
        }
        for host in cluster.inventory.hosts.iter().filter(|host| Some(&host.name) != survivor) {
            let Some(dispute) = dispute(cluster, self.evidence, host)? else { continue };
            if deletes {
                let found = own_writes(cluster, self.evidence, host)?;
                if let OwnWrites::Unknown(why) = &found {
                    return Err(refused(RestoreObstacle::OwnWritesUnknown {
                        dispute: dispute.headline(),
                        why: why.to_string(),
                    }));
                }
                require_saved(host, &found)?;
            }
            self.warn_with_sides(dispute.headline(), &dispute.evidence);
        }
        Ok(())
    }
}
