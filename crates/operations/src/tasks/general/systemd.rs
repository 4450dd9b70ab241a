//! `systemd`: starts, stops or restarts a unit. In plays that are not rolling, it refuses etcd's unit.

use super::member_unit::{Changed, change, guard, judge, lift_stop_block, misplaced};
use super::template::Template;
use crate::tasks::{Decision, HostTask, Mode, TaskContext};
use common::shell::quote;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::HostNode;
use serde::Deserialize;

/// Bring a systemd unit into a state.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Systemd {
    /// The unit, for example `chrony.service`.
    #[serde(deserialize_with = "unit")]
    unit: Template,
    /// The desired state.
    state: State,
    /// Whether it starts at boot. `None` leaves this unchanged.
    #[serde(default)]
    enabled: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Started,
    Stopped,
    Restarted,
}

impl State {
    /// The subcommand of `systemctl`.
    fn verb(self) -> &'static str {
        match self {
            Self::Started => "start",
            Self::Stopped => "stop",
            Self::Restarted => "restart",
        }
    }
}

/// The name of one unit. The subcommands of `systemctl` treat wildcards and paths differently, so they are refused.
fn unit<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Template, D::Error> {
    let unit = Template::deserialize(deserializer)?;
    let written = unit.written();
    let mut is_path = written.contains('/');
    // The values of all variables except paths are valid in unit names.
    let literal = unit.replace(|name| {
        is_path |= name.starts_with("paths.");
        String::new()
    });
    let wrong = if is_path {
        "is a path"
    } else if literal.contains(['*', '?', '[']) {
        "has wildcards"
    } else if written.is_empty() || written.starts_with('-') || !literal.chars().all(is_valid) {
        "is not a unit name"
    } else {
        return Ok(unit);
    };
    let help = "write one unit name, such as `chrony.service`";
    Err(serde::de::Error::custom(format_args!("`{written}` {wrong}; {help}")))
}

fn is_valid(c: char) -> bool {
    c.is_ascii_alphanumeric() || ":-_.\\@".contains(c)
}

impl Systemd {
    fn enable(&self) -> Option<&'static str> {
        self.enabled.map(|enabled| if enabled { "enable" } else { "disable" })
    }

    /// The change of the unit with this name.
    fn changed(&self, name: &str) -> [Changed; 1] {
        [Changed { name: name.to_owned(), disruptive: self.state != State::Started }]
    }
}

impl HostTask for Systemd {
    fn misplaced(&self, mode: Mode) -> Option<String> {
        misplaced("systemd", &self.changed(self.unit.written()), mode)
    }

    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let name = self.unit.expand(node);
        let unit = quote(&name);
        let state = match self.state {
            State::Started => format!("systemctl is-active --quiet {unit}"),
            State::Stopped => format!("! systemctl is-active --quiet {unit}"),
            State::Restarted => "false".to_owned(),
        };
        let enabled = self.enabled.map_or_else(String::new, |enabled| {
            format!(" && {}systemctl is-enabled --quiet {unit}", if enabled { "" } else { "! " })
        });
        let guard = guard(node, &self.changed(&name)).map(|guard| guard + " && ").unwrap_or_default();
        Some(guard + &state + &enabled)
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let unit = self.unit.expand(node);
        judge(node, &self.changed(&unit))?;
        let enable = self.enable().map_or_else(String::new, |verb| format!(" and {verb}"));
        Ok(match node.probe {
            Some(0) => Decision::Nothing,
            _ => Decision::one(change(node, &self.changed(&unit)), format!("{}{enable} {unit}", self.state.verb())),
        })
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if self.state == State::Restarted { Ok(Decision::Nothing) } else { self.check(node) }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let name = self.unit.expand(node);
        if self.state != State::Stopped {
            lift_stop_block(node, &self.changed(&name), context).await?;
        }
        let unit = quote(&name);
        let enable = self.enable().map_or_else(String::new, |verb| format!("systemctl {verb} --quiet {unit}\n"));
        let verb = self.state.verb();
        let what = format!("`systemctl {verb} {unit}`");
        context.run(Script::new(&what, &format!("{enable}systemctl {verb} {unit}\n"))).await
    }
}
