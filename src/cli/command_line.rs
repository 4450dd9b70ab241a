//! The command line as the history has it, which is without secrets.

use common::shell::quote;
use etcd::etcdctl::name_changing_command;
use model::history::secrets::{HIDDEN, hide_in_urls, name_program};
use std::ffi::OsString;

/// Describes the program's arguments, the first of which is its name. `matches` is the parser's result for them.
pub(super) fn describe_command_line(arguments: &[OsString], matches: &clap::ArgMatches) -> String {
    let values_of = |matches: &clap::ArgMatches, name: &str| -> Vec<String> {
        matches.get_many::<String>(name).into_iter().flatten().cloned().collect()
    };
    let (foreign_words, stand_in) = match matches.subcommand() {
        Some(("exec", exec)) => {
            let command = values_of(exec, "command");
            (command.len(), command.first().map(|program| name_program(program).to_owned()))
        }
        Some(("etcdctl", etcdctl)) => {
            let command = values_of(etcdctl, "arguments");
            (command.len(), name_changing_command(&command).map(str::to_owned))
        }
        _ => (0, None),
    };
    // The words for the other program come last.
    let own_end = arguments.len().saturating_sub(foreign_words);
    let own_words = arguments.iter().take(own_end).skip(1).map(|word| word.to_string_lossy().into_owned());
    let mut words = vec!["etcd-ha".to_owned()];
    words.extend(hide_secrets(own_words));
    words.extend(stand_in);
    words.join(" ")
}

/// Hides the commands that print a password, and the private parts of URLs. Leaves out `--reason`, which has a field of its own.
fn hide_secrets(mut words: impl Iterator<Item = String>) -> Vec<String> {
    let mut shown = Vec::new();
    while let Some(word) = words.next() {
        let flag = word.split('=').next().unwrap_or_default();
        let is_secret_flag = flag.starts_with("--") && flag.ends_with("-command");
        if !is_secret_flag && flag != "--reason" {
            shown.push(quote_if_needed(&hide_in_urls(&word)));
            continue;
        }
        if is_secret_flag {
            shown.push(format!("{flag} {HIDDEN}"));
        }
        let is_value_next = flag == word;
        if is_value_next {
            words.next();
        }
    }
    shown
}

fn quote_if_needed(word: &str) -> String {
    if word.is_empty() || word.contains(char::is_whitespace) { quote(word) } else { word.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command_path::CommandPath;
    use crate::cli::commands::parser;

    #[test]
    fn no_secret_stays_in_a_command_line() {
        for (typed, described) in [
            ("deploy -i prod.yaml --limit a,b", "deploy -i prod.yaml --limit a,b"),
            ("--reason hunter2 deploy", "deploy"),
            ("deploy --reason=hunter2 -y", "deploy -y"),
            (
                "deploy --ca-pass-command hunter2 --pass-command=hunter2",
                "deploy --ca-pass-command (hidden) --pass-command (hidden)",
            ),
            ("deploy --release https://a:hunter2@m.test/hunter2/e.tgz", "deploy --release https://m.test/…"),
            ("exec node01 -- mysql -phunter2 -- x", "exec node01 -- mysql"),
            (
                "-i prod.yaml etcdctl --on node01 --user root:hunter2 put /a hunter2",
                "-i prod.yaml etcdctl --on node01 put",
            ),
            ("etcdctl -- user add a:hunter2", "etcdctl -- user add"),
            ("etcdctl put -- /a -- hunter2", "etcdctl put"),
        ] {
            let arguments: Vec<OsString> = format!("/bin/etcd-ha {typed}").split(' ').map(Into::into).collect();
            let matches = parser().try_get_matches_from(CommandPath::of(&parser(), &arguments).args).unwrap();
            assert_eq!(describe_command_line(&arguments, &matches), format!("etcd-ha {described}"));
        }
    }
}
