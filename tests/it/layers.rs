//! Checks which parts of the program may use which others, and which may use a dependency. Change these lists only on
//! purpose.

#![allow(clippy::unwrap_used, clippy::panic)]

use crate::sources::{Source, WORKSPACE, sources};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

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
    ("no_proxy", &[]),
    ("units", &[]),
    ("yaml", &["error", "files", "units", "words"]),
    ("kubernetes", &[]),
    ("ssh", &["error", "files", "testing", "timing"]),
    ("pki", &["error", "files"]),
    ("release", &["error", "files", "no_proxy"]),
    ("etcd", &["error", "files", "ssh", "timing", "units", "words"]),
    ("storage", &["error", "files", "no_proxy"]),
    ("report", &["error"]),
    // Their settings types are part of the inventory.
    ("inventory", &["error", "storage", "ssh", "pki", "release", "etcd", "yaml", "files", "units", "words"]),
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
    ("probe", &["error", "inventory", "host", "desired", "fleet", "etcd", "testing"]),
    (
        "tasks",
        &[
            "probe",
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
            "units",
        ],
    ),
    (
        "backup",
        &[
            "error",
            "inventory",
            "host",
            "desired",
            "cluster",
            "fleet",
            "etcd",
            "kubernetes",
            "pki",
            "report",
            "storage",
            "testing",
            "units",
            "words",
        ],
    ),
    ("playbook", &["tasks", "words", "yaml"]),
    ("engine", &["error", "words", "inventory", "playbook", "tasks", "host", "desired", "cluster", "fleet", "report"]),
    (
        "diagnosis",
        &[
            "probe",
            "error",
            "inventory",
            "tasks",
            "host",
            "desired",
            "cluster",
            "fleet",
            "etcd",
            "kubernetes",
            "pki",
            "report",
        ],
    ),
    (
        "operations",
        &[
            "probe",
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
            "kubernetes",
            "pki",
            "release",
            "report",
            "ssh",
            "testing",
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
            "diagnosis",
            "desired",
            "cluster",
            "etcd",
            "kubernetes",
            "pki",
            "release",
            "report",
            "timing",
            "units",
            "words",
        ],
    ),
];

/// The only items that a layer may use of another layer, or of one of its modules.
const ITEMS: &[(&str, &str, &[&str])] = &[
    // The function that quotes scripts, and types of SSH connections and their options.
    ("fleet", "ssh", &["Bandwidth", "Connector", "quote", "Said", "SshError"]),
    ("desired", "ssh", &["quote"]),
    ("backup", "ssh", &["Progress", "quote", "Said"]),
    ("tasks", "ssh", &["quote"]),
    ("operations", "ssh", &["quote"]),
    ("operations", "yaml", &["DocumentError"]),
    ("diagnosis", "ssh", &["quote", "SshError"]),
    // Refusals and their causes, which are pure.
    ("fleet", "diagnosis", &["cause", "refusal"]),
    ("tasks", "diagnosis", &["cause", "refusal"]),
    ("engine", "diagnosis", &["refusal"]),
    // The processor of a host.
    ("diagnosis", "release", &["Arch"]),
    ("backup", "release", &["Arch"]),
    // Values, and pure functions that read certificates.
    ("host", "pki", &["Record", "revoked_serials"]),
    (
        "cluster",
        "pki",
        &[
            "Connected",
            "KeyAlgorithm",
            "Member",
            "Profile",
            "Record",
            "Stage",
            "Trusted",
            "details",
            "end_of_trust",
            "format_time",
            "has_other_cas",
            "shared_cas",
        ],
    ),
    ("operations", "pki", &["ClientName", "Connected", "PkiError", "Profile", "Stage", "format_time"]),
    ("engine", "pki", &["Profile"]),
    ("cli", "storage", &["SecretSource"]),
    // The command line reaches no host and no member: it gets errors, options and data, and nothing that connects.
    ("cli", "fleet", &["Note", "TaskError", "host_log_file"]),
    ("cli", "host", &["Begin", "LockHolder", "Part", "Password", "RunName"]),
    ("cli", "etcd::client", &["Access", "CallError", "MemberUrl", "Report", "Rights", "Status"]),
    (
        "cli",
        "ssh",
        &[
            "Bandwidth",
            "Credentials",
            "ErrorKind",
            "HostKeyFacts",
            "HostKeyStatus",
            "PresentedKey",
            "Prompt",
            "Question",
            "Route",
            "Said",
            "Secret",
            "Setting",
            "SshError",
            "quote",
            // The subcommand, whose module has the name of the crate.
            "Ssh",
        ],
    ),
];

/// Dependencies that only some layers may use.
const LIMITED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("age", &["storage"]),
    ("async-trait", &["storage"]),
    ("clap", &["cli"]),
    ("clap_complete", &["cli"]),
    ("clap_mangen", &["cli"]),
    ("console", &["report"]),
    ("crc32c", &["etcd"]),
    ("etcd-client", &["etcd"]),
    ("flate2", &["etcd", "fleet", "release"]),
    ("getrandom", &["pki"]),
    ("hmac", &["ssh"]),
    ("http-body", &["storage"]),
    ("http-body-util", &["etcd", "storage"]),
    ("hyper-util", &["etcd"]),
    ("indicatif", &["report"]),
    ("md5", &["storage"]),
    ("miette", &["yaml"]),
    ("object_store", &["storage"]),
    ("p256", &["pki"]),
    ("p12-keystore", &["pki"]),
    ("pkcs8", &["pki"]),
    ("prost", &["etcd", "kubernetes"]),
    ("rcgen", &["pki"]),
    ("ring", &["etcd"]),
    ("rlimit", &["cli"]),
    ("rsa", &["pki"]),
    ("russh", &["ssh"]),
    ("rustix", &["backup", "cli", "files", "ssh"]),
    ("rustls", &["etcd", "pki", "storage"]),
    ("schemars", &["inventory"]),
    ("serde-saphyr", &["etcd", "report", "yaml"]),
    ("sha1", &["etcd", "ssh"]),
    ("shlex", &["inventory"]),
    ("similar", &["report"]),
    ("ssh2-config", &["ssh"]),
    ("strsim", &["tasks", "words"]),
    ("tar", &["etcd", "release"]),
    ("tokio-rustls", &["etcd"]),
    ("tokio-util", &["etcd"]),
    ("tonic", &["etcd"]),
    ("tower", &["etcd"]),
    ("ureq", &["release", "storage"]),
    ("url", &["release", "storage"]),
    ("x509-parser", &["pki"]),
    ("zip", &["etcd"]),
    ("zstd", &["etcd"]),
];

/// Dependencies that all layers may use.
const UNLIMITED_DEPENDENCIES: &[&str] = &[
    "async-recursion",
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
            let layer = used.split("::").next().unwrap();
            // An attribute that only changes how a function is compiled.
            if layer == "boxed" {
                continue;
            }
            seen.insert((source.layer.clone(), layer.to_owned()));
            let by_item = ITEMS.iter().filter(|(from, ..)| *from == source.layer).find_map(|(_, to, items)| {
                let rest = format!("{used}::");
                Some(items.contains(&rest.strip_prefix(to)?.strip_prefix("::")?.split("::").next()?))
            });
            if !by_item.unwrap_or(layer == source.layer || allowed.contains(&layer)) {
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
    // The root of `common` is no layer, and passes an attribute on to all of them.
    let is_used = |name: &str| {
        sources.iter().any(|source| source.names(name).is_some())
            || include_str!("../../crates/common/src/lib.rs").contains(&format!("pub use {}::", name.replace('-', "_")))
    };
    for name in UNLIMITED_DEPENDENCIES.iter().filter(|name| !is_used(name)) {
        wrong.push(format!("`{name}` is no longer used"));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The files that may start programs on this machine. No argument may come from a host.
const PROGRAMS: &[&str] = &[
    // A shell that deletes a temporary file.
    "etcd/snapshot/cleaner.rs",
    // The command of an option that provides a secret, as the user wrote it.
    "cli/terminal/secret.rs",
    // A shell that sends itself SIGHUP.
    "cli/terminal/interrupt.rs",
    // `ssh -G` with values from the inventory.
    "ssh/config/ssh.rs",
    // `id -un`.
    "ssh/connector.rs",
    // ProxyCommand of ssh_config.
    "ssh/proxy.rs",
    // `ssh-keygen -Q` with a key in a file.
    "ssh/host_key/revoked.rs",
    // The task `command` of a playbook.
    "tasks/general/command.rs",
    // The private etcd of `backup verify --drill`.
    "backup/drill.rs",
    // The private etcd of `backup rewind` and `backup timeline`.
    "backup/rewind/private.rs",
    // A `command` that prints credentials for backups.
    "storage/secret.rs",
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
