//! Advice names a changing command as a typed `Command`, which is previewed before it is printed. `text_commands.txt` lists the
//! exceptions, with their reasons.

use crate::sources::{list_folder, list_rust_files};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const CHANGING_COMMANDS: &str = "certs renew, certs revoke, certs rotate-ca, deploy, destroy, maintain, reboot, recover, remove, \
    repair, replace, restart, restore, rollback, start, stop, upgrade";

/// Returns a Rust file without its comments and its tests. A string that continues over several lines becomes one line.
fn extract_code(source: &str) -> String {
    let before_tests = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines: Vec<&str> = before_tests.lines().map(str::trim).filter(|line| !line.starts_with("//")).collect();
    lines.join("\n").replace("\\\n", "")
}

/// Returns each changing subcommand that follows the program's name in the code of a Rust file.
fn find_text_commands(source: &str) -> Vec<&'static str> {
    let mut commands = Vec::new();
    for after_program in extract_code(source).split("etcd-ha ").skip(1) {
        for command in CHANGING_COMMANDS.split(", ") {
            let Some(rest) = after_program.strip_prefix(command) else { continue };
            let is_whole_word = !rest.starts_with(|next: char| next.is_ascii_lowercase());
            if is_whole_word {
                commands.push(command);
            }
        }
    }
    commands
}

#[test]
fn each_command_in_plain_text_has_a_reason() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut files = list_rust_files(root.join("src")).unwrap();
    for package in list_folder(&root.join("crates")).unwrap() {
        files.extend(list_rust_files(package.join("src")).unwrap());
    }
    let mut unlisted: BTreeMap<String, i32> = BTreeMap::new();
    for file in files {
        let name = file.strip_prefix(root).unwrap().display().to_string();
        if name.contains("/tests/") || name.ends_with("tests.rs") {
            continue;
        }
        for command in find_text_commands(&fs::read_to_string(&file).unwrap()) {
            *unlisted.entry(format!("{name}: {command}")).or_default() += 1;
        }
    }
    for line in include_str!("text_commands.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (name, commands) = line.split_once(": ").unwrap();
        for command in commands.split(", ") {
            *unlisted.entry(format!("{name}: {command}")).or_default() -= 1;
        }
    }
    unlisted.retain(|_, count| *count != 0);
    assert!(unlisted.is_empty(), "use a `Command`, or correct text_commands.txt by these counts: {unlisted:#?}");
}

#[test]
fn only_changing_commands_in_code_count() {
    for (source, expected) in [
        ("\"`etcd-ha stop`, then `etcd-ha \\\n    certs renew`\"", vec!["stop", "certs renew"]),
        ("\"etcd-ha deploys; see `etcd-ha explain`\"", vec![]),
        ("  /// `etcd-ha deploy`", vec![]),
        ("#[cfg(test)]\nmod tests { \"etcd-ha deploy\" }", vec![]),
    ] {
        assert_eq!(find_text_commands(source), expected, "{source}");
    }
}
