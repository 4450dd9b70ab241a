//! One round of a soak test. It continues with the cluster of the last round.

use super::ledger::{Access, Ledger, Writers};
use super::quorum::{Watch, losses, too_long};
use super::report::Outcome;
use super::restores::{MEMBERS, Restore, Scene};
use super::runs::{SharedStage, Stage, finish, inject_fault, kill_at};
use super::schedule::{Fault, HOSTS, HostFault, Operation, Profile, Round, SPARE};
use super::watched::{Progress, WatchedRun};
use crate::broken::{assert_no_leftovers, reset_hosts};
use crate::members::{Members, node};
use crate::membership::lose_disk;
use crate::site::Site;
use crate::versions::upgrade_path;
use crate::waiting::eventually;
use common::testing::is_timed;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// A lab's cluster over several rounds.
pub struct Cluster<'a> {
    members: Members<'a>,
    /// From the oldest to the newest.
    versions: Vec<String>,
    /// The index of the current version.
    version: usize,
    setting_changes: usize,
    /// Whether there is a healthy cluster.
    exists: bool,
    /// The number of members.
    hosts: usize,
    ledger: Arc<Mutex<Ledger>>,
    /// The prepared operation, if it replaces the data.
    restore: Option<Restore>,
    /// The last operation and the keys that it has lost, if it has replaced the data.
    restored: Option<(Operation, Vec<String>)>,
    profiles: [Profile; Operation::ALL.len()],
}

impl<'a> Cluster<'a> {
    /// Runs each operation once without a kill, to record how long it takes and what it prints.
    pub fn begin(site: &'a Site, operations: &[Operation]) -> Self {
        let mut cluster = Self {
            members: Members::of(site, HOSTS),
            versions: upgrade_path(),
            version: 0,
            setting_changes: 0,
            exists: false,
            hosts: HOSTS,
            ledger: Arc::default(),
            restore: None,
            restored: None,
            profiles: Default::default(),
        };
        for &operation in operations {
            let words = cluster.prepare(operation, 2, 0);
            let (code, profile, said) = WatchedRun::start(site, &words).wait();
            assert_eq!(code, Some(0), "{operation} failed without a kill:\n{}", said.join("\n"));
            cluster.exists = true;
            eprintln!("{operation} without a kill: {} lines in {:.1?}", profile.lines.len(), profile.took);
            cluster.profiles[operation as usize] = profile;
            if let Some(restore) = cluster.restore.take() {
                cluster.restored = Some((operation, restore.apply_to(&cluster.ledger)));
                cluster.scene(0).write_and_audit();
            }
        }
        cluster
    }

    fn access(&self) -> Access {
        Access { addresses: MEMBERS.map(|host| self.members.site.lab.address(host)), pki: self.members.pki.clone() }
    }

    fn scene(&self, round: usize) -> Scene<'a> {
        Scene { site: self.members.site, access: self.access(), ledger: self.ledger.clone(), round }
    }

    fn write_inventory(&self) {
        let site = self.members.site;
        let mut inventory = site.inventory(1..=self.hosts);
        inventory.version.clone_from(&self.versions[self.version]);
        inventory.settings = format!("snapshot-count: {}", self.snapshot_count());
        site.write(&inventory);
    }

    /// A setting that can be changed without side effects.
    fn snapshot_count(&self) -> usize {
        1000 + self.setting_changes
    }

    /// Prepares the hosts and the inventory for an operation, and returns its command. `host` is as in a [`Round`].
    fn prepare(&mut self, operation: Operation, host: usize, round: usize) -> String {
        let removal = format!("remove {}={}", node(SPARE), self.members.site.lab.address(SPARE));
        let gone = match self.restored.take() {
            Some((Operation::Restore, gone)) if operation == Operation::Undo => Some(gone),
            Some(_) => {
                self.scene(round).free_space();
                None
            }
            None => None,
        };
        let newest = self.version + 1 == self.versions.len();
        if !self.exists || operation == Operation::FirstDeploy || (operation == Operation::Upgrade && newest) {
            reset_hosts(self.members.site);
            let choices = self.versions.len() - usize::from(operation == Operation::Upgrade);
            (self.version, self.hosts) = (round % choices, HOSTS);
            self.ledger = Arc::default();
            self.write_inventory();
            if operation != Operation::FirstDeploy {
                self.members.site.run("deploy").exits(0);
            }
        }
        let joined = self.hosts == SPARE;
        if joined && operation != Operation::Leave {
            self.members.site.run(&removal).exits(0);
            self.hosts = HOSTS;
        } else if !joined && operation == Operation::Leave {
            self.hosts = SPARE;
            self.write_inventory();
            self.members.site.run("deploy").exits(0);
        }
        match operation {
            Operation::Replace => {
                lose_disk(self.members.site, host);
                format!("replace {}", node(host))
            }
            Operation::Join => {
                self.hosts = SPARE;
                self.write_inventory();
                "deploy".to_owned()
            }
            Operation::Leave => {
                self.hosts = HOSTS;
                removal
            }
            Operation::FirstDeploy => "deploy".to_owned(),
            Operation::Change => {
                self.setting_changes += 1;
                self.write_inventory();
                "deploy".to_owned()
            }
            Operation::Upgrade => {
                self.write_inventory();
                self.version += 1;
                let (from, to) = (&self.versions[self.version - 1], &self.versions[self.version]);
                // The usual stopover before 3.6 may not be at hand.
                let via = if to.starts_with("3.6.") { format!(" --via {from}") } else { String::new() };
                format!("upgrade {to}{via}")
            }
            Operation::Restore | Operation::Undo | Operation::Recover => {
                self.restore.insert(self.scene(round).prepare(operation, host, gone)).words.clone()
            }
        }
    }

    /// After a failed round, the next one starts with new hosts.
    pub fn discard(&mut self) {
        (self.exists, self.restored) = (false, None);
    }

    /// The last log lines of the members, for the error message.
    pub fn journals(&self) -> String {
        let last = "systemctl show etcd -p ActiveState,SubState,Result,NRestarts | tr '\\n' ' '; echo; \
                    journalctl -u etcd -o cat -n 15 | cut -c1-400";
        let said = |host| self.members.site.lab.exec(&node(host), last).stdout;
        (1..=HOSTS).map(|host| format!("--- {}\n{}", node(host), String::from_utf8_lossy(&said(host)))).collect()
    }

    /// Runs a round. `outcome` is also valid if this panics.
    pub fn play(&mut self, round: &Round, outcome: &mut Outcome) {
        let words = self.prepare(round.operation, round.host, round.number);
        let restore = self.restore.take();
        self.exists = false;
        let site = self.members.site;
        let watch = Watch::begin(site.lab.id());
        let mut writers = Writers::begin(self.access(), self.ledger.clone(), round.number);
        if !matches!(round.operation, Operation::FirstDeploy | Operation::Recover) {
            eventually("a first write", Duration::from_secs(20), || self.ledger.lock().unwrap().acknowledged() > 0);
        }
        let profile = &self.profiles[round.operation as usize];
        let progress = Progress::begin(profile);
        let stage = SharedStage::default();
        let mut outputs = Vec::new();
        let outage = thread::scope(|scope| {
            let (progress, stage) = (&progress, &stage);
            let inject_fault = |host_fault| scope.spawn(move || inject_fault(site, host_fault, progress, stage));
            let injection = round.host_fault.as_ref().map(inject_fault);
            if injection.is_none() {
                stage.set(Stage::After);
            }
            outcome.killed = kill_at(site, &words, round, profile, progress, stage, &mut outputs);
            finish(site, &words, self.hosts, round.host_fault.as_ref(), stage, outcome, &mut outputs);
            injection.map(|injection| injection.join().unwrap())
        });
        let confirmed = restore.as_ref().map(|restore| restore.outage(&outputs, Instant::now()));
        if restore.is_some() {
            writers.wait_for(&MEMBERS);
        }
        // Wait for further writes through every member.
        let before = self.ledger.lock().unwrap().acknowledged();
        let more = || self.ledger.lock().unwrap().acknowledged() > before + 2 * HOSTS;
        eventually("further writes", Duration::from_secs(20), more);
        let end = writers.stop();
        let changes = watch.end();
        let (first, mut gaps, jumps) = {
            let ledger = self.ledger.lock().unwrap();
            outcome.acknowledged = ledger.acknowledged();
            (ledger.first().unwrap(), ledger.gaps(end), ledger.jumps().to_vec())
        };
        let mut losses = losses(&changes, outage, first, end);
        if let Some(confirmed) = &confirmed {
            losses.retain(|loss| !confirmed.contains(&loss.from));
            gaps.retain(|(from, gap)| *from + *gap < confirmed.start || *from > confirmed.end);
        }
        outcome.gap = gaps.iter().map(|(_, gap)| *gap).max().unwrap();
        for host in 1..=HOSTS {
            let last = changes.iter().rev().find(|change| change.host == host);
            assert!(last.is_some_and(|last| last.runs), "{} does not run at the end", node(host));
        }
        let long = if is_timed() { too_long(&gaps, &changes, outage, &losses) } else { Vec::new() };
        outcome.coincidences = losses.iter().filter(|loss| !loss.avoidable).count();
        outcome.quorum_lost = losses.len() - outcome.coincidences + long.len();
        if let Some(restore) = &restore {
            let gone = restore.apply_to(&self.ledger);
            eprintln!("round {}: {} keys must be gone", round.number, gone.len());
            self.restored = Some((round.operation, gone));
        }
        let (lost, wrong) = writers.audit().unwrap();
        outcome.lost = lost.len();

        let since = |at: Instant| at.saturating_duration_since(first);
        assert!(lost.is_empty() && wrong.is_empty(), "acknowledged, but missing: {lost:?}; wrong: {wrong:?}");
        assert!(
            outcome.quorum_lost == 0,
            "quorum lost: {losses:?}; gaps {:?} after the first write; host fault from {:?} to {:?}",
            long.iter().map(|(from, gap)| (since(*from), *gap)).collect::<Vec<_>>(),
            outage.map(|outage| since(outage.from)),
            outage.map(|outage| since(outage.to)),
        );
        self.assert_finished(round.host_fault.as_ref());
        if let Some(restore) = &restore {
            restore.assert_jumps(&jumps, &outputs);
        }
        self.exists = true;
    }

    /// Checks that the members run the current version with the current setting, that the cluster is healthy, and that
    /// a deploy has nothing left to do.
    #[track_caller]
    fn assert_finished(&self, host_fault: Option<&HostFault>) {
        let site = self.members.site;
        for host in 1..=self.hosts {
            let exe = self.members.binary(host);
            assert_eq!(exe, format!("/opt/etcd/releases/{}/etcd", self.versions[self.version]), "{}", node(host));
            let count = self.members.variable(host, "ETCD_SNAPSHOT_COUNT");
            assert_eq!(count, Some(self.snapshot_count().to_string()), "{}", node(host));
        }
        Members::of(site, self.hosts).assert_healthy();
        if let Some(HostFault { fault: Fault::Power, host, .. }) = host_fault {
            // After a power loss, an incomplete upload stays on the host until it is old enough to delete. Another test
            // checks that.
            site.lab.read(&node(*host), "rm -rf /opt/etcd/releases/.incoming.*");
        }
        site.run("deploy").exits(0).is_unchanged(self.hosts);
        assert_no_leftovers(site);
    }
}
