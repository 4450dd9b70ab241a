//! What each command does while one host of three, or two hosts of five, are dead. `node01` is dead, and `node03` serves.

use Expected::{Blocked, Partial, Works};
use common::error::ExitStatus::{self, Failed, Refused, Unhealthy};

#[derive(Debug, Clone, Copy)]
pub enum Expected {
    /// It does all that was asked, and exits with 0.
    Works,
    /// It does its work on the other hosts, and exits with this status.
    Partial(ExitStatus),
    /// It exits with this status before any change or wait, and advises a command with this name first.
    Blocked(ExitStatus, &'static str),
}

pub struct Row {
    /// The arguments of `etcd-ha`.
    pub line: &'static str,
    pub expected: Expected,
}

const fn row(line: &'static str, expected: Expected) -> Row {
    Row { line, expected }
}

pub const TABLE: &[Row] = &[
    row("replace node01 --with NAME=ADDRESS", Works),
    row("remove node01", Works),
    row("start --limit node03", Works),
    row("backup put-back", Works),
    row("undelete", Works),
    row("restore latest --without DEAD", Works),
    row("deploy --limit node03", Partial(Unhealthy)),
    row("repair", Partial(Unhealthy)),
    row("certs revoke app", Partial(Unhealthy)),
    row("start", Partial(Failed)),
    row("stop", Partial(Failed)),
    row("destroy", Partial(Failed)),
    row("certs renew", Partial(Failed)),
    row("deploy", Blocked(Failed, "replace")),
    row("upgrade 3.6.14", Blocked(Failed, "replace")),
    row("rollback", Blocked(Failed, "replace")),
    row("restart", Blocked(Failed, "replace")),
    row("reboot --all", Blocked(Failed, "replace")),
    row("playbook run restart", Blocked(Failed, "replace")),
    row("replace node01", Blocked(Failed, "replace")),
    row("certs rotate-ca", Blocked(Failed, "remove")),
    row("restore latest", Blocked(Refused, "replace")),
    row("restart --limit node03", Blocked(Refused, "replace")),
    row("stop --limit node03", Blocked(Refused, "replace")),
    row("remove node03", Blocked(Refused, "replace")),
    row("replace node03 --with NAME=ADDRESS", Blocked(Refused, "replace")),
    row("drill", Blocked(Refused, "replace")),
    row("maintain", Blocked(Refused, "replace")),
    row("recover", Blocked(Refused, "replace")),
];

/// The subcommands that make no request for a change of the cluster, and therefore have no row.
const WITHOUT_REQUEST: &str = "init, adopt, ssh trust, ssh show, check, connect shell, connect tunnel, connect kubeadm, \
    connect patroni, connect prometheus, connect client, plan, status, explain, health, usage, logs, history, backup, \
    backup list, backup verify, backup prune, backup delete, backup get, backup diff, backup timeline, backup rewind, \
    certs show, certs issue, certs export, certs encrypt-ca, certs decrypt-ca, certs verify, lock status, lock release, \
    etcdctl, exec, playbook show, schema, completions, man, help";

/// The reference is generated from the parser, so a new subcommand fails this test until it has a row.
#[test]
fn every_changing_command_has_a_row() {
    let reference = include_str!("../../../docs/reference/commands.md");
    let subcommands: Vec<&str> = reference.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    assert!(subcommands.contains(&"deploy"));
    for subcommand in subcommands {
        let has_row = TABLE.iter().any(|row| format!("{} ", row.line).starts_with(&format!("{subcommand} ")));
        let makes_no_request = WITHOUT_REQUEST.split(", ").any(|name| name == subcommand);
        assert!(has_row || makes_no_request, "`{subcommand}` has no row");
    }
}

#[test]
fn the_manual_has_the_table() {
    let mut table = String::new();
    for Row { line, expected } in TABLE {
        table += &match expected {
            Works => format!("| `{line}` | works | 0 |\n"),
            Partial(exit) => format!("| `{line}` | works on the other hosts | {} |\n", exit.code()),
            Blocked(exit, step) => format!("| `{line}` | changes nothing, and advises `{step}` | {} |\n", exit.code()),
        };
    }
    assert!(
        include_str!("../../../docs/reference/changes.md").contains(&table),
        "docs/reference/changes.md needs:\n{table}"
    );
}
