//! The editor's schema against the inventories of the repository, the manual and `init`.

#![allow(clippy::unwrap_used, reason = "tests share these functions")]

use crate::schema_validator::{is_accepted, parse_yaml};
use model::inventory::{Inventory, NewHost, build_usual_schema, starter_for};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

fn locate(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(name)
}

/// Returns the YAML and JSON documents in a file or below a folder, with the code blocks of pages.
fn find_documents(path: &Path) -> Vec<String> {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flat_map(|entry| find_documents(&entry.unwrap().path())).collect();
    }
    let mut documents = Vec::new();
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("yaml" | "yml" | "json") => documents.push(std::fs::read_to_string(path).unwrap()),
        Some("md") => {
            for block in std::fs::read_to_string(path).unwrap().split("```") {
                if let Some(("yaml" | "yml" | "json", text)) = block.split_once('\n') {
                    documents.push(text.to_owned());
                }
            }
        }
        _ => {}
    }
    documents
}

/// Parses a fragment of an inventory, and adds the required keys that the fragment lacks.
pub fn complete_fragment(fragment: &str) -> Value {
    let mut inventory = json!({ "cluster": "prod", "hosts": ["a"], "release": { "binaries": "bin" } });
    for (key, value) in parse_yaml(fragment).as_object().unwrap() {
        inventory[key] = value.clone();
    }
    inventory
}

fn loads(inventory: &Value) -> bool {
    Inventory::parse(Path::new("prod.yaml"), &inventory.to_string(), None).is_ok()
}

#[test]
fn accepts_the_repository_and_the_manual() {
    let schema = build_usual_schema();
    let inventory_keys = schema["properties"].as_object().unwrap();
    let mut count = 0;
    for place in ["README.md", "docs", "examples", "inventories"] {
        for text in find_documents(&locate(place)) {
            let document = parse_yaml(&text);
            // Playbooks and the jobs of CI have none of these keys.
            if inventory_keys.keys().any(|key| document.get(key).is_some()) {
                assert!(is_accepted(&complete_fragment(&text)), "{place}:\n{text}");
                count += 1;
            }
        }
    }
    assert!(count >= 18, "{count}");
}

#[test]
fn accepts_the_starter_and_the_examples_in_its_comments() {
    let hosts = [NewHost { name: "a".to_owned(), address: "10.0.0.1".to_owned(), ssh: [].into() }];
    let commented_key = regex::Regex::new("(?m)^( *)# ( *[a-z_]+:)").unwrap();
    for is_production in [false, true] {
        let text = starter_for("prod", &hosts, &etcd::version::recommended(), is_production);
        assert!(is_accepted(&parse_yaml(&text)), "{text}");
        let uncommented = parse_yaml(&commented_key.replace_all(&text, "${1}${2}"));
        assert!(uncommented["backup"]["targets"].is_array(), "{uncommented}");
        assert!(is_accepted(&uncommented), "{uncommented}");
    }
}

#[test]
fn accepts_what_the_parser_accepts() {
    for fragment in [
        "cluster: 7",
        "tls: off",
        "tls: { clients: true, Peers: AUTO }",
        "confirm: yes",
        "ssh:",
        "ssh: { port: '22', user: 1000, ProxyJump: b, keepalive: 1.5 Min }",
        "etcd: { version: V3.6.14, settings: null }",
        "auth: { Password: { FILE: a } }",
        "backup: { targets: { TO: /srv } }",
        "pki: { key: RSA 2048, ca_cert: a, ca_key: b }",
        "pki: { ca_cert: a, ca_key: { Command: b } }",
    ] {
        let inventory = complete_fragment(fragment);
        assert!(loads(&inventory), "{fragment}");
        assert!(is_accepted(&inventory), "{fragment}");
    }
}

#[test]
fn rejects_wrong_inventories() {
    for text in ["cluster: a", "hosts: [a]", "[a]"] {
        assert!(!is_accepted(&parse_yaml(text)), "{text}");
    }
    for fragment in [
        "clutser: a",
        "cluster: a b",
        "confirm: no",
        "tls: maybe",
        "hosts:",
        "hosts: [{}]",
        "hosts: [{ ssh: { port: 2 } }]",
        "hosts: [{ name: a, adress: b }]",
        "hosts: { a: { adress: b } }",
        "hosts: { a: b, service: c }",
        "ssh: { user: null }",
        "SSH: { Port: 65536 }",
        "ssh: { keepalive: 10 }",
        "etcd: { version: 3.6 }",
        "etcd: { settings: [a] }",
        "auth: { password: plain }",
        "pki: { key: rsa-1024 }",
        "pki: { ca_cert: a, ca_key: { program: b } }",
        "backup: { keep: many }",
        "backup: { encrypt: true }",
        "backup: { targets: [{ region: a }] }",
    ] {
        let inventory = complete_fragment(fragment);
        assert!(!loads(&inventory), "{fragment}");
        assert!(!is_accepted(&inventory), "{fragment}");
    }
}

#[test]
fn the_json_of_the_terraform_page_loads() {
    let documents = find_documents(&locate("docs/ci.md"));
    let written: Value = serde_json::from_str(&documents[0]).unwrap();
    // `jsonencode` writes a single line.
    let inventory = Inventory::parse(Path::new("prod.json"), &written.to_string(), None).unwrap();
    assert_eq!(inventory.hosts.len(), 3);
    assert_eq!(inventory.hosts[2].address, "10.0.0.3");
    assert!(inventory.pki.dir.ends_with("prod.pki"));
}

#[test]
fn the_inventory_of_the_production_page_loads() {
    // The page has a placeholder, so that no reader encrypts backups for a key that they lack.
    const RECIPIENT: &str = "age1pyqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq8r66x";
    let documents = find_documents(&locate("docs/production.md"));
    let text = documents[0].replace("age1…", RECIPIENT);
    let inventory = Inventory::parse(Path::new("prod.yaml"), &text, Some(Path::new("/home/user"))).unwrap();
    assert!(inventory.warnings.is_empty(), "{:?}", inventory.warnings);
    assert_eq!(inventory.version, etcd::version::recommended());
}

#[test]
fn the_inventory_of_the_readme_names_a_user_and_a_current_version() {
    let documents = find_documents(&locate("README.md"));
    let inventory = Inventory::parse(Path::new("prod.yaml"), &documents[0], None).unwrap();
    assert_eq!(inventory.hosts[0].ssh.user.as_deref(), Some("ubuntu"));
    assert_eq!(inventory.version, etcd::version::recommended());
}
