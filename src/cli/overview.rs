//! The help texts of the whole program: the main subcommands on one screen, and the list of all.

use crate::cli::topics::two_columns;
use clap::Command;
use report::{Style, pad};
use std::fmt::Write as _;

/// The group that a row begins, a subcommand, and its use.
const MAIN: [(&str, &str, &str); 12] = [
    ("Set up", "init", "Write an inventory for new hosts"),
    ("", "adopt", "Write an inventory for a running cluster"),
    ("", "connect", "Print the configuration for a client"),
    ("Change", "plan", "Show what deploy would do"),
    ("", "deploy", "Create the cluster, or apply the inventory"),
    ("", "upgrade", "Change the version of etcd"),
    ("Watch", "status", "Is the cluster healthy?"),
    ("", "explain", "What is wrong or slow, and what to do"),
    ("Protect", "backup", "Take a backup, or get keys back from one"),
    ("", "undelete", "Bring deleted keys back"),
    ("", "repair", "Fix all that can be fixed without data loss"),
    ("", "restore", "Replace all data with a backup"),
];

const FURTHER: &str = "\
In an outage: etcd-ha explain      Which fix? etcd-ha help recovery
All commands: etcd-ha help all     Examples:  etcd-ha COMMAND -h
";

const GROUPS: [(&str, &str); 6] = [
    ("Set up", "init adopt ssh check connect"),
    ("Change", "plan deploy upgrade rollback replace remove restart reboot stop start maintain destroy"),
    ("Watch", "status explain health usage logs history"),
    ("Protect", "backup certs drill"),
    ("Emergency", "repair undelete restore recover lock"),
    ("Tools", "etcdctl exec playbook schema completions man help"),
];

/// Gives the program its help text.
pub(super) fn with_overview(command: Command) -> Command {
    let style = Style::new(true);
    let mut text = format!("{}\n\n{} etcd-ha COMMAND [-i INVENTORY]\n\n", about(&command), style.bold("Usage:"));
    for (group, name, purpose) in MAIN {
        let _ = writeln!(text, "{}{}{purpose}", pad(group, 10), style.bold(pad(name, 10)));
    }
    command.override_help(text + "\n" + FURTHER)
}

/// The text of `help all`.
pub(super) fn all_commands(root: &Command, columns: usize) -> String {
    let row = |name: &str| (name.to_owned(), root.find_subcommand(name).map(about).unwrap_or_default());
    let group = |(title, names): (&str, &str)| {
        format!("{title}\n{}", two_columns(&names.split(' ').map(row).collect::<Vec<_>>(), columns))
    };
    GROUPS.map(group).join("\n")
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_groups_have_every_command_once() {
        let root = crate::cli::commands::parser();
        let mut all: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
        assert!(MAIN.iter().all(|(_, name, _)| all.contains(name)));
    }
}
