//! Reads the steps that `explain` and `repair` print.

use crate::site::Ran;
use serde_json::Value;

/// The subcommands that only look at a cluster. `exec` runs text for a person, which is no typed step.
const QUERIES: [&str; 11] =
    ["backup", "history", "explain", "status", "health", "logs", "check", "usage", "plan", "exec", "etcdctl"];

/// A step from the fixed list of what a person may have to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManualAdvice {
    /// The step's name in JSON, such as `restore-access`.
    pub step: String,
    /// The number of the host. `None` if the finding is about the whole cluster.
    pub host: Option<usize>,
}

/// What one run of `explain` has found, and what it advises, in the printed order.
#[derive(Default)]
pub struct Advice {
    pub is_healthy: bool,
    /// The host and the kind of each fault.
    pub faults: Vec<String>,
    /// The command that saves the data before anything else happens.
    pub backup: Option<String>,
    /// The manual steps that come before any command.
    pub manual_steps: Vec<ManualAdvice>,
    /// The manual steps for when no command is left.
    pub last_resorts: Vec<ManualAdvice>,
    /// The commands against faults, without the program's name.
    pub commands: Vec<String>,
}

impl Advice {
    /// Reads the output of `explain --output json`.
    pub fn parse(explain: &Ran) -> Self {
        let mut advice = Self { is_healthy: explain.code == Some(0), ..Self::default() };
        for line in explain.stdout.lines() {
            let finding: Value = serde_json::from_str(line).unwrap();
            advice.add_finding(&finding);
        }
        advice
    }

    /// Sorts the steps of one line of JSON into the lists. The summary in the last line has none.
    fn add_finding(&mut self, finding: &Value) {
        let Some(steps) = finding["next"].as_array() else { return };
        let is_fault = finding["fault"] == true;
        let host_name = finding["host"].as_str().unwrap_or("cluster");
        if is_fault {
            self.faults.push(format!("{host_name}: {}", finding["kind"].as_str().unwrap()));
        }
        let mut has_named_command = false;
        for step in steps {
            // A command with a placeholder is under `do`.
            let text = step["type"].as_str().or(step["do"].as_str()).unwrap();
            if let Some(name) = step["manual"].as_str() {
                let manual_step = ManualAdvice { step: name.to_owned(), host: parse_host_number(host_name) };
                // Another address for a host gives up the old host.
                if has_named_command || name == "enter-address" {
                    self.last_resorts.push(manual_step);
                } else {
                    self.manual_steps.push(manual_step);
                }
            } else if text.starts_with("etcd-ha backup -i ") {
                self.backup = text.strip_prefix("etcd-ha ").map(str::to_owned);
            } else if is_fault && let Some(command) = parse_changing_command(text) {
                self.commands.push(command);
                has_named_command = true;
            }
        }
    }
}

/// The commands that `repair` has left to the user's choice, without the program's name.
pub fn parse_choices(repair: &Ran) -> Vec<String> {
    let quoted = repair.stderr.split("choice: `").skip(1).filter_map(|rest| rest.split('`').next());
    quoted.filter_map(parse_changing_command).collect()
}

/// The number in a host's name, such as `node02` or `etcd2`.
pub fn parse_host_number(name: &str) -> Option<usize> {
    name.trim_start_matches(char::is_alphabetic).parse().ok()
}

/// Returns the arguments if the text is a command of `etcd-ha` that does more than look.
fn parse_changing_command(text: &str) -> Option<String> {
    let arguments = text.strip_prefix("etcd-ha ")?;
    let subcommand = arguments.split(' ').next()?;
    if QUERIES.contains(&subcommand) {
        return None;
    }
    Some(arguments.to_owned())
}
