//! The recorded JSON fields of the commands that need a cluster.

#[path = "../../it/compat/commands/fields.rs"]
mod fields;

use crate::site::{Inventory, Ran, Site};
use serde_json::Value;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

pub fn commands_print_their_recorded_fields() {
    let site = Site::deployed();
    let (settings, sections) = ("heartbeat-interval: 110".to_owned(), "pki: { dir: lab.pki }\n".to_owned());
    site.write(&Inventory { settings, sections, ..site.inventory(1..=3) });
    std::fs::rename(site.path("lab.yaml"), site.path("changed.yaml")).unwrap();
    site.write(&site.inventory(1..=3));
    for words in ["etcdctl put /gone/key value", "backup", "etcdctl del /gone/key"] {
        run(&site, words).exits(0);
    }
    for case in fields::cases("lab") {
        let ran = run(&site, &format!("-o json {}", case.line));
        case.check(ran.code, &ran.stdout, &ran.stderr);
    }
    assert_eq!(run(&site, "etcdctl put run env").exits(0).stdout, "OK\n");
    assert_eq!(run(&site, "etcdctl --on node02 get run --print-value-only").exits(0).stdout, "env\n");

    let exec = run(&site, "-o json exec node02 -- printf a\\nb").exits(0).stdout;
    let last: Value = serde_json::from_str(exec.lines().last().unwrap()).unwrap();
    assert_eq!((&last["status"], &last["stdout"]), (&0.into(), &"a\nb".into()));

    let raw = run(&site, "logs node02 --raw --since boot --grep SERVE").exits(0).stdout;
    let journal = site.lab.read("node02", "journalctl -q -b -u etcd.service -o cat");
    assert!(!raw.is_empty() && raw.lines().count() < journal.lines().count(), "{raw}");
    for line in raw.lines() {
        assert!(line.to_lowercase().contains("serve") && journal.lines().any(|written| written == line), "{line}");
    }
}

/// Interrupts a tunnel as soon as it has printed its three ports.
fn run(site: &Site, line: &str) -> Ran {
    let mut command = site.command(line);
    command.env("ETCD_HA_INVENTORY", "lab.yaml").stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut ports = String::new();
    if line.contains("--port") {
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().take(3);
        ports.extend(lines.map(|line| line.unwrap() + "\n"));
        Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    }
    let mut ran = Ran::new(line, &child.wait_with_output().unwrap(), Duration::ZERO);
    ran.stdout += &ports;
    ran
}
