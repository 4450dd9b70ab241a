//! A user who knows nothing about the fault, and does only what the program prints.

use super::advice::{Advice, ManualAdvice, parse_choices, parse_host_number};
use super::cluster::Cluster;
use super::manual_steps::perform_manual_step;
use crate::fixture::logs_folder;
use crate::members::node;
use crate::site::Ran;
use crate::states::Data;
use std::fs::{self, File};
use std::io::Write as _;

/// The exit codes of a command that was neither refused nor has failed.
const DONE: i32 = 0;
const STILL_UNHEALTHY: i32 = 3;

/// Stands for a new host in a printed command.
const PLACEHOLDER: &str = "NAME=ADDRESS";

/// A command that has run, and the faults that it was advised for.
#[derive(PartialEq)]
struct Attempt {
    command: String,
    faults: Vec<String>,
}

pub struct Operator<'a> {
    cluster: &'a mut Cluster,
    transcript: File,
    attempts: Vec<Attempt>,
    performed_steps: Vec<ManualAdvice>,
    /// The choices that the last command has printed, unless a manual step has followed it.
    choices: Vec<String>,
}

impl<'a> Operator<'a> {
    /// Begins a transcript that is named after the state.
    pub fn new(cluster: &'a mut Cluster, state_text: &str) -> Self {
        let folder = logs_folder().join("states");
        fs::create_dir_all(&folder).unwrap();
        let transcript = File::create(folder.join(format!("{}.txt", state_text.replace('/', "_")))).unwrap();
        Self { cluster, transcript, attempts: Vec::new(), performed_steps: Vec::new(), choices: Vec::new() }
    }

    /// The number of commands that have run, except for `explain`, `status` and `backup`, which change nothing.
    pub fn count_commands(&self) -> usize {
        self.attempts.len()
    }

    /// Whether the user has chosen to give up the writes of an outvoted member.
    pub fn has_discarded_writes(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.command.contains("--discard-writes"))
    }

    /// Asks `explain` and takes one of its steps, until it finds no fault. Manual steps come first, since they lose
    /// nothing. Panics if the advice ends, fails, goes in a circle, or takes too many commands.
    pub fn follow_advice_until_healthy(&mut self) {
        let mut backup_run = None;
        loop {
            let advice = Advice::parse(&self.run_and_record("explain -i lab.yaml --output json"));
            if backup_run.is_none()
                && let Some(backup) = &advice.backup
            {
                backup_run = Some(self.run_and_record(backup));
            }
            if self.perform_manual_steps(&advice.manual_steps) {
                continue;
            }
            if advice.is_healthy {
                break;
            }
            let Some(command) = self.choose_command(&advice) else {
                assert!(self.perform_manual_steps(&advice.last_resorts), "no way out of {:?}", advice.faults);
                continue;
            };
            let attempt = Attempt { command, faults: advice.faults };
            if self.attempts.contains(&attempt) {
                let has_acted = self.perform_manual_steps(&advice.last_resorts);
                assert!(has_acted, "`{}` is advised again for the same faults", attempt.command);
                continue;
            }
            self.run_advised_command(&attempt.command);
            self.attempts.push(attempt);
            assert!(self.count_commands() <= self.cluster.state.max_commands(), "the way out takes too many commands");
        }
        let status = self.run_and_record("status -i lab.yaml");
        assert!(status.code == Some(DONE), "`explain` finds no fault, but `status` does");
        // This is judged last, so that the transcript has the rest of the way.
        assert!(backup_run.is_none_or(|ran| ran.code == Some(DONE)), "the advised backup has failed");
    }

    /// Performs those of the manual steps that are possible, and returns whether there were any. No step is taken twice.
    fn perform_manual_steps(&mut self, steps: &[ManualAdvice]) -> bool {
        let mut has_acted = false;
        for ManualAdvice { step, host } in steps {
            let hosts = match host {
                Some(host) => vec![*host],
                None => self.cluster.list_affected_hosts(),
            };
            for host in hosts {
                let on_host = ManualAdvice { step: step.clone(), host: Some(host) };
                if !self.performed_steps.contains(&on_host) && perform_manual_step(self.cluster, step, host) {
                    writeln!(self.transcript, "by hand: {step} on {}\n", node(host)).unwrap();
                    self.performed_steps.push(on_host);
                    self.choices.clear();
                    has_acted = true;
                }
            }
        }
        has_acted
    }

    /// Takes the first choice if `repair` has just ended with choices. Otherwise, a repair comes before the other commands
    /// of `explain`, since it loses nothing.
    fn choose_command(&self, advice: &Advice) -> Option<String> {
        let repair = advice.commands.iter().find(|command| command.starts_with("repair"));
        let mut candidates = self.choices.iter().chain(repair).chain(&advice.commands);
        candidates.find(|command| !self.keeps_foreign_data(command)).cloned()
    }

    /// Whether the command recovers from another cluster's data. Users know which cluster is theirs, and never choose that.
    fn keeps_foreign_data(&self, command: &str) -> bool {
        let source_name = command.split(' ').skip_while(|word| *word != "--from").nth(1);
        let Some(source) = source_name.and_then(parse_host_number) else { return false };
        self.cluster.state_of(source).data == Data::OtherCluster
    }

    /// Runs a printed command with the user's consent, and with a fresh host for its placeholder.
    fn run_advised_command(&mut self, command: &str) {
        let mut line = command.to_owned();
        if line.contains(PLACEHOLDER) {
            let host = self.cluster.add_fresh_host();
            line = line.replace(PLACEHOLDER, &format!("{}={}", node(host), self.cluster.addresses[&host]));
        }
        match command.split(' ').next() {
            Some("restore" | "recover") => line += " --yes-restore lab",
            Some("stop") => line += " --yes",
            _ => {}
        }
        let ran = self.run_and_record(&line);
        assert!(matches!(ran.code, Some(DONE | STILL_UNHEALTHY)), "the advised `{line}` exits with {:?}", ran.code);
        self.choices = parse_choices(&ran);
    }

    /// Runs `etcd-ha` with these arguments, and adds its output to the transcript.
    fn run_and_record(&mut self, arguments: &str) -> Ran {
        let ran = self.cluster.site.run_printed_line(arguments);
        writeln!(self.transcript, "{}\n", ran.report()).unwrap();
        ran
    }
}
