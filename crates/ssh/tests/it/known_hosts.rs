//! Host keys and known_hosts files, compared with OpenSSH's client.

use std::fs;
use std::process::Command;

use common::error::Explain as _;
use russh::keys::{Algorithm, HashAlg, PrivateKey, PublicKey, key::safe_rng};
use ssh::{ConfigFile, Connector, ErrorKind, HostKeyChecking, HostKeyStatus};

use super::server::{Behaviour, new_key};
use super::{Fixture, installed};

/// The result of a host key check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    Accepted,
    Unknown,
    Changed,
    Revoked,
    /// It is unknown whether the key is revoked.
    Undecided,
}

pub async fn our_answer(fixture: &Fixture) -> Answer {
    match fixture.connect().await.map_err(|error| error.kind) {
        Ok(_) => Answer::Accepted,
        Err(ErrorKind::HostKeyUnknown { .. }) => Answer::Unknown,
        Err(ErrorKind::HostKeyChanged(_)) => Answer::Changed,
        Err(ErrorKind::HostKeyRevoked(_)) => Answer::Revoked,
        Err(ErrorKind::RevokedKeys { .. }) => Answer::Undecided,
        Err(error) => panic!("{error:?}"),
    }
}

pub async fn openssh_answer(fixture: &Fixture) -> Answer {
    let target = &fixture.target;
    let mut command = tokio::process::Command::new("ssh");
    match &target.config {
        ConfigFile::File(path) => _ = command.arg("-F").arg(path),
        ConfigFile::Usual | ConfigFile::None => _ = command.args(["-F", "none"]),
    }
    command
        .args(["-T", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=yes"])
        .args(["-o", "GlobalKnownHostsFile=/dev/null", "-o", "IdentitiesOnly=yes"])
        .arg("-o")
        .arg(format!("UserKnownHostsFile={}", target.known_hosts[0].display()))
        .arg("-i")
        .arg(&target.identity[0])
        .args(["-p", &target.port.unwrap().to_string(), &format!("ops@{}", target.address), "true"]);
    let output = command.output().await.unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Answer::Accepted
    } else if said.contains("Error checking host key") {
        Answer::Undecided
    } else if said.contains("REVOKED") || said.contains("revoked") {
        Answer::Revoked
    } else if said.contains("IDENTIFICATION HAS CHANGED") {
        Answer::Changed
    } else if said.contains("host key is known for") {
        Answer::Unknown
    } else {
        panic!("ssh says {said}")
    }
}

/// Hashes the host name of a line with `ssh-keygen -H`.
pub fn hashed(fixture: &Fixture, line: &str) -> String {
    let path = fixture.path("to_hash");
    fs::write(&path, line).unwrap();
    assert!(Command::new("ssh-keygen").args(["-q", "-H", "-f"]).arg(&path).output().unwrap().status.success());
    fs::read_to_string(&path).unwrap()
}

#[tokio::test]
async fn known_hosts_files_are_read_like_by_openssh() {
    use Answer::{Accepted, Changed, Revoked, Unknown};
    if !["ssh", "ssh-keygen"].into_iter().all(installed) {
        return;
    }
    let fixture = Fixture::new(Behaviour::default()).await;
    let text = |key: &PublicKey| key.to_openssh().unwrap();
    let ours = text(&fixture.server.host_keys[0]);
    let other = text(new_key().public_key());
    let ecdsa = Algorithm::Ecdsa { curve: russh::keys::EcdsaCurve::NistP256 };
    let ecdsa = text(PrivateKey::random(&mut safe_rng(), ecdsa).unwrap().public_key());
    let host = format!("[127.0.0.1]:{}", fixture.server.address.port());
    let tabs = ours.replace(' ', "\t");
    for (file, expected) in [
        (String::new(), Unknown),
        (format!("{host} {ours}\n"), Accepted),
        (format!("{host} {ours}"), Accepted),
        (format!("{host} {ours} with a comment\r\n"), Accepted),
        (format!(" \t{host}\t{tabs}\n"), Accepted),
        (format!("#{host} {ours}\n"), Unknown),
        (format!("{host} {other}\n"), Changed),
        (format!("{host} {other}\n{host} {ours}\n"), Accepted),
        (format!("{host} {ecdsa}\n"), Changed),
        (format!("{host} {ecdsa}\n{host} {ours}\n"), Accepted),
        (hashed(&fixture, &format!("{host} {ours}\n")), Accepted),
        (hashed(&fixture, &format!("{host} {other}\n")), Changed),
        (hashed(&fixture, &format!("[127.0.0.1]:1 {ours}\n")), Unknown),
        (format!("@revoked {host} {ours}\n{host} {ours}\n"), Revoked),
        (format!("{host} {ours}\n@revoked * {ours}\n"), Revoked),
        (format!("@revoked {host} {other}\n{host} {ours}\n"), Accepted),
        (format!("@revoked {host} {other}\n"), Unknown),
        (format!("@cert-authority {host} {ours}\n"), Unknown),
        (format!("@cert-authority * {other}\n{host} {ours}\n"), Accepted),
        (format!("@nonsense {host} {ours}\n"), Unknown),
        (format!("[127.0.0.*]:* {ours}\n"), Accepted),
        (format!("[127.0.0.?]:* {ours}\n"), Accepted),
        (format!("[127.0.0.??]:* {ours}\n"), Unknown),
        (format!("* {ours}\n"), Accepted),
        (format!("[127.0.0.1]:*,!{host} {ours}\n"), Unknown),
        (format!("!{host},[127.0.0.1]:* {ours}\n"), Unknown),
        // The name without the port is not excluded.
        (format!("*,!{host} {ours}\n"), Accepted),
        (format!("*,!10.* {ours}\n"), Accepted),
        (format!("example,{host} {ours}\n"), Accepted),
        (format!("127.0.0.1 {ours}\n"), Accepted),
        (format!("127.0.0.1 {other}\n"), Unknown),
        (format!("127.0.0.1 {ours}\n{host} {other}\n"), Changed),
        (format!("{host} ssh-ed25519 AAAAbroken\n{host}\n\n@revoked\n{host} ssh-ed25519\n"), Unknown),
        (format!("{host} ssh-rsa {}\n", ours.split(' ').nth(1).unwrap()), Unknown),
        (format!("|1|broken {ours}\n|1|a|b {ours}\n"), Unknown),
        (format!("{host} {ours}\n{host} {other}\n"), Accepted),
    ] {
        fs::write(&fixture.target.known_hosts[0], &file).unwrap();
        let ours = our_answer(&fixture).await;
        assert_eq!(openssh_answer(&fixture).await, ours, "left: ssh, right: etcd-ha, for\n{file}");
        assert_eq!(ours, expected, "{file}");
    }
}

#[tokio::test]
async fn the_errors_show_fingerprints_and_lines() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let known_hosts = &fixture.target.known_hosts[0];
    let (port, file, print) = (fixture.server.address.port(), known_hosts.display(), fixture.server.fingerprint());

    fs::write(known_hosts, "# nothing\n").unwrap();
    let error = fixture.connect().await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("the host key of `127.0.0.1:{port}` is unknown: ssh-ed25519 {print} is in none of `{file}`")
    );
    let hint = error.hint().unwrap();
    assert!(
        hint.contains("`ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub`") && hint.contains("`etcd-ha ssh trust`"),
        "{hint}"
    );
    assert!(hint.contains("host_key_checking: accept-new"), "{hint}");
    assert!(!matches!(error.kind, ErrorKind::ClosedEarly(_)));

    let other = new_key().public_key().clone();
    let line = format!("# a comment\n\n[127.0.0.1]:{port} {}\n", other.to_openssh().unwrap());
    fs::write(known_hosts, line).unwrap();
    let error = fixture.connect().await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "the host key of `127.0.0.1:{port}` has changed: it presents ssh-ed25519 {print}, but `{file}:3` has \
             ssh-ed25519 {}",
            other.fingerprint(HashAlg::Sha256)
        )
    );
    assert!(error.hint().unwrap().contains(&format!("ssh-keygen -R '[127.0.0.1]:{port}' -f {file}")));
    assert!(!matches!(error.kind, ErrorKind::ClosedEarly(_)));
}

#[tokio::test]
async fn the_type_of_the_known_key_is_requested() {
    let rsa = PrivateKey::random(&mut safe_rng(), Algorithm::Rsa { hash: None }).unwrap();
    let ecdsa = Algorithm::Ecdsa { curve: russh::keys::EcdsaCurve::NistP256 };
    let host_keys = vec![new_key(), PrivateKey::random(&mut safe_rng(), ecdsa).unwrap(), rsa];
    let fixture = Fixture::new(Behaviour { host_keys, ..Behaviour::default() }).await;
    for key in &fixture.server.host_keys {
        let line = format!("[127.0.0.1]:{} {}\n", fixture.server.address.port(), key.to_openssh().unwrap());
        fs::write(&fixture.target.known_hosts[0], line).unwrap();
        fixture.connect().await.unwrap_or_else(|error| panic!("{}: {error}", key.algorithm()));
    }
}

#[tokio::test]
async fn accept_new_saves_new_keys() {
    let mut fixture = Fixture::new(Behaviour::default()).await;
    let file = fixture.path("new/known_hosts");
    fixture.target.known_hosts = vec![file.clone()];
    fixture.target.host_key_checking = Some(HostKeyChecking::AcceptNew);
    let (one, two) = tokio::join!(fixture.connect(), fixture.connect());
    assert!(one.is_ok() && two.is_ok());
    assert_eq!(fs::read_to_string(&file).unwrap(), fixture.server.known_hosts_line());

    // Now the key is known, and another one would be refused.
    fixture.target.host_key_checking = Some(HostKeyChecking::Strict);
    assert_eq!(our_answer(&fixture).await, Answer::Accepted);
    let other = new_key().public_key().to_openssh().unwrap();
    fs::write(&file, format!("[127.0.0.1]:{} {other}\n", fixture.server.address.port())).unwrap();
    fixture.target.host_key_checking = Some(HostKeyChecking::AcceptNew);
    assert_eq!(our_answer(&fixture).await, Answer::Changed);
    fixture.target.host_key_checking = Some(HostKeyChecking::Off);
    assert_eq!(our_answer(&fixture).await, Answer::Accepted);
}

#[tokio::test]
async fn openssh_finds_hashed_names() {
    if !["ssh", "ssh-keygen"].into_iter().all(installed) {
        return;
    }
    let mut fixture = Fixture::new(Behaviour::default()).await;
    let file = fixture.path("new/known_hosts");
    fixture.target.known_hosts = vec![file.clone()];
    fixture.target.host_key_checking = Some(HostKeyChecking::AcceptNew);
    fixture.configure("HashKnownHosts yes\n");
    assert_eq!(our_answer(&fixture).await, Answer::Accepted);
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.starts_with("|1|") && !text.contains("127.0.0.1") && text.lines().count() == 1, "{text}");
    assert_eq!(openssh_answer(&fixture).await, Answer::Accepted);
    let name = format!("[127.0.0.1]:{}", fixture.server.address.port());
    let found = Command::new("ssh-keygen").args(["-F", &name, "-f"]).arg(&file).output().unwrap();
    assert!(String::from_utf8_lossy(&found.stdout).contains("found: line 1"), "{found:?}");
    fixture.target.host_key_checking = Some(HostKeyChecking::Strict);
    assert_eq!(our_answer(&fixture).await, Answer::Accepted);
}

#[tokio::test]
async fn trust_does_not_overrule_a_key_that_was_added_meanwhile() {
    let fixture = Fixture::new(Behaviour::default()).await;
    let file = &fixture.target.known_hosts[0];
    let other = new_key().public_key().to_openssh().unwrap();
    let own = fixture.server.host_keys[0].to_openssh().unwrap();
    for (line, changed) in [(format!("[127.0.0.1]:PORT {other}\n"), true), (format!("@revoked * {own}\n"), false)] {
        fs::remove_file(file).unwrap();
        let connector = Connector::new(fixture.credentials.clone());
        let hop = connector.route(&fixture.target).await.unwrap().hop;
        let found = connector.host_key(&hop).await.unwrap();
        assert_eq!((&found.status, &found.key.fingerprint), (&HostKeyStatus::New(None), &fixture.server.fingerprint()));
        // Another process changes the file before the user confirms.
        let line = line.replace("PORT", &fixture.server.address.port().to_string());
        fs::write(file, &line).unwrap();
        let error = connector.trust(&hop, &found).unwrap_err();
        assert_eq!(matches!(error.kind, ErrorKind::HostKeyChanged(_)), changed, "{error}");
        assert_eq!(matches!(error.kind, ErrorKind::HostKeyRevoked(_)), !changed, "{error}");
        assert_eq!(fs::read_to_string(file).unwrap(), line);
    }
    // This needs no login.
    assert!(fixture.server.seen.client_ids.lock().unwrap().is_empty());
}
