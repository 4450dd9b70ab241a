//! Command lines of earlier releases. They are rewritten before the parser sees them, so no help text, manual page or
//! completion shows them. `tests/it/compat` has the lists of what each release accepted.
//!
//! A word before `--` that starts with a hyphen is always a flag, because no flag takes such a value as a separate word.

use crate::cli::command_path::{leading_flag_length, short_flags};
use clap::Command;
use std::ffi::OsString;

/// Subcommands that have another name now.
const RENAMED: [(&str, &str); 7] = [
    ("run", "playbook run"),
    ("ctl", "etcdctl"),
    ("proxy", "connect tunnel"),
    ("env", "connect shell"),
    ("prometheus", "connect prometheus"),
    ("trust", "ssh trust"),
    ("ssh-config", "ssh show"),
];

/// Flags that ask for what their subcommand always does now.
const IMPLIED: [(&str, &str); 2] = [("history", "--hosts"), ("certs issue", "--client")];

/// A command line in the present spelling.
#[derive(Debug, Default)]
pub(super) struct CommandLine {
    /// The first one is the name of the program.
    pub args: Vec<OsString>,
    /// The warning that names the present spelling, if an old one was used.
    pub warning: Option<String>,
    /// The name of the subcommand, if it is an old one.
    pub old_name: Option<&'static str>,
}

impl CommandLine {
    pub fn new(args: Vec<OsString>) -> Self {
        let mut line = Self { args, ..Self::default() };
        let at = line.skip_global_flags(1);
        match line.word(at) {
            "help" | "man" => _ = line.rename(line.skip_global_flags(at + 1)),
            "playbook" => line.show_playbook(at),
            "upgrade" => line.upgrade_to(at),
            _ => {
                line.drop_implied_flag(at);
                line.old_name = line.rename(at);
            }
        }
        line
    }

    /// Lets `parser` answer `--version` after a subcommand, if the command line has it. `etcdctl` passes it on instead.
    pub fn with_version(&self, parser: Command) -> Command {
        let at = self.skip_global_flags(1);
        let is_version =
            |word: &str| word == "--version" || short_flags(word).is_some_and(|flags| flags.ends_with('V'));
        let Some(flag_index) = self.find(at, is_version) else { return parser };
        // Under its old name `ctl`, that subcommand has always answered the flag itself.
        if self.word(at) == "etcdctl" && self.old_name.is_none() {
            return parser;
        }
        // `deploy --version 3.7.1` asks for that version of etcd, and must not pass for a successful deploy.
        let next_word = self.word(flag_index + 1).trim_start_matches('v');
        if next_word.starts_with("3.") {
            return parser;
        }
        let parser = parser.propagate_version(true);
        match RENAMED.iter().find(|(old, _)| Some(*old) == self.old_name) {
            Some((old, new)) => with_display_name(parser, new, format!("etcd-ha-{old}")),
            None => parser,
        }
    }

    /// Replaces an old name of a subcommand, and returns it.
    fn rename(&mut self, at: usize) -> Option<&'static str> {
        let (old, new) = RENAMED.into_iter().find(|(old, _)| *old == self.word(at))?;
        self.args.splice(at..=at, new.split(' ').map(OsString::from));
        self.warn(old, new);
        Some(old)
    }

    fn drop_implied_flag(&mut self, at: usize) {
        let two_words = format!("{} {}", self.word(at), self.word(self.skip_global_flags(at + 1)));
        for (command, flag) in IMPLIED {
            if (command == self.word(at) || command == two_words)
                && let Some(index) = self.find(at, |word| word == flag)
            {
                self.args.remove(index);
                self.warn(&format!("{command} {flag}"), command);
            }
        }
    }

    /// `playbook [NAME]` is `playbook show [NAME]`.
    fn show_playbook(&mut self, at: usize) {
        let mut name = self.skip_global_flags(at + 1);
        if self.word(name) == "--" {
            name += 1;
        } else if matches!(self.word(name), "show" | "run") || self.word(name).starts_with('-') {
            return;
        }
        if self.skip_global_flags(name + 1) >= self.args.len() {
            self.args.insert(at + 1, "show".into());
            self.warn("playbook [NAME]", "playbook show [NAME]");
        }
    }

    /// `upgrade --to VERSION` is `upgrade VERSION`. `--to` without a value stays an error, or it would list the versions.
    fn upgrade_to(&mut self, at: usize) {
        let Some(index) = self.find(at, |word| word == "--to" || word.starts_with("--to=")) else { return };
        let (version, last) = match self.word(index).strip_prefix("--to=") {
            Some(version) => (version, index),
            None => (self.word(index + 1), index + 1),
        };
        if version.is_empty() || version.starts_with('-') {
            return;
        }
        let version = OsString::from(version);
        self.args.drain(index..=last);
        self.args.insert(at + 1, version);
        self.warn("upgrade --to VERSION", "upgrade VERSION");
    }

    fn warn(&mut self, old: &str, new: &str) {
        self.warning = Some(format!("`etcd-ha {old}` is an old spelling; the new one is `etcd-ha {new}`"));
    }

    /// The argument at `index`. Empty if there is none, or if it is not UTF-8.
    fn word(&self, index: usize) -> &str {
        self.args.get(index).and_then(|word| word.to_str()).unwrap_or_default()
    }

    /// The index of the first argument between `from` and `--` that matches.
    fn find(&self, from: usize, matches: impl Fn(&str) -> bool) -> Option<usize> {
        (from..self.args.len()).take_while(|index| self.word(*index) != "--").find(|index| matches(self.word(*index)))
    }

    /// The first index from `index` on that is neither a global flag nor the value of one.
    fn skip_global_flags(&self, mut index: usize) -> usize {
        while let length @ 1.. = leading_flag_length(self.word(index)) {
            index += length;
        }
        index
    }
}

/// Sets the name that `--version` prints for the subcommand with these words.
fn with_display_name(command: Command, words: &str, name: String) -> Command {
    match words.split_once(' ') {
        Some((first, rest)) => command.mut_subcommand(first, |command| with_display_name(command, rest, name)),
        None => command.mut_subcommand(words, |command| command.display_name(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::CommandLine;

    fn rewritten(line: &str) -> (String, bool) {
        let line = CommandLine::new(format!("etcd-ha {line}").split_whitespace().map(Into::into).collect());
        let words: Vec<_> = line.args[1..].iter().map(|word| word.to_str().unwrap()).collect();
        (words.join(" "), line.warning.is_some())
    }

    #[test]
    fn rewrites_old_spellings() {
        for (old, new) in [
            ("run own.yaml --dry-run", "playbook run own.yaml --dry-run"),
            ("run run", "playbook run run"),
            ("-o json env --name env", "-o json connect shell --name env"),
            ("-vo json --plain trust", "-vo json --plain ssh trust"),
            ("-ojson -q proxy", "-ojson -q connect tunnel"),
            ("--output=json ssh-config ctl", "--output=json ssh show ctl"),
            ("--output json ctl -- get --to run", "--output json etcdctl -- get --to run"),
            ("playbook", "playbook show"),
            ("playbook -q deploy -o json", "playbook show -q deploy -o json"),
            ("playbook -- deploy", "playbook show -- deploy"),
            ("upgrade -i a.yaml --to 3.6.5 --via 3.5.33", "upgrade 3.6.5 -i a.yaml --via 3.5.33"),
            ("upgrade --dry-run --to=3.6.5", "upgrade 3.6.5 --dry-run"),
            ("history --hosts -i a.yaml", "history -i a.yaml"),
            ("certs -o json issue --client --name app", "certs -o json issue --name app"),
            ("help ctl", "help etcdctl"),
            ("man ssh-config", "man ssh show"),
        ] {
            assert_eq!(rewritten(old), (new.to_owned(), true), "{old}");
        }
    }

    #[test]
    fn keeps_other_command_lines() {
        for line in [
            "",
            "-o",
            "-o env",
            "-- env",
            "exec -- env",
            "exec proxy -- history --hosts",
            "etcdctl --client app get run",
            "logs prometheus --grep=--hosts",
            "backup --to env",
            "playbook show deploy",
            "playbook -q run own.yaml",
            "playbook --help",
            "playbook rnu own.yaml",
            "upgrade --to",
            "upgrade --to= --yes",
            "upgrade --to --dry-run",
            "certs export --client",
            "help playbook",
        ] {
            assert_eq!(rewritten(line), (line.to_owned(), false), "{line}");
        }
    }
}
