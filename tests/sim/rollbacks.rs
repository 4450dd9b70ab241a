//! Histories in which other changes come before and after the deploy that is rolled back.

use crate::command::Command;
use crate::copies::SETTING;
use crate::fault::{Fault, Trigger};
use crate::host_files::{address, name};
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use crate::sequence::Sequence;
use model::cluster::last_deploy::unix_millis;
use operations::CertificateAction;

const HOSTS: usize = 4;

pub fn run_failed_deploy(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    runner
        .on_cluster(3, random.next(), with_trace, async |sequence| sequence.roll_back_failed_deploy(&mut random).await)
}

pub fn run_rollback(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    runner.on_cluster(HOSTS, random.next(), with_trace, async |sequence| sequence.roll_back(&mut random).await)
}

/// Each is a part of the inventory, and what takes its place.
fn edits() -> Vec<(String, String)> {
    let new_host = format!("hosts:\n  - {{ name: {}, address: {} }}\n", name(HOSTS), address(HOSTS));
    vec![
        ("3.5.30".to_owned(), "3.5.37".to_owned()),
        ("etcd:\n".to_owned(), format!("etcd:\n{}", SETTING.0)),
        (address(0), address(0) + ", etcd: { settings: { snapshot-count: 5000 } }"),
        ("hosts:\n".to_owned(), new_host),
    ]
}

/// Commands whose changes a rollback has to keep.
fn later_commands(random: &mut Random) -> Vec<Command> {
    let host = 1 + random.below(HOSTS - 1);
    match random.below(6) {
        0 | 1 => vec![Command::Certificates(CertificateAction::Revoke("app".parse().expect("a name")))],
        2 => [CertificateAction::Rotate, CertificateAction::Finish].map(Command::Certificates).into(),
        3 => vec![Command::Remove { host, forget: false }],
        4 => vec![Command::Replace { host, with: Some(HOSTS + 1) }],
        _ => Vec::new(),
    }
}

impl Sequence<'_> {
    fn edit_inventory(&self, (old, new): &(String, String)) {
        let text = self.site.borrow().inventory.replace(old, new);
        self.site.borrow_mut().inventory = text;
    }

    /// A good deploy, and then `deploy || rollback` with a kill at one of the first steps.
    async fn roll_back_failed_deploy(&self, random: &mut Random) {
        self.edit_inventory(&edits()[1]);
        self.succeed(&Command::Deploy { prune: false }).await;
        self.pause(1000).await;
        self.edit_inventory(&edits()[0]);
        {
            let mut site = self.site.borrow_mut();
            site.failed_deploy = Some(unix_millis(self.shared.clock.date()));
            site.ledger.failed_early = true;
            site.faults = vec![(Trigger::Step(1 + random.below(16)), Fault::Killed)];
        }
        self.run(&Command::Deploy { prune: false }, true).await;
        self.pause(120_000).await;
        for _ in 0..2 {
            self.succeed(&Command::Rollback).await;
        }
        if self.site.borrow().ledger.failed_early {
            self.succeed(&Command::RollbackLastApplied).await;
        }
    }

    async fn roll_back(&self, random: &mut Random) {
        let (mut edits, mut has_changed_members) = (edits(), false);
        for _ in 0..2 {
            let (old, new) = edits.swap_remove(random.below(edits.len()));
            let (text, hosts) = (self.site.borrow().inventory.replace(&old, &new), self.hosts());
            self.site.borrow_mut().inventory = text;
            has_changed_members = self.hosts() != hosts;
            self.succeed(&Command::Deploy { prune: false }).await;
        }
        for command in later_commands(random) {
            self.succeed(&command).await;
        }
        self.pause(5000).await;
        // A deploy that has only added a member leaves nothing to undo, so a refusal is right, too.
        if has_changed_members || random.percent(50) {
            self.command(&Command::Rollback, &self.hosts(), random).await;
        } else {
            self.succeed(&Command::Rollback).await;
        }
        self.site.borrow_mut().end_all_faults();
        self.pause(120_000).await;
        self.run(&Command::Rollback, true).await;
    }
}
