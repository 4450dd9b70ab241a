//! The documentation: its links, and the reference pages, which are generated from the program.

#![allow(clippy::panic, clippy::unwrap_used)]

mod alerts;
mod commands;
mod help_text;
pub mod inventory;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All pages.
fn pages() -> Vec<PathBuf> {
    let mut pages = vec!["README.md", "SECURITY.md", "CHANGELOG.md", "CONTRIBUTING.md"]
        .into_iter()
        .map(PathBuf::from)
        .collect::<Vec<_>>();
    for folder in ["docs", "docs/reference", "docs/contributors"] {
        let entries = std::fs::read_dir(root().join(folder)).unwrap().map(|entry| entry.unwrap().file_name());
        let names = entries.map(|name| Path::new(folder).join(name));
        pages.extend(names.filter(|path| path.extension().is_some_and(|extension| extension == "md")));
    }
    pages
}

/// The anchors of a page's headings, as GitHub and mdBook make them.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    headings.map(anchor).collect()
}

#[test]
fn links_lead_somewhere() {
    let (mut count, mut broken) = (0, Vec::new());
    for page in pages() {
        let text = std::fs::read_to_string(root().join(&page)).unwrap();
        for part in text.split("](").skip(1) {
            let target = part.split(')').next().unwrap();
            if target.starts_with("http") {
                continue;
            }
            count += 1;
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path =
                if file.is_empty() { root().join(&page) } else { root().join(page.parent().unwrap()).join(file) };
            let there =
                std::fs::read_to_string(&path).is_ok_and(|text| anchor.is_empty() || anchors(&text).contains(anchor));
            if !there {
                broken.push(format!("{}: {target}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    assert!(count > 60, "{count}");
}

#[test]
fn each_page_is_in_the_book_or_listed_for_contributors() {
    let summary = std::fs::read_to_string(root().join("docs/SUMMARY.md")).unwrap();
    let for_contributors = std::fs::read_to_string(root().join("CONTRIBUTING.md")).unwrap();
    for page in pages() {
        if let Ok(name) = page.strip_prefix("docs/contributors") {
            assert!(
                for_contributors.contains(&format!("(docs/contributors/{})", name.display())),
                "{}",
                page.display()
            );
        } else if let Ok(name) = page.strip_prefix("docs") {
            assert!(name == "SUMMARY.md" || summary.contains(&format!("({})", name.display())), "{}", page.display());
        }
    }
}

fn help(words: &str) -> String {
    let output =
        Command::new(env!("CARGO_BIN_EXE_etcd-ha")).args(words.split_whitespace()).env_clear().output().unwrap();
    assert!(output.status.success(), "{words}: {output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// `ETCD_HA_WRITE_DOCS=1` writes the pages.
#[test]
fn reference_pages_are_current() {
    let topic = |title: &str, topic: &str| format!("# {title}\n\n```text\n{}```\n", help(&format!("help {topic}")));
    for (name, text) in [
        ("inventory", inventory::render_page()),
        ("playbook", topic("Playbook", "playbook -v")),
        ("exit-codes", topic("Exit codes", "exit-codes")),
        ("environment", topic("Environment variables", "environment")),
        ("commands", commands::page()),
    ] {
        let path = root().join(format!("docs/reference/{name}.md"));
        if std::env::var_os("ETCD_HA_WRITE_DOCS").is_some() {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, &text).unwrap();
        }
        let page = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(page == text, "{name}.md is outdated: ETCD_HA_WRITE_DOCS=1 cargo test --test it docs::");
    }
}
