//! The pass that restores a backup, or undoes a restore.

pub(crate) mod record;
pub(crate) mod recover;
pub(crate) mod side_effects;

use super::evidence::{Halt, Origin};
use super::next_pass::{Decision, Remark};
use super::pass::{Edit, Pass, Step};
use crate::playbook::Playbook;
use crate::request::Data;
use crate::tasks::DiscardOldData;
use backup::LATEST;
use diagnosis::cause::Obstacle;
use diagnosis::refusal::{Refusal, RestoreObstacle};
use diagnosis::undo::{Undo, former_inventory, require_hosts, undo};
use hosts::fleet::TaskError;
use model::cluster::bootstrap::Found;
use model::cluster::gate::why_keep_old_data;
use model::cluster::left_out::{entry_for, left_out, retirement};
use model::cluster::restore::{Action, LastRestore, Restore};
use model::host::{HostFacts, OtherHost, Stage};
use model::inventory::{Host, Inventory, without_host};
use std::sync::Arc;

/// For how long the same command counts as the rerun of a restore. Later, it may come from an old copy of the inventory.
const RERUN_WITHIN: time::Duration = time::Duration::DAY;
const SINCE_BACKUP: &str = "The cluster loses everything that was written since the backup.\n\
    If keys were only deleted, `etcd-ha undelete` or `backup put-back` brings them back without an outage.";
const SINCE_RESTORE: &str = "The cluster loses everything that was written since that restore.";
pub(crate) const OF_LOST_MEMBERS: &str =
    "This stops all members. Writes that only the other members had are gone after this.";
const LOWERS: &str = "this undo cannot raise the revision, so clients that have seen the restored data miss all further changes. \
    Restart them afterwards: for Kubernetes, all API servers, controller managers, schedulers, kubelets and operators";

pub(crate) fn refused(refusal: impl Into<Refusal>) -> Halt {
    Halt::Refused(TaskError::refused(refusal))
}

impl Origin {
    /// What the user has to agree to before a copy is made on a host.
    pub(crate) fn loss(&self) -> Option<String> {
        match self {
            Self::Backup(_) => None,
            Self::Survivor(_) => Some(OF_LOST_MEMBERS.to_owned()),
            Self::Before(record, _) => Some(format!("This stops all members, and undoes {record}.\n{SINCE_RESTORE}")),
        }
    }
}

pub(crate) fn pass_for(restore: Restore, inventory: &Arc<Inventory>, loss: &str) -> Result<Pass, Halt> {
    let Restore { action, record, .. } = &restore;
    let playbook = Playbook::built_in(match action {
        Action::Undo => "restore-undo",
        Action::Cancel => "restore-cancel",
        Action::Restore if record.undoes => "restore-return",
        Action::Restore => "restore",
    })?;
    let step = Step::Restore { action: *action, number: record.number, sha256: record.sha256.clone() };
    let mut pass = Pass { outage: true, loss: Some(loss.to_owned()), ..Pass::new(step, playbook, inventory) };
    pass.scope.restore = Some(restore);
    Ok(pass)
}

/// A pass without any play.
fn nothing(name: &str, inventory: &Arc<Inventory>) -> Pass {
    Pass::new(Step::Play, Playbook { name: name.to_owned(), plays: Vec::new() }, inventory)
}

/// The change of the inventory after a restore has left out these hosts.
fn deletion(inventory: &Inventory, without: &[Host]) -> Option<Edit> {
    let by_hand = |name: &str| format!("delete `{name}` from the inventory's `hosts`");
    let (mut new, mut notes) = (inventory.written().to_owned(), Vec::new());
    for Host { name, .. } in without {
        match without_host(&new, name) {
            Some(text) => new = text,
            None => notes.push(by_hand(name)),
        }
        notes.push(format!(
            "{name} is no longer in the inventory; `etcd-ha status` looks for it until `etcd-ha remove {name}` retires it"
        ));
    }
    let by_hand = without.iter().map(|host| by_hand(&host.name)).reduce(|all, next| format!("{all}; {next}"))?;
    Some(Edit { old: inventory.written().to_owned(), new, by_hand, notes })
}

impl Decision<'_> {
    pub(crate) fn restore(&mut self, data: &Data, without: &[Host]) -> Result<Pass, Halt> {
        let inventory = &self.request.inventory;
        let to_disable = self.require_gone(without)?;
        if !matches!(data, Data::Current) {
            self.require_all_hosts()?;
        }
        if let Some(record) = self.completed_without(data, without)? {
            self.remarks.push(Remark::Warning(format!(
                "{record} is complete already, so only the inventory changes; `etcd-ha restore FILE --again` restores once more"
            )));
            return Ok(Pass { edit: deletion(inventory, without), ..nothing("restore", inventory) });
        }
        let named: Vec<OtherHost> = without.iter().map(OtherHost::of).collect();
        self.require_no_answer(&named, true)?;
        // A recovery asks the user before it has a pass.
        self.warn_of_unreached(&named);
        let mut pass = match data {
            Data::Backup { name, again, other_cluster } => {
                let restore = self.of_backup(name.as_deref(), *again, *other_cluster, without)?;
                let inventory = self.for_restore(&restore);
                let stakes = self.evidence.stakes.as_ref().map(ToString::to_string).unwrap_or_default();
                if self.request.dry_run && !stakes.is_empty() {
                    self.remarks.push(Remark::Note(stakes.clone()));
                }
                let undo = if restore.record.serving > 0 {
                    "\nAfterwards, `restore --undo` returns to the present data."
                } else {
                    ""
                };
                pass_for(restore, &inventory, &format!("{stakes}{SINCE_BACKUP}{undo}"))?
            }
            Data::Survivor { from } => {
                let restore = self.of_survivor(from.as_deref(), without)?;
                let inventory = self.for_restore(&restore);
                pass_for(restore, &inventory, OF_LOST_MEMBERS)?
            }
            Data::Before { allow_outage } => self.undo(*allow_outage, without)?,
            Data::Current => self.discard_old()?,
        };
        if let Some(restore) = &mut pass.scope.restore {
            restore.to_disable = [to_disable, self.unnamed(restore, without)?].concat();
            let mut deleted = restore.left_out.clone();
            deleted.retain(|other| named.iter().all(|host| host.address != other.address));
            self.warn_of_unreached(&deleted);
            restore.left_out.extend(named);
            if restore.action != Action::Restore {
                restore.stay_retired = self.unreached_outside(&restore.record.former.left_out)?;
            }
            pass.edit = deletion(inventory, without).filter(|_| restore.action == Action::Restore);
        }
        Ok(pass)
    }

    /// Whether a script has run on a host that takes no part.
    fn was_reached(&self, host: &OtherHost) -> bool {
        self.evidence.hosts.iter().any(|(asked, facts)| asked.address == host.address && facts.is_some())
    }

    fn warn_of_unreached(&mut self, left_out: &[OtherHost]) {
        for host in left_out {
            if !self.was_reached(host) {
                self.remarks.push(Remark::Warning(format!(
                    "`{}` cannot be reached, so its etcd cannot be disabled; if it still runs or starts again, there may be two clusters",
                    host.name
                )));
            }
        }
    }

    /// Those of the hosts that the inventory lacks, and that cannot be reached.
    fn unreached_outside(&self, hosts: &[OtherHost]) -> Result<Vec<OtherHost>, Halt> {
        let inventory = &self.request.inventory;
        let mut hosts = hosts.to_vec();
        hosts.retain(|host| inventory.hosts.iter().all(|own| own.address != host.address));
        let entries: Vec<Host> = hosts.iter().filter_map(|host| entry_for(inventory, host)).collect();
        self.evidence.reached(&entries)?;
        hosts.retain(|host| !self.was_reached(host));
        Ok(hosts)
    }

    /// The last restore, if it is the requested one and has left out these hosts. Its run ended before it changed the inventory.
    fn completed_without(&self, data: &Data, without: &[Host]) -> Result<Option<String>, Halt> {
        let cluster = self.cluster;
        let serves = cluster.members.as_ref().is_some_and(|members| members.has_undisputed_quorum());
        let left_out = left_out(cluster.inventory, cluster.observed().map(|(_, facts)| facts));
        let are_left_out = without.iter().all(|host| left_out.iter().any(|other| other.address == host.address));
        let is_recent = |last: &LastRestore<'_>| cluster.local.begun - last.record.begun < RERUN_WITHIN;
        let last = cluster.last_restore().filter(|last| last.is_at(Stage::Done) && serves && is_recent(last));
        let Some(LastRestore { record, .. }) = last.filter(|_| !without.is_empty() && are_left_out) else {
            return Ok(None);
        };
        let is_requested = match data {
            Data::Backup { again: true, .. } | Data::Current => false,
            Data::Backup { name: Some(name), .. } => {
                self.evidence.snapshot(Origin::Backup(name.clone()))?.sha256 == record.sha256
            }
            Data::Backup { name: None, .. } => !record.undoes,
            Data::Survivor { .. } => record.recovers,
            Data::Before { .. } => record.undoes,
        };
        Ok(is_requested.then(|| record.to_string()))
    }

    /// Fails if a member runs on one of these hosts: it could be part of a quorum that the others cannot see. Returns the hosts on
    /// which one could start again.
    fn require_gone(&self, without: &[Host]) -> Result<Vec<Host>, Halt> {
        let reached = self.evidence.reached(without)?;
        let found = reached.iter().map(|(host, facts)| (*host, Found::on(host, facts)));
        let Some((Host { name, service, .. }, _)) = found.clone().find(|(_, found)| found.runs) else {
            let ours = found.filter(|(_, found)| found.cluster_name() == Some(&self.request.inventory.cluster));
            return Ok(ours.map(|(host, _)| host.clone()).collect());
        };
        Err(refused(RestoreObstacle::NotGone { name: name.to_string(), service: service.to_string() }))
    }

    /// The hosts with a member of the former cluster that the user has deleted from the inventory. They get the settings that all hosts
    /// have.
    fn unnamed(&self, restore: &Restore, without: &[Host]) -> Result<Vec<Host>, Halt> {
        let inventory = &self.request.inventory;
        let host = |other: &OtherHost| entry_for(inventory, other);
        let is_unnamed = |other: &&OtherHost| without.iter().all(|host| host.address != other.address);
        let hosts: Vec<Host> = restore.left_out.iter().filter(is_unnamed).filter_map(host).collect();
        let former = restore.record.former.cluster_id;
        // A host of the inventory may answer on a second address.
        let is_own = |facts: &HostFacts| {
            self.cluster.observed().any(|(_, own)| own.system.machine_id == facts.system.machine_id)
        };
        let is_former = |(host, facts): &(&Host, &HostFacts)| {
            let there = Found::on(host, facts).cluster();
            !is_own(facts) && there.is_some_and(|id| former.is_none_or(|former| former == id.0))
        };
        let reached = self.evidence.reached(&hosts)?.into_iter().filter(is_former);
        self.require_gone(&reached.map(|(host, _)| host.clone()).collect::<Vec<_>>())
    }

    /// A host that does not answer could come back with the old data.
    fn require_all_hosts(&self) -> Result<(), Halt> {
        let silent = self.cluster.nodes().filter_map(|node| Some((node.host()?, node.facts().required().err()?)));
        let (hosts, problems): (Vec<String>, Vec<String>) =
            silent.map(|(host, why)| (host.name.clone(), why.to_string())).unzip();
        if hosts.is_empty() {
            return Ok(());
        }
        Err(refused(RestoreObstacle::SilentHosts { hosts, problems }))
    }

    fn of_backup(
        &mut self,
        name: Option<&str>,
        again: bool,
        other_cluster: bool,
        without: &[Host],
    ) -> Result<Restore, Halt> {
        let (cluster, evidence) = (self.cluster, self.evidence);
        let open = |name: &str| evidence.snapshot(Origin::Backup(name.to_owned()));
        let last = cluster.last_restore();
        let mut supersedes = false;
        if let Some(last) = &last
            && let Some(unfinished) = last.unfinished()
        {
            let can_go_on = cluster.has_all_restored_data(last.record);
            let must_begin_anew = name.is_some() && (last.is_stranded() || (again && !can_go_on));
            let is_same = || match name {
                Some(name) if name != last.record.source => open(name).map(|file| file.sha256 == last.record.sha256),
                _ => Ok(true),
            };
            if !must_begin_anew && !unfinished.undoing && is_same()? {
                require_hosts(last)?;
                return Ok(Restore::of(Action::Restore, last.record.clone()));
            }
            supersedes = must_begin_anew || again;
            if supersedes {
                let record = last.record;
                self.remarks
                    .push(Remark::Warning(format!("this gives up {record}, which cannot be undone afterwards")));
            }
            if !supersedes && !last.allows_another() {
                return Err(unfinished.into());
            }
        }
        let Some(name) = name else {
            return Err(Obstacle::NothingToContinue.into());
        };
        let file = open(name)?;
        let serves = cluster.members.as_ref().is_some_and(|members| members.has_quorum());
        match last.map(|last| (last.record.sha256 == file.sha256, last)) {
            // The members may have taken a backup of the very data that the user wants to get rid of.
            Some((false, last)) if last.is_only_staged() && name == LATEST => {
                return Err(refused(RestoreObstacle::LatestChanged {
                    restore: last.record.to_string(),
                    backup: file.name.clone(),
                }));
            }
            // The run that finished it may have been killed before it could say so.
            Some((true, last)) if last.is_at(Stage::Done) && serves && !again => {
                return Err(refused(RestoreObstacle::Complete { restore: last.record.to_string() }));
            }
            _ => {}
        }
        if let Some(why) = file.foreign.as_ref().filter(|_| !other_cluster) {
            return Err(refused(RestoreObstacle::OtherCluster { backup: file.name.clone(), why: why.to_string() }));
        }
        // Members with data show by themselves which CA is the cluster's.
        if file.has_later_ca && !other_cluster && cluster.observed().all(|(_, facts)| facts.trusted_ca().is_none()) {
            return Err(refused(RestoreObstacle::EarlierCa));
        }
        let retired = cluster.observed().filter_map(|(host, facts)| Some((&host.name, retirement(host, facts)?.0)));
        self.remarks.extend(retired.map(|(name, why)| {
            Remark::Warning(format!(
                "host `{name}`: {why}; if this inventory is an old copy, this restore makes a second cluster"
            ))
        }));
        evidence.require_proof()?;
        let inventory = self.for_data(Some(file));
        Ok(Restore { supersedes, ..self.restore_of(file, &inventory, false, without)? })
    }

    /// The hosts delete at the same time, so none may begin if another has to refuse.
    fn discard_old(&self) -> Result<Pass, Halt> {
        let cluster = self.cluster;
        if let Some(unfinished) = cluster.unfinished_restore() {
            return Err(unfinished.into());
        }
        for host in &cluster.inventory.hosts {
            let member = cluster.members.as_ref().and_then(|members| members.member(&host.name));
            let may_have_some = cluster.node(host).facts().is_unknown_or(HostFacts::has_restore_files);
            if let Some(why) = why_keep_old_data(member).filter(|_| may_have_some) {
                return Err(refused(DiscardOldData::refusal(host, why).on(&host.name)));
            }
        }
        let pass = Pass::new(Step::Play, Playbook::built_in("restore-discard")?, &self.request.inventory);
        Ok(Pass { loss: Some("This deletes the old data permanently.".to_owned()), ..pass })
    }

    fn undo(&mut self, allow_outage: bool, without: &[Host]) -> Result<Pass, Halt> {
        let inventory = &self.request.inventory;
        let swap_back = |record| pass_for(Restore::of(Action::Undo, record), inventory, SINCE_RESTORE);
        let undo = undo(self.cluster, allow_outage)?;
        if matches!(undo, Undo::SwapBack { .. } | Undo::Restore { .. }) {
            let note = "Authentication, users, passwords and the version return to those from before that restore.\n";
            self.remarks.push(Remark::Note(note.to_owned()));
        }
        if let Undo::Restore { inventory, .. } = &undo {
            self.remarks.extend(side_effects::of_inventory(self.cluster, inventory).into_iter().map(Remark::Warning));
        }
        match undo {
            Undo::Done => Ok(nothing("restore-undo", inventory)),
            Undo::Cancel(record) => {
                pass_for(Restore::of(Action::Cancel, record), inventory, "This deletes only the staged files.")
            }
            Undo::Resume(record) => {
                let former = Arc::new(former_inventory(self.cluster, &record.version));
                pass_for(Restore::of(Action::Restore, record), &former, SINCE_RESTORE)
            }
            Undo::SwapBack { record, lowers } => {
                self.remarks.extend(lowers.then(|| Remark::Warning(LOWERS.to_owned())));
                swap_back(record)
            }
            Undo::Restore { record, inventory, holders } => {
                let note = "The data from before is restored like a backup, so the revision rises.\n";
                self.remarks.push(Remark::Note(note.to_owned()));
                let (source, former) = (record.to_string(), Arc::from(inventory));
                let file = self.evidence.snapshot(Origin::Before(record.into(), holders))?;
                let mut restore = self.restore_of(file, &former, false, without)?;
                (restore.record.undoes, restore.record.source) = (true, source);
                pass_for(restore, &former, SINCE_RESTORE)
            }
        }
    }
}
