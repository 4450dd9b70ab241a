//! Fingerprints in the inventory, and algorithms in ssh_config.

use std::borrow::Cow;
use std::fs;
use std::sync::atomic::Ordering;

use common::error::{ExitStatus, Explain as _};
use russh::keys::key::safe_rng;
use russh::keys::{Algorithm, EcdsaCurve, HashAlg, PrivateKey};
use russh::{Preferred, cipher, mac};
use ssh::{ErrorKind, HostKeyChecking};

use super::server::{Behaviour, new_key};
use super::{Fixture, installed};

async fn host_with_three_keys() -> Fixture {
    let random = |algorithm| PrivateKey::random(&mut safe_rng(), algorithm).unwrap();
    let ecdsa = random(Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 });
    let host_keys = vec![random(Algorithm::Rsa { hash: None }), new_key(), ecdsa];
    let mut fixture = Fixture::new(Behaviour { host_keys, ..Behaviour::default() }).await;
    fixture.target.known_hosts = vec![fixture.path("none")];
    fixture
}

#[tokio::test]
async fn a_pinned_key_of_any_type_is_requested() {
    let mut fixture = host_with_three_keys().await;
    let prints: Vec<String> =
        fixture.server.host_keys.iter().map(|key| key.fingerprint(HashAlg::Sha256).to_string()).collect();
    let wrong = new_key().public_key().fingerprint(HashAlg::Sha256).to_string();
    // By default, the server presents its Ed25519, ECDSA and RSA keys in this order.
    for (pins, connections) in [
        (vec![prints[1].clone()], 1),
        (vec![prints[2].clone()], 2),
        (vec![prints[0].clone()], 3),
        (vec![wrong.clone(), prints[0].clone(), prints[2].clone()], 2),
    ] {
        for checking in [HostKeyChecking::Strict, HostKeyChecking::AcceptNew, HostKeyChecking::Off] {
            fixture.target.host_key.clone_from(&pins);
            fixture.target.host_key_checking = Some(checking);
            let before = fixture.server.seen.connections.load(Ordering::SeqCst);
            fixture.session().await;
            let after = fixture.server.seen.connections.load(Ordering::SeqCst);
            assert_eq!(after - before, connections, "{pins:?}");
        }
    }
    fixture.target.host_key = vec![wrong.clone()];
    let before = fixture.server.seen.connections.load(Ordering::SeqCst);
    let error = fixture.connect().await.unwrap_err();
    // The last connection finds that there are no further keys.
    assert_eq!(fixture.server.seen.connections.load(Ordering::SeqCst) - before, 4);
    assert_eq!(
        error.to_string(),
        format!(
            "the host key of `127.0.0.1:{}` is not the one in the inventory: it presents ssh-ed25519 {}, \
             ecdsa-sha2-nistp256 {}, ssh-rsa {}, but the inventory has {wrong}",
            fixture.server.address.port(),
            prints[1],
            prints[2],
            prints[0]
        )
    );
    assert!(
        error.hint().unwrap().contains("`host_key` in the inventory")
            && !matches!(error.kind, ErrorKind::ClosedEarly(_))
    );
}

#[tokio::test]
async fn a_revoked_key_is_always_refused() {
    let mut fixture = Fixture::new(Behaviour::default()).await;
    let key = fixture.server.host_keys[0].to_openssh().unwrap();
    let name = format!("[127.0.0.1]:{}", fixture.server.address.port());
    fs::write(&fixture.target.known_hosts[0], format!("{name} {key}\n@revoked * {key}\n")).unwrap();
    for pins in [vec![], vec![fixture.server.fingerprint()]] {
        for checking in [HostKeyChecking::Strict, HostKeyChecking::AcceptNew, HostKeyChecking::Off] {
            fixture.target.host_key.clone_from(&pins);
            fixture.target.host_key_checking = Some(checking);
            let error = fixture.connect().await.unwrap_err();
            assert!(matches!(error.kind, ErrorKind::HostKeyRevoked(_)), "{pins:?} {checking}: {error}");
        }
    }
    if installed("ssh") {
        fs::remove_file(&fixture.target.known_hosts[0]).unwrap();
        fs::write(fixture.path("revoked"), format!("{key}\n")).unwrap();
        fixture.configure(&format!("RevokedHostKeys {}\n", fixture.path("revoked").display()));
        let error = fixture.connect().await.unwrap_err();
        assert!(matches!(error.kind, ErrorKind::HostKeyRevoked(_)), "{error}");
    }
}

#[tokio::test]
async fn ssh_config_selects_the_algorithms() {
    if !installed("ssh") {
        return;
    }
    let algorithms = Preferred {
        cipher: Cow::Borrowed(&[cipher::AES_128_CTR]),
        mac: Cow::Borrowed(&[mac::HMAC_SHA1]),
        ..Preferred::DEFAULT
    };
    let mut fixture = Fixture::new(Behaviour { algorithms: Some(algorithms), ..Behaviour::default() }).await;
    let error = fixture.connect().await.unwrap_err();
    assert!(matches!(&error.kind, ErrorKind::NoCommonAlgorithm { kind: "MAC", .. }), "{error}");
    // Algorithms that are off by default can be enabled.
    fixture.configure("MACs hmac-sha2-256,hmac-sha1\n");
    fixture.session().await;
    fixture.configure("MACs hmac-sha1\nCiphers aes256-ctr\n");
    let error = fixture.connect().await.unwrap_err();
    let want = format!(
        "no common cipher algorithm with `127.0.0.1:{}`: it offers aes128-ctr, and this machine offers aes256-ctr",
        fixture.server.address.port()
    );
    assert_eq!(error.to_string(), want);
    fixture.configure("MACs umac-64@openssh.com\nCiphers aes128-ctr\n");
    let before = fixture.server.seen.connections.load(Ordering::SeqCst);
    let error = fixture.connect().await.unwrap_err();
    let want = "MACs allows umac-64@openssh.com, but supported are hmac-sha1, hmac-sha2-256, ";
    assert!(error.to_string().contains(want), "{error}");
    assert_eq!(error.exit(), ExitStatus::Usage);
    assert_eq!(fixture.server.seen.connections.load(Ordering::SeqCst), before);
}

#[tokio::test]
async fn host_key_algorithms_selects_the_host_key() {
    if !installed("ssh") {
        return;
    }
    let mut fixture = host_with_three_keys().await;
    fixture.configure("HostKeyAlgorithms rsa-sha2-256\n");
    let error = fixture.connect().await.unwrap_err();
    assert!(matches!(&error.kind, ErrorKind::HostKeyUnknown { key, .. } if key.algorithm == "ssh-rsa"), "{error}");
    let rsa = &fixture.server.host_keys[0];
    let line = format!("127.0.0.1 {}\n", rsa.to_openssh().unwrap());
    fs::write(&fixture.target.known_hosts[0], line).unwrap();
    fixture.session().await;
    fixture.configure("HostKeyAlgorithms ecdsa-sha2-nistp256\n");
    let error = fixture.connect().await.unwrap_err();
    assert!(
        matches!(&error.kind, ErrorKind::HostKeyUnknown { key, .. } if key.algorithm.starts_with("ecdsa")),
        "{error}"
    );
}
