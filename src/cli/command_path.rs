//! Finds the subcommand that a command line names, before the parser sees it.

use clap::Command;
use std::ffi::OsString;

/// The number of words that a flag before a subcommand takes with its value. 0 if `word` is no such flag.
fn leading_flag_length(word: &str) -> usize {
    match (word, short_flags(word)) {
        ("--output" | "--inventory" | "--reason", _) | (_, Some("o" | "i")) => 2,
        ("--plain" | "--verbose" | "--quiet" | "--frozen-pki", _) | (_, Some("")) => 1,
        (_, Some(flags)) if flags.starts_with(['o', 'i']) => 1,
        _ if ["--output=", "--inventory=", "--reason="].iter().any(|flag| word.starts_with(flag)) => 1,
        _ => 0,
    }
}

/// The rest of a group of short flags after `-v` and `-q`, which take no value.
fn short_flags(word: &str) -> Option<&str> {
    let flags = word.strip_prefix('-').filter(|flags| !flags.is_empty() && !flags.starts_with('-'))?;
    Some(flags.trim_start_matches(['v', 'q']))
}

fn is_inventory_flag(word: &str) -> bool {
    word.starts_with("--inventory") || short_flags(word).is_some_and(|flags| flags.starts_with('i'))
}

pub(super) struct CommandPath<'a> {
    /// The innermost subcommand, or the program.
    pub command: &'a Command,
    /// Its words, such as `certs show`.
    pub words: String,
    /// The word in the place of a further subcommand.
    pub next: Option<String>,
    /// The word after `next`, such as `remove` in `member remove`.
    pub after_next: Option<String>,
    /// The command line, with `-i FILE` behind the subcommand.
    pub args: Vec<OsString>,
}

impl<'a> CommandPath<'a> {
    pub fn of(root: &'a Command, given: &[OsString]) -> Self {
        let (mut command, mut words, mut next) = (root, Vec::new(), None);
        let (program, mut rest) = given.split_at(given.len().min(1));
        let (mut args, mut inventory) = (program.to_vec(), Vec::new());
        while command.has_subcommands()
            && let Some(first) = rest.first()
        {
            let word = first.to_string_lossy();
            let length = leading_flag_length(&word);
            if let Some(subcommand) = command.find_subcommand(first) {
                command = subcommand;
                words.push(command.get_name());
            } else if length == 0 || length > rest.len() {
                next = Some(word.into_owned());
                break;
            }
            let (taken, later) = rest.split_at(length.max(1));
            if is_inventory_flag(&word) {
                inventory.extend_from_slice(taken)
            } else {
                args.extend_from_slice(taken)
            }
            rest = later;
        }
        // An alias with `-i` also has to work for `help`, which reads no inventory.
        if command.get_arguments().any(|arg| arg.get_short() == Some('i')) {
            args.append(&mut inventory);
        }
        args.extend_from_slice(rest);
        let mut after_next = None;
        if next.is_some()
            && let [_next, following_word, ..] = rest
        {
            after_next = Some(following_word.to_string_lossy().into_owned());
        }
        Self { command, words: words.join(" "), next, after_next, args }
    }
}
