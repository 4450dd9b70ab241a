//! Commands: input, output, exit status and limits.

use common::testing::in_time;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use ssh::{Bandwidth, ErrorKind, Input, Limits, Loss, Output, Session, Status};
use tokio::time::timeout;

use super::Fixture;
use super::server::{Behaviour, Line};

async fn run(session: &Session, command: &str, input: Input) -> Output {
    session.exec(command, input, &Limits::default()).await.unwrap()
}

/// Pseudorandom bytes.
fn noise(length: usize) -> Vec<u8> {
    let mut state = 1u32;
    let next = move || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 24) as u8
    };
    std::iter::repeat_with(next).take(length).collect()
}

#[tokio::test]
async fn status_and_both_outputs() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    for (command, status, stdout, stderr) in [
        ("exit 0", 0, &b""[..], &b""[..]),
        ("echo out; echo err >&2; exit 7", 7, b"out\n", b"err\n"),
        ("printf '\\377\\0\\376'", 0, b"\xff\0\xfe", b""),
        ("exec 2>&-; printf 'no newline'; exit 255", 255, b"no newline", b""),
        ("cat", 0, b"", b""),
    ] {
        let output = run(&session, command, Input::default()).await;
        assert_eq!(output.status, Status::Exited(status), "{command}");
        assert_eq!(output.success(), status == 0, "{command}");
        assert_eq!((&*output.stdout, &*output.stderr), (stdout, stderr), "{command}");
    }
    let output = run(&session, "test: signal", Input::default()).await;
    assert_eq!(output.status, Status::Signaled("KILL".to_owned()));
    assert!(!output.success());
    let id = fixture.server.seen.client_ids.lock().unwrap().clone();
    assert_eq!(id, [concat!("SSH-2.0-etcdha_", env!("CARGO_PKG_VERSION"))], "one connection for all");
}

#[tokio::test]
async fn large_input_and_output_work() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    // More than the window and the pipes hold, in both directions at once.
    let data = Bytes::from(noise(5_000_000));
    let output = run(&session, "cat", Input { head: data.clone(), file: None }).await;
    assert!(output.success());
    assert!(output.stdout == data, "{} bytes came back", output.stdout.len());
}

#[tokio::test]
async fn a_file_upload_is_complete_and_reports_progress() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    let data = noise(32 << 20);
    let path = fixture.path("release.tar.gz");
    std::fs::write(&path, &data).unwrap();
    let digest = data_encoding::HEXLOWER.encode(&Sha256::digest(&data));

    let counts = Arc::new(Mutex::new(Vec::new()));
    let counting = Arc::clone(&counts);
    let input = || Input {
        head: Bytes::from_static(b"a script\n"),
        file: Some((path.clone(), {
            let counting = Arc::clone(&counting);
            Arc::new(move |bytes| counting.lock().unwrap().push(bytes))
        })),
    };
    let command = "read -r line; echo \"$line\"; sha256sum";
    // Two sessions read the file at once.
    let other = fixture.session().await;
    let (one, two) = tokio::join!(run(&session, command, input()), run(&other, command, input()));
    for output in [one, two] {
        assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("a script\n{digest}  -\n"));
    }
    let counts = counts.lock().unwrap();
    assert_eq!(counts.iter().filter(|count| **count == 32 << 20).count(), 2);
    assert!(counts.len() >= 2048, "{} steps", counts.len());
}

#[tokio::test]
async fn an_unreadable_input_file_is_an_error() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    let input = Input { head: Bytes::new(), file: Some((fixture.path("none"), Arc::new(|_| {}))) };
    let error = session.exec("cat", input, &Limits::default()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::File { .. }), "{error:?}");
    // A folder can be opened, but not read.
    let input = Input { head: Bytes::new(), file: Some((fixture.folder.path().to_owned(), Arc::new(|_| {}))) };
    let error = session.exec("cat", input, &Limits::default()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::File { .. }), "{error:?}");
    assert_eq!(run(&session, "echo fine", Input::default()).await.stdout, b"fine\n");
    assert_eq!(*fixture.server.seen.commands.lock().unwrap(), ["cat", "echo fine"]);
}

#[tokio::test]
async fn a_command_that_does_not_read_its_input_ends() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    let data = Bytes::from(noise(30_000_000));
    let path = fixture.path("data");
    std::fs::write(&path, &data).unwrap();
    let started = Instant::now();
    for command in ["test: exit without reading", "exit 3", "head -c 1000 > /dev/null; exit 3"] {
        let file = Input { head: Bytes::new(), file: Some((path.clone(), Arc::new(|_| {}))) };
        for input in [Input { head: data.clone(), file: None }, file] {
            let limits = Limits { idle: Duration::from_secs(20), ..Limits::default() };
            let output = session.exec(command, input, &limits).await.unwrap();
            assert_eq!(output.status, Status::Exited(3), "{command}");
        }
    }
    in_time(started.elapsed(), 15);
}

#[tokio::test]
async fn a_missing_exit_status_is_an_error() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    let error = session.exec("test: no status", Input::default(), &Limits::default()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::NoExitStatus), "{error:?}");
    let error = session.exec("test: refuse", Input::default(), &Limits::default()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::ExecRefused), "{error:?}");
    let error = session.exec("echo \0", Input::default(), &Limits::default()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::NulInCommand), "{error:?}");
    assert!(run(&session, "exit 0", Input::default()).await.success());
}

#[tokio::test]
async fn a_closed_connection_is_an_error() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let mut line = Line::to(fixture.server.address).await;
    let target = fixture.target_over(&line);
    let session = fixture.connect_to(&target).await.unwrap();
    let limits = Limits::default();
    let (outcome, ()) = tokio::join!(session.exec("echo begun; sleep 60", Input::default(), &limits), async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        line.cut();
    });
    let error = outcome.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::ConnectionLost(Loss::Closed | Loss::Broken(_))), "{error:?}");
    assert!(session.is_closed());
    for _ in 0..2 {
        let error = session.exec("exit 0", Input::default(), &Limits::default()).await.unwrap_err();
        assert!(matches!(error.kind, ErrorKind::ConnectionLost(_)), "{error:?}");
    }
}

/// A lost connection is detected after four keepalive intervals, also during an upload, when the SSH library does not
/// check it.
#[tokio::test]
async fn a_silent_connection_is_detected() {
    // A large window, so that the upload blocks because of TCP.
    let fixture = Fixture::new(Behaviour { window: Some(64 << 20), ..Behaviour::default() }).await;
    let path = fixture.path("data");
    std::fs::write(&path, noise(64 << 20)).unwrap();
    for upload in [false, true] {
        let line = Line::to(fixture.server.address).await;
        let mut target = fixture.target_over(&line);
        target.keepalive = Some(Duration::from_millis(400));
        let session = fixture.connect_to(&target).await.unwrap();
        let sent = Arc::new(AtomicU64::new(0));
        let progress = Arc::clone(&sent);
        let input = if upload {
            let progress: ssh::Progress = Arc::new(move |bytes| progress.store(bytes, Ordering::SeqCst));
            Input { head: Bytes::new(), file: Some((path.clone(), progress)) }
        } else {
            Input::default()
        };
        let limits = Limits::default();
        let (outcome, frozen) = tokio::join!(
            timeout(Duration::from_secs(20), session.exec("sleep 60; cat > /dev/null", input, &limits)),
            async {
                if upload {
                    while sent.load(Ordering::SeqCst) < 1 << 20 {
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                } else {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
                line.freeze();
                Instant::now()
            }
        );
        let error = outcome.expect("still waiting").unwrap_err();
        assert!(matches!(error.kind, ErrorKind::ConnectionLost(Loss::Silent)), "{upload} {error:?}");
        let took = frozen.elapsed();
        in_time(took, 4);
    }
}

#[tokio::test]
async fn limits_are_enforced() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    let started = Instant::now();

    let limits = Limits { idle: Duration::from_millis(500), ..Limits::default() };
    let error = session.exec("test: silence", Input::default(), &limits).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::IdleTimeout(_)), "{error:?}");
    assert!(error.to_string().contains("for 0.5 s"), "{error}");
    // Output does not count, so a command cannot extend its time.
    let error = session.exec("test: trickle", Input::default(), &limits).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::IdleTimeout(_)), "{error:?}");
    let limits = Limits { idle: Duration::from_secs(5), ..Limits::default() };
    let output = session.exec("test: trickle", Input::default(), &limits).await.unwrap();
    assert_eq!(output.stdout, b"........");

    let limits = Limits { max_output: 1_000_000, ..Limits::default() };
    let error = session.exec("test: flood", Input::default(), &limits).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::OutputTooLong(1_000_000)), "{error:?}");
    for (command, fits) in [("head -c 1000000 /dev/zero", true), ("head -c 600000 /dev/zero | tee /dev/stderr", false)]
    {
        let outcome = session.exec(command, Input::default(), &limits).await;
        assert_eq!(outcome.is_ok(), fits, "{command}");
    }

    // Commands that exceeded a limit were terminated, and the session still works.
    assert!(run(&session, "exit 0", Input::default()).await.success());
    assert!(fixture.server.seen.signals.lock().unwrap().len() >= 3);
    in_time(started.elapsed(), 10);
}

#[tokio::test]
async fn a_cancelled_command_is_terminated() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let session = fixture.session().await;
    for _ in 0..6 {
        let limits = Limits::default();
        let exec = session.exec("test: silence", Input::default(), &limits);
        assert!(tokio::time::timeout(Duration::from_millis(50), exec).await.is_err());
    }
    // There were more commands than sessions, so the cancelled ones have released theirs.
    assert!(run(&session, "exit 0", Input::default()).await.success());
    assert_eq!(*fixture.server.seen.signals.lock().unwrap(), vec!["TERM"; 6]);
}

#[tokio::test]
async fn the_number_of_sessions_is_limited() {
    for (behaviour, most) in [
        (Behaviour::default(), 4),
        (Behaviour { max_sessions: 2, ..Behaviour::default() }, 2),
        (Behaviour { max_sessions: 1, ..Behaviour::default() }, 1),
        (Behaviour { refuse_sessions: 5, ..Behaviour::default() }, 4),
    ] {
        let fixture = Fixture::new(behaviour).await;
        let session = fixture.session().await;
        let commands = (0..12).map(|number| {
            let session = session.clone();
            async move {
                let output = run(&session, &format!("sleep 0.05; echo {number}"), Input::default()).await;
                assert_eq!(output.stdout, format!("{number}\n").as_bytes());
            }
        });
        futures::future::join_all(commands).await;
        let most_seen = fixture.server.seen.most_sessions.load(Ordering::SeqCst);
        assert!(most_seen <= most, "{most_seen} of {most}");
    }
}

#[tokio::test]
async fn a_server_without_free_sessions_causes_an_error() {
    let fixture = Fixture::new(Behaviour { refuse_sessions: 1000, ..Behaviour::default() }).await;
    let session = fixture.session().await;
    let error = session.exec("exit 0", Input::default(), &Limits::default()).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::ChannelRefused(_)), "{error:?}");
    assert!(fixture.server.seen.refused_sessions.load(Ordering::SeqCst) > 3);
}

/// Three uploads share the rate evenly, and scripts are not limited.
#[tokio::test]
async fn uploads_share_the_bandwidth() {
    const RATE: usize = 2 << 20;
    let fixture = Fixture::new(Behaviour::default()).await;
    let path = fixture.path("data");
    std::fs::write(&path, noise(RATE)).unwrap();
    let bandwidth = Bandwidth::new(RATE as u64);
    let begun = Instant::now();
    let uploads = (0..3).map(|_| async {
        let session = fixture.session().await;
        session.throttle(&bandwidth);
        let file = Input { head: Bytes::from_static(b"head"), file: Some((path.clone(), Arc::new(|_| {}))) };
        assert_eq!(run(&session, "wc -c", file).await.stdout.trim_ascii(), (RATE + 4).to_string().as_bytes());
        let took = begun.elapsed().as_secs_f64();
        let script = Instant::now();
        // With the limit, this would take two seconds.
        assert!(run(&session, "cat >/dev/null", Input { head: vec![0; 2 * RATE].into(), file: None }).await.success());
        in_time(script.elapsed(), 1.5);
        took
    });
    let took = futures::future::join_all(uploads).await;
    for seconds in took {
        // A preferred upload would finish after two seconds. A busy machine takes a little longer.
        assert!(seconds >= 2.7, "{seconds}");
        in_time(Duration::from_secs_f64(seconds), 4.5);
    }
}
