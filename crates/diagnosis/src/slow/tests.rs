//! The rules, on evidence that `tests/lab/inspection/slowness.rs` has recorded, and on what the lab cannot cause.

mod order;

use super::bursts::Bursts;
use super::counters::{Counter, Link};
use super::evidence::{HostEvidence, PresentState, Run};
use super::*;
use crate::finding::{Finding, Severity};
use crate::slow::evidence::Span;
use common::text::{Style, width};
use etcd::symptom::Symptom::*;
use etcd::symptom::{Event, Symptom, Work};
use std::fs;

#[test]
fn recorded_runs_get_their_causes() {
    let (mut wrong, mut kinds) = (Vec::new(), std::collections::BTreeSet::new());
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/slow/recorded")).unwrap().flatten() {
        let name = file.file_name().into_string().unwrap();
        let kind = name.split('.').next().unwrap().to_owned();
        let mut evidence: Evidence = serde_json::from_slice(&fs::read(file.path()).unwrap()).unwrap();
        // Also as a part of last night.
        for period in [evidence.period, evidence.period.wider(43_200.0, 43_200.0)] {
            evidence.period = period;
            let all = findings(&evidence, "x.yaml");
            let names_hosts = |first: &Finding| {
                evidence.hosts.iter().all(|host| first.headline().contains(&host.name) == name.contains(&host.name))
            };
            let is_right = match kind.as_str() {
                "none" => all.iter().all(|finding| finding.cause.kind() == "own-run"),
                kind => all.first().is_some_and(|first| first.cause.kind() == kind && names_hosts(first)),
            };
            wrong.extend(
                (!is_right).then(|| format!("{name}: {:?}", all.iter().map(Finding::headline).collect::<Vec<_>>())),
            );
            assert!(
                all.iter().all(|finding| finding.severity == Severity::Notice && !finding.evidence.is_empty()),
                "{name}"
            );
            assert!(Timeline::of(&evidence).text(80, Style::default()).lines().all(|line| width(line) <= 80), "{name}");
        }
        kinds.insert(kind);
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert_eq!(kinds.len(), 8, "{kinds:?}");
}

/// A message: its host, its time, and its duration.
type Message = (usize, u32, Symptom, u32);

/// An hour of the hosts `a`, `b` and `c`, whose members have the same IDs.
fn hour(messages: &[Message]) -> Evidence {
    let host = |(index, name): (usize, &str)| {
        let mut bursts = Bursts::default();
        for (_, time, symptom, seconds) in messages.iter().filter(|message| message.0 == index).cloned() {
            bursts.add(time.into(), Event { symptom, seconds: seconds.into(), bytes: 9 << 20, keys: 70 });
        }
        let mut host = HostEvidence {
            name: name.into(),
            member: Some(name.into()),
            log_begins: Some(0.0),
            bursts: bursts.finish(3600.0),
            ..HostEvidence::default()
        };
        for (sample, uptime) in host.samples.iter_mut().zip([4000.0, 4001.0]) {
            sample.counters = [(Counter::Uptime, uptime), (Counter::Running, 100.0), (Counter::Syncs, 10_000.0)].into();
            sample.addresses.insert([192, 0, 2, index as u8].into());
        }
        host
    };
    Evidence {
        period: Span(0.0, 3600.0),
        ends_now: true,
        heartbeat: None,
        hosts: ["a", "b", "c"].into_iter().enumerate().map(host).collect(),
        runs: Vec::new(),
    }
}

fn names(findings: &[Finding]) -> String {
    findings
        .iter()
        .map(|finding| format!("{}@{}", finding.cause.kind(), finding.subject.name()))
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn the_logs_tell_causes_apart() {
    let (silent, behind) = (|peer: &str| PeerTimeout(peer.into()), |peer: &str| Drift(peer.into()));
    let large = |is_write| Expensive { prefix: String::new(), client: None, is_write };
    for (what, messages, expected) in [
        ("one hiccup", vec![(0, 100, SlowApply, 1)], ""),
        ("an election, and nothing else", vec![(1, 100, Elected, 0)], "slow@"),
        ("a handover", vec![(1, 100, Handover, 0), (1, 100, Elected, 0)], ""),
        (
            "frozen during a sync",
            vec![(1, 108, silent("a"), 0), (2, 110, silent("a"), 0), (0, 115, SlowSync, 15), (0, 115, silent("b"), 0)],
            "frozen-host@a",
        ),
        (
            "a frozen leader that only its successor reports",
            vec![(1, 102, Elected, 0), (1, 110, silent("a"), 0), (0, 113, silent("b"), 0)],
            "frozen-host@a",
        ),
        (
            "a leader that is cut off from its successor",
            vec![(1, 102, Elected, 0), (0, 104, Campaign, 0), (1, 110, silent("a"), 0)],
            "slow-link@a",
        ),
        (
            "one long sync",
            vec![(0, 115, SlowSync, 15), (0, 115, LateHeartbeat, 15), (1, 102, Elected, 0)],
            "slow-disk@a",
        ),
        (
            "cut off from both",
            vec![(2, 105, Campaign, 0), (0, 108, silent("c"), 0), (1, 109, silent("c"), 0)],
            "slow-link@c",
        ),
        (
            "a power cut",
            vec![
                (1, 102, Elected, 0),
                (1, 110, silent("a"), 0),
                (2, 130, silent("a"), 0),
                (0, 150, Starting, 0),
                (0, 151, Ready, 0),
            ],
            "past-outage@a",
        ),
        ("a clean restart", vec![(0, 100, Stopping, 0), (0, 101, Starting, 0), (0, 102, Ready, 0)], ""),
        ("a long stop hides nothing", vec![(0, 100, Stopping, 0), (1, 900, SlowRequest, 9)], "slow@b"),
        (
            "a start that fails",
            vec![(0, 100, Stopping, 0), (0, 101, Starting, 0), (0, 109, Crashed, 0)],
            "past-crash@a",
        ),
        ("a stop that takes too long", vec![(0, 100, Stopping, 0), (0, 120, Killed, 0), (0, 122, Ready, 0)], ""),
        ("a large read that only waited", vec![(0, 100, large(false), 9)], "slow@a"),
        ("a large write", (0..3).map(|host| (host, 100, large(true), 1)).collect(), "expensive-requests@"),
        ("kill -9", vec![(0, 100, Killed, 0), (0, 103, Ready, 0)], "past-crash@a"),
        ("the OOM killer", vec![(0, 100, OomKilled, 0), (0, 100, Killed, 0), (0, 103, Ready, 0)], "oom-kill@a"),
        ("it hit another cluster's etcd", vec![(0, 100, OomKilled, 0)], ""),
        ("it hit another process", vec![(0, 90, SlowSync, 3), (0, 100, OutOfMemory, 0)], "memory-pressure@a"),
        ("a snapshot", vec![(1, 100, SlowApply, 3), (1, 110, Finished(Work::Snapshot), 30)], "snapshot@b"),
        ("a harmless one", vec![(1, 110, Finished(Work::Snapshot), 30)], ""),
        (
            "a short compaction in a long wait",
            vec![(1, 99, Finished(Work::Compaction), 1), (1, 100, SlowApply, 9)],
            "slow@b",
        ),
        ("a defragmentation that goes on", vec![(2, 3590, Began(Work::Defragmentation), 0)], "defragmentation@c"),
        ("a clock is behind", vec![(0, 100, behind("b"), 9), (2, 130, behind("b"), 9)], "clock-drift@b"),
        ("a clock is ahead", vec![(0, 100, behind("b"), 9), (0, 130, behind("c"), 9)], "clock-drift@a"),
        ("one slow answer", vec![(0, 100, behind("b"), 2)], ""),
        (
            "the worst first",
            vec![(0, 100, SlowSync, 2), (1, 900, LateHeartbeat, 9), (0, 2000, SlowSync, 2)],
            "frozen-host@b slow-disk@a",
        ),
    ] {
        assert_eq!(names(&findings(&hour(&messages), "x")), expected, "{what}");
    }
}

#[test]
fn counters_decide_only_if_one_cause_stands_out() {
    use Counter::{MemoryPressure, SlowSyncTime, Started, Waiting};
    for (counters, expected, words) in [
        (&[][..], "slow@a", "no counter stands out"),
        (&[(SlowSyncTime, 9.0)], "slow-disk@a", "probably"),
        (&[(SlowSyncTime, 9.0), (Started, 500.0)], "slow@a", "no counter stands out"),
        (&[(SlowSyncTime, 9.0), (Waiting, 40.0)], "slow-cpu@a", "waited 40 s"),
        (&[(SlowSyncTime, 30.0), (Waiting, 40.0)], "slow@a", "too little CPU (a) or a slow disk (a)"),
        (&[(SlowSyncTime, 9.0), (MemoryPressure, 9.0)], "memory-pressure@a", "probably"),
    ] {
        let mut evidence = hour(&[(0, 100, SlowApply, 9)]);
        evidence.hosts[0].samples.iter_mut().for_each(|sample| sample.counters.extend(counters.iter().copied()));
        let all = findings(&evidence, "x");
        assert_eq!(names(&all), expected, "{counters:?}");
        assert!(format!("{all:?}").contains(words), "{all:?}");
        assert_eq!(ongoing(&evidence, "x", false), [], "it is over");
    }
}

#[test]
fn the_samples_show_what_etcd_does_not_log() {
    let mut evidence = hour(&[]);
    for (sample, syncs) in evidence.hosts[1].samples.iter_mut().zip([0.0, 9.0]) {
        sample.counters.extend([(Counter::Syncs, syncs), (Counter::SyncTime, syncs * 0.09)]);
        sample.links.insert([192, 0, 2, 2].into(), Link { round_trip: 0.2, ..Link::default() });
    }
    assert_eq!(names(&ongoing(&evidence, "x", false)), "slow-disk@b slow-link@b");
    evidence.heartbeat = Some(0.3);
    assert_eq!(names(&ongoing(&evidence, "x", false)), "slow-disk@b");
    assert_eq!(findings(&Evidence { ends_now: false, ..evidence }, "x"), []);
}

#[test]
fn a_run_explains_its_own_work_but_no_slow_disk() {
    let mut evidence = hour(&[(0, 110, Finished(Work::Defragmentation), 9), (1, 150, SlowSync, 2)]);
    evidence.runs.push(Run { command: "maintain".into(), by: "ops\u{1b}[2J".into(), span: Span(100.0, 200.0) });
    assert_eq!(names(&findings(&evidence, "x")), "own-run@ slow-disk@b");
    assert!(Timeline::of(&evidence).text(80, Style::default()).ends_with("00:01:40 `maintain` by ops\n"));
}

#[test]
fn a_request_with_two_messages_counts_once() {
    let request = |client: Option<&str>| {
        (0, 100, Expensive { prefix: "/p/".into(), client: client.map(Into::into), is_write: false }, 2)
    };
    let all = findings(&hour(&[request(None), request(Some("192.0.2.9"))]), "x");
    assert_eq!(all[0].evidence, ["1 request for the prefix `/p/` from 192.0.2.9: up to 70 keys, 9.00 MiB and 2.0 s"]);
}

#[test]
fn the_counters_of_a_month_do_not_overrule_the_log() {
    let mut evidence = hour(&[(0, 400, SlowSync, 300)]);
    for (host, waited) in evidence.hosts.iter_mut().zip([5000.0, 1000.0, 1000.0]) {
        host.samples[1].counters.extend([(Counter::Running, 50_000.0), (Counter::Waiting, waited)]);
    }
    assert_eq!(names(&findings(&evidence, "x")), "slow-disk@a");
}

#[test]
fn scattered_hiccups_have_no_cause() {
    let mut evidence = hour(&(1..50).map(|minute| (0, 60 * minute, SlowApply, 0)).collect::<Vec<_>>());
    evidence.hosts[0].bursts.iter_mut().for_each(|burst| (burst.longest, burst.total) = (0.11, 0.11));
    assert_eq!(findings(&evidence, "x"), []);
}

#[test]
fn a_silence_up_to_the_end_is_a_freeze_only_if_the_process_and_its_log_are_there() {
    let mut evidence = hour(&[(1, 3570, PeerTimeout("a".into()), 0), (2, 3598, PeerTimeout("a".into()), 0)]);
    assert_eq!(names(&findings(&evidence, "x")), "frozen-host@a");
    evidence.hosts[0].samples[1].counters.insert(Counter::Started, 9000.0);
    assert_eq!(names(&findings(&evidence, "x")), "past-outage@a");
    evidence.hosts[0].log_begins = None;
    assert_eq!(names(&findings(&evidence, "x")), "slow@a");
    let stopped = hour(&(0..720).map(|probe| (1, 5 * probe, PeerRefused("a".into()), 0)).collect::<Vec<_>>());
    assert!(Timeline::of(&stopped).text(40, Style::default()).contains(&format!("a {}\n", "_".repeat(38))));
}

#[test]
fn the_peers_prove_an_outage_that_a_volatile_journal_has_lost() {
    for (what, reports, expected) in [
        ("a power cut", vec![(0, 108, PeerTimeout("b".into()), 0)], "past-outage@b"),
        ("a reboot", vec![(0, 108, PeerRefused("b".into()), 0)], "past-outage@b"),
        ("no peer missed it", vec![], ""),
    ] {
        let mut evidence = hour(&[reports, start(1, 122)].concat());
        evidence.hosts[1].log_begins = Some(120.0);
        assert_eq!(names(&findings(&evidence, "x")), expected, "{what}");
    }
}

fn start(host: usize, time: u32) -> Vec<Message> {
    vec![(host, time, Starting, 0), (host, time + 2, Ready, 0)]
}

#[test]
fn the_axis_begins_with_the_oldest_log() {
    for (log_begins, first_label, has_unknown_time) in [
        ([Some(3000.0); 3], "00:50:00", false),
        ([Some(3300.0), Some(3000.0), None], "00:50:00", true),
        ([Some(-50.0), Some(3000.0), Some(3000.0)], "00:00:00", true),
        ([Some(4000.0); 3], "00:00:00", true),
        ([None; 3], "00:00:00", true),
    ] {
        let mut evidence = hour(&[]);
        for (host, begins) in evidence.hosts.iter_mut().zip(log_begins) {
            host.log_begins = begins;
        }
        let timeline = Timeline::of(&evidence);
        let text = timeline.text(80, Style::default());
        assert!(text.trim_start().starts_with(first_label), "{text}");
        assert_eq!(text.contains('?'), has_unknown_time, "{text}");
        assert_eq!(timeline.json()["since"], "1970-01-01T00:00:00Z");
    }
}

#[test]
fn a_host_is_ignored_while_it_is_no_member() {
    for (what, command, messages, expected) in [
        ("removed by hand", None, vec![(2, 103, Removed, 0), (2, 110, SlowRequest, 7)], ""),
        ("removed by a run, without a message", Some("remove"), vec![], ""),
        (
            "a crash while another member is removed",
            Some("remove"),
            vec![(0, 110, PeerRefused("c".into()), 0)],
            "past-crash@c",
        ),
        ("a crash during another run", Some("deploy"), vec![], "past-crash@c"),
        ("a crash before the removal", None, vec![(2, 300, Removed, 0)], "past-crash@c"),
        ("a crash after it joined again", None, vec![(2, 103, Removed, 0), (2, 900, Killed, 0)], "past-crash@c"),
    ] {
        let mut evidence = hour(&[messages, vec![(2, 104, Crashed, 0)], start(2, 500)].concat());
        if let Some(command) = command {
            evidence.runs.push(Run { command: command.into(), by: "ops".into(), span: Span(100.0, 108.0) });
        }
        assert_eq!(names(&findings(&evidence, "x")), expected, "{what}");
    }
}

/// A member starts elections from 00:01:40 to 00:02:24, and reports these peers late.
fn without_leader(host: usize, missed: &[&str]) -> Vec<Message> {
    let attempts = (50..=72).map(|attempt| (host, 2 * attempt, Campaign, 0));
    attempts.chain(missed.iter().map(|peer| (host, 135, PeerTimeout((*peer).to_owned()), 0))).collect()
}

#[test]
fn a_lost_quorum_comes_first_and_names_the_missing_members() {
    for (what, missed, messages, expected) in [
        ("two power cuts", vec!["b", "c"], [start(1, 143), start(2, 160)].concat(), Some("b and c were down")),
        (
            "a long crash, then a stop",
            vec![],
            vec![(1, 10, Crashed, 0), (2, 99, Stopping, 0), (2, 146, Ready, 0)],
            Some("b and c were down"),
        ),
        (
            "a host that was removed earlier replaces a dead one",
            vec!["b", "f3"],
            [vec![(2, 20, Removed, 0), (2, 21, Crashed, 0)], start(1, 143), start(2, 400)].concat(),
            Some("b was down, and member f3 did not answer"),
        ),
        (
            "a new host replaces a dead one",
            vec!["b", "f3"],
            [start(1, 143), start(2, 400)].concat(),
            Some("b was down, and member f3 did not answer"),
        ),
        (
            "all links are cut",
            vec![],
            [without_leader(1, &[]), without_leader(2, &[])].concat(),
            Some("no member won an election"),
        ),
        ("one member is cut off", vec!["b", "c"], vec![], None),
        ("it is cut off from a member that has left since", vec!["b", "f3"], start(2, 400), None),
    ] {
        let evidence = hour(&[without_leader(0, &missed), messages, vec![(0, 145, Elected, 0)]].concat());
        let all = findings(&evidence, "x");
        if let Some(words) = expected {
            assert_eq!(all[0].headline(), format!("no leader from 00:01:40 to 00:02:25 UTC: {words}"), "{what}");
        } else {
            assert!(!names(&all).contains("past-no-leader"), "{what}");
        }
    }
}

#[test]
fn a_majority_without_logs_may_have_had_a_leader() {
    let mut evidence = hour(&without_leader(0, &["b", "c"]));
    evidence.hosts[1].log_begins = None;
    evidence.hosts[2].log_begins = None;
    assert_eq!(
        findings(&evidence, "x")[0].headline(),
        "probably no leader from 00:01:40 to 00:02:24 UTC: b and c did not answer"
    );
}

#[test]
fn members_that_a_run_starts_late_are_no_lost_quorum() {
    let mut evidence = hour(&[without_leader(0, &[]), start(1, 143), start(2, 143)].concat());
    evidence.runs.push(Run { command: "deploy".into(), by: "ops".into(), span: Span(90.0, 150.0) });
    assert_eq!(names(&findings(&evidence, "x")), "");
}

#[test]
fn a_busy_host_is_not_blamed_for_the_pause_of_another() {
    for (what, own_work, throttled, expected) in [
        ("requests wait for the quorum", None, 0.0, "slow@a"),
        ("its own work stalls, too", Some((0, 3598, SlowApply, 1)), 0.0, "slow-cpu@a"),
        ("its limit stops it", None, 50.0, "slow-cpu@a"),
    ] {
        let mut evidence = hour(&Vec::from_iter([(0, 3598, SlowRequest, 4)].into_iter().chain(own_work)));
        for (sample, waited) in evidence.hosts[0].samples.iter_mut().zip([200.0, 202.0]) {
            sample.counters.extend([(Counter::Waiting, waited), (Counter::Throttled, throttled)]);
        }
        assert_eq!(names(&findings(&evidence, "x")), expected, "{what}");
    }
}

#[test]
fn only_counters_that_were_read_show_that_a_process_is_gone() {
    for (counters, expected) in [(vec![(Counter::Uptime, 4001.0)], "past-outage@a"), (vec![], "frozen-host@a")] {
        let mut evidence = hour(&[(1, 3570, PeerTimeout("a".into()), 0), (2, 3598, PeerTimeout("a".into()), 0)]);
        evidence.hosts[0].samples[1].counters = counters.into_iter().collect();
        assert_eq!(names(&findings(&evidence, "x")), expected);
    }
}
