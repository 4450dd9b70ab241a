//! The habits that all subcommands share.

use super::command_path::CommandPath;
use super::commands::{WITHOUT_JSON, parser};
use clap::{ArgMatches, Command};
use report::width;
use std::ffi::OsString;
use std::path::PathBuf;

/// They change neither a host, nor the PKI folder, the inventory or the set of backups. A new subcommand counts as changing.
const READING: &str = "check, plan, status, health, explain, usage, logs, history, backup list, backup verify, backup get, \
    backup diff, backup timeline, connect shell, connect tunnel, certs show, certs verify, playbook show, ssh show, lock status, \
    schema, completions, man, help";

fn all_below(command: &Command, words: &str) -> Vec<(String, Command)> {
    let mut all = Vec::new();
    for subcommand in command.get_subcommands() {
        let words = format!("{words} {}", subcommand.get_name()).trim().to_owned();
        all.extend(all_below(subcommand, &words));
        all.push((words, subcommand.clone()));
    }
    all
}

/// The matches of the innermost subcommand, for a line up to its first pipe or redirection.
fn parse(line: &str) -> Result<ArgMatches, clap::Error> {
    let words = line.split_whitespace().take_while(|word| !word.contains(['|', '<', '>']));
    let root = parser();
    let args = CommandPath::of(&root, &words.map(OsString::from).collect::<Vec<_>>()).args;
    let mut matches = root.try_get_matches_from(args)?;
    while let Some((_, inner)) = matches.remove_subcommand() {
        matches = inner;
    }
    Ok(matches)
}

#[track_caller]
fn accepted(line: &str) -> ArgMatches {
    parse(line).unwrap_or_else(|error| panic!("{line}\n{error}"))
}

#[test]
fn every_command_has_the_same_habits() {
    let all = all_below(&parser(), "");
    assert!(
        all.len() > 62
            && READING.split(", ").chain(WITHOUT_JSON).all(|name| all.iter().any(|(words, _)| words == name))
    );
    let running = all.iter().filter(|(_, command)| !command.is_subcommand_required_set()).count();
    assert_eq!(include_str!("examples.txt").lines().count(), 2 * running, "an example belongs to no command");
    for line in ["deploy --nonsense", "logs --since nonsense", "replace", "restore --undo --continue"] {
        assert!(parse(&format!("etcd-ha {line}")).is_err(), "{line}");
    }
    for (words, command) in all {
        let [short, long] =
            ["-h", "--help"].map(|flag| parse(&format!("etcd-ha {words} {flag}")).unwrap_err().to_string());
        for line in short.lines().chain(long.lines()).filter(|line| !line.starts_with("Usage: ")) {
            assert!(width(line) <= 80, "{words}: {line}");
        }
        let ["Examples:", first, second, "", ..] = short.lines().map(str::trim).collect::<Vec<_>>()[..] else {
            panic!("{short}")
        };
        assert_ne!(first, second);
        accepted(second);
        let arguments = first.replace(" -i prod.yaml", "").replace(" --dry-run", "");
        let arguments = arguments.strip_prefix(&format!("etcd-ha {words}")).unwrap();
        accepted(first);
        if command.is_subcommand_required_set() {
            continue;
        }
        let arguments = if words == "upgrade" { "3.6.18" } else { arguments };
        let with = |flags: &str| accepted(&format!("etcd-ha {words} {flags} {arguments}"));
        with("-o json");
        if !READING.split(", ").any(|reading| reading == words) {
            assert!(with("--yes").get_flag("yes") && with("-y").get_flag("yes"), "{words}");
            assert!(with("--dry-run -y").get_flag("dry_run"), "{words}");
        }
        let with_leading = accepted(&format!("etcd-ha -i first.yaml {words} {arguments}"));
        for arg in command.get_arguments() {
            let (id, name) = (arg.get_id().as_str(), arg.get_long().unwrap_or_default());
            if arg.get_short() == Some('i') {
                assert_eq!(with_leading.get_one(id), Some(&PathBuf::from("first.yaml")), "{words}");
            }
            if name == "limit" && !arg.is_hide_set() {
                let matches = accepted(&format!("etcd-ha {words} {arguments} a,b c"));
                assert!(matches.get_many::<String>("hosts").unwrap().rev().take(3).eq(["c", "b", "a"]), "{words}");
            }
            let is_duration = arg.get_value_names().is_some_and(|names| names == ["DURATION"] || names == ["SECONDS"]);
            if is_duration || name.ends_with("timeout") || name.ends_with("lifetime") || name == "since" {
                with(&format!("--{name} 2m"));
            }
        }
    }
}

#[test]
fn the_inventory_may_stand_before_any_word_of_a_subcommand() {
    for line in [
        "-ia status",
        "--inventory=a status",
        "-vi a status",
        "-o json -i a certs show",
        "certs -i a show",
        "backup -i a list",
        "-i a etcdctl txn -i",
    ] {
        assert_eq!(accepted(&format!("etcd-ha {line}")).get_one("inventory"), Some(&PathBuf::from("a")), "{line}");
    }
    for line in ["-i", "-i status", "backup -i", "-i a status -i b", "deploy node01 --prune", "destroy node01"] {
        assert!(parse(&format!("etcd-ha {line}")).is_err(), "{line}");
    }
}
