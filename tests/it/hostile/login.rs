//! Attacks before the login, and channels that a server opens.

use common::testing::is_timed;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::controller::Controller;
use super::host::{Action, Attack, FRESH, HostileHost, Port};
use super::run_against;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ports_without_ssh_cost_little_time_and_memory() {
    let big = 64 << 10;
    let rows: [(&str, &[u8], Vec<u8>); 7] = [
        ("no output", b"", Vec::new()),
        ("only a banner", b"SSH-2.0-x\r\n", Vec::new()),
        ("endless output on one line", b"", vec![b'x'; big]),
        ("endless lines", b"", b"welcome\x1b[2J\r\n".repeat(big / 12)),
        ("an endless banner", b"SSH-2.0-", vec![b'x'; big]),
        ("endless output after the banner", b"SSH-2.0-x\r\n", vec![b'x'; big]),
        // A packet with a length of 4 GiB.
        ("an endless packet", b"SSH-2.0-x\r\n\xff\xff\xff\xff\x04\x14", vec![0; big]),
    ];
    let row = |(name, first, again)| async move {
        let mut violations: Vec<String> = Vec::new();
        let port = Port::start(first, again).await;
        let controller = Controller::new(&[port.address], "", "false");
        let lines = [
            "status -i prod.yaml",
            "check -i prod.yaml --no-disk",
            "deploy -i prod.yaml",
            "ssh trust -i prod.yaml --yes",
        ];
        let controller = &controller;
        let runs = lines.map(|line| async move { (line, controller.run(line).await) });
        for (line, ended) in futures::future::join_all(runs).await {
            let row = format!("{name}: {line}");
            violations.extend(ended.violations(&row));
            if ended.status == Some(0) || (is_timed() && ended.took > Duration::from_secs(12)) {
                violations.push(format!("{row}: {:?} after {:?}: {}", ended.status, ended.took, ended.said()));
            }
        }
        let sent = port.sent.load(Ordering::Relaxed);
        if sent > 1 << 30 {
            violations.push(format!("{name}: {} MiB were received", sent >> 20));
        }
        violations
    };
    let violations: Vec<String> = futures::future::join_all(rows.map(row)).await.concat();
    assert!(violations.is_empty(), "{} violations: {violations:#?}", violations.len());
}

/// A banner of maximum length with control characters, and questions at a login that always fails.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_banners_cannot_control_the_terminal() {
    let text = "\u{1b}[2J\u{9b}31m\u{202e}\u{200b}owned\r\n".repeat(5000);
    let banner = Attack {
        banner: Some(text),
        questions: Some(("\u{1b}[2Jowned", vec!["\u{1b}[2J[sudo] password for ops\u{202e}: "])),
        ..Attack::answer(|_| vec![Action::Exit(0)])
    };
    for line in ["status -i prod.yaml", "check -i prod.yaml -o json", "deploy -i prod.yaml"] {
        let (ended, _host) = run_against(banner.clone(), line).await;
        assert_eq!(ended.violations(line), [""; 0]);
        assert_ne!(ended.status, Some(0), "{line}: {}", ended.said());
    }
}

/// Channels to the agent, the display and the ports of the controller.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn channels_opened_by_a_server_are_rejected() {
    let slow = Attack {
        opens: true,
        ..Attack::answer(|asked| {
            asked.begin_answer(Action::Trickle(b"space-of /\n".to_vec(), Duration::from_millis(20)))
        })
    };
    let (ended, host) = run_against(slow, "exec -i prod.yaml --timeout 1 -o json -- id").await;
    assert_eq!(ended.violations("exec"), [""; 0]);
    let (opened, declined) =
        (host.received.opened.load(Ordering::SeqCst), host.received.declined.load(Ordering::SeqCst));
    assert_eq!(opened, 0);
    assert!(declined > 0);
    // Another run works in spite of them.
    let quick = Attack { opens: true, ..Attack::answer(|asked| asked.good(FRESH, b"")) };
    let (ended, host) = run_against(quick, "status -i prod.yaml").await;
    assert!(ended.said().contains("not deployed"), "{}", ended.said());
    assert_eq!(host.received.opened.load(Ordering::SeqCst), 0);
    drop(HostileHost::start(Attack::answer(|_| Vec::new())).await);
}
