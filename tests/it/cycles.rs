//! Checks that source files have no circular imports, so that each one can be read, tested and moved on its own.

#![allow(clippy::unwrap_used, clippy::panic)]

use crate::sources::{code, files_below, paths};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The modules of a crate by path, for example `host::facts`. The path of the root is empty.
type Modules = BTreeMap<String, Module>;

struct Module {
    /// The code without tests and re-exports.
    code: String,
    /// The paths of re-exported items by name.
    exports: BTreeMap<String, String>,
    /// Whether the file is a `mod.rs`, which only lists modules and re-exports.
    is_list: bool,
}

/// Items that a `mod.rs` must not define.
const ITEMS: [&str; 8] = ["fn ", "struct ", "enum ", "trait ", "impl", "macro_rules!", "const ", "static "];

impl Module {
    fn read(path: &Path) -> Self {
        let text = code(&std::fs::read_to_string(path).unwrap());
        let text = text.split("#[cfg(test)]\nmod tests").next().unwrap();
        let (mut own, mut exports) = (String::new(), BTreeMap::new());
        for (number, part) in text.split("pub use ").enumerate() {
            let mut rest = part;
            if number > 0 {
                let end = part.find(';').unwrap();
                for path in paths(&part[..=end]) {
                    exports.insert(path.rsplit("::").next().unwrap().to_owned(), path);
                }
                rest = &part[end..];
            }
            own.push_str(rest);
        }
        Self { code: own, exports, is_list: path.ends_with("mod.rs") }
    }
}

fn modules(src: &Path) -> Modules {
    let mut modules = Modules::new();
    for file in files_below(src.to_owned()) {
        let path = file.strip_prefix(src).unwrap().with_extension("");
        let mut names: Vec<&str> = path.iter().map(|name| name.to_str().unwrap()).collect();
        if names.iter().any(|name| name.contains("test")) {
            continue;
        }
        if matches!(*names.last().unwrap(), "mod" | "lib" | "main") {
            names.pop();
        }
        modules.insert(names.join("::"), Module::read(&file));
    }
    modules
}

fn joined(module: &str, path: &str) -> String {
    if module.is_empty() { path.to_owned() } else { format!("{module}::{path}") }
}

fn parent(module: &str) -> &str {
    module.rsplit_once("::").map_or("", |(parent, _)| parent)
}

/// The path from the root of the crate, or `None` if `path` belongs to another crate.
fn absolute(modules: &Modules, module: &str, path: &str) -> Option<String> {
    if let Some(path) = path.strip_prefix("crate::") {
        return Some(path.to_owned());
    }
    let (mut from, mut rest) = (module, path.strip_prefix("self::").unwrap_or(path));
    while let Some(path) = rest.strip_prefix("super::") {
        (from, rest) = (parent(from), path);
    }
    let first = joined(from, rest.split("::").next().unwrap());
    (from != module || path.starts_with("super::") || modules.contains_key(&first)).then(|| joined(from, rest))
}

/// The module that defines an item.
fn defining_module(modules: &Modules, path: &str) -> Option<String> {
    let mut module = path;
    while !modules.contains_key(module) {
        module = parent(module);
    }
    let rest = path.strip_prefix(module).unwrap().trim_start_matches("::");
    match modules[module].exports.get(rest.split("::").next().unwrap()) {
        // Other exports belong to other crates.
        Some(export) => defining_module(modules, &absolute(modules, module, export)?),
        None => Some(module.to_owned()),
    }
}

/// The modules from which a module imports items.
fn imports(modules: &Modules, name: &str) -> BTreeSet<String> {
    if modules[name].is_list {
        return BTreeSet::new();
    }
    let code = &modules[name].code;
    let children = modules.keys().filter(|child| !child.is_empty() && parent(child) == name);
    let children = children.map(|child| format!("{}::", child.rsplit("::").next().unwrap()));
    let mut found = BTreeSet::new();
    for root in ["crate::".to_owned(), "super::".to_owned()].into_iter().chain(children) {
        for (at, _) in code.match_indices(&root) {
            if code[..at].ends_with(|before: char| before.is_alphanumeric() || "_:.".contains(before)) {
                continue;
            }
            let used = paths(&code[at..]);
            found.extend(used.iter().filter_map(|path| defining_module(modules, &absolute(modules, name, path)?)));
        }
    }
    found.remove(name);
    found
}

/// The imports that are part of a cycle.
fn cycles(modules: &Modules) -> Vec<String> {
    let graph: BTreeMap<&str, BTreeSet<String>> =
        modules.keys().map(|name| (name.as_str(), imports(modules, name))).collect();
    let reachable = |from: &str| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from.to_owned()]);
        while let Some(module) = next.pop() {
            next.extend(graph[module.as_str()].iter().filter(|module| seen.insert((*module).clone())).cloned());
        }
        seen
    };
    let mut found = Vec::new();
    for (module, imported) in &graph {
        found
            .extend(imported.iter().filter(|to| reachable(to).contains(*module)).map(|to| format!("{module} -> {to}")));
    }
    found
}

#[test]
fn files_have_no_circular_imports() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let crates = std::fs::read_dir(root.join("crates")).unwrap().map(|entry| entry.unwrap().path().join("src"));
    for src in crates.chain([root.join("src")]) {
        let modules = modules(&src);
        let found = cycles(&modules);
        assert!(found.is_empty(), "{}:\n{}", src.display(), found.join("\n"));
    }
}

#[test]
fn mod_files_define_no_items() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let files = files_below(root.join("src")).into_iter().chain(files_below(root.join("crates")));
    for file in files.filter(|file| file.ends_with("mod.rs")) {
        for line in code(&std::fs::read_to_string(&file).unwrap()).lines() {
            let item =
                line.trim_start_matches("pub").trim_start_matches("(crate)").trim_start_matches("(super)").trim_start();
            assert!(!ITEMS.iter().any(|kind| item.starts_with(kind)), "{}: {line}", file.display());
        }
    }
}

#[test]
fn cycles_are_found() {
    let module = |code: &str, exports: &[(&str, &str)]| Module {
        code: code.to_owned(),
        exports: exports.iter().map(|(name, path)| ((*name).to_owned(), (*path).to_owned())).collect(),
        is_list: false,
    };
    let modules = |second: &str| {
        Modules::from([
            (String::new(), module("", &[])),
            ("a".to_owned(), module("", &[("One", "one::One")])),
            ("a::one".to_owned(), module("use super::two::{Two, other};", &[])),
            ("a::two".to_owned(), module(second, &[])),
        ])
    };
    assert_eq!(cycles(&modules("use std::fs;")), [""; 0]);
    assert_eq!(cycles(&modules("use crate::a::One;")), ["a::one -> a::two", "a::two -> a::one"]);
}
