//! The state of a restore, put together from all hosts.

use crate::cluster::health::quorum;
use crate::cluster::transfer::SnapshotSources;
use crate::host::{HostFacts, Logins, OtherHost, RestoreRecord, Stage};
use crate::inventory::Host;
use etcd::identity::ClusterId;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// What the user wants to do with a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Restore,
    /// Swap the data from before back in, as it is.
    Undo,
    /// Delete what a restore has staged that stopped no member.
    Cancel,
}

/// The restore that a run works on.
#[derive(Debug, Clone, PartialEq)]
pub struct Restore {
    pub action: Action,
    pub record: RestoreRecord,
    /// The snapshot on the controller. Not needed once all hosts have it.
    pub file: Option<PathBuf>,
    pub sources: SnapshotSources,
    /// Whether it takes the place of an unfinished restore.
    pub supersedes: bool,
    /// The hosts that take no part, and may still have data.
    pub left_out: Vec<OtherHost>,
    /// Those of them that can be reached, and have a member of this cluster.
    pub to_disable: Vec<Host>,
    /// The hosts that an undo would readmit, but cannot reach.
    pub stay_retired: Vec<OtherHost>,
    /// The cluster that this run has found serving, and brings back if its restore fails. `None` if the run undoes nothing by itself.
    pub old_cluster: Option<OldCluster>,
    /// What the hosts add to their record of issued certificates, if the former hosts had that record.
    pub pki_record: pki::Record,
    /// Whether this run leaves the backup's users as they are, whatever the record says.
    pub keeps_backup_users: bool,
    /// For an undo that swaps the data back: the clients whose tokens are ahead of that data's raft index.
    pub hanging_logins: Option<Logins>,
}

/// A cluster that served clients when a restore began. Its members are given by the names of their hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldCluster {
    pub id: ClusterId,
    /// How many voters have to run.
    pub quorum: usize,
    pub running_voters: Vec<String>,
    pub serving_members: Vec<String>,
    /// The members that did not run, each with whether a boot would have started it.
    pub stopped_members: BTreeMap<String, bool>,
}

impl Restore {
    /// The request to work on a restore that the hosts know.
    #[must_use]
    pub fn of(action: Action, record: RestoreRecord) -> Self {
        Self {
            action,
            record,
            file: None,
            sources: SnapshotSources::default(),
            supersedes: false,
            left_out: Vec::new(),
            to_disable: Vec::new(),
            stay_retired: Vec::new(),
            old_cluster: None,
            pki_record: pki::Record::default(),
            keeps_backup_users: false,
            hanging_logins: None,
        }
    }

    /// Whether the run takes away the access that the inventory lacks.
    #[must_use]
    pub fn restricts_users(&self) -> bool {
        self.action == Action::Restore && self.record.users.follow_inventory && !self.keeps_backup_users
    }

    /// Whether clients may have written to the data that the run puts aside, up to the stop. A recovery keeps its cluster's data.
    #[must_use]
    pub fn may_drop_writes(&self) -> bool {
        match self.action {
            Action::Restore => self.record.serving > 0 && !self.keeps_newest_data(),
            Action::Undo => true,
            Action::Cancel => false,
        }
    }

    /// Whether the run puts a survivor's data in place.
    #[must_use]
    pub fn recovers(&self) -> bool {
        self.action == Action::Restore && self.record.recovers
    }

    /// Whether the run recovers from a survivor beside which no other members serve, so that the cluster keeps its newest data.
    #[must_use]
    pub fn keeps_newest_data(&self) -> bool {
        self.recovers() && !self.record.former.is_overruled
    }
}

/// The newest restore that a host knows of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastRestore<'a> {
    pub record: &'a RestoreRecord,
    /// The stages of the hosts that know of it.
    stages: Vec<Stage>,
    /// Whether it has failed, so that its own run began to undo it.
    pub has_failed: bool,
    /// Whether some host has staged it without its raft index. All hosts then have to.
    pub has_low_index: bool,
    /// Whether some member was told to open to clients, even if an undo has begun since.
    pub was_ever_opened: bool,
}

impl<'a> LastRestore<'a> {
    pub fn on(hosts: impl Iterator<Item = &'a HostFacts>) -> Option<Self> {
        let all: Vec<_> = hosts.filter_map(|facts| facts.restores.last.as_ref()).collect();
        let record = all.iter().map(|host| &host.record).max_by_key(|record| (record.number, record.begun))?;
        let on_hosts = || all.iter().filter(|host| host.record == *record);
        let stages = on_hosts().map(|host| host.stage).collect();
        // Until a host's stage shows the undo, the restore can still be continued, and succeed.
        let has_failed = on_hosts().any(|host| host.has_failed && host.stage >= Stage::Undoing);
        let has_low_index = on_hosts().any(|host| host.has_low_index);
        let was_ever_opened = on_hosts().any(|host| host.was_opened);
        Some(Self { record, stages, has_failed, has_low_index, was_ever_opened })
    }

    /// Whether some host has come this far.
    #[must_use]
    pub fn reached(&self, stage: Stage) -> bool {
        self.stages.iter().max() >= Some(&stage)
    }

    /// Whether it has not touched any member yet.
    #[must_use]
    pub fn is_only_staged(&self) -> bool {
        !self.reached(Stage::Stopped)
    }

    /// Whether all hosts are at this stage.
    #[must_use]
    pub fn is_at(&self, stage: Stage) -> bool {
        self.stages.iter().all(|other| *other == stage)
    }

    /// Whether clients may have had access to the restored data. An undo counts, since it follows a restore that was open.
    #[must_use]
    pub fn was_open_to_clients(&self) -> bool {
        self.record.undoes || (self.reached(Stage::Verified) && !self.reached(Stage::Undoing))
    }

    /// Whether another restore may begin. Once clients had access, an undo would lose their writes, so it must not be the only way on.
    #[must_use]
    pub fn allows_another(&self) -> bool {
        self.unfinished().is_none_or(|unfinished| !unfinished.undoing && self.reached(Stage::Verified))
    }

    /// Whether too few of its hosts are left for the restored cluster to get a quorum.
    #[must_use]
    pub fn is_stranded(&self) -> bool {
        self.stages.len() < quorum(self.record.members)
    }

    /// What has to be finished before anything else may change the cluster.
    #[must_use]
    pub fn unfinished(&self) -> Option<Unfinished> {
        let rests = self.is_only_staged() || self.is_at(Stage::Done) || self.is_at(Stage::Undone);
        let (record, swaps_back) = (self.record, self.reached(Stage::Undoing));
        let what = if swaps_back { format!("the undo of {record}") } else { record.to_string() };
        (!rests).then_some(Unfinished { what, undoing: swaps_back || record.undoes })
    }
}

/// A restore or its undo was interrupted, or is running.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} is not finished")]
pub struct Unfinished {
    pub what: String,
    pub undoing: bool,
}
