//! Connections that fail or are delayed.

use common::testing::in_time;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use common::error::Explain as _;
use ssh::{ErrorKind, HostKeyChecking, Input, Limits};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use super::Fixture;
use super::server::Behaviour;

/// A listener that sends `words`, and then either closes the connection or does nothing.
async fn speaker(words: &'static str, close: bool) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let mut held = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.write_all(words.as_bytes()).await.unwrap();
            if !close {
                held.push(stream);
            }
        }
    });
    port
}

#[tokio::test]
async fn each_connection_error_has_its_own_message() {
    let mut fixture = Fixture::new(Behaviour::default()).await;
    fixture.target.connect_timeout = Some(Duration::from_millis(500));
    let free = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port();
    for (port, expected) in [
        (free, "refused the connection"),
        (speaker("", false).await, "accepted the connection, but sent no SSH banner within 0.5 s"),
        (speaker("SSH-2.0-Frozen_1.0\r\n", false).await, "did not finish the key exchange within 0.5 s"),
        (
            speaker(&"220 mail.example ESMTP\r\n".repeat(30).leak()[..], false).await,
            "does not speak SSH, saying `220 mail.example ESMTP`",
        ),
    ] {
        fixture.target.port = Some(port);
        let error = fixture.connect().await.unwrap_err();
        assert_eq!(error.to_string(), format!("`127.0.0.1:{port}` {expected}"));
        assert!(error.hint().is_some() && !matches!(error.kind, ErrorKind::ClosedEarly(_)), "{error:?}");
    }
    // An address for documentation (RFC 5737). Depending on the network, there is no answer or no route.
    fixture.target.ssh_address = Some("192.0.2.1".to_owned());
    let error = fixture.connect().await.unwrap_err();
    assert!(
        matches!(
            error.kind,
            ErrorKind::TcpTimeout(_) | ErrorKind::NoRoute(_) | ErrorKind::Refused | ErrorKind::Connect(_)
        ),
        "{error:?}"
    );
    fixture.target.ssh_address = Some("x".repeat(300));
    let error = fixture.connect().await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::Resolve(_)), "{error:?}");
}

#[tokio::test]
async fn rejected_connections_are_retried() {
    let turn_away = (3, "Exceeded MaxStartups\r\n");
    let fixture = Fixture::new(Behaviour { turn_away, ..Behaviour::default() }).await;
    let output = fixture.session().await.exec("echo in", Input::default(), &Limits::default()).await.unwrap();
    assert_eq!(output.stdout, b"in\n");
    assert_eq!(fixture.server.seen.connections.load(Ordering::SeqCst), 4);
}

#[tokio::test]
async fn retries_end_after_a_few_seconds() {
    let turn_away = (1000, "Exceeded MaxStartups\r\n");
    let fixture = Fixture::new(Behaviour { turn_away, ..Behaviour::default() }).await;
    let started = Instant::now();
    let error = fixture.connect().await.unwrap_err();
    let port = fixture.server.address.port();
    assert_eq!(
        error.to_string(),
        format!("`127.0.0.1:{port}` closed the connection before log-in, saying `Exceeded MaxStartups`")
    );
    assert!(matches!(error.kind, ErrorKind::ClosedEarly(_)));
    assert_eq!(fixture.server.seen.connections.load(Ordering::SeqCst), 6);
    assert!(started.elapsed() > Duration::from_secs(2));
    in_time(started.elapsed(), 8);
}

#[tokio::test]
async fn text_around_the_login_is_not_output() {
    let fixture = Fixture::new(Behaviour {
        noise: "Welcome to this fine host\r\nAll is logged\r\n",
        banner: Some("Authorized use only\nSSH-2.0-not really\n"),
        ..Behaviour::default()
    })
    .await;
    let output = fixture.session().await.exec("echo out", Input::default(), &Limits::default()).await.unwrap();
    assert_eq!((&*output.stdout, &*output.stderr), (&b"out\n"[..], &b""[..]));
}

#[tokio::test]
async fn a_missing_key_file_is_reported_before_connecting() {
    let mut fixture = Fixture::new(Behaviour::default()).await;
    fixture.target.identity.push(fixture.path("missing"));
    let error = fixture.connect().await.unwrap_err();
    assert!(matches!(&error.kind, ErrorKind::KeyFile { path, .. } if *path == fixture.path("missing")), "{error:?}");
    assert_eq!(error.exit(), common::error::ExitStatus::Usage);
    assert_eq!(fixture.server.seen.connections.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn closing_is_fast_and_final() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    assert!(!session.is_closed());
    assert_eq!(session.peer().to_string(), format!("127.0.0.1:{}", fixture.server.address.port()));
    let started = Instant::now();
    session.close().await;
    in_time(started.elapsed(), 0.9);
    assert!(session.is_closed());
    session.close().await;
}

#[tokio::test]
async fn a_name_is_reported_with_its_address() {
    let mut fixture = Fixture::new(Behaviour::default()).await;
    fixture.target.ssh_address = Some("localhost".to_owned());
    fixture.target.host_key_checking = Some(HostKeyChecking::Off);
    let session = fixture.session().await;
    assert_eq!(session.peer().to_string(), format!("localhost:{} (127.0.0.1)", fixture.server.address.port()));
}
