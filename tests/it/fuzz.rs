//! Random and damaged input, from files and from hosts. No input may cause a panic or take long, and errors must name a
//! position. `make fuzz` runs the same checks without end.

#![allow(clippy::unwrap_used, clippy::panic)]

use common::error::Error;
use common::testing::busy;
use etcd::identity::{ClusterId, read_wal_head};
use etcd::journal::{exit_reason, last_run, most_specific, subject, summary};
use etcd::snapshot;
use hosts::fleet::Note;
use model::desired::config;
use model::desired::unit::unit;
use model::host::{CloseUp, Entry, HostFacts, LockHolder, Resources};
use operations::files::parse_inventory;
use operations::playbook::Playbook;
use pki::not_after;
use proptest::prelude::*;
use proptest::test_runner::Config;
use report::{one_line, visible, wrap};
use sha2::{Digest as _, Sha256};
use ssh::known_lines;
use std::io::Cursor;
use std::path::Path;
use std::time::Duration;

/// The limit of CPU time for one input, in a debug build.
const LIMIT: Duration = Duration::from_secs(10);

/// A failure is added to the tests below, not to a file.
fn tries(cases: u32) -> Config {
    Config { cases, failure_persistence: None, ..Config::default() }
}

/// The files in these folders with one of these extensions.
fn files(folders: &[&str], endings: &[&str]) -> Vec<Vec<u8>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let entries = folders.iter().flat_map(|folder| std::fs::read_dir(root.join(folder)).unwrap());
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> =
        paths.filter(|path| endings.iter().any(|ending| path.extension().is_some_and(|is| is == *ending))).collect();
    paths.sort();
    assert!(!paths.is_empty(), "{folders:?}");
    paths.iter().map(|path| std::fs::read(path).unwrap()).collect()
}

/// A random change of a text.
#[derive(Debug, Clone)]
enum Change {
    Insert(usize, Vec<u8>),
    Delete(usize, usize),
    Repeat(usize, usize, usize),
    Swap(usize, usize),
    Flip(usize, u8),
    Cut(usize),
}

/// Text that is difficult for parsers.
const ODD: &[&str] = &[
    "99999999999999999999999999",
    "-1",
    "1e999",
    ".inf",
    "0x1p-1",
    "\0",
    "\u{1b}[2J",
    "\u{202e}",
    "\u{feff}",
    "\u{85}",
    "\u{2028}",
    "\r",
    "\t",
    "&a ",
    "*a",
    "<<: *a",
    "!!binary ",
    "---\n",
    "...\n",
    "{",
    "}",
    "[",
    "]",
    ": ",
    "- ",
    "#",
    "|",
    ">",
    "\"",
    "'",
    "%YAML 9.9\n",
    "=",
    " ",
    "\n",
    "~",
    "null",
    "yes",
    "2026-13-45",
    "18446744073709551615",
    "9999-12-31T23:59:59-23:59",
    "$(x)",
    "../../..",
    "😀",
    "a\u{301}",
];

fn change() -> impl Strategy<Value = Change> {
    let place = any::<usize>;
    let bytes = prop_oneof![
        3 => proptest::sample::select(ODD).prop_map(|text| text.as_bytes().to_vec()),
        1 => proptest::collection::vec(any::<u8>(), 1..8),
        1 => (proptest::sample::select(&["[", "{a: ", "- ", "(", "\"", " "][..]), 1..2000usize).prop_map(|(text, times)| text.repeat(times).into_bytes()),
    ];
    prop_oneof![
        4 => (place(), bytes).prop_map(|(at, bytes)| Change::Insert(at, bytes)),
        2 => (place(), 1..40usize).prop_map(|(at, length)| Change::Delete(at, length)),
        1 => (place(), 1..200usize, 1..30usize).prop_map(|(at, length, times)| Change::Repeat(at, length, times)),
        1 => (place(), place()).prop_map(|(one, other)| Change::Swap(one, other)),
        2 => (place(), any::<u8>()).prop_map(|(at, bits)| Change::Flip(at, bits)),
        1 => place().prop_map(Change::Cut),
    ]
}

fn changed(mut text: Vec<u8>, changes: &[Change]) -> Vec<u8> {
    for change in changes {
        let length = text.len();
        let within = |at: usize| at % length.max(1);
        match change {
            Change::Insert(at, bytes) => drop(text.splice(within(*at)..within(*at), bytes.iter().copied())),
            _ if text.is_empty() => {}
            Change::Delete(at, count) => drop(text.drain(within(*at)..(within(*at) + count).min(length))),
            Change::Repeat(at, count, times) => {
                let part = text[within(*at)..(within(*at) + count).min(length)].repeat(*times);
                text.splice(within(*at)..within(*at), part);
            }
            Change::Swap(one, other) => text.swap(within(*one), within(*other)),
            Change::Flip(at, bits) => text[within(*at)] ^= bits,
            Change::Cut(at) => text.truncate(within(*at)),
        }
    }
    text
}

/// Input that is similar to real files, and completely random input.
fn similar_to(seeds: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let other = seeds.clone();
    let spoilt = (proptest::sample::select(seeds), proptest::collection::vec(change(), 0..6))
        .prop_map(|(text, changes)| changed(text, &changes));
    let spliced =
        (proptest::sample::select(other.clone()), proptest::sample::select(other), any::<usize>(), any::<usize>())
            .prop_map(|(one, two, here, there)| {
                [&one[..here % (one.len() + 1)], &two[there % (two.len() + 1)..]].concat()
            });
    prop_oneof![
        6 => spoilt,
        2 => spliced,
        1 => proptest::collection::vec(any::<u8>(), 0..300),
        1 => proptest::collection::vec(proptest::sample::select(ODD), 0..60).prop_map(|words| words.concat().into_bytes()),
    ]
}

fn in_time<T>(work: impl FnOnce() -> T) -> T {
    let begun = busy();
    let done = work();
    let took = busy() - begun;
    assert!(took < LIMIT, "it took {took:?}");
    done
}

/// Whether a rendered error contains the file, a line and a column: `name:3:7`.
fn has_a_place(rendered: &str, name: &str) -> bool {
    rendered.split(name).skip(1).any(|rest| {
        let mut numbers = rest.strip_prefix(':').unwrap_or_default().splitn(2, ':');
        let number = |text: Option<&str>| text.is_some_and(|text| text.starts_with(|c: char| c.is_ascii_digit()));
        number(numbers.next()) && number(numbers.next())
    })
}

fn inventory(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    match in_time(|| parse_inventory(Path::new("prod.yaml"), &text)) {
        Err(error) => {
            let rendered = Error::from(error).render();
            assert!(has_a_place(&rendered, "prod.yaml"), "{rendered}");
            assert!(!rendered.chars().any(|c| c.is_control() && c != '\n' && c != '\t'), "{rendered:?}");
        }
        Ok(inventory) => {
            // Continue like a run.
            for host in &inventory.hosts {
                let unit = unit(host);
                let environment = config::environment(
                    host,
                    &HostFacts::default(),
                    &inventory.version,
                    &inventory.cluster,
                    ClusterId(1),
                );
                // Each value must stay on one line.
                assert!(environment.lines().all(|line| line.is_empty() || line.starts_with('#') || line.contains('=')));
                assert!(unit.contains("ExecStart="), "{unit}");
            }
        }
    }
}

fn playbook(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Err(error) = in_time(|| Playbook::parse("site.yaml", &text)) {
        let rendered = Error::from(error).render();
        assert!(has_a_place(&rendered, "site.yaml"), "{rendered}");
        assert!(!rendered.chars().any(|c| c.is_control() && c != '\n' && c != '\t'), "{rendered:?}");
    }
}

fn answers(bytes: &[u8]) {
    in_time(|| {
        let seen = HostFacts::of(bytes);
        let _ = seen.unit.describe();
        let _ = seen.data.as_ref().map(|data| read_wal_head(&data.wal));
        let _ = (CloseUp::of(bytes), Resources::of(bytes), read_wal_head(bytes));
        let _ = LockHolder::of(bytes).map(|holder| holder.to_string());
        // A command may convert the time of a note.
        for note in Note::all(bytes) {
            let _ = note.time.to_offset(time::UtcOffset::UTC);
        }
    });
}

fn journal(bytes: &[u8]) {
    in_time(|| {
        let text = String::from_utf8_lossy(bytes);
        let lines: Vec<&str> = text.lines().collect();
        let _ = (exit_reason(lines.iter().copied()), most_specific(lines.iter().copied()), last_run(&lines));
        for line in lines {
            let _ = (Entry::read(line.as_bytes()), subject(line), summary(line), one_line(line));
            let _ = wrap(&visible(line), 40);
        }
    });
}

fn known_hosts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let lines = text.lines().count();
    let found = in_time(|| known_lines(&text, "[127.0.0.1]:2222"));
    assert!(found.iter().all(|line| (1..=lines).contains(line)));
}

/// Uses a valid size and checksum, so that the content is read.
fn database(bytes: &[u8]) {
    let mut file = bytes[..bytes.len().saturating_sub(32)].to_vec();
    file.resize(file.len().next_multiple_of(512).max(512), 0);
    let digest = Sha256::digest(&file);
    file.extend_from_slice(&digest);
    let _ = in_time(|| snapshot::read(&mut Cursor::new(file)));
}

const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJmeLUP1yaOPFg2jWEHdXcEnsTV0nHGX7zjNTE0gGqQd";

#[test]
fn inventories() {
    proptest!(tries(400), |(bytes in similar_to(files(&["crates/model/tests/it/inventory", "inventories"], &["yaml"])))| inventory(&bytes));
}

#[test]
fn playbooks() {
    proptest!(tries(400), |(bytes in similar_to(files(&["playbooks"], &["yaml"])))| playbook(&bytes));
}

#[test]
fn host_facts() {
    proptest!(tries(300), |(bytes in similar_to(files(&["crates/model/src/host/facts/recorded", "crates/etcd/src/identity"], &["txt", "wal"])))| answers(&bytes));
}

#[test]
fn journals() {
    proptest!(tries(200), |(bytes in similar_to(files(&["crates/etcd/src/signature/recorded"], &["txt"])))| journal(&bytes));
}

#[test]
fn known_hosts_files() {
    let names = [
        "node01",
        "[127.0.0.1]:2222",
        "*.example,!a.example",
        "|1|F1E1KeoE/eEWhi10WpGv4OdiO6Y=|3988QV0VE8wmZL7suNrYQLITLCg=",
        "@revoked *",
        "@cert-authority 127.0.0.*",
    ];
    let seeds = names.iter().map(|name| format!("# known\n{name} {KEY} somebody\n").into_bytes()).collect();
    proptest!(tries(400), |(bytes in similar_to(seeds))| known_hosts(&bytes));
}

#[test]
fn databases_and_certificates() {
    proptest!(tries(60), |(bytes in similar_to(files(&["crates/etcd/src/snapshot"], &["db"])))| database(&bytes));
    let pem = b"-----BEGIN CERTIFICATE-----\nMIIBszCCAVmgAwIBAgIUQ0Yx\n-----END CERTIFICATE-----\n".to_vec();
    proptest!(tries(200), |(bytes in similar_to(vec![pem]))| { let _ = not_after(&String::from_utf8_lossy(&bytes)); });
}

/// Inputs that once caused a failure.
#[test]
fn earlier_failures() {
    // A number that exceeds 64 bits.
    answers(b"space-of /\nspace 18446744073709551615 1 /\n");
    // An uptime and a date that are out of range.
    answers(b"held 0 18446744073709551615 {\"run\":\"x\",\"by\":\"x\",\"command\":\"x\"}");
    answers(b"{\"time\":\"9999-12-31T23:59:59-23:59\",\"run\":\"x\",\"by\":\"x\",\"command\":\"x\",\"version\":\"x\"}");
}

/// Inputs that are expensive to parse: nested, repeated, aliased or long.
#[test]
fn expensive_inputs_are_refused_quickly() {
    let layers: String =
        (1..30).map(|n| format!("l{n}: &l{n} [{}]\n", vec![format!("*l{}", n - 1); 9].join(", "))).collect();
    let bombs = [
        "[".repeat(10_000),
        "{a: ".repeat(10_000),
        "- ".repeat(10_000),
        format!("{}x", "? ".repeat(10_000)),
        format!("a: {}", "!!str ".repeat(10_000)),
        (0..10_000).map(|depth| format!("{}a:\n", " ".repeat(depth % 900))).collect(),
        format!("l0: &l0 [x]\n{layers}cluster: *l29\n"),
        format!("cluster: &a {}\nhosts: [*a, *a, *a]\n", "x".repeat(500_000)),
        format!("cluster: \"{}", "\\u0041".repeat(100_000)),
        format!("cluster: |\n{}", " x\n".repeat(200_000)),
        "&a ".repeat(100_000),
        "#".repeat(900_000),
        "\u{feff}".repeat(100_000),
        "a: 1\n".repeat(150_000),
    ];
    for bomb in &bombs {
        inventory(bomb.as_bytes());
        playbook(bomb.as_bytes());
        answers(bomb.as_bytes());
    }
}
