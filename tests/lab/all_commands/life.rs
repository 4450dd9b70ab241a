//! A cluster's life on each profile of the lab, with every subcommand that reaches a host.

mod certificates;
mod data;
mod members;
mod queries;

use crate::fixture::Lab;
use crate::members::{Members, node};
use crate::program::program;
use crate::site::{Ran, Site};
use crate::versions::{default_version, late_3_5, newest_of, version_of};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::time::Instant;

/// The subcommands that a step has to run, and the step.
type Step = (&'static str, fn(&Life));

const STEPS: &[Step] = &[
    ("ssh trust", members::trust),
    ("check", members::check),
    ("deploy", members::deploy),
    ("upgrade", members::upgrade),
    ("status, health, explain", queries::diagnose),
    ("etcdctl, exec, logs", queries::tools),
    ("connect tunnel", queries::tunnel),
    ("playbook run, lock status, lock release", queries::long_runs),
    ("plan, rollback, history", members::change),
    ("backup, backup list, backup verify, backup get, backup diff, usage", data::back_up),
    ("backup timeline, backup rewind, backup put-back", data::rewind),
    ("undelete", data::undelete),
    ("backup prune, backup delete", data::schedule),
    ("maintain", data::maintain),
    ("restore", data::restore),
    ("restart, stop, start, drill", members::restart),
    ("reboot", members::reboot),
    ("connect kubeadm, connect patroni, connect prometheus, connect client", certificates::connect),
    ("certs issue, certs revoke, certs renew, certs verify, certs show", certificates::renew_and_revoke),
    ("certs rotate-ca", certificates::rotate),
    ("repair, remove, replace", members::replace),
    ("recover", data::recover),
    ("adopt", members::adopt),
    ("destroy", members::destroy),
];

/// The beginnings of the steps of the short form.
const SHORT: [&str; 4] = ["deploy", "status", "etcdctl", "backup timeline"];

struct Life {
    site: Site,
    has_run: RefCell<Vec<String>>,
}

impl Life {
    fn on(profile: &str, version: &str) -> Self {
        let lab = Lab::empty();
        lab.start(3, "bookworm", &[("LAB_PROFILE", profile)]);
        Self { site: Site::on(lab, 3).with_version(3, version), has_run: RefCell::default() }
    }

    fn is_hardened(&self) -> bool {
        self.site.lab.profile() == "hardened"
    }

    /// Runs a command line with the folder's only inventory.
    fn attempt(&self, line: &str) -> Ran {
        self.note(line);
        self.site.run_printed_line(line)
    }

    fn note(&self, line: &str) {
        self.has_run.borrow_mut().push(format!("{line} "));
    }

    #[track_caller]
    fn run(&self, line: &str) -> Ran {
        self.attempt(line).exits(0)
    }

    #[track_caller]
    fn host(&self, host: usize, script: &str) -> String {
        self.site.lab.read(&node(host), script)
    }

    fn members(&self) -> Members<'_> {
        Members::of(&self.site, 3)
    }

    #[track_caller]
    fn etcdctl(&self, words: &str) -> String {
        self.members().etcdctl(1, words)
    }

    #[track_caller]
    fn value(&self, key: &str) -> String {
        self.etcdctl(&format!("get {key} --print-value-only"))
    }

    /// Goes on after a failure, so that one run shows all commands that a profile breaks.
    fn live<'a>(&self, steps: impl Iterator<Item = &'a Step>) {
        let mut failed = Vec::new();
        for (commands, step) in steps {
            let begun = Instant::now();
            self.has_run.take();
            let checked = || {
                step(self);
                for command in commands.split(", ") {
                    assert!(
                        self.has_run.borrow().iter().any(|line| line.starts_with(&format!("{command} "))),
                        "no `{command}`"
                    );
                }
            };
            if catch_unwind(AssertUnwindSafe(checked)).is_err() {
                assert_ne!(*commands, "deploy", "there is no cluster");
                failed.push(commands);
            }
            eprintln!("step {commands}: {:.0?}", begun.elapsed());
        }
        assert!(failed.is_empty(), "{failed:#?}");
    }
}

/// `ETCD_HA_STEPS=deploy,reboot` selects steps by their beginnings.
fn whole_life(profile: &str) {
    let only = std::env::var("ETCD_HA_STEPS").unwrap_or_default();
    let is_chosen = |commands: &str| only.split(',').any(|start| commands.starts_with(start));
    let first = match default_version().parse::<semver::Version>().unwrap().minor {
        _ if !is_chosen("upgrade") => default_version(),
        ..=5 => version_of("trixie"),
        6 => late_3_5(),
        minor => newest_of(minor - 1),
    };
    Life::on(profile, &first).live(STEPS.iter().filter(|(commands, _)| is_chosen(commands)));
}

pub fn every_command_works_on_hardened_hosts() {
    whole_life("hardened");
}

pub fn every_command_works_with_uutils() {
    whole_life("uutils");
}

pub fn every_command_works_on_the_newest_hosts() {
    whole_life("newest");
}

pub fn the_main_commands_work_on_hardened_hosts() {
    Life::on("hardened", &default_version())
        .live(STEPS.iter().filter(|(commands, _)| SHORT.iter().any(|start| commands.starts_with(start))));
}

/// clap writes a manual page for each subcommand. Those that log in to a host have `--ask-pass`.
pub fn every_subcommand_that_reaches_a_host_has_a_step() {
    let folder = tempfile::tempdir().unwrap();
    let pages = Command::new(program()).args(["man", "--dir"]).arg(folder.path()).output().unwrap();
    let mut commands = BTreeSet::new();
    for page in String::from_utf8(pages.stdout).unwrap().lines() {
        let text = std::fs::read_to_string(page).unwrap().replace("\\-", "-");
        if text.contains("\\fB--ask-pass") {
            commands.insert(
                text.split(".SH SYNOPSIS\n\\fBetcd-ha ").nth(1).unwrap().split("\\fR").next().unwrap().to_owned(),
            );
        }
    }
    assert!(commands.contains("deploy") && commands.contains("lock release"), "{commands:?}");
    commands.retain(|command| STEPS.iter().all(|(own, _)| !own.split(", ").any(|own| own == command)));
    assert!(commands.is_empty(), "without a step: {commands:?}");
}
