//! The scripts and the parser of a host's facts have the same keys. The parser ignores an unknown one, since hosts are not trusted.

use crate::host::script::OBSERVATION;
use regex::Regex;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The keys that a script prints without naming them after one of its functions for output, and the code that does so.
const INDIRECT_KEYS: [(&str, &str); 9] = [
    ("restore", "restore_key=restore\n"),
    ("restore.previous", "restore_key=restore.previous\n"),
    ("left-out successors pki-record dependents", "for record in left-out successors pki-record dependents; do"),
    ("exposed", "report_exposed_ancestor exposed \""),
    ("exposed-config", "report_exposed_ancestor exposed-config \""),
    ("stat", "stat -c 'stat %n"),
    ("label", "stat -L -c 'label %C"),
    ("noexec", r"/noexec \1/p"),
    ("route former-route", "print_section routes "),
];

/// The keys that `sections.rs` replaces by others.
const KEYS_OF_SECTIONS: [&str; 2] = ["routes", "files"];

/// The files below `model/src/host` that read keys, besides those in `facts/parse`, each with the prefix that its keys lack.
const OTHER_READERS: [(&str, &str); 5] = [
    ("drop_ins.rs", ""),
    ("facts/limits.rs", ""),
    ("facts/runtime.rs", ""),
    ("pod.rs", "pod-"),
    ("started.rs", "started-"),
];

fn list_printed_keys() -> BTreeSet<String> {
    let script = format!("{}{}", *OBSERVATION, include_str!("pod.sh"));
    let output =
        r#"(?m)(?:^|[ \t;(])(?:v|print_section|report_first_line|queue_file (?:file|lines)) "?([a-z][a-z0-9.-]*) "#;
    let code = script.lines().filter(|line| !line.trim_start().starts_with('#')).collect::<Vec<_>>().join("\n");
    let mut keys: BTreeSet<String> =
        Regex::new(output).unwrap().captures_iter(&code).map(|call| call[1].into()).collect();
    for (indirect_keys, printing_code) in INDIRECT_KEYS {
        assert!(script.contains(printing_code), "no script has `{printing_code}`");
        keys.extend(indirect_keys.split_whitespace().map(str::to_owned));
    }
    keys.retain(|key| !KEYS_OF_SECTIONS.contains(&key.as_str()));
    keys
}

/// Returns the first text in the pattern of each arm of a `match key` or a `match (key, value)`.
fn list_keys_in(source: &str) -> Vec<String> {
    let mut keys = Vec::new();
    let mut indent_of_arms = None;
    for line in source.lines() {
        let code = line.trim_start();
        let indent = line.len() - code.len();
        if code.ends_with("match key {") || code.ends_with("match (key, value) {") {
            indent_of_arms = Some(indent + 4);
        } else if Some(indent) < indent_of_arms && !code.is_empty() {
            indent_of_arms = None;
        } else if Some(indent) == indent_of_arms
            && let Some((pattern, _)) = code.split_once(" =>")
        {
            keys.extend(pattern.split('|').filter_map(|choice| choice.split('"').nth(1)).map(str::to_owned));
        }
    }
    keys
}

fn list_parsed_keys() -> BTreeSet<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../model/src/host");
    let subjects = fs::read_dir(folder.join("facts/parse")).unwrap().map(|entry| (entry.unwrap().path(), ""));
    let mut keys = BTreeSet::from(["checked".to_owned()]);
    for (file, prefix) in subjects.chain(OTHER_READERS.map(|(file, prefix)| (folder.join(file), prefix))) {
        let own_keys = list_keys_in(&fs::read_to_string(&file).unwrap());
        assert!(!own_keys.is_empty(), "{}", file.display());
        keys.extend(own_keys.into_iter().map(|key| format!("{prefix}{key}")));
    }
    keys
}

#[test]
fn scripts_and_parser_have_the_same_keys() {
    let (printed, parsed) = (list_printed_keys(), list_parsed_keys());
    let only_printed: Vec<_> = printed.difference(&parsed).collect();
    let only_parsed: Vec<_> = parsed.difference(&printed).collect();
    assert!(
        only_printed.is_empty() && only_parsed.is_empty(),
        "only printed: {only_printed:?}\nonly parsed: {only_parsed:?}"
    );
}
