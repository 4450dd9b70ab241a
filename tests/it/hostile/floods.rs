//! Endless, incomplete and wrong answers.

use common::testing::is_timed;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;

use super::host::{Action, Attack, FRESH, Request};
use super::run_against;

const KIB: usize = 1 << 10;

/// The answer to a script.
type Answer = fn(&Request) -> Vec<Action>;

fn flood(bytes: &[u8]) -> Action {
    Action::Flood(bytes.repeat(32 * KIB / bytes.len()), 0)
}

/// Answers that are invalid for every script.
const ROWS: &[(&str, Answer)] = &[
    ("endless output on one line", |_| vec![flood(b"x")]),
    ("endless line ends", |_| vec![flood(b"\n")]),
    ("endless NUL bytes", |_| vec![flood(b"\0")]),
    ("endless valid lines", |asked| {
        asked.begin_answer(flood(b"stat /opt/etcd|directory|755|root|root|1|1|'/opt/etcd'\n"))
    }),
    ("endless repeated keys", |asked| asked.begin_answer(flood(b"missing x\nodd y\nvariable z\n"))),
    ("an endless value", |asked| asked.begin_answer(flood(b"journal AAAA"))),
    ("endless stderr", |asked| asked.begin_answer(Action::Flood(b"oops\n".repeat(6 * KIB), 1))),
    ("an endless unknown stream", |asked| asked.begin_answer(Action::Flood(vec![b'x'; 32 * KIB], 7))),
    ("endless markers", |asked| vec![flood(format!("{}\n", asked.marker()).as_bytes())]),
    ("endless output after the answer", |asked| {
        let mut said = asked.answer(FRESH.as_bytes(), 0);
        said.pop();
        said.push(flood(b"more\n"));
        said
    }),
    ("the script as the answer", |asked| vec![Action::Out(asked.script.clone().into_bytes()), Action::Exit(0)]),
    ("the command line as the answer", |asked| vec![Action::Out(asked.command.clone().into_bytes()), Action::Exit(0)]),
    ("repeated markers", |asked| {
        vec![Action::Out(format!("{}\n", asked.marker()).repeat(9).into_bytes()), Action::Exit(0)]
    }),
    ("no marker at the beginning", |asked| {
        vec![Action::Out(format!("\n{} 0\n", asked.marker()).into_bytes()), Action::Exit(0)]
    }),
    ("no output, exit status 0", |_| vec![Action::Exit(0)]),
    ("no output, closed channel", |_| vec![Action::Close]),
    ("an incomplete answer, closed channel", |asked| asked.begin_answer(Action::Close)),
    ("a status that is too large", |asked| {
        let marker = asked.marker();
        vec![Action::Out(format!("{marker}\nx\n{marker} 99999999999999999999999\n").into_bytes()), Action::Exit(0)]
    }),
    ("a negative status", |asked| asked.answer(b"x", i64::MIN)),
    ("a status that is no number", |asked| {
        let marker = asked.marker();
        vec![Action::Out(format!("{marker}\nx\n{marker} done\n").into_bytes()), Action::Exit(u32::MAX)]
    }),
    ("two statuses", |asked| {
        let marker = asked.marker();
        vec![Action::Out(format!("{marker}\nx\n{marker} 1\nx\n{marker} 0\n").into_bytes()), Action::Exit(0)]
    }),
    ("a very long error", |asked| {
        let part = Action::Err("\u{1b}[2Joops \u{202e}\n".repeat(2 * KIB).into_bytes());
        [vec![part; 100], asked.answer(b"", 7)].concat()
    }),
];

/// Commands that run scripts on a host. `exec` passes on its output until the timeout.
const COMMANDS: &[&str] = &[
    "status -i prod.yaml",
    "explain -i prod.yaml",
    "check -i prod.yaml --no-disk",
    "history -i prod.yaml",
    "plan -i prod.yaml",
    "etcdctl -i prod.yaml version",
    "exec -i prod.yaml --timeout 1 -o json -- id",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_answers_cause_an_error_in_time() {
    // Each answer is tested with three of the commands.
    let cases = ROWS
        .iter()
        .enumerate()
        .flat_map(|(at, row)| (0..3).map(move |n| (row, COMMANDS[(3 * at + n) % COMMANDS.len()])));
    let run = |((name, answer), line): (&'static (&'static str, Answer), &'static str)| async move {
        let mut violations = Vec::new();
        let (ended, host) = run_against(Attack::answer(answer), line).await;
        let row = format!("{name}: {line}");
        violations.extend(ended.violations(&row));
        let passes_on = line.starts_with("exec");
        if !passes_on && ended.status == Some(0) {
            violations.push(format!("{row}: it succeeded: {}", ended.said()));
        }
        if !passes_on && host.received.sent.load(Ordering::Relaxed) > 64 << 20 {
            violations.push(format!("{row}: {} MiB were received", host.received.sent.load(Ordering::Relaxed) >> 20));
        }
        if is_timed() && ended.took > Duration::from_secs(10) {
            violations.push(format!("{row}: {:?}", ended.took));
        }
        violations
    };
    let violations: Vec<Vec<String>> = futures::stream::iter(cases).map(run).buffer_unordered(4).collect().await;
    let violations = violations.concat();
    assert!(violations.is_empty(), "{} violations: {violations:#?}", violations.len());
}

/// The amount that is under way when a session ends depends on the scheduler. The number of sessions does not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_floods_its_first_script_gets_no_other() {
    let (ended, host) = run_against(Attack::answer(|_| vec![flood(b"x")]), "explain -i prod.yaml").await;
    assert_eq!(host.received.commands.load(Ordering::Relaxed), 1, "{}", ended.said());
    assert!(ended.said().contains("4194304"), "{}", ended.said());
}

/// The endless output of two hosts must stay within the same memory limit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exec_ends_endless_output_at_its_timeout() {
    use super::{Controller, HostileHost};
    let attack = || Attack::answer(|asked| asked.begin_stream(flood(b"y")));
    let hosts = [HostileHost::start(attack()).await, HostileHost::start(attack()).await];
    let known: String = hosts.iter().map(HostileHost::known).collect();
    let controller = Controller::new(&[hosts[0].address, hosts[1].address], &known, "false");
    let ended = controller.run("exec -i prod.yaml --timeout 1 -- yes").await;
    assert_eq!(ended.limit_violations("exec"), [""; 0]);
    assert_eq!(ended.status, Some(124));
    assert!(ended.stderr.contains("host `node02`: the command was ended by --timeout"), "{}", ended.stderr);
}

/// The host sends more entries than `-n` requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_journal_ends_after_the_requested_entries() {
    let entry = b"{\"__CURSOR\":\"s\",\"__REALTIME_TIMESTAMP\":\"1795661606000566\",\"MESSAGE\":\"hello\"}\n";
    let (ended, _host) =
        run_against(Attack::answer(|asked| asked.begin_stream(flood(entry))), "logs -i prod.yaml -n 300").await;
    assert_eq!(ended.violations("logs"), [""; 0]);
    assert_eq!(ended.status, Some(1), "{}", ended.said());
    assert_eq!(String::from_utf8_lossy(&ended.stdout).lines().count(), 300);
    assert!(ended.stderr.contains("it gives more entries than it was asked for"), "{}", ended.stderr);
}
