use super::*;
use time::Duration;

/// Tells events that are half a second apart.
fn told(detail: Detail, columns: usize, events: &[Event]) -> String {
    let mut story = Story::new(Style::new(false), Symbols::UNICODE, detail, Some("/state/run.jsonl".into()));
    let mut at = OffsetDateTime::UNIX_EPOCH;
    let mut lines = Vec::new();
    for event in events {
        at += Duration::milliseconds(500);
        lines.extend(story.tell(at, event, columns));
    }
    lines.join("\n")
}

fn play(name: &str, mode: &str, hosts: &[&str]) -> Event {
    let hosts = hosts.iter().map(|&host| host.to_owned()).collect();
    Event::PlayStarted { play: name.to_owned(), mode: mode.to_owned(), hosts }
}

fn finished(host: &str, task: &str, outcome: Outcome) -> Event {
    Event::TaskFinished { host: host.to_owned(), task: task.into(), title: None, outcome, seconds: 0.4 }
}

fn changed(change: &str) -> Outcome {
    Outcome::Changed { changes: vec![change.to_owned()] }
}

fn failed(error: &str, hint: &str) -> Outcome {
    Outcome::Failed { kind: "failed".into(), error: error.to_owned(), hint: Some(hint.to_owned()) }
}

fn end(exit: ExitStatus, message: &str, notes: &[&str]) -> Event {
    Event::RunFinished {
        kind: None,
        pki_changed: false,
        not_compared: Vec::new(),
        command: "deploy".to_owned(),
        cluster: "prod".to_owned(),
        exit,
        message: message.to_owned(),
        notes: notes.iter().map(|&note| note.to_owned()).collect(),
        seconds: 6.2,
    }
}

const HOSTS: [&str; 3] = ["node01", "node02", "node03"];

fn first_deploy() -> Vec<Event> {
    let mut events = vec![play("Check the hosts", "parallel", &HOSTS)];
    events.extend(HOSTS.map(|host| finished(host, "preflight", Outcome::Ok)));
    events.push(play("Create certificates", "controller", &["controller"]));
    events.push(finished("controller", "certificates", changed("issue CA certificate")));
    events.push(play("Install etcd", "parallel", &HOSTS));
    events.extend(HOSTS.map(|host| finished(host, "stage_release", changed("unpack etcd 3.5.33"))));
    events.push(end(ExitStatus::Done, "prod is healthy: 3 of 3 members", &["endpoints  https://10.19.0.55:2379"]));
    events
}

#[test]
fn one_line_for_each_play_that_changes_something() {
    assert_eq!(
        told(Detail::Normal, 100, &first_deploy()),
        "✓ Create certificates  1.0 s\n\
         ✓ Install etcd                          node01, node02, node03  2.0 s\n\
         ✓ prod is healthy: 3 of 3 members (6.2 s)\n  endpoints  https://10.19.0.55:2379"
    );
    let quiet = told(Detail::Quiet, 100, &first_deploy());
    assert_eq!(quiet, "✓ prod is healthy: 3 of 3 members (6.2 s)\n  endpoints  https://10.19.0.55:2379");
}

#[test]
fn each_task_with_more_detail() {
    let text = told(Detail::Tasks, 100, &first_deploy());
    assert!(text.starts_with("Check the hosts (node01, node02, node03)\n  node01 preflight: ok (0.4 s)\n"), "{text}");
    assert!(text.contains("\n  node02 stage_release: changed: unpack etcd 3.5.33 (0.4 s)\n"), "{text}");
}

#[test]
fn one_line_for_a_run_without_changes() {
    let events = [
        play("Check the hosts", "parallel", &HOSTS),
        finished("node01", "preflight", Outcome::Ok),
        end(ExitStatus::Done, "prod is up to date: 3 of 3 members healthy", &[]),
    ];
    assert_eq!(told(Detail::Normal, 100, &events), "✓ prod is up to date: 3 of 3 members healthy (6.2 s)");
}

#[test]
fn equal_failures_share_a_line() {
    let full = "host `node01`: the disk is full";
    let events = [
        play("Install etcd", "parallel", &HOSTS),
        finished("node01", "stage_release", failed(full, "free some space")),
        finished("node02", "stage_release", failed("node02: port 2379 is in use", "free some space")),
        finished("node03", "stage_release", failed(&full.replace("node01", "node03"), "free some space")),
        end(ExitStatus::Failed, "prod: stopped", &[]),
    ];
    assert_eq!(
        told(Detail::Normal, 100, &events),
        "✗ node01, node03: the disk is full\n✗ node02: port 2379 is in use\n  hint: free some space\n\
         ✗ prod: stopped (6.2 s)\n  log: /state/run.jsonl"
    );
}

#[test]
fn hosts_share_a_warning() {
    let warning = |host, message| warning(Some(host), message);
    let events = [
        play("Check the hosts", "parallel", &HOSTS),
        warning("node01", "the disk is slow"),
        warning("node02", "the clock is wrong"),
        warning("node03", "the disk is slow"),
        play("Check health", "controller", &["controller"]),
        warning("controller", "a certificate ends soon"),
        end(ExitStatus::Done, "prod is healthy", &[]),
    ];
    let told = told(Detail::Normal, 100, &events);
    let want = "! node01, node03: the disk is slow\n! node02: the clock is wrong\n! a certificate ends soon\n";
    assert!(told.starts_with(want), "{told}");
}

#[test]
fn a_rolling_play_tells_of_each_member_at_once() {
    let turn = Event::TurnFinished { host: "node02".to_owned(), changes: vec!["restarted".to_owned()], seconds: 1.9 };
    let events = [
        play("Apply changes", "rolling", &HOSTS),
        finished("node02", "restart", changed("restart etcd")),
        turn,
        finished("node03", "wait_healthy", failed("timed out after 60 s", "read the log")),
        Event::Warning { host: Some("node03".to_owned()), message: "rolled\nback".to_owned() },
    ];
    assert_eq!(
        told(Detail::Normal, 100, &events),
        "✓ node02  restarted  1.9 s\n✗ node03: timed out after 60 s\n  hint: read the log\n! node03: rolled\n  back"
    );
}

#[test]
fn long_lines_are_wrapped_and_long_errors_shortened() {
    let long = "the members run etcd 3.5.33, and the inventory has the earlier 3.5.16";
    let events = [finished("node01", "preflight", failed(long, "see above"))];
    assert_eq!(
        told(Detail::Normal, 42, &events),
        "✗ node01: the members run etcd 3.5.33, and\n  the inventory has the earlier 3.5.16\n  hint: see above"
    );
    let output: Vec<String> = (1..=30).map(|line| format!("line {line}")).collect();
    let text = told(Detail::Normal, 80, &[finished("node01", "command", failed(&output.join("\n"), "x"))]);
    assert!(text.starts_with("✗ node01: line 1\n  (19 lines left out)\n  line 21\n"), "{text}");
}

#[test]
fn control_characters_are_not_shown() {
    let events = [finished("node01", "preflight", failed("\u{1b}[2Jall\rgone", "\u{1b}[31mred"))];
    let text = told(Detail::Tasks, 80, &events);
    assert!(!text.chars().any(|c| c.is_control() && c != '\n'), "{text:?}");
}

#[test]
fn an_interrupted_play_gets_no_tick() {
    let waits = crate::Waits::default();
    let probed =
        Event::Probed { writes: 0, failed: 0, retried: 0, longest_gap: 0.0, during: None, leader_changes: 0, waits };
    for (probe, line) in [(None, ""), (Some(probed), "! probe: no member accepted a write\n")] {
        let mut events = vec![play("Start", "parallel", &HOSTS), finished("node01", "swap_data", changed("swap"))];
        events.extend(probe);
        events.push(end(ExitStatus::Interrupted, "prod: stopped", &[]));
        assert_eq!(
            told(Detail::Normal, 100, &events),
            format!("{line}! prod: stopped (6.2 s)\n  log: /state/run.jsonl")
        );
    }
}

#[test]
fn a_title_replaces_the_name_of_its_task() {
    let event = Event::TaskFinished {
        host: "node01".to_owned(),
        task: "copy".into(),
        title: Some("Set the limits".to_owned()),
        outcome: Outcome::Ok,
        seconds: 0.4,
    };
    let text = told(Detail::Tasks, 80, &[event]);
    assert!(text.contains("node01 Set the limits: ok"), "{text}");
}

fn warning(host: Option<&str>, message: &str) -> Event {
    Event::Warning { host: host.map(str::to_owned), message: message.to_owned() }
}

#[test]
fn the_result_does_not_repeat_a_warning() {
    let events = [warning(None, "it is late"), end(ExitStatus::Done, "done", &["it is late", "go home"])];
    assert_eq!(told(Detail::Normal, 80, &events), "! it is late\n✓ done (6.2 s)\n  go home");
}

#[test]
fn hosts_share_a_line_outside_of_a_play() {
    let awaited = |host: &str| Event::HostAwaited { host: host.to_owned(), address: "::1".to_owned() };
    let slow = |host| warning(Some(host), "it is slow");
    let events = [awaited("c"), awaited("d"), slow("a"), slow("b"), end(ExitStatus::Done, "done", &[])];
    let expected = "  waiting for c (::1), d (::1) to answer\n! a, b: it is slow\n✓ done (6.2 s)";
    assert_eq!(told(Detail::Normal, 80, &events), expected);
    assert!(told(Detail::Tasks, 80, &events).contains("! a: it is slow\n! b: it is slow\n"));
}

#[test]
fn a_rolling_play_warns_at_once_and_names_the_later_hosts_at_its_end() {
    let mut story = Story::new(Style::new(false), Symbols::UNICODE, Detail::Normal, None);
    let begin = OffsetDateTime::UNIX_EPOCH;
    let slow = |host| warning(Some(host), "it is slow");
    story.tell(begin, &play("Restart", "rolling", &["a", "b", "c"]), 80);
    assert_eq!(story.tell(begin, &slow("a"), 80), ["! a: it is slow"]);
    story.tell(begin, &slow("b"), 80);
    assert_eq!(story.take_lines_before_question(80), ["! b: as above: it is slow"]);
    story.tell(begin, &slow("c"), 80);
    story.tell(begin, &slow("d"), 80);
    let last_lines = story.tell(begin, &end(ExitStatus::Done, "done", &[]), 80);
    assert_eq!(last_lines, ["! c, d: as above: it is slow", "✓ done (6.2 s)"]);
}

#[test]
fn a_warning_waits_only_briefly_for_other_hosts() {
    let mut story = Story::new(Style::new(false), Symbols::UNICODE, Detail::Normal, None);
    let begin = OffsetDateTime::UNIX_EPOCH;
    assert!(story.tell(begin, &warning(Some("a"), "it is slow"), 80).is_empty());
    assert!(story.take_overdue_lines(begin, 80).is_empty());
    assert_eq!(story.take_overdue_lines(begin + MAX_GATHERING_TIME, 80), ["! a: it is slow"]);
}
