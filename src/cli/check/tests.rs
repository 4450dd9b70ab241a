use crate::cli::check::{json, text};
use diagnosis::check::{CheckResult, Report, Source, Verdict};
use report::Style;

fn finding(host: &str, subject: &'static str, verdict: Verdict, measured: &str, threshold: &str) -> CheckResult {
    CheckResult {
        host: host.to_owned(),
        subject,
        verdict,
        measured: measured.to_owned(),
        threshold: threshold.to_owned(),
        source: Source::HARDWARE,
        hint: None,
        numbers: Vec::new(),
    }
}

fn report() -> Report {
    let (one, two) = ("node01", "node02");
    let mut disk = finding(one, "disk", Verdict::Warning, "p50 1.0 ms, p99 18 ms of 983 writes", "p99 under 10 ms");
    disk.hint = Some("give etcd's data a disk of its own, an SSD if possible".to_owned());
    disk.numbers = vec![("p99_ms", 18.000_04), ("writes", 983.0)];
    let mut closed = finding(two, "peer ports", Verdict::Failed, "0 of 1 reached,\n\u{1b}[2Jclosed", "");
    closed.source = Source::ETCD_HA;
    Report { findings: vec![finding(one, "memory", Verdict::Ok, "23.5 GiB", "2 GB; 8 GB is typical"), disk, closed] }
}

#[test]
fn text_in_a_pipe() {
    assert_eq!(
        text::page(&report(), Style::default(), None),
        "node01
  ok       memory  23.5 GiB (expected: 2 GB; 8 GB is typical)
  warning  disk    p50 1.0 ms, p99 18 ms of 983 writes (expected: p99 under 10 ms)
                   hint: give etcd's data a disk of its own, an SSD if possible

node02
  failed   peer ports  0 of 1 reached, / closed

check: 2 hosts, 1 ok, 1 warning, 1 failed
"
    );
}

#[test]
fn only_problems() {
    let mut report = report();
    let mut second = report.findings[1].clone();
    (second.host, second.measured) = ("node02".to_owned(), "p50 2.0 ms".to_owned());
    report.findings.push(second);
    assert_eq!(
        text::problems(&report, Style::default(), None),
        "  warning  disk        all hosts, such as node01: p50 1.0 ms, p99 18 ms of 983 writes (expected: p99 under 10 ms)
                       hint: give etcd's data a disk of its own, an SSD if possible
  failed   peer ports  node02: 0 of 1 reached, / closed
check: 2 hosts, 1 ok, 2 warnings, 1 failed
"
    );
}

#[test]
fn text_on_a_terminal() {
    let mut report = report();
    report.findings.drain(2..);
    assert_eq!(
        text::page(&report, Style::default(), Some(60)),
        "node01
  ok       memory  23.5 GiB (expected: 2 GB; 8 GB is
                   typical)
  warning  disk    p50 1.0 ms, p99 18 ms of 983 writes
                   (expected: p99 under 10 ms)
                   hint: give etcd's data a disk of its own,
                   an SSD if possible

check: 1 host, 1 ok, 1 warning, 0 failed
"
    );
    let coloured = text::page(&report, Style::new(true), Some(60));
    assert!(coloured.contains("  \u{1b}[32mok     \u{1b}[0m  memory"), "{coloured}");
    assert!(coloured.contains("\u{1b}[33m1 warning\u{1b}[0m, 0 failed\n"), "{coloured}");
}

#[test]
fn json_lines() {
    assert_eq!(
        json::lines(&report()),
        r#"{"v":1,"host":"node01","subject":"memory","verdict":"ok","measured":"23.5 GiB","numbers":{},"threshold":"2 GB; 8 GB is typical","source":"etcd hardware guide","url":"https://etcd.io/docs/latest/op-guide/hardware/","hint":null}
{"v":1,"host":"node01","subject":"disk","verdict":"warning","measured":"p50 1.0 ms, p99 18 ms of 983 writes","numbers":{"p99_ms":18,"writes":983},"threshold":"p99 under 10 ms","source":"etcd hardware guide","url":"https://etcd.io/docs/latest/op-guide/hardware/","hint":"give etcd's data a disk of its own, an SSD if possible"}
{"v":1,"host":"node02","subject":"peer ports","verdict":"failed","measured":"0 of 1 reached,\n\u001b[2Jclosed","numbers":{},"threshold":"","source":"etcd-ha","url":null,"hint":null}
{"v":1,"check":"failed","hosts":2,"ok":1,"warnings":1,"failed":1}
"#
    );
}
