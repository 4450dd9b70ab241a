//! `etcd-ha certs encrypt-ca` and `etcd-ha certs decrypt-ca`.

use super::{Desk, json, said};
use common::testing::installed;
use std::process::Command;

const ENCRYPTED: &str = "prod.pki/ca-key.pem: encrypted; older copies, for example in backups, are not\n\
                         the PKI folder prod.pki has changed: back it up\n";
const ENCRYPTED_KEY: &str = "error: CA key `prod.pki/ca-key.pem` is encrypted, and there is no passphrase for it\n\n\
     hint: etcd-ha asks for it on a terminal; otherwise use `--ca-pass-command` or `--ca-pass-fd`\n";
const WRONG: &str = "error: the passphrase of CA key `prod.pki/ca-key.pem` is wrong\n";

/// Creates a CA with an encrypted key, and files with passphrases.
fn encrypted() -> Desk {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    desk.write("right", "c0rrect horse\nmore\n");
    desk.write("wrong", "battery\n");
    desk.write("empty", "\nmore\n");
    assert_eq!(desk.run("certs encrypt-ca -i prod.yaml --new-ca-pass-command cat<right"), said(0, "", ENCRYPTED));
    desk
}

/// Whether OpenSSL reads the key with this passphrase.
fn openssl_opens(desk: &Desk, passphrase: &str) -> bool {
    let mut command = Command::new("openssl");
    command.args(["pkey", "-in", "prod.pki/ca-key.pem", "-noout", "-passin", &format!("pass:{passphrase}")]);
    command.current_dir(desk.path("")).output().unwrap().status.success()
}

#[test]
fn the_key_is_encrypted_and_decrypted() {
    if !installed("openssl") {
        return;
    }
    let desk = encrypted();
    assert!(desk.read("prod.pki/ca-key.pem").starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----\n"));
    assert!(openssl_opens(&desk, "c0rrect horse") && !openssl_opens(&desk, "battery"));
    let to_wrong = "certs encrypt-ca -i prod.yaml --new-ca-pass-command cat<wrong --ca-pass-command";
    assert_eq!(desk.run(&format!("{to_wrong} cat<wrong")), said(2, "", WRONG));
    let anew = "prod.pki/ca-key.pem: encrypted under the new passphrase; older copies have the old one\n\
                the PKI folder prod.pki has changed: back it up\n";
    assert_eq!(desk.run(&format!("{to_wrong} cat<right")), said(0, "", anew));
    assert!(openssl_opens(&desk, "battery") && !openssl_opens(&desk, "c0rrect horse"));
    let decrypt = "-o json certs decrypt-ca -i prod.yaml --ca-pass-command cat<wrong";
    let ended = desk.run(decrypt);
    assert_eq!((ended.status, &*ended.stderr), (0, ""));
    let line = &json(&ended.stdout)[0];
    assert_eq!((&line["key"], &line["encrypted"]), (&"prod.pki/ca-key.pem".into(), &false.into()));
    assert!(desk.read("prod.pki/ca-key.pem").starts_with("-----BEGIN PRIVATE KEY-----\n"));
    let nothing = "prod.pki/ca-key.pem: not encrypted, nothing to do\n";
    assert_eq!(desk.run("certs decrypt-ca -i prod.yaml"), said(0, "", nothing));
}

#[test]
fn without_a_passphrase_the_key_is_unchanged() {
    let desk = encrypted();
    let before = desk.read("prod.pki/ca-key.pem");
    for (words, stderr) in [
        ("decrypt-ca", ENCRYPTED_KEY),
        ("encrypt-ca", ENCRYPTED_KEY),
        ("decrypt-ca --ca-pass-command cat<wrong", WRONG),
        (
            "encrypt-ca --ca-pass-command cat<right",
            "error: there is no new passphrase for CA key `prod.pki/ca-key.pem`\n\n\
             hint: nothing was changed; etcd-ha asks for it on a terminal; otherwise use `--new-ca-pass-command` or \
             `--new-ca-pass-fd`\n",
        ),
        ("decrypt-ca --ca-pass-command cat<empty", "error: nothing came from `--ca-pass-command`\n"),
        ("decrypt-ca --ca-pass-command false", "error: the command of `--ca-pass-command` failed: exit status: 1\n"),
        (
            "encrypt-ca --ca-pass-command cat<right --new-ca-pass-command cat<empty",
            "error: nothing came from `--new-ca-pass-command`\n",
        ),
        (
            "decrypt-ca --ca-pass-fd 7",
            "error: cannot read from `--ca-pass-fd 7`\n  caused by: No such file or directory (os error 2)\n",
        ),
    ] {
        assert_eq!(desk.run(&format!("certs {words} -i prod.yaml")), said(2, "", stderr), "{words}");
    }
    assert_eq!(desk.read("prod.pki/ca-key.pem"), before);
    assert_eq!(
        Desk::with_inventory().run("certs encrypt-ca -i prod.yaml").stderr.lines().next(),
        Some("error: there are no usable certificates in `prod.pki`")
    );
}

#[test]
fn only_issuing_needs_the_passphrase() {
    let desk = encrypted();
    let issue = "certs issue -i prod.yaml --name app1";
    assert_eq!(desk.run(issue), said(2, "", ENCRYPTED_KEY));
    assert_eq!(desk.run(&format!("{issue} --ca-pass-command cat<wrong")), said(2, "", WRONG));
    assert!(!desk.path("prod.pki/clients").exists());
    let ended = desk.run(&format!("{issue} --ca-pass-command cat<right"));
    assert!(ended.status == 0 && ended.stderr.contains("  certificate  prod.pki/clients/app1.pem\n"), "{ended:?}");
    // An existing certificate is reported before the question for a passphrase.
    let ended = desk.run(issue);
    assert!(ended.stderr.starts_with("error: there is a client certificate `app1` already"), "{ended:?}");
    for words in ["certs export --name app1 --to -", "certs show", "connect shell", "plan --ca-pass-fd 9", "health"] {
        let ended = desk.run(&format!("{words} -i prod.yaml"));
        assert!(!format!("{ended:?}").contains("passphrase"), "{words}: {ended:?}");
    }
    // The key of an external CA is not changed.
    desk.write(
        "own.yaml",
        &desk.read("prod.yaml").replace("hosts:", "pki: { ca_cert: ca.pem, ca_key: ca.key }\nhosts:"),
    );
    let own = "error: CA key `ca.key` is not from etcd-ha\n\n\
               hint: `openssl pkcs8 -topk8 -in ca.key -out NEW` encrypts it in a format that etcd-ha reads\n";
    assert_eq!(desk.run("certs encrypt-ca -i own.yaml"), said(2, "", own));
}
