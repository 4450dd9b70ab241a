//! Commands that wait for more input.

use std::time::Duration;

use ssh::{ErrorKind, Input, Limits, Manner, Output, Running, Session, SshError, Status};

use super::Fixture;
use super::server::Behaviour;

async fn ask(command: &mut Running, line: &'static str, patience: Option<Duration>) -> Result<Output, SshError> {
    let manner = Manner { until: Some("\n"), patience, ..Manner::default() };
    command.exchange(manner, Input { head: line.into(), file: None }, &Limits::default()).await
}

async fn park_a_shell(session: &Session) {
    let mut shell = session.start("exec sh", false).await.unwrap();
    assert_eq!(ask(&mut shell, "kept=yes; echo\n", None).await.unwrap().status, Status::Waiting);
    shell.park(7);
}

#[tokio::test]
async fn a_parked_command_stays_unless_another_needs_its_session() {
    for (max_sessions, stays) in [(2, true), (1, false)] {
        let fixture = Fixture::new(Behaviour { max_sessions, ..Behaviour::default() }).await;
        let session = fixture.session().await;
        park_a_shell(&session).await;
        assert!(session.exec("true", Input::default(), &Limits::default()).await.unwrap().success());
        let resumed = session.resume().await;
        assert_eq!(resumed.is_some(), stays);
        if let Some((mut shell, note)) = resumed {
            assert_eq!((ask(&mut shell, "echo $kept\n", None).await.unwrap().stdout, note), (b"yes\n".to_vec(), 7));
        }
    }
}

#[tokio::test]
async fn a_resumed_command_that_stays_silent_fails_like_a_new_session() {
    let mut fixture = Fixture::new(Behaviour::default()).await;
    fixture.configure("ConnectTimeout 5\n");
    let session = fixture.session().await;
    park_a_shell(&session).await;
    let error = ask(&mut session.resume().await.unwrap().0, "true\n", None).await.unwrap_err();
    assert!(matches!(error.kind, ErrorKind::ChannelRefused("no answer")), "{error}");
}

#[tokio::test]
async fn a_program_that_reads_all_input_gets_its_end() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let mut other = fixture.session().await.start("wc -l", false).await.unwrap();
    let output = ask(&mut other, "echo\n", Some(Duration::from_millis(50))).await.unwrap();
    assert_eq!((output.status, output.stdout), (Status::Exited(0), b"1\n".to_vec()));
}
