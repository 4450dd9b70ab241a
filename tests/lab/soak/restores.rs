//! The rounds that replace the data of the cluster: `restore`, `restore --undo` and `recover`.

use super::ledger::{Access, Jump, Ledger, Writers};
use super::runs::Output;
use super::schedule::{HOSTS, Operation};
use crate::members::node;
use crate::restore::{RECOVER, UNDO};
use crate::site::Site;
use crate::waiting::eventually;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

pub const MEMBERS: [usize; HOSTS] = [1, 2, 3];

/// The last play that takes time before the members stop. A killed run may not have printed later ones that it has begun.
const BEFORE_OUTAGE: &str = "Take a last snapshot";

/// The first task after all members have opened to clients.
const AFTER_OUTAGE: &str = "finish_restore";

/// The ways to say that the revision falls.
const WARNINGS: [&str; 3] =
    ["cannot bump the revision", "cannot raise the revision", "the revision may have gone back"];

/// A healthy cluster, and its clients.
pub struct Scene<'a> {
    pub site: &'a Site,
    pub access: Access,
    pub ledger: Arc<Mutex<Ledger>>,
    pub round: usize,
}

/// A command that replaces the data, and what it does to the keys.
pub struct Restore {
    pub words: String,
    /// The ID of the cluster that it replaces.
    replaced: u64,
    /// It keeps so many of the ledger's writes, and loses the later ones of that cluster.
    keeps: usize,
    /// The keys that an earlier restore has lost, and that come back.
    returning: Vec<String>,
    /// Whether the quorum is lost before it begins.
    pub recovers: bool,
}

impl Scene<'_> {
    /// Brings the cluster into the state for an operation. `host` is the survivor of a recovery. `gone` has the keys that
    /// the last round has lost, if that was a restore.
    pub fn prepare(&self, operation: Operation, host: usize, gone: Option<Vec<String>>) -> Restore {
        self.write_and_audit();
        match (operation, gone) {
            (Operation::Undo, Some(returning)) => Restore { keeps: 0, returning, ..self.restore(UNDO) },
            (Operation::Undo, None) => {
                let restore = self.back_up();
                self.write(&MEMBERS);
                self.site.run(&restore.words).exits(0);
                self.prepare(operation, host, Some(restore.apply_to(&self.ledger)))
            }
            (Operation::Recover, _) => self.lose_majority(host),
            _ => self.back_up(),
        }
    }

    /// A command that returns to the present data.
    fn restore(&self, words: &str) -> Restore {
        let ledger = self.ledger.lock().unwrap();
        let (replaced, keeps) = (ledger.cluster(), ledger.attempts());
        Restore { words: words.to_owned(), replaced, keeps, returning: Vec::new(), recovers: false }
    }

    fn back_up(&self) -> Restore {
        let ran = self.site.run(&format!("backup --to {}", self.site.path("backups").display())).exits(0);
        self.restore(&format!("restore {} --yes-restore lab", ran.stdout.split_once(": ").unwrap().0))
    }

    /// In odd rounds the survivor is stopped, and misses the last writes. In even rounds it runs, and has all.
    fn lose_majority(&self, survivor: usize) -> Restore {
        let restore = Restore { recovers: true, ..self.restore(RECOVER) };
        let lost: Vec<usize> = MEMBERS.into_iter().filter(|host| *host != survivor).collect();
        if self.round % 2 == 1 {
            self.site.lab.read(&node(survivor), "systemctl stop etcd");
            self.write(&lost);
        }
        for host in lost {
            let lose = "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member";
            self.site.lab.read(&node(host), lose);
        }
        let is_lost = || self.site.run("recover --dry-run").code == Some(0);
        eventually("the quorum is lost", Duration::from_secs(60), is_lost);
        restore
    }

    /// Writes at least one key through each of these members.
    fn write(&self, members: &[usize]) -> Writers {
        let mut writers = Writers::begin(self.access.clone(), self.ledger.clone(), self.round);
        writers.wait_for(members);
        writers.stop();
        writers
    }

    /// Afterwards every member has every acknowledged write, so it is known what a backup or a survivor has.
    pub fn write_and_audit(&self) {
        let (lost, wrong) = self.write(&MEMBERS).audit().unwrap();
        assert!(lost.is_empty() && wrong.is_empty(), "acknowledged, but missing: {lost:?}; wrong: {wrong:?}");
    }

    /// Deletes the old data and the backup. The hosts' disks are in memory.
    pub fn free_space(&self) {
        self.site.run("restore --discard-old --yes-restore lab").exits(0);
        let _ = std::fs::remove_dir_all(self.site.path("backups"));
    }
}

impl Restore {
    /// Notes in the ledger that the command has run. Returns the keys that must be gone.
    pub fn apply_to(&self, ledger: &Mutex<Ledger>) -> Vec<String> {
        let mut ledger = ledger.lock().unwrap();
        ledger.bring_back(&self.returning);
        ledger.discard(self.replaced, self.keeps)
    }

    /// The outage that the user has confirmed: from the run that may have stopped a member to the end of the run that opened
    /// all to clients. `finished` is the end of the last run.
    pub fn outage(&self, outputs: &[Output], finished: Instant) -> Range<Instant> {
        let first = outputs.iter().find(|output| self.recovers || output.text.contains(BEFORE_OUTAGE));
        let after = outputs.iter().skip_while(|output| !output.text.contains(AFTER_OUTAGE)).nth(1);
        first.map_or(finished, |output| output.begun)..after.map_or(finished, |output| output.begun)
    }

    /// Checks that all clients have moved once, to the same cluster, and that no revision fell without a warning.
    pub fn assert_jumps(&self, jumps: &[Jump], outputs: &[Output]) {
        let mut clients: Vec<usize> = jumps.iter().map(|jump| jump.client).collect();
        clients.sort_unstable();
        let is_move = |jump: &Jump| jump.to.cluster != self.replaced && jump.to.cluster == jumps[0].to.cluster;
        assert!(clients == MEMBERS && jumps.iter().all(is_move), "not one move to one new cluster: {jumps:?}");
        let warned = outputs.iter().any(|output| WARNINGS.iter().any(|warning| output.text.contains(warning)));
        let rose = jumps.iter().all(|jump| jump.to.revision > jump.from.revision);
        assert!(rose || warned, "the revision fell without a warning: {jumps:?}");
    }
}

pub fn the_outage_covers_only_the_runs_between_the_stop_and_the_opening() {
    let start = Instant::now();
    let at = |second: usize| start + Duration::from_secs(second as u64);
    let whole = format!("{BEFORE_OUTAGE} {AFTER_OUTAGE}");
    // Each run takes a second.
    for (recovers, texts, outage) in [
        (false, vec!["stage_data", &whole], 1..2),
        (false, vec![BEFORE_OUTAGE, "locked", &whole], 0..3),
        (false, vec![&whole, "is complete"], 0..1),
        (false, vec!["stage_data", "is complete"], 2..2),
        (true, vec!["stage_data", &whole], 0..2),
    ] {
        let restore = Restore { words: String::new(), replaced: 1, keeps: 0, returning: Vec::new(), recovers };
        let output = |(run, text): (usize, &&str)| Output { begun: at(run), text: (*text).to_owned() };
        let outputs: Vec<_> = texts.iter().enumerate().map(output).collect();
        assert_eq!(restore.outage(&outputs, at(texts.len())), at(outage.start)..at(outage.end), "{texts:?}");
    }
}
