//! The help text of the whole program: its subcommands in groups, on one screen.

use clap::Command;
use etcd_ha::report::{Style, pad};
use std::fmt::Write as _;

/// The subcommands that are described, in groups.
const LEADING: [(&str, &[&str]); 2] = [
    ("Get started", &["init", "adopt", "deploy"]),
    ("Every day", &["status", "explain", "upgrade", "connect", "undelete"]),
];

/// The subcommands that are only named, in groups.
const MORE: [(&str, &[&str]); 4] = [
    ("data", &["backup", "restore", "recover", "maintain"]),
    ("members", &["repair", "replace", "remove", "restart", "reboot", "stop", "start", "rollback", "drill", "destroy"]),
    ("look", &["check", "plan", "health", "usage", "logs", "history", "certs"]),
    ("tools", &["etcdctl", "exec", "playbook", "ssh", "help"]),
];

const EXAMPLES: &str = "\
First time?  etcd-ha init --cluster prod --host 10.0.0.1 10.0.0.2 10.0.0.3
`etcd-ha help COMMAND` explains a command, `etcd-ha help inventory` every key of the inventory.
";

/// Gives the program its help text.
pub(super) fn with_overview(command: Command) -> Command {
    let text = overview(&command);
    command.override_help(text)
}

fn overview(command: &Command) -> String {
    let style = Style::new(true);
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let mut text = format!("{about}\n\n{} etcd-ha COMMAND [-i INVENTORY] [-o json] [-v | -q]\n", style.bold("Usage:"));
    for (heading, names) in LEADING {
        let _ = write!(text, "\n{}\n", style.bold(heading));
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {}  {about}", style.bold(pad(name, 8)));
        }
    }
    let _ = write!(text, "\n{}\n", style.bold("More"));
    for (label, names) in MORE {
        let _ = writeln!(text, "  {}  {}", pad(label, 8), names.join(", "));
    }
    text + "\n" + EXAMPLES
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn has_every_visible_command_once() {
        let command = crate::cli::commands::Cli::command();
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        let mut listed: Vec<&str> = LEADING.iter().chain(&MORE).flat_map(|(_, names)| *names).copied().collect();
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
        assert!(overview(&command).lines().count() <= 24, "it must fit on one screen");
    }
}
