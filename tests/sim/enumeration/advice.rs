//! Reads what `explain` and `repair` tell the user to do.

use crate::host_files::{MAX_HOSTS, name};
use diagnosis::finding::Finding;
use diagnosis::manual_step::ManualStep;
use diagnosis::remedy::Remedy;

const INVENTORY: &str = "prod.yaml";
/// The subcommands in advice that only show something.
const READING_COMMANDS: [&str; 9] =
    ["status", "explain", "logs", "plan", "check", "history", "usage", "exec", "etcdctl"];

/// What a command may cost. The user tries the cheapest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cost {
    /// It is `repair`, which needs no decision.
    Automatic,
    LosesNothing,
    /// It is printed as a choice, with what it loses.
    Choice,
}

#[derive(Debug, Clone)]
pub struct AdvisedCommand {
    /// The command line after the program's name.
    pub arguments: String,
    pub cost: Cost,
    /// Whether its line says to write a higher quota into the inventory first.
    pub needs_higher_quota: bool,
}

impl AdvisedCommand {
    /// `line` is the whole line of the remedy that has the command.
    fn new(arguments: &str, line: &str) -> Self {
        let cost = if arguments.starts_with("repair ") {
            Cost::Automatic
        } else if line.starts_with("choice:") {
            Cost::Choice
        } else {
            Cost::LosesNothing
        };
        Self { arguments: arguments.to_owned(), cost, needs_higher_quota: line.contains("write `quota-backend-bytes") }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct AdvisedStep {
    pub step: ManualStep,
    /// The host to work on. `None` if the finding is about the whole cluster.
    pub place: Option<usize>,
    /// Whether the finding names a command before this step.
    pub is_fallback: bool,
}

/// All that a screen tells the user to do, in its order.
#[derive(Debug, Default)]
pub struct Advice {
    pub manual_steps: Vec<AdvisedStep>,
    pub commands: Vec<AdvisedCommand>,
}

/// The place of the host whose name begins this headline of a finding.
fn find_subject(headline: &str) -> Option<usize> {
    (0..MAX_HOSTS).find(|place| headline.starts_with(&format!("{}:", name(*place))))
}

/// Reads the typed remedies of `explain`. The commands of notices count only if no fault has one.
pub fn read_findings(findings: &[Finding]) -> Advice {
    let has_command_for_fault = findings
        .iter()
        .filter(|finding| finding.is_fault())
        .flat_map(Finding::steps)
        .any(|remedy| remedy.command().is_some());
    let mut advice = Advice::default();
    for finding in findings {
        let place = find_subject(&finding.headline());
        let mut has_named_command = false;
        for remedy in finding.steps() {
            if let Remedy::Manual(step, _) = remedy {
                advice.manual_steps.push(AdvisedStep { step: *step, place, is_fallback: has_named_command });
            } else if let Some(command) = remedy.command()
                && (finding.is_fault() || !has_command_for_fault)
            {
                let line = command.line(INVENTORY);
                advice.commands.push(AdvisedCommand::new(line.trim_start_matches("etcd-ha "), &remedy.line(INVENTORY)));
                has_named_command = true;
            }
        }
    }
    advice
}

/// Reads the text with which `repair` has ended. Text has no types, so a line counts as a manual step only if one of
/// the `findings` of `explain` has a typed step with the same words.
pub fn read_repair_text(text: &str, findings: &[Finding]) -> Advice {
    let mut advice = Advice::default();
    let mut place = None;
    let mut has_named_command = false;
    for line in text.lines() {
        let Some(remedy_line) = line.strip_prefix("    ") else {
            place = find_subject(line);
            has_named_command = false;
            continue;
        };
        let mut remedies = findings.iter().flat_map(|finding| &finding.remedies);
        if let Some(Remedy::Manual(step, _)) = remedies.find(|remedy| remedy.line(INVENTORY) == remedy_line) {
            advice.manual_steps.push(AdvisedStep { step: *step, place, is_fallback: has_named_command });
        } else if let Some(command) = read_changing_command(remedy_line) {
            advice.commands.push(command);
            has_named_command = true;
        }
    }
    advice
}

/// The complete command in a line of `repair`, unless it only shows something or is a part of advice in words.
fn read_changing_command(line: &str) -> Option<AdvisedCommand> {
    let (lead, rest) = line.split_once("`etcd-ha ")?;
    let (arguments, _) = rest.split_once('`')?;
    let (subcommand, _) = arguments.split_once(" -i ")?;
    if lead.starts_with("by hand:") || READING_COMMANDS.contains(&subcommand) {
        return None;
    }
    Some(AdvisedCommand::new(arguments, line))
}
