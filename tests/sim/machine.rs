//! A simulated host: its disk, systemd, and the process of its member.

use crate::addresses::Interface;
use crate::dependent::Dependent;
use crate::edits::Extras;
use crate::host_files::{HostFiles, Release, Text};
use crate::restoring::Restores;
use crate::trust::Cas;
use etcd::identity::{ClusterId, MemberId};
use model::host::{FOUND, HostFacts, OtherHost, SpecRecord, digest_of};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Milliseconds since the history began.
pub type Time = u64;

#[derive(Debug, Clone, Default)]
pub struct Machine {
    /// Whether it has power.
    pub up: bool,
    /// The number of boots.
    pub boot: u32,
    pub disk: Disk,
    pub unit: Unit,
    pub dependent: Dependent,
    /// The manifests, if the member is a static pod of kubeadm.
    pub pod: Option<crate::pods::Pod>,
    /// The etcd process, if it runs.
    pub process: Option<Process>,
    /// When a process last crashed, or 0.
    pub died: Time,
    /// When the host rolls its last change back.
    pub timer: Option<Time>,
    /// When that timer was started.
    pub timer_since: Option<Time>,
    /// Whether the member has raised an alarm.
    pub alarm: bool,
    /// Whether the member is too slow to follow.
    pub slow: bool,
    /// Whether etcd crashes at every start, regardless of its files.
    pub broken: bool,
    /// Whether the member has ever served. Before that, the others do not rely on its data, and a lost disk cannot be
    /// detected.
    pub served: bool,
    /// Whether etcd-ha made the last start, and not systemd by itself.
    pub started_by_us: bool,
    /// The facts about the host, until something changes.
    pub facts: Option<Arc<HostFacts>>,
    pub last_pid: u32,
    /// Whether only the ports on its disk are open.
    pub has_firewall: bool,
    /// Whether `ss -K` closes nothing there.
    pub cannot_close_connections: bool,
    /// Only in a state of the table, in which addresses can change.
    pub interface: Option<Interface>,
    /// Whether another program listens on etcd's peer port.
    pub has_port_taken: bool,
}

/// The state that survives a power failure.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    /// Whether the system user and the folders exist.
    pub prepared: bool,
    pub generations: BTreeMap<String, HostFiles>,
    /// Whether the old installation has not been kept as a generation yet.
    pub hides_found: bool,
    /// The links to generations.
    pub active: Option<String>,
    pub fallback: Option<String>,
    pub newer: Option<String>,
    pub previous: Option<String>,
    pub specs: Option<Arc<SpecRecord>>,
    /// Whether the rollback script exists.
    pub rollback: bool,
    /// The digest of the change that the host rolled back by itself.
    pub rolled_back: Option<String>,
    pub unit: Option<Arc<Text>>,
    /// The unpacked releases, by version.
    pub releases: BTreeMap<String, Arc<Release>>,
    /// The file that allows a first start.
    pub join: Option<String>,
    pub data: Option<Data>,
    /// Whether the data's files were deleted, and last only as long as the process that has them open.
    pub is_data_unlinked: bool,
    /// Whether the system was installed anew around the data.
    pub is_under_new_system: bool,
    /// The data that a user has moved to another folder of the host.
    pub moved_data: Option<Data>,
    /// Whether the data of a removed member lies beside it.
    pub retired: bool,
    /// The members that stayed when this one was removed.
    pub successors: Vec<OtherHost>,
    /// The hosts that restores have left out.
    pub left_out: Vec<OtherHost>,
    pub restores: Restores,
    pub open_ports: std::collections::BTreeSet<model::host::OpenPort>,
    pub pki_record: pki::Record,
    pub extras: Extras,
    pub connection_marks: model::host::ConnectionMarks,
}

#[derive(Debug, Clone)]
pub struct Data {
    pub member: MemberId,
    pub cluster: ClusterId,
    /// Whether its WAL has an entry of a leader.
    pub had_leader: bool,
    /// The end of the member's log.
    pub log: u64,
    /// The last entry in the member's newest raft snapshot.
    pub raft_snapshot: u64,
    /// Whether the data belongs to another program's cluster.
    pub foreign: bool,
    /// Whether etcd cannot open its database.
    pub damaged: bool,
    /// Whether it has writes from before the other members founded the cluster again, with the same IDs.
    pub has_own_writes: bool,
    /// Whether its database file has grown to the default quota.
    pub has_large_file: bool,
}

impl Data {
    /// The data of a member that has no entries yet.
    pub fn empty(member: MemberId, cluster: ClusterId) -> Self {
        Self {
            member,
            cluster,
            had_leader: false,
            log: 0,
            raft_snapshot: 0,
            foreign: false,
            damaged: false,
            has_own_writes: false,
            has_large_file: false,
        }
    }
}

/// etcd's unit.
#[derive(Debug, Clone, Default)]
pub struct Unit {
    pub enabled: bool,
    /// The unit file that systemd has read.
    pub loaded: Option<Arc<Text>>,
    pub phase: Phase,
    pub restarts: u32,
    /// The last exit status, if it failed.
    pub failed: Option<i32>,
    pub journal: &'static str,
    /// When a process was last started, and when one was last ready.
    pub started: Time,
    pub ready: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    #[default]
    Dead,
    Running,
    /// The process ended, and systemd starts it again soon.
    Waiting,
    /// The process ended, and systemd does not start it again.
    Failed,
}

#[derive(Debug, Clone)]
pub struct Process {
    pub pid: u32,
    pub environment: Arc<Text>,
    pub release: Arc<Release>,
    /// The CAs that it has read.
    pub cas: Cas,
    /// The file that allows a first start, if it existed.
    pub join: Option<String>,
    pub stage: Stage,
    /// Whether it listens for clients only on an address that they do not know.
    pub fenced: bool,
    /// Whether it neither answers nor makes progress.
    pub frozen: bool,
    /// Whether SIGSTOP is the reason for that.
    pub is_stopped_by_signal: bool,
    /// Whether the process stays at its stage forever.
    pub hangs: bool,
    /// Whether the process is about to serve.
    pub coming: bool,
    /// The time from ready to the crash, if it crashes.
    pub dies_after: Option<Time>,
    /// Whether a client has a watch there that began with rights which were taken away since.
    pub has_outdated_watch: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Born,
    /// It listens for peers.
    Peers,
    /// It serves clients.
    Serves,
    /// It has reported to systemd that it is ready.
    Ready,
}

/// The effect of a bad change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bad {
    /// etcd crashes at start.
    Crashes,
    /// etcd never becomes ready.
    Hangs,
    /// etcd rejects the setting.
    Refuses,
    /// etcd starts, and crashes after this number of milliseconds.
    Later(Time),
    /// etcd sometimes starts, and sometimes crashes.
    Flaps,
}

impl Machine {
    pub fn stage(&self) -> Option<Stage> {
        self.process.as_ref().filter(|_| self.up).map(|process| process.stage)
    }

    /// Ends the process. The kernel then frees the deleted files that it had open.
    pub fn end_process(&mut self) {
        self.process = None;
        if std::mem::take(&mut self.disk.is_data_unlinked) {
            self.disk.data = None;
        }
    }

    /// Continues the process if a signal has stopped it. One that hangs stays as it is.
    pub fn resume_process(&mut self) {
        if let Some(process) = &mut self.process
            && process.is_stopped_by_signal
        {
            process.is_stopped_by_signal = false;
            process.frozen = false;
            process.coming = false;
        }
    }

    pub fn is_frozen(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.frozen)
    }

    /// Whether the host may start a member, now or at its next boot.
    pub fn can_start(&self) -> bool {
        self.process.is_some() || self.unit.enabled || self.unit.phase != Phase::Dead || self.disk.data.is_some()
    }

    /// The digest of the files that the process was started with.
    pub fn runs(&self) -> Option<&str> {
        self.process.as_ref()?.environment.digest.as_deref()
    }

    pub fn needs_reload(&self) -> bool {
        match (&self.unit.loaded, &self.disk.unit) {
            (Some(loaded), Some(file)) => loaded.sha256 != file.sha256,
            _ => false,
        }
    }

    pub fn reload(&mut self) {
        self.unit.loaded.clone_from(&self.disk.unit);
    }

    /// Copies the active generation's unit, and reloads systemd.
    pub fn install_unit(&mut self) {
        let unit = self.disk.files().map(|files| files.unit.clone());
        if unit.as_ref().map(|unit| &unit.sha256) != self.disk.unit.as_ref().map(|unit| &unit.sha256) {
            self.disk.unit = unit;
            self.reload();
        }
    }
}

impl Disk {
    /// The data that a look at the data directory finds.
    pub fn visible_data(&self) -> Option<&Data> {
        if self.is_data_unlinked { None } else { self.data.as_ref() }
    }

    /// The active files.
    pub fn files(&self) -> Option<&HostFiles> {
        self.generations.get(self.active.as_ref()?)
    }

    /// The files from before the last change, whether that is confirmed or not.
    pub fn previous_files(&self) -> Option<&HostFiles> {
        self.generations.get(self.fallback.as_ref().or(self.previous.as_ref())?)
    }

    pub fn active_digest(&self) -> Option<String> {
        self.active.as_deref().map(|active| digest_of(active).to_owned())
    }

    /// Whether the last change is not confirmed yet.
    pub fn unconfirmed(&self) -> bool {
        let fallback = self.newer.as_ref().or(self.fallback.as_ref());
        fallback.is_some() && fallback != self.active.as_ref()
    }

    pub fn confirm(&mut self) {
        if self.newer.take().is_none()
            && let Some(fallback) = self.fallback.take().filter(|fallback| Some(fallback) != self.active.as_ref())
        {
            self.previous = Some(fallback);
        }
        (self.rollback, self.rolled_back) = (false, None);
        self.prune();
    }

    /// Whether the data folder has anything, in use or not.
    pub fn has_any_data(&self) -> bool {
        self.data.is_some() || self.retired || !self.restores.folders.is_empty()
    }

    /// Empties the data folder.
    pub fn lose_data(&mut self) {
        (self.data, self.retired, self.restores.folders) = Default::default();
    }

    /// Deletes all but the data, and the environment file that names its cluster.
    pub fn delete_files(&mut self) {
        let old = std::mem::take(self);
        if let Some((name, mut files)) = old.active.clone().zip(old.files().cloned()).filter(|_| old.has_any_data()) {
            files.generation.files.retain(|name, _| name == "etcd.conf");
            (self.active, self.generations) = (Some(name.clone()), [(name, files)].into());
        }
        (self.data, self.retired, self.restores.folders) = (old.data, old.retired, old.restores.folders);
        self.open_ports = old.open_ports;
    }

    pub fn prune(&mut self) {
        let links = [&self.active, &self.fallback, &self.newer, &self.previous].map(Clone::clone);
        self.generations.retain(|name, _| name == FOUND || links.iter().flatten().any(|link| link == name));
    }
}
