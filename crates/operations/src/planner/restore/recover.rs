//! The restore of a survivor's data.

use crate::planner::evidence::{Halt, Origin, Snapshot};
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::repair::own_writes;
use crate::planner::restore::refused;
use crate::planner::restore::side_effects;
use diagnosis::cause::Obstacle;
use diagnosis::refusal::{Refusal, RestoreObstacle};
use diagnosis::survivors::best;
use hosts::fleet::{main_cluster, survivors};
use model::cluster::bootstrap::split::Split;
use model::cluster::health::quorum;
use model::cluster::own_writes::{OwnWrites, Suspect, Suspicion};
use model::cluster::restore::{Action, Restore, Unfinished};
use model::cluster::{Cluster, Survivor};
use model::host::RestoreRecord;
use model::inventory::{Host, Inventory};
use report::table;
use std::sync::Arc;

impl Decision<'_> {
    pub(crate) fn of_survivor(&mut self, from: Option<&str>, without: &[Host]) -> Result<Restore, Halt> {
        let (cluster, evidence, inventory) = (self.cluster, self.evidence, &self.request.inventory);
        if let Some(record) = interrupted(cluster)? {
            return Ok(Restore::of(Action::Restore, record.clone()));
        }
        evidence.require_hashes(false)?;
        if let Some(problem) = evidence.unseen_quorum(cluster)? {
            return Err(refused(RestoreObstacle::UnseenQuorum { why: problem }));
        }
        let survivors = survivors(cluster, evidence.logs()?);
        self.remarks.push(Remark::Note(ranking(inventory, &survivors)));
        let outvoted = self.outvoted(from)?;
        let host = match &outvoted {
            Some(host) => host,
            None => best(cluster, &survivors, without.len(), from)?,
        };
        if let Some(refusal) =
            cluster.node(host).facts().required().ok().and_then(|facts| Refusal::of_retired(host, facts))
        {
            return Err(refusal.on(&host.name).into());
        }
        let name = &host.name;
        self.remarks.push(Remark::Note(format!(
            "The cluster gets the data of {name}. Writes that never reached {name} are lost, even if clients saw them succeed.\n"
        )));
        self.warn_of_newer_databases(&survivors, host)?;
        self.for_survivor(None);
        // The revisions of two histories say nothing about which is newer.
        let newer_backup = |revision| if outvoted.is_some() { Ok(None) } else { evidence.newer_backup(host, revision) };
        let warning = |newer: &str| Remark::Warning(format!("{newer}; `etcd-ha restore` may lose less"));
        self.remarks.extend(newer_backup(None)?.map(warning));
        let file = evidence.snapshot(Origin::Survivor(host.clone().into()))?;
        if let Some(newer) = newer_backup(Some(file.newest))? {
            if from.is_none() {
                return Err(refused(RestoreObstacle::NewerBackup { why: newer.to_string(), name: name.to_string() }));
            }
            self.remarks.push(warning(newer));
        }
        let inventory = self.for_survivor(Some(file));
        let mut restore = Restore { supersedes: true, ..self.restore_of(file, &inventory, true, without)? };
        if outvoted.is_some() && cluster.members.as_ref().is_some_and(|members| members.has_undisputed_quorum()) {
            restore.record.former.is_overruled = true;
            // The others take writes until they stop, and the user has given those up.
            restore.record.former.logs.clear();
        }
        if let Some(split) = Split::of(cluster) {
            overrule_other_sides(&mut restore.record, &split, host, cluster);
        }
        Ok(restore)
    }

    /// The survivor that the user names, if it has writes that the others lack. Only the user can choose between two histories.
    fn outvoted(&mut self, from: Option<&str>) -> Result<Option<Host>, Halt> {
        let is_undecided = self.cluster.members.as_ref().is_some_and(|members| members.undecided().is_some());
        if is_undecided || Split::of(self.cluster).is_some() {
            return Ok(None);
        }
        for host in self.cluster.inventory.hosts.iter().filter(|host| from.is_none_or(|name| name == host.name)) {
            let OwnWrites::Found(sides) = own_writes(self.cluster, self.evidence, host)? else { continue };
            if from.is_none() {
                return Err(Obstacle::MayHaveOwnWrites { host: host.name.clone() }.into());
            }
            self.remarks.push(Remark::Note(sides.describe().join("\n") + "\n"));
            return Ok(Some(host.clone()));
        }
        Ok(None)
    }

    /// Survivors with a damaged log rank last, although their databases may be the newest.
    fn warn_of_newer_databases(&mut self, survivors: &[Survivor<'_>], chosen: &Host) -> Result<(), Halt> {
        for Survivor { host, damage, has_database, .. } in survivors {
            if damage.is_none() || !has_database || host.name == chosen.name {
                continue;
            }
            let suspect = Suspect { host: Host::clone(host), other: chosen.clone(), suspicion: Suspicion::Differs };
            if let OwnWrites::Found(sides) = self.evidence.own_writes(suspect)? {
                let warning = format!("the database of {0} may be newer; `--from {0}` takes that one", host.name);
                self.warn_with_sides(warning, &sides.describe());
            }
        }
        Ok(())
    }

    /// Names the changes of the members, which the user should know before the question.
    fn for_survivor(&mut self, file: Option<&Snapshot>) -> Arc<Inventory> {
        let inventory = self.for_data(file);
        self.remarks.extend(side_effects::of_inventory(self.cluster, &inventory).into_iter().map(Remark::Warning));
        inventory
    }
}

/// Notes that the user has chosen the side of `survivor`, so that neither a quorum nor new writes of another side stop the recovery.
fn overrule_other_sides(record: &mut RestoreRecord, split: &Split, survivor: &Host, cluster: &Cluster<'_>) {
    record.former.logs.retain(|host, _| split.side_of(host) == split.side_of(&survivor.name));
    // If equally many members answer for each side, no side can pass for the cluster's quorum.
    record.former.is_overruled = cluster.members.as_deref().and_then(main_cluster).is_some();
}

/// The interrupted recovery to go on with, unless the restored cluster has lost its quorum, too. Fails for an interrupted restore.
fn interrupted<'a>(cluster: &'a Cluster<'_>) -> Result<Option<&'a RestoreRecord>, Unfinished> {
    let Some(last) = cluster.last_restore() else { return Ok(None) };
    let has_lost_data = cluster.observed().filter(|(_, facts)| facts.has_data()).count() < quorum(last.record.members);
    match last.unfinished() {
        Some(_) if last.is_stranded() || (last.allows_another() && has_lost_data) => Ok(None),
        Some(unfinished) if unfinished.undoing || !last.record.recovers => Err(unfinished),
        unfinished => Ok(unfinished.map(|_| last.record)),
    }
}

/// A table of the survivors, and then of the hosts without data.
fn ranking(inventory: &Inventory, survivors: &[Survivor<'_>]) -> String {
    let row = |host: &str, last: &str, data: &str| vec![host.to_owned(), last.to_owned(), data.to_owned()];
    let mut rows = vec![row("HOST", "LAST LOG ENTRY", "DATA")];
    for Survivor { host, last, damage, .. } in survivors {
        let last = last.map_or("unreadable".to_owned(), |last| format!("term {}, index {}", last.term, last.index));
        rows.push(row(&host.name, &last, damage.unwrap_or("present")));
    }
    let is_empty = |host: &&Host| survivors.iter().all(|survivor| survivor.host.name != host.name);
    rows.extend(
        inventory
            .hosts
            .iter()
            .filter(is_empty)
            .map(|host| row(&host.name, "-", "none; check that the data disk is mounted")),
    );
    table(&rows) + "\n"
}
