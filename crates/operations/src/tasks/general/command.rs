//! `command`: runs a command of the user, without a shell.

use super::member_unit::{Changed, change, changed_by, guard, judge, lift_stop_block, misplaced};
use super::template::Template;
use crate::tasks::{Decision, HostTask, Mode, Summary, TaskContext, Topic};
use common::shell::quote;
use common::text::whole_seconds;
use hosts::fleet::TaskError;
use hosts::host::{Script, apart};
use model::cluster::HostNode;
use model::history::secrets::name_program;
use serde::Deserialize;
use std::process::Stdio;
use std::time::Duration;

/// Run a command.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// The program and its arguments.
    #[serde(deserialize_with = "program")]
    argv: Vec<Template>,
    /// Where it runs.
    #[serde(default)]
    on: Place,
    /// A path on the host. If it exists, the command does not run.
    #[serde(default)]
    creates: Option<Template>,
    /// A read-only command on the host. If it succeeds, `argv` does not run.
    #[serde(default, deserialize_with = "maybe_program")]
    unless: Option<Vec<Template>>,
    /// The time after which the command is stopped. Without it, a host has the limit of all scripts, and the controller has none.
    #[serde(default, deserialize_with = "time_limit")]
    timeout: Option<Duration>,
}

/// Where a command runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Place {
    /// On the host.
    #[default]
    Host,
    /// On the controller, once per host.
    Controller,
}

/// A program and its arguments. An empty list is refused, since a shell would report success.
fn program<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Template>, D::Error> {
    let argv = Vec::deserialize(deserializer)?;
    if argv.is_empty() {
        return Err(serde::de::Error::custom("there is no program in the list"));
    }
    Ok(argv)
}

fn maybe_program<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Template>>, D::Error> {
    program(deserializer).map(Some)
}

fn time_limit<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    const LONGEST: Duration = Duration::from_secs(7 * 86_400);
    let text = String::deserialize(deserializer)?;
    match common::units::duration(&text) {
        Some(limit) if limit <= LONGEST => Ok(Some(limit)),
        _ => Err(serde::de::Error::custom(
            "`timeout` needs a number and a unit, such as `90s` or `30m`, and is at most `7d`",
        )),
    }
}

/// Says how a command ends whose `timeout` has run out.
fn describe_stop(limit: Duration) -> String {
    format!("did not end within its `timeout` of {}, and was stopped", whole_seconds(limit.as_secs_f64()))
}

/// Returns a script that stops `command` and its children after `limit`, and says so.
fn limit_in_shell(command: &str, limit: Duration) -> String {
    const SECONDS_UNTIL_KILL: u32 = 10;
    // `timeout` exits with 124 after SIGTERM, and with 137 after SIGKILL. The clock tells that from a command with such a status.
    format!(
        "begun=$(date +%s) status=0\n\
         {} || status=$?\n\
         case $status in 124|137) if [ $(($(date +%s) - begun)) -ge {} ]; then echo {} >&2; fi;; esac\n\
         (exit $status)",
        apart(&format!("timeout -k {SECONDS_UNTIL_KILL} {} {command} </dev/null", limit.as_secs_f64())),
        limit.as_secs(),
        quote(&format!("it {}", describe_stop(limit))),
    )
}

impl Command {
    /// The units on the host that it changes, as far as they can be recognized. `expand` returns the text of a word.
    fn changed(&self, expand: impl Fn(&Template) -> String) -> Vec<Changed> {
        if self.on == Place::Controller {
            return Vec::new();
        }
        let commands = std::iter::once(&self.argv).chain(&self.unless);
        commands.flat_map(|argv| changed_by(&argv.iter().map(&expand).collect::<Vec<_>>())).collect()
    }
}

fn words(argv: &[Template], node: &HostNode<'_>) -> String {
    argv.iter().map(|word| quote(&word.expand(node))).collect::<Vec<_>>().join(" ")
}

impl HostTask for Command {
    fn misplaced(&self, mode: Mode) -> Option<String> {
        misplaced("command", &self.changed(|word| word.written().to_owned()), mode)
    }

    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let creates = self.creates.as_ref().map(|path| format!("[ -e {} ]", quote(&path.expand(node))));
        let unless =
            self.unless.as_ref().map(|argv| apart(&format!("{} >/dev/null 2>&1 </dev/null", words(argv, node))));
        let tests: Vec<String> = creates.into_iter().chain(unless).filter(|_| self.on == Place::Host).collect();
        let test = if tests.is_empty() { "false".to_owned() } else { format!("{{ {}; }}", tests.join(" || ")) };
        match guard(node, &self.changed(|word| word.expand(node))) {
            Some(guard) => Some(format!("{guard} && {test}")),
            None => (!tests.is_empty()).then_some(test),
        }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let changed = self.changed(|word| word.expand(node));
        judge(node, &changed)?;
        Ok(match node.probe {
            Some(0) => Decision::Nothing,
            _ => {
                let line = words(&self.argv, node);
                let program = name_program(line.trim_start_matches('\'')).to_owned();
                let summary = Summary::new(format!("run `{line}`")).about(Topic::Command { program });
                Decision::Do(change(node, &changed), vec![summary])
            }
        })
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let has_condition = self.on == Place::Host && (self.creates.is_some() || self.unless.is_some());
        if has_condition { self.check(node) } else { Ok(Decision::Nothing) }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let command = words(&self.argv, node);
        context.progress(format!("running `{command}`"));
        if self.on == Place::Controller {
            let argv: Vec<String> = self.argv.iter().map(|word| word.expand(node)).collect();
            return on_controller(&argv, command, self.timeout).await;
        }
        lift_stop_block(node, &self.changed(|word| word.expand(node)), context).await?;
        let what = format!("`{command}`");
        let text = match self.timeout {
            Some(limit) => limit_in_shell(&command, limit),
            None => apart(&format!("{command} </dev/null")),
        };
        context.run(Script::new(&what, &text).in_own_shell().extend_limit(self.timeout.unwrap_or_default())).await
    }
}

/// Runs a command on the controller, without input. It is killed if the run is interrupted, or after `limit`.
async fn on_controller(argv: &[String], command: String, limit: Option<Duration>) -> Result<(), TaskError> {
    let Some((program, arguments)) = argv.split_first() else { return Ok(()) };
    let mut child = tokio::process::Command::new(program);
    child.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    let ended = match limit {
        None => child.output().await,
        Some(limit) => match tokio::time::timeout(limit, child.output()).await {
            Ok(ended) => ended,
            Err(_elapsed) => return Err(TaskError::Command { command, how: describe_stop(limit), last_message: None }),
        },
    };
    let (how, last_message) = match ended {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => {
            let all = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&all);
            let last = text.lines().rev().find(|line| !line.trim().is_empty());
            let last = last.map(|line| line.chars().filter(|c| !c.is_control()).take(300).collect());
            // The status reads `exit status: 3` or `signal: 9 (SIGKILL)`.
            (format!("failed with {}", output.status), last)
        }
        Err(error) => (format!("cannot be run: {error}"), None),
    };
    Err(TaskError::Command { command, how, last_message })
}
