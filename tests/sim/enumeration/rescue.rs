//! A user who follows the advice until the cluster is healthy, and the invariant about that way.

use super::advice::{Advice, AdvisedCommand, AdvisedStep, Cost, read_findings, read_repair_text};
use super::by_hand::{enter_fresh_host, raise_quota, take_manual_step};
use super::set_up::{SETTLING_TIME, set_up_state};
use super::truth::{has_copy_of_all_writes, summarize_site, why_not_healthy};
use crate::command::Command;
use crate::host_files::{MAX_HOSTS, address, digest, name};
use crate::invariants::Violation;
use crate::outvoted::has_unrelated_data;
use crate::runner::Runner;
use crate::sequence::Sequence;
use crate::states::State;
use common::error::ExitStatus;
use diagnosis::finding::Finding;
use diagnosis::manual_step::ManualStep;
use std::collections::BTreeSet;

/// The number of the invariant that every state has a short way out.
const WAY_OUT: u8 = 28;

/// The error says how the way out breaks the invariant.
type Checked<T> = Result<T, String>;

/// Sets a state up, and follows the advice. Returns the first violation, and the trace. The state's text decides all
/// that is random: who leads, how the user answers, and whether the user begins with `explain` or with `repair`.
pub fn play_state(runner: &Runner, state: &State) -> (Option<Violation>, String) {
    let seed = u64::from_str_radix(&digest(&state.to_string())[..16], 16).expect("a digest is hexadecimal");
    let begins_with_repair = seed.is_multiple_of(2);
    runner.on_cluster(state.members, seed, true, async |sequence| {
        set_up_state(sequence, state).await;
        let mut rescue =
            Rescue { sequence, state, commands: Vec::new(), seen: BTreeSet::new(), repair_text: String::new() };
        if let Err(what) = rescue.follow_advice(begins_with_repair).await {
            sequence.site.borrow_mut().invariants.report(WAY_OUT, what);
        }
    })
}

/// The way out of one state.
struct Rescue<'a> {
    sequence: &'a Sequence<'a>,
    state: &'a State,
    /// The commands that count towards the limit.
    commands: Vec<String>,
    /// The summaries of the site before each step.
    seen: BTreeSet<String>,
    /// The text with which `repair` has ended, if that was the last step.
    repair_text: String,
}

impl Rescue<'_> {
    /// Takes one advised step after the other, until the cluster is healthy and `explain` finds no fault.
    async fn follow_advice(&mut self, begins_with_repair: bool) -> Checked<()> {
        if begins_with_repair {
            self.try_repair().await?;
        }
        loop {
            if self.sequence.site.borrow().invariants.violation.is_some() {
                return Ok(());
            }
            let findings = self.sequence.explain().await;
            let problem = why_not_healthy(&self.sequence.site.borrow(), &self.sequence.hosts());
            if problem.is_none() && !findings.iter().any(Finding::is_fault) {
                return Ok(());
            }
            let faults = list_faults(&findings);
            if !self.seen.insert(summarize_site(&self.sequence.site.borrow())) {
                return Err(format!("a state repeats after {:?}: {faults}", self.commands.last()));
            }
            let of_repair = read_repair_text(&std::mem::take(&mut self.repair_text), &findings);
            if !self.take_step(&of_repair).await? && !self.take_step(&read_findings(&findings)).await? {
                return Err(format!("no step is left for {faults}; {}", problem.unwrap_or_default()));
            }
            self.sequence.pause(SETTLING_TIME).await;
        }
    }

    /// Runs `repair` without advice. If it changes nothing, it was only a look, like `explain`, and does not count.
    async fn try_repair(&mut self) -> Checked<()> {
        let before = summarize_site(&self.sequence.site.borrow());
        self.run_command(&Command::Repair, Cost::Automatic).await?;
        self.sequence.pause(SETTLING_TIME).await;
        if summarize_site(&self.sequence.site.borrow()) != before {
            self.commands.push("repair".to_owned());
        }
        Ok(())
    }

    /// Takes the manual steps that come first, or else the cheapest command, or else any other manual step. Returns false
    /// if the advice has nothing that the user can do.
    async fn take_step(&mut self, advice: &Advice) -> Checked<bool> {
        // Making room is advised for the case that live keys fill the database, which they never do here.
        let comes_first = |advised: &&AdvisedStep| !advised.is_fallback && advised.step != ManualStep::MakeRoom;
        if self.work_by_hand(advice.manual_steps.iter().filter(comes_first))? {
            return Ok(true);
        }
        let acceptable = advice.commands.iter().filter(|command| !self.keeps_unrelated_data(command));
        if let Some(command) = acceptable.min_by_key(|command| command.cost) {
            self.run_advised_command(command).await?;
            return Ok(true);
        }
        Ok(self.work_by_hand(advice.manual_steps.iter())? || self.enter_host_in_place_of_dead_one(advice))
    }

    /// Takes all of these steps that apply. Returns whether any did.
    fn work_by_hand<'s>(&self, steps: impl Iterator<Item = &'s AdvisedStep>) -> Checked<bool> {
        let all_hosts = self.sequence.hosts();
        let mut site = self.sequence.site.borrow_mut();
        let had_all_writes = has_copy_of_all_writes(&site);
        let mut has_acted = false;
        for advised in steps {
            for &place in all_hosts.iter().filter(|place| advised.place.is_none_or(|named| named == **place)) {
                has_acted |= take_manual_step(&mut site, advised.step, place);
            }
        }
        if had_all_writes && !has_copy_of_all_writes(&site) {
            return Err("a manual step has removed the last copy of acknowledged writes".to_owned());
        }
        Ok(has_acted)
    }

    /// Gives a dead host's name to a fresh host, if the advice asks for another address for it. Returns whether it did.
    fn enter_host_in_place_of_dead_one(&self, advice: &Advice) -> bool {
        let mut site = self.sequence.site.borrow_mut();
        let steps = advice.manual_steps.iter().filter(|advised| advised.step == ManualStep::EnterAddress);
        let Some(place) = steps.filter_map(|advised| advised.place).find(|place| !site.machines[*place].up) else {
            return false;
        };
        enter_fresh_host(&mut site, place);
        true
    }

    /// Whether the command chooses another cluster's data. The user knows which cluster is theirs, and never does that.
    fn keeps_unrelated_data(&self, command: &AdvisedCommand) -> bool {
        let site = self.sequence.site.borrow();
        let mut unrelated_hosts = (0..MAX_HOSTS).filter(|place| has_unrelated_data(&site, *place));
        unrelated_hosts.any(|place| command.arguments.contains(&format!("--from {}", name(place))))
    }

    /// Fills in a fresh host for a placeholder, and runs the command. It must be within the limit, and not be refused.
    async fn run_advised_command(&mut self, advised: &AdvisedCommand) -> Checked<()> {
        let shown = advised.arguments.replace(" -i prod.yaml", "");
        self.commands.push(shown.clone());
        if self.commands.len() > self.state.max_commands() {
            return Err(format!("the way out takes too many commands: {:?}", self.commands));
        }
        let hosts = self.sequence.hosts();
        if advised.needs_higher_quota {
            raise_quota(&mut self.sequence.site.borrow_mut());
        }
        let mut arguments = advised.arguments.clone();
        if let Some(fresh) = (self.state.members..MAX_HOSTS).find(|place| !hosts.contains(place)) {
            arguments = arguments.replace("NAME=ADDRESS", &format!("{}={}", name(fresh), address(fresh)));
        }
        let exit = self.run_command(&Command::read(&arguments), advised.cost).await?;
        if matches!(exit, ExitStatus::Refused | ExitStatus::Usage) {
            let site = self.sequence.site.borrow();
            let reason = site.controller.advice.lines().next().unwrap_or_default();
            return Err(format!("the advised `{shown}` is refused: {reason}"));
        }
        Ok(())
    }

    /// Runs a command. Only one that was printed as a choice may lose acknowledged writes.
    async fn run_command(&mut self, command: &Command, cost: Cost) -> Checked<ExitStatus> {
        let before = self.sequence.site.borrow().without_trace();
        let exit = self.sequence.run(command, true).await.ok_or("the run has broken another invariant")?;
        let site = self.sequence.site.borrow();
        let has_lost_last_copy = has_copy_of_all_writes(&before) && !has_copy_of_all_writes(&site);
        let keeps_writes =
            site.clients.written.zip(before.clients.written).is_some_and(|(now, old)| site.includes(now, old));
        if cost != Cost::Choice && (has_lost_last_copy || !keeps_writes) {
            return Err(format!("{command:?} loses acknowledged writes, and was not offered as a choice"));
        }
        if cost == Cost::Automatic {
            self.repair_text.clone_from(&site.controller.advice);
        }
        Ok(exit)
    }
}

/// The kinds of the faults, by their names in JSON.
fn list_faults(findings: &[Finding]) -> String {
    let faults = findings.iter().filter(|finding| finding.is_fault());
    let kinds: BTreeSet<_> = faults.map(|finding| finding.cause.kind()).collect();
    format!("[{}]", Vec::from_iter(kinds).join(", "))
}
