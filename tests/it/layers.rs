//! In `operations`, the planner and what it uses stand below `advice/` and `run/`, which call it. The compiler allows a circle of
//! modules within one crate, so this test reads the sources, as rustfmt writes them.

use crate::sources::list_rust_files;
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::Path;

const UPPER_MODULES: [&str; 2] = ["advice", "run"];
/// Through any of these, the planner could reach an upper module.
const LOWER_MODULES: [&str; 6] = ["engine", "files", "planner", "playbook", "request", "tasks"];

/// Splits code into names, `::` and single characters.
fn split_into_tokens(code: &str) -> VecDeque<&str> {
    let is_of_name = |character: char| character.is_alphanumeric() || character == '_';
    let mut tokens = VecDeque::new();
    let mut rest = code.trim_start();
    while let Some(first) = rest.chars().next() {
        let length = if is_of_name(first) {
            rest.find(|character| !is_of_name(character)).unwrap_or(rest.len())
        } else if rest.starts_with("::") {
            2
        } else {
            first.len_utf8()
        };
        tokens.push_back(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    tokens
}

/// Takes `expected` from the tokens, if it is the next one.
fn take(tokens: &mut VecDeque<&str>, expected: &str) -> bool {
    let is_next = tokens.front() == Some(&expected);
    if is_next {
        tokens.pop_front();
    }
    is_next
}

/// An item that code names.
struct Named<'a> {
    /// From the root of the crate.
    path: Vec<&'a str>,
    /// The name after `as`.
    alias: Option<&'a str>,
}

/// Takes a path from the tokens, and returns the items that it names: several, if it has a group in braces. The path begins in the
/// module `path`.
fn take_path<'a>(tokens: &mut VecDeque<&'a str>, mut path: Vec<&'a str>) -> Vec<Named<'a>> {
    while let Some(token) = tokens.pop_front() {
        match token {
            "{" => return take_group(tokens, &path),
            "crate" => path.clear(),
            "super" => _ = path.pop(),
            "self" => {}
            name => path.push(name),
        }
        if !take(tokens, "::") {
            break;
        }
    }
    let alias = if take(tokens, "as") { tokens.pop_front() } else { None };
    vec![Named { path, alias }]
}

/// Takes the paths of a group from the tokens, and its closing brace.
fn take_group<'a>(tokens: &mut VecDeque<&'a str>, prefix: &[&'a str]) -> Vec<Named<'a>> {
    let mut items = Vec::new();
    while !tokens.is_empty() && !take(tokens, "}") {
        items.extend(take_path(tokens, prefix.to_vec()));
        take(tokens, ",");
    }
    items
}

/// Returns the code of a file without its comment lines, by module. The file is `module`, and may have inline modules.
fn split_into_modules<'a>(source: &'a str, module: &[&'a str]) -> BTreeMap<Vec<&'a str>, String> {
    let mut code_by_module: BTreeMap<Vec<&str>, String> = BTreeMap::new();
    let mut current_module = module.to_vec();
    let mut closing_lines = Vec::new();
    for line in source.lines().filter(|line| !line.trim_start().starts_with("//")) {
        let words: Vec<&str> = line.split_whitespace().collect();
        if let [.., "mod", name, "{"] = words[..] {
            let indentation = line.len() - line.trim_start().len();
            closing_lines.push(format!("{}}}", &line[..indentation]));
            current_module.push(name);
        } else if closing_lines.last().is_some_and(|closing_line| closing_line == line) {
            closing_lines.pop();
            current_module.pop();
        } else {
            code_by_module.entry(current_module.clone()).or_default().extend([line, "\n"]);
        }
    }
    code_by_module
}

/// Returns the names at the root of a crate that lead into an upper module: its own, and those of its re-exported items.
fn list_upper_names(root_source: &str) -> Vec<String> {
    let mut names = UPPER_MODULES.map(str::to_owned).to_vec();
    let root_code = split_into_modules(root_source, &[]).remove(&Vec::new()).unwrap_or_default();
    let mut tokens = split_into_tokens(&root_code);
    while let Some(token) = tokens.pop_front() {
        if token != "use" {
            continue;
        }
        for Named { path, alias } in take_path(&mut tokens, Vec::new()) {
            if let Some(first) = path.first()
                && let Some(last) = path.last()
                && UPPER_MODULES.contains(first)
            {
                assert_ne!(*last, "*", "the root has to name each item that it takes from `{first}`");
                names.push(alias.unwrap_or(last).to_owned());
            }
        }
    }
    names
}

/// Returns the paths in a file that begin with one of `upper_names` at the root of the crate, or that import the whole root.
fn find_upward_paths(source: &str, module: &[&str], upper_names: &[String]) -> Vec<String> {
    let mut upward_paths = Vec::new();
    for (module, code) in split_into_modules(source, module) {
        let mut tokens = split_into_tokens(&code);
        while let Some(&token) = tokens.front() {
            let begins_path = matches!(token, "crate" | "super") && matches!(tokens.get(1), Some(&("::" | "as")));
            if !begins_path {
                tokens.pop_front();
                continue;
            }
            for Named { path, .. } in take_path(&mut tokens, module.clone()) {
                let name_at_root = path.first().copied().unwrap_or("*");
                if name_at_root == "*" || upper_names.iter().any(|name| name == name_at_root) {
                    upward_paths.push(format!("crate::{}", path.join("::")));
                }
            }
        }
    }
    upward_paths
}

#[test]
fn the_planner_uses_neither_advice_nor_the_run() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/operations/src");
    let upper_names = list_upper_names(&fs::read_to_string(root.join("lib.rs")).unwrap());
    assert!(upper_names.iter().any(|name| name == "advise"), "the re-exports were not read: {upper_names:?}");
    let mut unread_modules = LOWER_MODULES.to_vec();
    let mut violations = Vec::new();
    for file in list_rust_files(root.clone()).unwrap() {
        let name = file.strip_prefix(&root).unwrap().to_str().unwrap();
        let module: Vec<&str> = name.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        if !LOWER_MODULES.contains(&module[0]) {
            continue;
        }
        unread_modules.retain(|unread| *unread != module[0]);
        for path in find_upward_paths(&fs::read_to_string(&file).unwrap(), &module, &upper_names) {
            violations.push(format!("{name}: {path}"));
        }
    }
    assert!(unread_modules.is_empty(), "no sources were found for {unread_modules:?}");
    assert!(violations.is_empty(), "return a proposal or a `Need`, and let the run act on it: {violations:#?}");
}

#[test]
fn each_way_to_name_an_upper_item_is_found() {
    let root = "pub use advice::search::{advise, verify as check};\npub use run::existing;\npub use request::Request;";
    let upper_names = list_upper_names(root);
    for (source, expected) in [
        ("use crate::advice::commands::checked;", "crate::advice::commands::checked"),
        ("use super::super::advice;", "crate::advice"),
        ("use self::super::{super::run::site, pass};", "crate::run::site"),
        ("use crate::{advice, request::{Data, Intent}, run::{self as r}};", "crate::advice crate::run"),
        ("use crate::{\n    engine::Run,\n    run::passes,\n};", "crate::run::passes"),
        ("fn plan() { crate::run::existing::finding(); }", "crate::run::existing::finding"),
        ("use crate::{Request, advise, check};", "crate::advise crate::check"),
        ("fn plan() { super::super::existing::finding(); }", "crate::existing::finding"),
        ("use crate::*;", "crate::*"),
        ("use crate as root;", "crate::"),
        ("mod tests {\n    use super::super::super::run;\n}", "crate::run"),
        ("mod tests {\n    use super::super::run;\n}\nuse super::super::advice;", "crate::advice"),
        ("use super::run;\nuse crate::engine::run::Run;\nuse super::*;", ""),
        ("/// See [`crate::run`].\npub(crate) fn run(advice: crate::Request) {}", ""),
    ] {
        assert_eq!(find_upward_paths(source, &["planner", "deploy"], &upper_names).join(" "), expected, "{source}");
    }
}
