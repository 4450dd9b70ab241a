//! Checks which parts of the program may use which others, and which may use a dependency. Change these lists only on
//! purpose.

#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The crates in `crates/`. The modules of `common` count as separate layers.
const WORKSPACE: &[&str] = &["common", "etcd", "pki", "release", "ssh", "storage"];

/// Each layer (a crate, or a folder or file of `src`), and the layers that it may use.
const LAYERS: &[(&str, &[&str])] = &[
    ("error", &[]),
    // Every layer that reads files needs size limits.
    ("files", &[]),
    // Every layer that talks to hosts can report timings.
    ("timing", &[]),
    // Shared by the tests of scripts.
    ("testing", &[]),
    ("words", &[]),
    ("yaml", &["error", "files", "words"]),
    ("ssh", &["error", "files", "testing", "timing"]),
    ("pki", &["error", "files"]),
    ("release", &["error", "files"]),
    ("etcd", &["error", "files", "ssh", "timing", "words"]),
    ("storage", &["error", "files"]),
    ("report", &["error"]),
    // Their settings types are part of the inventory.
    ("inventory", &["error", "storage", "ssh", "pki", "release", "etcd", "yaml", "words"]),
    ("host", &["error", "inventory", "ssh", "testing", "timing"]),
    ("desired", &["storage", "inventory", "host", "etcd", "pki", "release", "testing", "words"]),
    ("cluster", &["error", "inventory", "host", "desired", "etcd", "release"]),
    (
        "fleet",
        &[
            "error",
            "inventory",
            "host",
            "desired",
            "cluster",
            "etcd",
            "pki",
            "release",
            "report",
            "storage",
            "testing",
            "words",
        ],
    ),
    (
        "tasks",
        &[
            "error",
            "files",
            "inventory",
            "host",
            "desired",
            "cluster",
            "fleet",
            "etcd",
            "pki",
            "release",
            "report",
            "testing",
        ],
    ),
    ("backup", &["error", "inventory", "host", "desired", "cluster", "fleet", "etcd", "pki", "report", "storage"]),
    ("playbook", &["tasks", "words", "yaml"]),
    ("engine", &["error", "words", "inventory", "playbook", "tasks", "host", "desired", "cluster", "fleet", "report"]),
    ("diagnosis", &["error", "inventory", "tasks", "host", "desired", "cluster", "fleet", "etcd", "pki", "report"]),
    (
        "operations",
        &[
            "error",
            "words",
            "inventory",
            "playbook",
            "engine",
            "tasks",
            "backup",
            "diagnosis",
            "fleet",
            "host",
            "desired",
            "cluster",
            "etcd",
            "release",
            "report",
        ],
    ),
    (
        "tools",
        &[
            "error",
            "inventory",
            "operations",
            "backup",
            "diagnosis",
            "fleet",
            "host",
            "desired",
            "cluster",
            "etcd",
            "pki",
            "release",
            "report",
            "ssh",
            "words",
        ],
    ),
    ("clients", &["error", "inventory", "tools", "fleet", "desired", "cluster", "etcd", "pki", "report", "ssh"]),
    (
        "cli",
        &[
            "tools",
            "clients",
            "operations",
            "backup",
            "error",
            "inventory",
            "playbook",
            "engine",
            "tasks",
            "fleet",
            "diagnosis",
            "ssh",
            "host",
            "desired",
            "cluster",
            "etcd",
            "pki",
            "release",
            "report",
            "timing",
            "words",
        ],
    ),
];

/// Exceptions: single items that a layer may use of another one.
const ITEMS: &[(&str, &str, &[&str])] = &[
    // The function that quotes scripts, and types of SSH connections and their options.
    ("fleet", "ssh", &["Bandwidth", "Connector", "quote", "SshError"]),
    ("desired", "ssh", &["quote"]),
    ("backup", "ssh", &["quote", "Said"]),
    ("tasks", "ssh", &["quote"]),
    ("operations", "ssh", &["quote"]),
    ("diagnosis", "ssh", &["quote", "SshError"]),
    // The processor of a host.
    ("diagnosis", "release", &["Arch"]),
    ("backup", "release", &["Arch"]),
    ("cli", "storage", &["SecretSource"]),
];

/// Dependencies that only some layers may use.
const LIMITED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("age", &["storage"]),
    ("clap", &["cli"]),
    ("clap_complete", &["cli"]),
    ("clap_mangen", &["cli"]),
    ("console", &["report"]),
    ("crc32c", &["etcd"]),
    ("etcd-client", &["etcd"]),
    ("flate2", &["release"]),
    ("getrandom", &["pki"]),
    ("hmac", &["ssh"]),
    ("http-body-util", &["etcd"]),
    ("hyper-util", &["etcd"]),
    ("indicatif", &["report"]),
    ("md5", &["storage"]),
    ("miette", &["yaml"]),
    ("p256", &["pki"]),
    ("p12-keystore", &["pki"]),
    ("pkcs8", &["pki"]),
    ("rcgen", &["pki"]),
    ("rlimit", &["cli"]),
    ("rsa", &["pki"]),
    ("russh", &["ssh"]),
    ("rustix", &["cli", "files"]),
    ("rustls", &["etcd", "pki"]),
    ("rusty-s3", &["storage"]),
    ("schemars", &["inventory"]),
    ("serde-saphyr", &["etcd", "report", "yaml"]),
    ("sha1", &["etcd", "ssh"]),
    ("similar", &["report"]),
    ("ssh2-config", &["ssh"]),
    ("strsim", &["tasks", "words"]),
    ("tar", &["release"]),
    ("tokio-rustls", &["etcd"]),
    ("tonic", &["etcd"]),
    ("tower", &["etcd"]),
    ("ureq", &["release", "storage"]),
    ("url", &["release", "storage"]),
    ("x509-parser", &["pki"]),
];

/// Dependencies that all layers may use.
const UNLIMITED_DEPENDENCIES: &[&str] = &[
    "bytes",
    "data-encoding",
    "futures",
    "rand",
    "semver",
    "serde",
    "serde_json",
    "sha2",
    "tempfile",
    "thiserror",
    "time",
    "tokio",
    "zeroize",
];

/// A source file, without its comments and string literals.
struct Source {
    /// The path within the layer.
    path: PathBuf,
    /// The path in the repository.
    file: String,
    layer: String,
    code: String,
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
    fn uses(&self) -> Vec<(usize, String)> {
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
    fn names(&self, name: &str) -> Option<usize> {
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

fn sources() -> Vec<Source> {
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
fn layers_use_only_allowed_layers() {
    let allowed: BTreeMap<&str, &[&str]> = LAYERS.iter().copied().collect();
    let (mut wrong, mut seen) = (Vec::new(), BTreeSet::new());
    for source in sources() {
        let Some(allowed) = allowed.get(source.layer.as_str()) else {
            wrong.push(format!("{}: layer `{}` is not in the list", source.file, source.layer));
            continue;
        };
        for (line, used) in source.uses() {
            let (layer, item) = used.split_once("::").unwrap_or((&used, ""));
            seen.insert((source.layer.clone(), layer.to_owned()));
            let by_item = ITEMS.iter().any(|(from, to, items)| {
                *from == source.layer && *to == layer && items.contains(&item.split("::").next().unwrap_or_default())
            });
            if layer != source.layer && !allowed.contains(&layer) && !by_item {
                let place = format!("{}:{line}", source.file);
                wrong.push(format!("{place}: `{}` may not use `{used}`", source.layer));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    // If the scanner found nothing, the test would always pass.
    for (from, to) in [("cli", "engine"), ("engine", "tasks"), ("tasks", "etcd"), ("inventory", "pki"), ("host", "ssh")]
    {
        assert!(seen.contains(&(from.to_owned(), to.to_owned())), "no use of `{to}` in `{from}` was found");
    }
}

#[test]
fn layers_have_no_circular_dependencies() {
    let allowed: BTreeMap<&str, &[&str]> = LAYERS.iter().copied().collect();
    fn reaches(allowed: &BTreeMap<&str, &[&str]>, from: &str, to: &str) -> bool {
        allowed[from].iter().any(|next| *next == to || reaches(allowed, next, to))
    }
    for layer in allowed.keys() {
        assert!(!reaches(&allowed, layer, layer), "`{layer}` may use itself through others");
    }
}

#[test]
fn dependencies_are_used_only_in_their_layers() {
    let sources = sources();
    let mut wrong = Vec::new();
    for (name, layers) in LIMITED_DEPENDENCIES {
        let users: Vec<&Source> = sources.iter().filter(|source| source.names(name).is_some()).collect();
        for source in &users {
            if !layers.contains(&source.layer.as_str()) {
                let line = source.names(name).unwrap_or_default();
                wrong.push(format!("{}:{line}: `{name}` is not allowed here", source.file));
            }
        }
        for layer in layers.iter().filter(|layer| !users.iter().any(|source| source.layer == **layer)) {
            wrong.push(format!("`{name}` is no longer used in `{layer}`: remove it from the list"));
        }
    }
    for name in UNLIMITED_DEPENDENCIES.iter().filter(|name| !sources.iter().any(|source| source.names(name).is_some()))
    {
        wrong.push(format!("`{name}` is no longer used"));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The files that may start programs on this machine. No argument may come from a host.
const PROGRAMS: &[&str] = &[
    // The command of an option that provides a secret, as the user wrote it.
    "cli/terminal/secret.rs",
    // `ssh -G` with values from the inventory.
    "ssh/config/ssh.rs",
    // `id -un`.
    "ssh/connector.rs",
    // ProxyCommand of ssh_config.
    "ssh/proxy.rs",
    // `ssh-keygen -Q` with a key in a file.
    "ssh/host_key/revoked.rs",
    // The task `command` of a playbook.
    "tasks/command.rs",
    // The private etcd of `backup verify --drill`.
    "backup/drill.rs",
    // A `command` that prints credentials for backups.
    "storage/credentials.rs",
];

#[test]
fn only_listed_files_start_programs() {
    let mut found = BTreeSet::new();
    for source in sources() {
        let path = source.path.display().to_string();
        let code = source.code.split("#[cfg(test)]").next().unwrap();
        let of_tests = path.contains("tests") || path.ends_with("testing.rs");
        if !of_tests && code.contains("Command::new(") {
            found.insert(path);
        }
    }
    let listed: BTreeSet<String> = PROGRAMS.iter().map(ToString::to_string).collect();
    assert_eq!(found, listed, "left: files that start programs; right: allowed files");
}

#[test]
fn every_dependency_is_listed() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let crates = WORKSPACE.iter().map(|name| root.join("crates").join(name));
    let manifests: String = std::iter::once(root.to_path_buf())
        .chain(crates)
        .map(|folder| {
            let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap();
            let (_, dependencies) = manifest.split_once("[dependencies]\n").unwrap();
            dependencies.split("\n[").next().unwrap().to_owned() + "\n"
        })
        .collect();
    let named: BTreeSet<&str> = manifests
        .lines()
        .filter_map(|line| Some(line.split_once([' ', '.', '='])?.0))
        .filter(|name| !WORKSPACE.contains(name))
        .collect();
    let listed: BTreeSet<&str> =
        LIMITED_DEPENDENCIES.iter().map(|(name, _)| *name).chain(UNLIMITED_DEPENDENCIES.iter().copied()).collect();
    assert_eq!(named, listed, "left: dependencies in Cargo.toml; right: listed dependencies");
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
