//! Reads the source files, and finds the items that they use.

#![allow(clippy::unwrap_used, clippy::panic)]

use std::path::{Path, PathBuf};

/// The crates in `crates/`. The modules of `common` count as separate layers.
pub const WORKSPACE: &[&str] = &["common", "etcd", "pki", "release", "ssh", "storage"];

/// A source file, without its comments and string literals.
pub struct Source {
    /// The path within the layer.
    pub path: PathBuf,
    /// The path in the repository.
    pub file: String,
    pub layer: String,
    pub code: String,
    /// Whether the file is in `crates/`.
    of_workspace: bool,
}

impl Source {
    /// Whether `super` is the root of the crate.
    fn is_at_the_root(&self) -> bool {
        self.path.file_name().is_some_and(|name| name == "mod.rs") && self.path.components().count() == 2
            || self.path.components().count() == 1
    }

    fn line_of(&self, offset: usize) -> usize {
        self.code[..offset].matches('\n').count() + 1
    }

    /// The paths of all used items from the root of a crate, with their line: `etcd::config::UNIT`.
    pub fn uses(&self) -> Vec<(usize, String)> {
        let mut uses = Vec::new();
        let own: &[&str] = match (self.of_workspace, self.is_at_the_root()) {
            (true, _) => &[],
            (false, true) => &["crate::", "etcd_ha::", "super::"],
            (false, false) => &["crate::", "etcd_ha::"],
        };
        let others = WORKSPACE.iter().map(|name| format!("{name}::"));
        for root in own.iter().map(ToString::to_string).chain(others) {
            for (at, _) in self.code.match_indices(&root) {
                let before = self.code[..at].chars().next_back().unwrap_or(' ');
                if before.is_alphanumeric() || before == '_' || before == ':' {
                    continue;
                }
                let paths = paths(&self.code[at + root.len()..]);
                let prefix = if own.contains(&root.as_str()) || root == "common::" { "" } else { &root };
                uses.extend(paths.into_iter().map(|path| (self.line_of(at), format!("{prefix}{path}"))));
            }
        }
        uses
    }

    /// The line that uses a crate (`name::` or `use name`), if there is one. The name as part of another path does not
    /// count.
    pub fn names(&self, name: &str) -> Option<usize> {
        let name = name.replace('-', "_");
        let found = self.code.match_indices(&name).find(|(at, _)| {
            let before = self.code[..*at].trim_end_matches("::").len() == *at
                && !self.code[..*at].ends_with(|c: char| c.is_alphanumeric() || c == '_');
            let after = &self.code[at + name.len()..];
            before && (after.starts_with("::") || self.code[..*at].ends_with("use ") && after.starts_with(';'))
        });
        found.map(|(at, _)| self.line_of(at))
    }
}

/// Expands a path with groups: `{pki, ssh::{quote, Session}}` becomes three paths.
pub fn paths(text: &str) -> Vec<String> {
    let Some(group) = text.trim_start().strip_prefix('{') else {
        let end = text.find(|c: char| !(c.is_alphanumeric() || c == '_' || c == ':')).unwrap_or(text.len());
        let (path, rest) = text.split_at(end);
        return match path.strip_suffix("::") {
            Some(prefix) if rest.starts_with('{') => {
                paths(rest).into_iter().map(|path| format!("{prefix}::{path}")).collect()
            }
            _ => vec![path.trim_end_matches(':').to_owned()],
        };
    };
    let (mut all, mut depth, mut start) = (Vec::new(), 0, 0);
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' | '}' if depth == 0 => {
                let item = group[start..at].trim();
                if !item.is_empty() {
                    all.extend(paths(item));
                }
                start = at + 1;
                if c == '}' {
                    break;
                }
            }
            _ => {}
        }
    }
    all
}

/// Replaces comments and string literals with spaces, and keeps the line numbers.
pub fn code(text: &str) -> String {
    let mut code = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        let raw = rest.starts_with("r#\"").then_some("\"#").or(rest.starts_with("r\"").then_some("\""));
        let taken = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if let Some(end) = raw.filter(|_| !code.ends_with(|c: char| c.is_alphanumeric() || c == '_')) {
            let start = end.len() + 1;
            rest[start..].find(end).map_or(rest.len(), |at| start + at + end.len())
        } else if c == '"' {
            let mut escaped = false;
            let end = rest[1..].find(|c: char| {
                let ends = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                ends
            });
            end.map_or(rest.len(), |at| at + 2)
        } else if rest.starts_with("'\"'") || rest.starts_with("'\\\"'") {
            rest[1..].find('\'').unwrap() + 2
        } else {
            code.push(c);
            rest = &rest[c.len_utf8()..];
            continue;
        };
        code.extend(rest[..taken].chars().filter(|c| *c == '\n'));
        code.push(' ');
        rest = &rest[taken..];
    }
    code
}

/// The Rust files below a folder.
pub fn files_below(folder: PathBuf) -> Vec<PathBuf> {
    let (mut files, mut folders) = (Vec::new(), vec![folder]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push(path);
            }
        }
    }
    files
}

pub fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut sources = Vec::new();
    for name in std::iter::once("").chain(WORKSPACE.iter().copied()) {
        let src = if name.is_empty() { root.join("src") } else { root.join("crates").join(name).join("src") };
        for path in files_below(src.clone()) {
            let inner = path.strip_prefix(&src).unwrap();
            // Each crate, each folder of `src` and each module of `common` is a layer.
            let inner = if matches!(name, "" | "common") { inner.to_path_buf() } else { Path::new(name).join(inner) };
            let layer =
                inner.components().next().unwrap().as_os_str().to_str().unwrap().trim_end_matches(".rs").to_owned();
            if layer != "lib" && layer != "main" {
                let code = code(&std::fs::read_to_string(&path).unwrap());
                let file = path.strip_prefix(root).unwrap().display().to_string();
                sources.push(Source { path: inner, file, layer, code, of_workspace: !name.is_empty() });
            }
        }
    }
    sources.sort_by(|a, b| a.path.cmp(&b.path));
    sources
}

#[test]
fn the_scanner_finds_all_uses() {
    let text = "//! crate::a\nuse crate::{b, c::{d, e::f}};\nlet x = \"crate::g\"; // crate::h\nlet y = '\"'; crate::i::J\nr#\"\ncrate::k \"\n\"#\nfn z() { crate::l() }\n";
    let source = |text| Source {
        path: "layer/file.rs".into(),
        file: String::new(),
        layer: "layer".into(),
        code: code(text),
        of_workspace: false,
    };
    let uses: Vec<(usize, String)> = source(text).uses();
    let uses: Vec<(usize, &str)> = uses.iter().map(|(line, path)| (*line, path.as_str())).collect();
    assert_eq!(uses, [(2, "b"), (2, "c::d"), (2, "c::e::f"), (4, "i::J"), (8, "l")]);
    let source = source("std::time::A; use tar;");
    assert_eq!((source.names("time"), source.names("tar")), (None, Some(1)));
}
