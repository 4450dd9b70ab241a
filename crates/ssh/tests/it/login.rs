//! Logins with certificates, passwords, keyboard-interactive, and several methods in a row.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use common::error::Explain as _;
use futures::future::BoxFuture;
use russh::MethodKind::{KeyboardInteractive, Password, PublicKey};
use ssh::{
    ConfigFile, Connector, Credential, Credentials, ErrorKind, HostKeyChecking, Outcome, Prompt, Question, Secret,
    SshError, Target, Unusable,
};
use zeroize::Zeroizing;

use super::agent::{Agent, failure, keygen, public};
use super::login_rules::{LoginRules, Round};
use super::server::{Behaviour, new_key};
use super::{Fixture, installed, write_key};

/// A user who types these answers, and then nothing more.
#[derive(Default)]
struct Typist {
    answers: Mutex<Vec<&'static str>>,
    seen: Mutex<Vec<String>>,
}

impl Typist {
    fn new(answers: &[&'static str]) -> Arc<Self> {
        Arc::new(Self { answers: Mutex::new(answers.iter().rev().copied().collect()), seen: Mutex::default() })
    }

    /// The text on the terminal. Questions begin with `?`, or with `!` if the answer is visible.
    fn seen(&self) -> Vec<String> {
        self.seen.lock().unwrap().clone()
    }
}

impl Prompt for Typist {
    fn ask<'a>(
        &'a self,
        notice: &'a [String],
        questions: &'a [Question],
    ) -> BoxFuture<'a, Option<Vec<Zeroizing<String>>>> {
        Box::pin(async {
            let marked = |question: &Question| format!("{}{}", if question.echo { '!' } else { '?' }, question.text);
            self.seen.lock().unwrap().extend(notice.iter().cloned().chain(questions.iter().map(marked)));
            let mut answers = self.answers.lock().unwrap();
            questions.iter().map(|_| answers.pop().map(|answer| Zeroizing::new(answer.to_owned()))).collect()
        })
    }
}

fn secret(text: &str) -> Option<Secret> {
    Some(Secret::new(Zeroizing::new(text.to_owned())))
}

#[tokio::test]
async fn a_host_whose_key_has_changed_gets_no_password() {
    let rounds = || {
        vec![Round {
            name: "",
            instructions: "",
            questions: vec![("Password: ".into(), false)],
            answers: vec!["right"],
        }]
    };
    for offers in [&[Password][..], &[KeyboardInteractive], &[Password, KeyboardInteractive]] {
        let rules = LoginRules {
            authorized: Some(vec![]),
            password: Some("right"),
            rounds: rounds(),
            offers,
            ..LoginRules::default()
        };
        let mut fixture = at(rules).await;
        fixture.credentials.password = secret("right");
        fixture.credentials.prompt = Some(Typist::new(&["right"]));
        fixture.target.host_key_checking = Some(HostKeyChecking::Off);
        let line = fixture.server.known_hosts_line();
        let other = new_key().public_key().to_openssh().unwrap();
        let name = line.split(' ').next().unwrap();
        std::fs::write(&fixture.target.known_hosts[0], format!("{name} {other}\n")).unwrap();
        let error = fixture.connect().await.unwrap_err();
        assert!(matches!(error.kind, ErrorKind::HostKeyDistrusted(_)), "{error}");
        assert!(error.hint().unwrap().contains("ssh-keygen -R"));
        assert_eq!(*fixture.server.seen.secrets.lock().unwrap(), [""; 0], "{offers:?}");
        // The key of an unknown host has not changed.
        std::fs::remove_file(&fixture.target.known_hosts[0]).unwrap();
        fixture.connect().await.unwrap().trusted().unwrap();
        assert_eq!(fixture.server.seen.secrets.lock().unwrap().len(), 1, "{offers:?}");
    }
    // A login with a key reveals no secret, but no secret may follow.
    let mut fixture = Fixture::new(Behaviour::default()).await;
    fixture.target.host_key_checking = Some(HostKeyChecking::Off);
    let line = fixture
        .server
        .known_hosts_line()
        .replace(&fixture.server.host_keys[0].to_openssh().unwrap(), &new_key().public_key().to_openssh().unwrap());
    std::fs::write(&fixture.target.known_hosts[0], line).unwrap();
    assert!(matches!(
        fixture.connect().await.unwrap().trusted(),
        Err(SshError { kind: ErrorKind::HostKeyDistrusted(_), .. })
    ));
}

/// A server with these rules, and a client without a key.
async fn at(rules: LoginRules) -> Fixture {
    let mut fixture = Fixture::new(Behaviour { rules, max_auth_tries: Some(20), ..Behaviour::default() }).await;
    fixture.target.identity.clear();
    fixture
}

fn heard(fixture: &Fixture) -> Vec<String> {
    fixture.server.seen.secrets.lock().unwrap().clone()
}

#[tokio::test]
async fn a_configured_password_is_tried_once() {
    let rules = || LoginRules { password: Some("right"), offers: &[PublicKey, Password], ..LoginRules::default() };
    let mut fixture = at(rules()).await;
    fixture.credentials.password = secret("right");
    fixture.connect().await.unwrap();
    assert_eq!(heard(&fixture), ["password right"]);

    let mut fixture = at(rules()).await;
    let typist = Typist::new(&["right"]);
    fixture.credentials =
        Credentials { password: secret("wr\u{f6}ng"), prompt: Some(typist.clone()), ..fixture.credentials };
    let (failed, text, hint) = failure(fixture.connect().await);
    assert_eq!(heard(&fixture), ["password wr\u{f6}ng"]);
    assert_eq!(failed.tried.iter().map(|attempt| &attempt.credential).collect::<Vec<_>>(), [&Credential::Password]);
    assert!(text.ends_with(": password refused; the server accepts publickey, password"), "{text}");
    assert!(hint.starts_with("check the password"), "{hint}");
    assert!(typist.seen().is_empty(), "{:?}", typist.seen());
    assert!(!format!("{failed:?}{:?}", fixture.credentials).contains("ng"), "{:?}", fixture.credentials);
}

#[tokio::test]
async fn a_password_is_requested_on_the_terminal() {
    let rules = || LoginRules { password: Some("right"), offers: &[Password], ..LoginRules::default() };
    for (answers, tries, expected) in [
        (&["right"][..], 1, None),
        (&["wrong", "right"], 2, None),
        (&["a", "b", "c", "right"], 3, Some("password refused (3 times)")),
        (&["wrong", ""], 1, Some("password refused; password not answered: none was typed")),
        (&[], 0, Some("password not answered: none was typed")),
    ] {
        let mut fixture = at(rules()).await;
        let typist = Typist::new(answers);
        fixture.credentials.prompt = Some(typist.clone());
        let outcome = fixture.connect().await;
        assert_eq!(heard(&fixture).len(), tries, "{answers:?}");
        assert_eq!(typist.seen()[0], "?ops@127.0.0.1's password: ");
        match expected {
            None => drop(outcome.unwrap()),
            Some(expected) => {
                let (_, text, _) = failure(outcome);
                assert!(text.contains(&format!(": {expected}; the server accepts password")), "{text}");
            }
        }
    }
    // Without a terminal, nothing is tried, and the hint names the option.
    let fixture = at(rules()).await;
    let (failed, text, hint) = failure(fixture.connect().await);
    assert!(failed.tried.is_empty(), "{failed:?}");
    assert!(text.ends_with("there is no key to try; the server accepts password"), "{text}");
    assert!(hint.contains("--ask-pass"), "{hint}");
}

#[tokio::test]
async fn a_jump_host_does_not_get_the_password_of_the_hosts() {
    let bastion = at(LoginRules { password: Some("right"), offers: &[Password], ..LoginRules::default() }).await;
    let mut behind = at(LoginRules { password: Some("right"), offers: &[Password], ..LoginRules::default() }).await;
    behind.target.jump =
        Some(vec![ssh::JumpHost::parse(&format!("ops@127.0.0.1:{}", bastion.server.address.port())).unwrap()]);
    let known = behind.server.known_hosts_line() + &bastion.server.known_hosts_line();
    std::fs::write(&behind.target.known_hosts[0], known).unwrap();
    behind.credentials.password = secret("right");
    let error = behind.connect().await.unwrap_err();
    assert!(heard(&bastion).is_empty() && heard(&behind).is_empty());
    let hint = common::error::Explain::hint(&error).unwrap_or_default();
    assert!(hint.contains("to enter the jump host's password"), "{hint}");

    let typist = Typist::new(&["right"]);
    behind.credentials.prompt = Some(typist.clone());
    behind.connect().await.unwrap();
    assert_eq!(typist.seen(), ["?ops@127.0.0.1's password: "]);
}

#[tokio::test]
async fn keyboard_interactive_questions_are_answered() {
    let rounds = vec![Round::new("Password: ", "right")];
    let rules =
        || LoginRules { rounds: rounds.clone(), offers: &[Password, KeyboardInteractive], ..LoginRules::default() };
    let mut fixture = at(rules()).await;
    fixture.credentials.password = secret("right");
    fixture.connect().await.unwrap();
    assert_eq!(heard(&fixture), ["answers right"]);

    // A wrong password is not tried again as another method, and the user is not asked.
    let mut fixture = at(rules()).await;
    let typist = Typist::new(&["right"]);
    fixture.credentials.password = secret("wrong");
    fixture.credentials.prompt = Some(typist.clone());
    let (_, text, _) = failure(fixture.connect().await);
    assert_eq!(heard(&fixture), ["answers wrong"]);
    assert!(text.contains(": keyboard-interactive refused; the server accepts"), "{text}");
    assert!(typist.seen().is_empty());

    // The terminal shows the second factor, but not the password.
    let code = Round {
        name: "Two \u{1b}[2Jfactors",
        instructions: "Look at\nyour \u{202e}phone",
        questions: vec![("Code:\n".to_owned(), true), ("PIN".to_owned(), false)],
        answers: vec!["123456", "0000"],
    };
    let both = || LoginRules { rounds: vec![Round::new("Password: ", "right"), code.clone()], ..rules() };
    let mut fixture = at(both()).await;
    let typist = Typist::new(&["123456", "0000"]);
    fixture.credentials.password = secret("right");
    fixture.credentials.prompt = Some(typist.clone());
    fixture.connect().await.unwrap();
    let seen = [
        "(ops@127.0.0.1) Two  [2Jfactors",
        "(ops@127.0.0.1) Look at",
        "(ops@127.0.0.1) your  phone",
        "!(ops@127.0.0.1) Code: ",
        "?(ops@127.0.0.1) PIN ",
    ];
    assert_eq!(typist.seen(), seen);

    // Without a terminal, the error contains the questions.
    let mut fixture = at(both()).await;
    fixture.credentials.password = secret("right");
    let (failed, text, _) = failure(fixture.connect().await);
    assert_eq!(failed.tried[0].outcome, Outcome::Unanswered("it asked `Code:`, `PIN`".to_owned()));
    assert!(text.contains("keyboard-interactive not answered: it asked `Code:`, `PIN`"), "{text}");

    // The password is no answer to a question for a new password.
    let mut fixture = at(LoginRules { rounds: vec![Round::new("New password:", "x")], ..rules() }).await;
    fixture.credentials.password = secret("right");
    failure(fixture.connect().await);
    assert_eq!(heard(&fixture), ["answers ", "password right"]);
}

#[tokio::test]
async fn endless_questions_end_the_login() {
    for (questions, answers, expected) in [
        (vec![], 10, "it asked more than 10 times"),
        (vec![("more?".to_owned(), true)], 10, "it asked more than 10 times"),
        (vec![("?".to_owned(), false); 5000], 0, "it asked 5000 questions at once"),
    ] {
        let rounds = vec![Round { questions, ..Round::default() }];
        let mut fixture =
            at(LoginRules { rounds, endless: true, offers: &[KeyboardInteractive], ..LoginRules::default() }).await;
        fixture.credentials.prompt = Some(Typist::new(&["yes"; 100]));
        let (failed, text, _) = failure(fixture.connect().await);
        assert_eq!(failed.tried[0].outcome, Outcome::Endless(expected.to_owned()));
        assert!(text.contains(&format!("keyboard-interactive given up: {expected}")), "{text}");
        assert_eq!(heard(&fixture).len(), answers);
        assert_eq!(fixture.server.seen.connections.load(std::sync::atomic::Ordering::SeqCst), 1);
    }
}

#[tokio::test]
async fn several_methods_can_be_required() {
    let key = new_key();
    let other = new_key();
    let opens = || Some(vec![key.public_key().clone(), other.public_key().clone()]);
    let with_keys = async |rules: LoginRules| {
        let mut fixture = Fixture::new(Behaviour { rules, ..Behaviour::default() }).await;
        for (name, key) in [("stranger", &new_key()), ("key", &key), ("other", &other)] {
            write_key(&fixture.path(name), key);
        }
        fixture.target.identity = ["stranger", "key", "other"].map(|name| fixture.path(name)).to_vec();
        fixture
    };
    // A key, and then a password. A key that is offered too early is refused, but can be used later.
    for wants in [&[PublicKey, Password][..], &[Password, PublicKey], &[PublicKey, PublicKey, Password]] {
        let mut fixture =
            with_keys(LoginRules { authorized: opens(), password: Some("right"), wants, ..LoginRules::default() })
                .await;
        fixture.credentials.password = secret("right");
        if wants[0] == Password {
            // The only key, which is offered before the required methods are known.
            fixture.target.identity = vec![fixture.path("key")];
        }
        fixture.connect().await.unwrap_or_else(|error| panic!("{wants:?}: {error}"));
        assert_eq!(heard(&fixture), ["password right"], "{wants:?}");
    }
    let rounds = vec![Round::new("Password: ", "right")];
    let rules =
        LoginRules { authorized: opens(), rounds, wants: &[PublicKey, KeyboardInteractive], ..LoginRules::default() };
    let mut fixture = with_keys(rules).await;
    fixture.credentials.password = secret("right");
    fixture.connect().await.unwrap();

    // There is a key, but no password.
    let fixture =
        with_keys(LoginRules { authorized: opens(), wants: &[PublicKey, Password], ..LoginRules::default() }).await;
    let (failed, text, hint) = failure(fixture.connect().await);
    assert_eq!(failed.tried[1].outcome, Outcome::Partial);
    assert!(text.contains("accepted, but another credential is required; the server accepts password"), "{text}");
    assert!(hint.contains("--ask-pass"), "{hint}");
}

#[tokio::test]
async fn a_passphrase_is_requested_once_and_only_for_an_accepted_key() {
    if !installed("ssh-keygen") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    for kind in
        [&["ed25519"][..], &["rsa", "-b", "2048"], &["rsa", "-b", "2048", "-m", "PEM"], &["ecdsa", "-m", "PKCS8"]]
    {
        let path = folder.path().join(kind.join(""));
        let key = keygen(&path, kind, "secret");
        let stranger = folder.path().join(format!("{}-stranger", kind.join("")));
        keygen(&stranger, kind, "another");
        let typist = Typist::new(&["secret"]);
        let credentials = Credentials { prompt: Some(typist.clone()), ..Credentials::default() };
        let connector = Connector::new(credentials);
        let mut fixtures = Vec::new();
        for _ in 0..3 {
            let mut fixture = Fixture::new(Behaviour::accepts_only(vec![key.clone()])).await;
            fixture.target.identity = vec![stranger.clone(), path.clone()];
            fixtures.push(fixture);
        }
        let connecting = fixtures.iter().map(|fixture| connector.connect(&fixture.target));
        for outcome in futures::future::join_all(connecting).await {
            outcome.unwrap_or_else(|error| panic!("{kind:?}: {error}"));
        }
        assert_eq!(typist.seen(), [format!("?Passphrase for the key `{}`: ", path.display())], "{kind:?}");
    }
    // Without a public key file, this key must be decrypted before the server is asked, so it is tried last.
    let path = folder.path().join("hidden");
    let key = keygen(&path, &["rsa", "-b", "2048", "-m", "PEM"], "secret");
    std::fs::remove_file(path.with_extension("pub")).unwrap();
    let mut fixture = Fixture::new(Behaviour::accepts_only(vec![key])).await;
    let typist = Typist::new(&["mistyped", "secret"]);
    fixture.credentials.prompt = Some(typist.clone());
    fixture.target.identity = vec![path, fixture.path("id")];
    fixture.connect().await.unwrap();
    assert_eq!(typist.seen().len(), 3);
    assert!(typist.seen()[1].contains("wrong"), "{:?}", typist.seen());
}

/// Signs a certificate for a key. It is written to `NAME-cert.pub`.
fn certify(authority: &Path, key: &Path, options: &[&str]) -> PathBuf {
    let mut command = Command::new("ssh-keygen");
    let made =
        command.arg("-q").arg("-s").arg(authority).args(["-I", "an id"]).args(options).arg(key.with_extension("pub"));
    assert!(made.status().unwrap().success());
    PathBuf::from(format!("{}-cert.pub", key.display()))
}

#[tokio::test]
async fn certificates_work_with_key_files_and_the_agent() {
    if !["ssh-keygen", "ssh-agent", "ssh-add"].into_iter().all(installed) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let authority = folder.path().join("ca");
    let ca = keygen(&authority, &["ed25519"], "");
    let rules = || LoginRules { authorized: Some(vec![]), authority: Some(ca.clone()), ..LoginRules::default() };
    let server = async || Fixture::new(Behaviour { rules: rules(), ..Behaviour::default() }).await;
    for (index, kind) in [&["ed25519"][..], &["rsa", "-b", "2048"], &["ecdsa", "-b", "384"]].into_iter().enumerate() {
        let path = folder.path().join(index.to_string());
        keygen(&path, kind, "");
        let certificate = certify(&authority, &path, &["-n", "ops"]);

        // The certificate is next to the key file.
        let mut fixture = server().await;
        fixture.target.identity = vec![path.clone()];
        fixture.connect().await.unwrap_or_else(|error| panic!("{kind:?}: {error}"));

        // The certificate is next to the public key file, and the agent has the key.
        let agent = Agent::start(fixture.folder.path());
        let elsewhere = fixture.path("moved");
        std::fs::copy(&path, &elsewhere).unwrap();
        agent.add(&elsewhere);
        let half = fixture.path("half");
        std::fs::copy(path.with_extension("pub"), half.with_extension("pub")).unwrap();
        std::fs::copy(&certificate, fixture.path("half-cert.pub")).unwrap();
        fixture.target.identity = vec![half];
        fixture.credentials.agent = Some(agent.socket.clone());
        fixture.connect().await.unwrap_or_else(|error| panic!("{kind:?}, agent's key: {error}"));
        drop(agent);

        // The agent has the certificate, and the inventory names no key.
        let mut fixture = server().await;
        let agent = Agent::start(fixture.folder.path());
        agent.add(&path);
        fixture.target.identity.clear();
        fixture.credentials.agent = Some(agent.socket.clone());
        fixture.connect().await.unwrap_or_else(|error| panic!("{kind:?}, agent's certificate: {error}"));
    }
}

#[tokio::test]
async fn certificates_in_ssh_config_can_be_in_another_folder() {
    if !["ssh", "ssh-keygen"].into_iter().all(installed) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let authority = folder.path().join("ca");
    let ca = keygen(&authority, &["ed25519"], "");
    let path = folder.path().join("key");
    keygen(&path, &["ed25519"], "");
    let certificate = folder.path().join("elsewhere.pub");
    std::fs::rename(certify(&authority, &path, &["-n", "ops"]), &certificate).unwrap();
    let config = folder.path().join("config");
    std::fs::write(&config, format!("CertificateFile {}\nCertificateFile /nowhere\n", certificate.display())).unwrap();
    let rules = LoginRules { authorized: Some(vec![]), authority: Some(ca), ..LoginRules::default() };
    let mut fixture = Fixture::new(Behaviour { rules, ..Behaviour::default() }).await;
    fixture.target.identity = vec![path];
    fixture.target.config = ConfigFile::File(config);
    fixture.connect().await.unwrap();
}

#[tokio::test]
async fn invalid_certificates_are_not_used() {
    if !installed("ssh-keygen") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let authority = folder.path().join("ca");
    let ca = keygen(&authority, &["ed25519"], "");
    let (path, certificate) = (folder.path().join("key"), folder.path().join("key-cert.pub"));
    keygen(&path, &["ed25519"], "");
    for (options, expected, hint_has) in [
        (&["-V", "20200101:20200102"][..], "not used: it expired on 2020-01-0", "new certificate"),
        (&["-V", "20990101:20990102"], "not used: it is not valid before 20", "clock"),
        (&["-h", "-n", "node01"], "not used: it is a host's certificate, not a user's", "authorized_keys"),
    ] {
        certify(&authority, &path, options);
        let rules = LoginRules { authorized: Some(vec![]), authority: Some(ca.clone()), ..LoginRules::default() };
        let mut fixture = Fixture::new(Behaviour { rules, ..Behaviour::default() }).await;
        fixture.target.identity = vec![path.clone()];
        let (failed, text, hint) = failure(fixture.connect().await);
        assert_eq!(failed.tried.len(), 2, "{failed:?}");
        assert_eq!(failed.tried[0].credential, Credential::Certificate(certificate.clone()));
        assert!(text.contains("ssh-ed25519-cert-v01@openssh.com SHA256:") && text.contains("ID `an id`"), "{text}");
        assert!(text.contains(expected), "{text}");
        assert!(hint.contains(hint_has), "{hint}");
    }
    // The private key is missing.
    certify(&authority, &path, &[]);
    std::fs::remove_file(&path).unwrap();
    let mut fixture = Fixture::new(Behaviour::accepts_only(vec![])).await;
    fixture.target.identity = vec![path.clone()];
    let (failed, text, _) = failure(fixture.connect().await);
    assert_eq!(failed.tried[0].outcome, Outcome::Unusable(Unusable::NoKey));
    assert!(text.contains("neither the agent nor an identity file has its key"), "{text}");
    assert!(public(&path).to_openssh().is_ok());
}

#[tokio::test]
async fn the_time_limit_excludes_typing() {
    /// A slow user.
    struct Slow;
    impl Prompt for Slow {
        fn ask<'a>(&'a self, _: &'a [String], _: &'a [Question]) -> BoxFuture<'a, Option<Vec<Zeroizing<String>>>> {
            Box::pin(async {
                tokio::time::sleep(std::time::Duration::from_millis(2500)).await;
                Some(vec![Zeroizing::new("right".to_owned())])
            })
        }
    }
    let mut fixture = at(LoginRules { password: Some("right"), offers: &[Password], ..LoginRules::default() }).await;
    fixture.credentials.prompt = Some(Arc::new(Slow));
    fixture.target = Target { connect_timeout: Some(std::time::Duration::from_secs(1)), ..fixture.target };
    fixture.connect().await.unwrap();
}
