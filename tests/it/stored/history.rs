//! Run logs, the logs on the hosts, and the records of restores.

use super::{Home, NEWER, RELEASES, STATE, files, fixture};
use hosts::fleet::Note;
use model::host::{HostFacts, Stage};
use serde_json::Value;
use std::fs;

fn values(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn run_logs_open_whole() {
    for (release, deploy) in RELEASES.into_iter().zip([2, 1]) {
        let (home, runs) = (Home::new(), format!("{release}/runs"));
        home.put(&runs, &format!("{STATE}/runs"));
        let list = values(&home.run("-o json history --local", 0));
        assert_eq!(list.len(), 2);
        assert!(list.iter().all(|run| run["exit"] == 0 && run["by"] == "ops@desk" && run["unreadable_lines"] == 0));
        for (number, log) in (1..).zip(files(&fixture(&runs))) {
            let shown = home.run(&format!("-o json history show {number}"), 0);
            assert_eq!(values(&shown), values(&fs::read_to_string(log).unwrap()));
        }
        home.says(&format!("history show {deploy} -v"), 0, &["by ops@desk", "start: changed", "healthy"]);
        home.says("history show 3", 2, &["there is no run 3"]);
    }
}

#[test]
fn a_newer_run_log_is_refused() {
    let home = Home::new();
    home.put("first/runs", &format!("{STATE}/runs"));
    let name = "20300101T000000.000Z-deploy-7.jsonl";
    fs::write(home.path(STATE).join("runs").join(name), "{\"v\":2,\"event\":\"run_started\"}\n").unwrap();
    home.says("history show", 4, &[name, NEWER]);
    home.says("history --local", 4, &[name, NEWER, "ops@desk"]);
}

#[test]
fn logs_of_hosts_open_whole() {
    for release in RELEASES {
        let log = fs::read_to_string(fixture(release).join("host.log")).unwrap();
        let notes = Note::all(log.as_bytes());
        assert_eq!(notes.len(), log.lines().count());
        assert_eq!(
            (notes[3].version.as_str(), notes[3].exit, notes[3].from.as_str()),
            ("3.5.16", Some(0), "10.19.9.1")
        );
        assert_eq!(Note::all(log.replace('}', ",\"format\":2}").as_bytes()), []);
    }
}

#[test]
fn a_restore_record_opens_and_never_counts_as_absent() {
    let facts = |record: &str| {
        let host = r#""stage": "done", "has_data": true, "has_old": true, "old_release": "", "old_environment": """#;
        HostFacts::of(format!("restore {{{host}, \"record\": {record}}}\n").as_bytes())
    };
    let text = fs::read_to_string(fixture("second/restore-record.json")).unwrap();
    let restore = facts(text.trim()).restores.last.unwrap();
    assert_eq!((restore.stage, restore.record.revision, restore.record.keys), (Stage::Done, 179_822_334_000_000, 1));
    let written = restore.record.text();
    assert_eq!(facts(&written).restores.last, Some(restore));
    for unread in [written.replace("\"format\":2", "\"format\":3"), "{".to_owned()] {
        let facts = facts(&unread);
        assert!(facts.restores.last.is_none() && facts.restores.unread.is_some(), "{unread}");
    }
}
