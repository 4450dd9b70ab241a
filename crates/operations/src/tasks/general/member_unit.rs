//! Prevents the general tasks `systemd` and `command` from changing etcd's unit outside rolling plays.
//!
//! In a rolling play, the quorum gate protects the cluster. In other plays, these tasks could stop several members at once. Unit
//! names are checked when the playbook is read ([`misplaced`]). Aliases are checked on the host, which resolves them ([`guard`]).

use crate::tasks::Mode;
use crate::tasks::TaskContext;
use crate::tasks::service::start::unblock_script;
use common::shell::quote;
use diagnosis::refusal::{ChangeObstacle, USE_GATED_TASKS};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode};
use model::host::StartBlock;
use model::host::UNIT;

/// The exit status of a probe that found etcd's unit.
const FOUND: i64 = 97;

/// Subcommands of `systemctl` that change units but do not stop them.
const HARMLESS: [&str; 6] = ["start", "reload", "enable", "preset", "set-property", "revert"];

/// Subcommands of `systemctl` that can stop a running unit, some of them only with `--now`.
const DISRUPTIVE: [&str; 15] = [
    "stop",
    "restart",
    "try-restart",
    "condrestart",
    "reload-or-restart",
    "try-reload-or-restart",
    "reload-or-try-restart",
    "force-reload",
    "isolate",
    "kill",
    "clean",
    "freeze",
    "disable",
    "reenable",
    "mask",
];

/// A unit that a task changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Changed {
    /// Its name as written, possibly with wildcards.
    pub name: String,
    /// Whether the task can stop it, and with it all units that require it.
    pub disruptive: bool,
}

impl Changed {
    /// Whether the name, as written, is that of `unit`. systemd adds `.service` to a name without a type.
    pub(crate) fn is(&self, unit: &str) -> bool {
        let stem = self.name.split(['*', '?', '[']).next().unwrap_or_default();
        let pattern = stem.len() < self.name.len();
        self.name == unit || unit.strip_suffix(".service") == Some(&self.name) || (pattern && unit.starts_with(stem))
    }
}

/// The units that a command changes by `systemctl` or `service`, also if called through `sudo` and similar programs or
/// a shell. Other programs are not recognized.
pub(super) fn changed_by(argv: &[String]) -> Vec<Changed> {
    let texts = argv.iter().filter(|word| word.contains(char::is_whitespace));
    let shell = texts.flat_map(|text| text.split([';', '&', '|', '(', ')', '{', '}', '`', '\n']));
    let shell = shell.map(|command| command.split_whitespace().map(|word| word.trim_matches(['"', '\''])).collect());
    let mut commands: Vec<Vec<&str>> = shell.collect();
    commands.push(argv.iter().map(String::as_str).collect());
    commands.iter().flat_map(|words| changed(words)).collect()
}

fn changed(words: &[&str]) -> Vec<Changed> {
    let program = |word: &&str| matches!(word.rsplit('/').next(), Some("systemctl" | "service"));
    let Some(place) = words.iter().position(program) else { return Vec::new() };
    let mut operands = words[place + 1..].iter().copied().filter(|word| !word.starts_with('-'));
    let changed = |name: &str, disruptive| Changed { name: name.to_owned(), disruptive };
    if words[place].ends_with("service") {
        return match (operands.next(), operands.next()) {
            (Some(name), Some(action)) if action != "status" => vec![changed(name, action != "start")],
            _ => Vec::new(),
        };
    }
    // Words before the subcommand may be values of options.
    let subcommand = operands.find(|word| HARMLESS.contains(word) || DISRUPTIVE.contains(word));
    let Some(subcommand) = subcommand else { return Vec::new() };
    operands.filter(|name| is_name(name)).map(|name| changed(name, DISRUPTIVE.contains(&subcommand))).collect()
}

/// Whether systemd reads the word as a unit name, possibly with wildcards.
fn is_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":-_.\\@*?[]".contains(&byte))
}

/// What the task does to etcd, if one of the units is etcd's.
pub(super) fn change(node: &HostNode<'_>, units: &[Changed]) -> Change {
    let unit = node.layout().unit;
    if units.iter().any(|changed| changed.is(&unit)) { Change::Restart } else { Change::Harmless }
}

/// Lifts the block that the task `stop` has set, if one of the units is etcd's. A playbook may start the member by `systemctl`.
pub(super) async fn lift_stop_block(
    node: &HostNode<'_>,
    units: &[Changed],
    context: &TaskContext<'_>,
) -> Result<(), TaskError> {
    let is_only_stopped = node.facts.service.start_blocks == [StartBlock::Stop].into();
    if !is_only_stopped || change(node, units) == Change::Harmless {
        return Ok(());
    }
    context.run(Script::new("lift the block of etcd's start", &unblock_script(node))).await
}

/// Why a play with this mode must not contain a task that changes these units.
pub(super) fn misplaced(task: &str, units: &[Changed], mode: Mode) -> Option<String> {
    let misplaced = mode != Mode::Rolling && units.iter().any(|changed| changed.is(UNIT));
    misplaced.then(|| {
        format!(
            "`{task}` could stop all members at once here, since no quorum gate stands before it; {USE_GATED_TASKS}"
        )
    })
}

/// The part of a probe that ends with [`FOUND`] if one of the units is an alias of etcd's unit, or if systemd would
/// stop etcd with it. Not needed in a member's turn.
pub(super) fn guard(node: &HostNode<'_>, units: &[Changed]) -> Option<String> {
    let show = |properties: &str, units: &mut dyn Iterator<Item = &Changed>| {
        let names: Vec<String> = units.map(|unit| quote(&unit.name)).collect();
        if names.is_empty() {
            String::new()
        } else {
            format!("systemctl show --value {properties} -- {}; ", names.join(" "))
        }
    };
    let own = show("-p Id -p Names", &mut units.iter());
    let dependents = "-p RequiredBy -p RequisiteOf -p BoundBy -p ConsistsOf";
    let dependents = show(dependents, &mut units.iter().filter(|unit| unit.disruptive));
    let unit = node.layout().unit;
    (node.turn.is_none() && !units.is_empty())
        .then(|| format!("case \" $({{ {own}{dependents}}} | tr '\\n' ' ') \" in *' {unit} '*) (exit {FOUND});; esac"))
}

/// Refuses the task if its probe found etcd's unit.
///
/// # Errors
/// The probe found it.
pub(super) fn judge(node: &HostNode<'_>, units: &[Changed]) -> Result<(), TaskError> {
    if node.turn.is_some() || units.is_empty() || node.probe != Some(FOUND) {
        return Ok(());
    }
    let names: Vec<&str> = units.iter().map(|unit| unit.name.as_str()).collect();
    Err(TaskError::refused(ChangeObstacle::StopsAllMembers {
        units: names.join(" "),
        unit: node.layout().unit.to_string(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_that_a_command_changes() {
        let (up, down) = (false, true);
        for (argv, want) in [
            (&["systemctl", "stop", "etcd"][..], &[("etcd", down)][..]),
            (&["/usr/bin/systemctl", "--no-block", "restart", "a.service", "b"], &[("a.service", down), ("b", down)]),
            (&["sudo", "-n", "systemctl", "-s", "KILL", "kill", "etc*"], &[("etc*", down)]),
            (&["systemctl", "disable", "--now", "etcd"], &[("etcd", down)]),
            (&["systemctl", "enable", "--now", "etcd"], &[("etcd", up)]),
            (&["service", "etcd", "stop"], &[("etcd", down)]),
            (&["sh", "-c", "sleep 1; systemctl restart 'etcd' && touch /x"], &[("etcd", down)]),
            (&["sh", "-c", "if true; then\n systemctl start $unit etcd >/dev/null\nfi"], &[("etcd", up)]),
            (&["systemctl", "status", "etcd"], &[]),
            (&["systemctl", "-p", "MainPID", "show", "etcd"], &[]),
            (&["systemctl", "is-active", "--quiet", "etcd"], &[]),
            (&["systemctl", "daemon-reload"], &[]),
            (&["service", "etcd", "status"], &[]),
            (&["service", "--status-all"], &[]),
            (&["sh", "-c", "systemctl daemon-reload; ls etcd"], &[]),
            (&["sh", "-c", "etcdctl stop etcd"], &[]),
            (&["touch", "/srv/etcd"], &[]),
            (&["systemctl"], &[]),
            (&[], &[]),
        ] {
            let argv: Vec<String> = argv.iter().map(|&word| word.to_owned()).collect();
            let found = changed_by(&argv);
            let found: Vec<_> = found.iter().map(|unit| (unit.name.as_str(), unit.disruptive)).collect();
            assert_eq!(found, want, "{argv:?}");
        }
    }

    #[test]
    fn names_of_etcd_s_unit() {
        for (name, want) in [
            ("etcd", true),
            ("etcd.service", true),
            ("etcd*", true),
            ("etcd.serv[i]ce", true),
            ("*", true),
            ("etcd@two", false),
            ("etcd.socket", false),
            ("chrony*", false),
            ("", false),
        ] {
            assert_eq!(Changed { name: name.to_owned(), disruptive: true }.is(UNIT), want, "{name}");
        }
    }
}
