//! What the scripts of a restore do to a host, step by step, as in `crates/operations/src/tasks/restore/restoring.sh`.

use crate::act::{Step, activate, start};
use crate::clients::Content;
use crate::fault::Trigger;
use crate::host_files::HostFiles;
use crate::machine::{Data, Disk};
use crate::member_list::{Cluster, founders};
use crate::site::Site;
use data_encoding::BASE64;
use model::cluster::HostNode;
use model::cluster::restore::Action;
use model::desired::Founding;
use model::desired::next_record::Occasion;
use model::host::{HostFacts, HostRestore, RestoreRecord, Stage};
use operations::tasks::{HostTaskKind, UndoMethod};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What restores have left on a host.
#[derive(Debug, Clone, Default)]
pub struct Restores {
    pub last: Option<Note>,
    pub previous: Option<Note>,
    /// The folders beside the member's data, by the ID of the restored cluster.
    pub folders: BTreeMap<u64, Folder>,
    /// Whether the next start keeps clients out.
    pub fenced: bool,
}

#[derive(Debug, Clone)]
pub struct Note {
    pub record: Arc<RestoreRecord>,
    pub stage: Stage,
    /// The generation from before, and its name.
    generation: Option<(String, HostFiles)>,
    has_failed: bool,
    has_low_index: bool,
    was_opened: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Folder {
    pub new: Option<Data>,
    pub old: Option<Data>,
}

#[derive(Debug, Clone)]
pub enum RestoreStep {
    /// Makes the previous restore the last one again, if the next one has no stage.
    Reinstate,
    /// Makes the last restore the previous one.
    Shift,
    Begin(Arc<RestoreRecord>),
    /// Restores the snapshot from the connection, for a cluster with these members.
    Unpack(Founding),
    /// Rewrites the raft files. If that fails, the task stages the data again without it.
    RaiseIndex,
    KeepLowIndex,
    MarkOpened,
    Write(Stage),
    MarkFailed,
    KeepGeneration,
    RequireStopped,
    Fence(bool),
    /// The two renames of a swap, and those of its undo.
    MoveToOld,
    MoveFromNew,
    MoveToNew,
    MoveFromOld,
    DropHistory,
    ActivateKept,
    /// Starts the member of the kept generation, or deletes the unit if there was none.
    StartKept,
    /// Installs the unit of the kept generation, enabled or not, and leaves the member stopped.
    InstallKept(bool),
    DeleteFolder,
    DropNote,
    DropAllNotes,
    DeleteAllFolders,
}

/// The steps of a task, if it is one of a restore.
pub fn steps(task: &HostTaskKind, node: &HostNode<'_>) -> Option<Vec<Step>> {
    use RestoreStep::*;
    let own = |steps: &[RestoreStep]| steps.iter().cloned().map(Step::Restore).collect::<Vec<_>>();
    let restore = || node.cluster.pass.restore.expect("the task needs it");
    let cancel = [Write(Stage::Staging), DeleteFolder, DropNote, Reinstate];
    let swap = || {
        let generation = node.desired().expect("the task needs it").generation_on(node.host, node.facts);
        let data = own(&[RequireStopped, Fence(true), MoveToOld, MoveFromNew, DropHistory]);
        let record = node.next_record(&Occasion::Restore, &generation);
        [data, activate(node, generation, false, None, Some(record)), own(&[Write(Stage::Swapped)])].concat()
    };
    let steps = match task {
        HostTaskKind::StageData(_) => {
            let record = Arc::new(restore().record.clone());
            let founding = Founding::of(node.cluster.inventory, record.token.clone());
            let abandons = node.facts.restores.last.as_ref().is_some_and(|earlier| earlier.stage <= Stage::Staged);
            let raises_index = record.raft_index.is_some();
            let mut stage = vec![Shift, Begin(record), Unpack(founding)];
            if raises_index {
                stage.push(if node.cluster.restores_with_low_index() { KeepLowIndex } else { RaiseIndex });
            }
            stage.push(Write(Stage::Staged));
            [own(if abandons { &cancel } else { &[] }), own(&stage)].concat()
        }
        HostTaskKind::StopForSwap(_) => {
            let stage = if restore().action == Action::Undo { Stage::Undoing } else { Stage::Stopped };
            [vec![Step::StopTimer], own(&[KeepGeneration, Write(stage)]), vec![Step::Disable, Step::Stop]].concat()
        }
        HostTaskKind::SwapData(_) => swap(),
        HostTaskKind::SwapBack(task) if task.staged => swap(),
        HostTaskKind::SwapBack(_) => {
            let swap_back = |last_step| {
                let data = [RequireStopped, MoveToNew, MoveFromOld, DropHistory, Fence(false), ActivateKept, last_step];
                [own(&data), vec![Step::Prune], own(&[Write(Stage::Undone)])].concat()
            };
            let steps = match UndoMethod::choose(restore(), node) {
                UndoMethod::Cancel => own(&cancel),
                UndoMethod::Unstage => own(&[Write(Stage::Staging), DeleteFolder, Write(Stage::Undone)]),
                UndoMethod::KeepRunning => [
                    own(&[Write(Stage::Undoing)]),
                    vec![Step::Enable, Step::Start, Step::Prune],
                    own(&[Write(Stage::Undone)]),
                ]
                .concat(),
                UndoMethod::SwapBackAndStart => swap_back(StartKept),
                UndoMethod::SwapBackAndLeaveStopped { is_enabled } => swap_back(InstallKept(is_enabled)),
            };
            [own(if restore().old_cluster.is_some() { &[MarkFailed] } else { &[] }), steps].concat()
        }
        HostTaskKind::StartRestored(_) => return Some(start(node)),
        HostTaskKind::OpenFence(_) => {
            [own(&[MarkOpened, Write(Stage::Verified), Fence(false)]), vec![Step::Stop]].concat()
        }
        HostTaskKind::FinishRestore(_) => own(&[Write(Stage::Done)]),
        HostTaskKind::DiscardOldData(_) => own(&[DropAllNotes, DeleteAllFolders]),
        _ => return None,
    };
    Some([own(&[Reinstate]), steps].concat())
}

impl Restores {
    /// The previous restore is the last one until the next has a stage.
    pub fn notes(&self) -> impl Iterator<Item = &Note> {
        self.last.iter().chain(&self.previous)
    }

    pub fn add_to(&self, facts: &mut HostFacts) {
        let mut restores = self.notes().map(|note| {
            let (folder, files) = (self.folders.get(&note.record.cluster_id), note.generation.as_ref());
            HostRestore {
                record: RestoreRecord::clone(&note.record),
                stage: note.stage,
                has_data: folder.is_some(),
                has_failed: note.has_failed,
                has_low_index: note.has_low_index,
                was_opened: note.was_opened,
                has_old: folder.is_some_and(|folder| folder.old.is_some()),
                old_release: files.and_then(|(_, files)| files.generation.release()).unwrap_or_default().to_owned(),
                old_environment: files
                    .map(|(_, files)| BASE64.encode(files.environment.text.as_bytes()))
                    .unwrap_or_default(),
            }
        });
        (facts.restores.last, facts.restores.previous) = (restores.next(), restores.next());
        (facts.restores.has_data, facts.restores.fenced) = (!self.folders.is_empty(), self.fenced);
    }

    fn note(&mut self) -> Result<&mut Note, &'static str> {
        self.last.as_mut().ok_or("restore/stage: no such folder")
    }

    fn folder(&mut self) -> Result<&mut Folder, &'static str> {
        let id = self.note()?.record.cluster_id;
        self.folders.get_mut(&id).ok_or("the folder of the restore is missing")
    }
}

impl Site {
    pub fn run_restore_step(&mut self, place: usize, step: &RestoreStep) -> Result<(), &'static str> {
        let machine = &mut self.machines[place];
        let active = machine.disk.active.clone().zip(machine.disk.files().cloned());
        let Disk { restores, data, .. } = &mut machine.disk;
        match step {
            RestoreStep::Reinstate if restores.last.is_none() => restores.last = restores.previous.take(),
            RestoreStep::Shift if restores.last.is_some() => restores.previous = restores.last.take(),
            RestoreStep::Begin(record) => {
                restores.last = Some(Note {
                    record: record.clone(),
                    stage: Stage::Staging,
                    generation: None,
                    has_failed: false,
                    has_low_index: false,
                    was_opened: false,
                });
                restores.folders.insert(record.cluster_id, Folder::default());
            }
            RestoreStep::Unpack(founding) => {
                let record = restores.note()?.record.clone();
                let new = self.restored_data(place, founding, &record);
                self.machines[place].disk.restores.folder()?.new = Some(new);
            }
            RestoreStep::Write(stage) => {
                restores.note()?.stage = *stage;
                if *stage == Stage::Stopped {
                    self.require_one_raft_index(place);
                    self.start_faults_at(Trigger::Stopped);
                }
            }
            RestoreStep::RaiseIndex => {
                // The random ID makes this fail on one host in half of all restores.
                let note = restores.note()?;
                note.has_low_index = note.record.cluster_id % 6 == place as u64;
            }
            RestoreStep::KeepLowIndex => restores.note()?.has_low_index = true,
            RestoreStep::MarkOpened => restores.note()?.was_opened = true,
            RestoreStep::MarkFailed => restores.note()?.has_failed = true,
            RestoreStep::KeepGeneration if restores.note()?.stage == Stage::Staged => {
                restores.note()?.generation = active
            }
            RestoreStep::RequireStopped if machine.process.is_some() => {
                return Err("etcd was started again in the meantime");
            }
            RestoreStep::Fence(closed) => restores.fenced = *closed,
            RestoreStep::MoveToOld if restores.folder()?.new.is_some() && data.is_some() => {
                restores.folder()?.old = data.take()
            }
            RestoreStep::MoveFromNew if restores.folder()?.new.is_some() => {
                *data = restores.folder()?.new.take();
                (machine.served, machine.alarm) = (false, false);
                self.clients.abandoned.remove(&place);
            }
            RestoreStep::MoveToNew if restores.folder()?.new.is_none() => restores.folder()?.new = data.take(),
            RestoreStep::MoveFromOld if restores.folder()?.old.is_some() => *data = restores.folder()?.old.take(),
            RestoreStep::DropHistory => {
                self.ledger.end_deploy();
                let disk = &mut machine.disk;
                (disk.fallback, disk.newer, disk.previous, disk.join, disk.rollback, disk.rolled_back) =
                    Default::default();
            }
            RestoreStep::ActivateKept => {
                let kept = restores.note()?.generation.clone();
                machine.disk.active = kept.as_ref().map(|(name, _)| name.clone());
                machine.disk.generations.extend(kept);
            }
            RestoreStep::StartKept => {
                machine.unit.enabled = active.is_some_and(|(_, files)| files.generation.release().is_some());
                if machine.unit.enabled {
                    machine.install_unit();
                    self.start_member(place);
                } else {
                    machine.disk.unit = None;
                    machine.reload();
                }
            }
            RestoreStep::InstallKept(is_enabled) => {
                machine.unit.enabled = *is_enabled;
                if active.is_some() {
                    machine.install_unit();
                } else {
                    machine.disk.unit = None;
                    machine.reload();
                }
            }
            RestoreStep::DeleteFolder => {
                let id = restores.note()?.record.cluster_id;
                restores.folders.remove(&id);
            }
            RestoreStep::DropNote => restores.last = None,
            RestoreStep::DropAllNotes => (restores.last, restores.previous) = (None, None),
            RestoreStep::DeleteAllFolders => restores.folders.clear(),
            RestoreStep::Reinstate | RestoreStep::Shift | RestoreStep::KeepGeneration | RestoreStep::RequireStopped => {
            }
            RestoreStep::MoveToOld | RestoreStep::MoveFromNew | RestoreStep::MoveToNew | RestoreStep::MoveFromOld => {}
        }
        Ok(())
    }

    /// Members whose restored data begins at different raft indexes could not form a cluster.
    fn require_one_raft_index(&mut self, place: usize) {
        let Some(own) = self.machines[place].disk.restores.last.clone() else { return };
        let mut notes = self.machines.iter().filter_map(|machine| machine.disk.restores.last.as_ref());
        if notes.any(|other| other.record == own.record && other.has_low_index != own.has_low_index) {
            self.invariants.report(32, "a member stops for data whose raft index differs between the hosts".to_owned());
        }
    }

    /// The data that `etcdutl snapshot restore` makes. Its IDs follow from the members and the token.
    fn restored_data(&mut self, place: usize, founding: &Founding, record: &RestoreRecord) -> Data {
        let (id, members) = (founding.cluster_id(), founders(founding, &self.addresses));
        let member = members.iter().find(|member| member.place == place).expect("the host takes part").id;
        if self.cluster_with(id).is_none() {
            let origin = Content::named(&record.sha256);
            let first_revision = self.revision(origin) + record.bump;
            // A snapshot has the old revisions, too.
            let is_full = self.clusters[origin.cluster].filled_at.is_some_and(|entry| entry <= origin.log);
            let filled_at = is_full.then_some(0);
            self.clusters.push(Cluster {
                origin: Some(origin),
                filled_at,
                first_revision,
                ..Cluster::new(id, members)
            });
        }
        Data::empty(member, id)
    }
}
