use super::known;
use super::table::SIGNATURES;
use crate::journal::most_specific;
use std::collections::BTreeSet;
use std::path::Path;

/// Signatures whose messages come from experiments with etcd 3.6.14 and 3.7.1, which have no recorded journal.
const NOT_RECORDED: [&str; 3] = ["db-missing", "invalid-peer-url", "promoted-learners"];

#[test]
fn real_messages_are_known() {
    for (text, name) in [
        ("listen tcp 10.19.4.57:2380: bind: address already in use", "port-taken"),
        ("listen tcp 192.0.2.1:2381: bind: cannot assign requested address", "foreign-address"),
        (r#"couldn't find local name "node33" in the initial cluster configuration"#, "unknown-name"),
        (
            "--initial-cluster has node03=https://10.19.4.57:2380 but missing from \
             --initial-advertise-peer-urls=https://10.19.4.58:2380",
            "other-peer-url",
        ),
        ("failed NewURLs", "invalid-peer-url"),
        ("tls: private key does not match public key", "not-a-pair"),
        ("tls: failed to find any PEM data in certificate input", "certificate-cut"),
        ("open /etc/etcd/ssl/peer.key: permission denied", "no-permission"),
        ("failed to list data directory: open /var/lib/etcd: permission denied", "no-permission"),
        ("open /etc/etcd/ssl/ca.crt: no such file or directory", "file-missing"),
        (
            r#"rejected connection on peer endpoint: tls: "10.19.4.57" does not match any of DNSNames ["node03"]"#,
            "wrong-dns-name",
        ),
        ("x509: certificate is valid for 10.99.9.9, not 10.19.4.57", "wrong-name"),
        (
            "x509: certificate has expired or is not yet valid: current time 2026-11-24T01:00:00Z is before \
             2026-11-24T02:00:00Z",
            "expired",
        ),
        ("remote error: tls: expired certificate", "told-expired"),
        ("x509: certificate specifies an incompatible key usage", "no-client-usage"),
        ("x509: certificate signed by unknown authority", "other-ca"),
        ("remote error: tls: unknown certificate authority", "told-other-ca"),
        ("remote error: tls: bad certificate", "told-bad"),
        (r#"connection error: desc = "error reading server preface: remote error: tls: bad certificate""#, "gateway"),
        ("invalid downgrade; server version is lower than determined cluster version", "downgrade"),
        (r#"discovery failed: version "3.7.0" is not supported"#, "downgrade"),
        ("incompatible with current running cluster", "older-version"),
        ("panic: unmarshal should never fail (proto: cannot parse invalid wire-format data)", "old-wal"),
        ("detected disallowed v2 WAL for stage --v2-deprecation=write-only", "v2-data"),
        ("discovery failed: membership: too many learner members in cluster", "promoted-learners"),
        ("leader failed to send out heartbeat on time; took too long", "slow"),
        ("discovery failed: member 3efba05573f68e1 has already been bootstrapped", "bootstrapped"),
        ("tocommit(15) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?", "data-lost"),
        ("request cluster ID mismatch", "other-cluster"),
        ("the member has been permanently removed from the cluster", "removed"),
        ("data-dir used by this member must be removed", "removed"),
        (
            "error validating peerURLs {ClusterID:c1 Members:[] RemovedMemberIDs:[]}: member count is unequal",
            "other-count",
        ),
        (
            "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs",
            "no-answer-of-others",
        ),
        ("failed to publish local member to cluster through raft: etcdserver: request timed out", "no-quorum"),
        ("failed to commit tx: write /var/lib/etcd/member/snap/db: no space left on device", "disk-full"),
        ("etcdserver: mvcc: database space exceeded", "quota"),
        ("walpb: crc mismatch", "broken-wal"),
        ("proto: Record: illegal tag 0 (wire type 0)", "broken-wal"),
        ("panic: freepages: failed to get all reachable pages", "broken-db"),
        ("panic: assertion failed: Page expected to be: 4, but self identifies as 0", "broken-db"),
        ("failed to recover v3 backend from snapshot", "db-missing"),
        ("--logger=capnslog is removed in v3.5", "removed-logger"),
        (r#"failed to verify flags: invalid value "maybe" for ETCD_CLIENT_CERT_AUTH: parse error"#, "invalid-value"),
        ("unrecognized feature gate: FastLeaseKeepAlive", "invalid-value"),
        ("failed to verify flags: something else", "bad-options"),
        ("etcd.service: Failed at step EXEC spawning /usr/local/bin/etcd: No such file or directory", "no-binary"),
        ("etcd.service: Failed at step EXEC spawning /usr/local/bin/etcd: Exec format error", "wrong-architecture"),
        ("etcd.service: Failed at step EXEC spawning /usr/local/bin/etcd: Permission denied", "closed-binary"),
        ("etcd.service: Main process exited, code=exited, status=217/USER", "no-user"),
        ("etcd.service: Failed to load environment files: No such file or directory", "no-environment"),
        ("Unit etcd.service has a bad unit file setting.", "bad-unit"),
        ("etcd.service: start operation timed out. Terminating.", "start-timeout"),
    ] {
        assert_eq!(known(text).map(|signature| signature.name), Some(name), "{text}");
    }
}

#[test]
fn other_messages_are_unknown() {
    for text in ["", "published local member to cluster through raft", "certificate is valid for a year", "open sesame"]
    {
        assert_eq!(known(text), None, "{text}");
    }
}

#[test]
fn every_message_finds_its_signature_and_every_text_is_a_phrase() {
    for signature in SIGNATURES {
        for message in signature.messages {
            assert_eq!(known(message), Some(signature));
        }
        for text in [signature.cause, signature.next] {
            assert!(!text.ends_with('.') && !text.contains('\n'), "{text}");
        }
    }
}

/// `NAME.txt` and `NAME@VARIANT.txt` in `recorded/` are examples of the signature NAME.
#[test]
fn signatures_are_found_in_recorded_journals() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/signature/recorded");
    let mut tested: BTreeSet<String> = NOT_RECORDED.map(str::to_owned).into();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let stem = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let name = stem.split('@').next().unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        let lines = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| Some(line.split_once(' ')?.1));
        let found = most_specific(lines).unwrap_or_else(|| panic!("{stem}: no line is known"));
        assert_eq!(found.signature.name, name, "{stem}: {}", found.summary);
        tested.insert(name.to_owned());
    }
    let known: BTreeSet<String> = SIGNATURES.iter().map(|signature| signature.name.to_owned()).collect();
    assert_eq!(known, tested);
}
