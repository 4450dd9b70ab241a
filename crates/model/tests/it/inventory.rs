//! Inventories: problems and how they are shown, the meaning of the examples, and the schema.

// clippy.toml allows these in tests, but not in the functions that tests share.
#![allow(clippy::panic, clippy::unwrap_used)]

use crate::editor_schema::complete_fragment;
use crate::expected::{compare_problems, files};
use crate::schema_validator::is_accepted;
use common::error::Error;
use etcd::version;
use model::inventory::{Become, DocumentError, Hardening, Host, Inventory, SCHEMA_FILE, json_schema, starter};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

fn parse(text: &str) -> Result<Inventory, DocumentError> {
    Inventory::parse(Path::new("prod.yaml"), text, Some(Path::new("/home/user")))
}

fn parsed(text: &str) -> Inventory {
    parse(text).unwrap_or_else(|error| panic!("{}", Error::from(error).render()))
}

/// An inventory with `lines` before three valid hosts.
fn three_hosts(lines: &str) -> Inventory {
    parsed(&format!(
        "cluster: prod\n{lines}\nhosts:\n{}",
        (1..=3).map(|n| format!("  - {{ name: node0{n}, address: 10.19.0.5{n} }}\n")).collect::<String>()
    ))
}

#[test]
fn ways_to_become_root() {
    for (written, want) in [
        ("", None),
        ("become: false", Some(Become::No)),
        ("become: true", Some(Become::Sudo)),
        ("become: sudo", Some(Become::Sudo)),
        ("become: doas", Some(Become::Doas)),
    ] {
        let inventory = three_hosts(&format!("ssh: {{ user: ops, {written} }}"));
        assert!(inventory.hosts.iter().all(|host| host.r#become == want), "{written}");
    }
}

#[test]
fn problems_are_shown_as_expected() {
    compare_problems("tests/it/inventory", |name, text| {
        Inventory::parse(name, text, Some(Path::new("/home/user"))).err()
    });
}

#[test]
fn every_example_is_valid() {
    let examples = files("../../inventories", "yaml");
    let names: Vec<&str> = examples.iter().map(|path| path.file_name().unwrap().to_str().unwrap()).collect();
    assert_eq!(names, ["five.yaml", "lab.yaml", "prod.yaml", "single.yaml", "sudo.yaml"]);
    for path in examples {
        let inventory =
            Inventory::parse(&path, &std::fs::read_to_string(&path).unwrap(), Some(Path::new("/home/user")))
                .unwrap_or_else(|error| panic!("{}", Error::from(error).render()));
        let single = "1 member tolerates no failure: while its host is down, so is the cluster";
        let want = path.ends_with("single.yaml").then_some(single);
        assert_eq!(inventory.warn_of_single_member().as_deref(), want, "{}", path.display());
        assert!(inventory.warnings.is_empty(), "{}", path.display());
        // The lab has only Debian's releases.
        assert!(path.ends_with("lab.yaml") || inventory.version == version::recommended(), "{}", path.display());
    }
}

#[test]
fn the_production_example() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../inventories/prod.yaml");
    let inventory =
        Inventory::parse(&path, &std::fs::read_to_string(&path).unwrap(), Some(Path::new("/home/user"))).unwrap();
    assert_eq!(inventory.cluster, "prod");
    assert_eq!(inventory.version.to_string(), "3.6.18");
    assert_eq!(inventory.path, path);
    assert_eq!(inventory.pki.dir, path.with_extension("pki"));
    assert_eq!(inventory.pki.key, pki::KeyAlgorithm::Rsa2048);
    assert_eq!(inventory.pki.ca_lifetime, Duration::from_secs(87_600 * 3600));
    assert_eq!(inventory.pki.leaf_lifetime, Duration::from_secs(87_600 * 3600));
    assert_eq!(inventory.pki.subject.country.as_deref(), Some("DE"));
    let hosts: Vec<(&str, &str)> =
        inventory.hosts.iter().map(|host| (host.name.as_str(), host.address.as_str())).collect();
    assert_eq!(hosts, [("node01", "10.19.0.55"), ("node02", "10.19.0.56"), ("node03", "10.19.0.57")]);
    for host in &inventory.hosts {
        assert_eq!(host.paths.install, "/app/etcd");
        assert_eq!(host.paths.config, "/app/etcd/config");
        assert_eq!(host.paths.bin, "/app/etcd/bin");
        assert_eq!(host.paths.data, "/app/etcddata");
        assert_eq!(host.ssh.user.as_deref(), Some("root"));
        assert_eq!(host.r#become, None);
    }
}

#[test]
fn defaults() {
    let inventory = three_hosts("");
    assert_eq!(inventory.version, version::recommended());
    assert_eq!(
        inventory.release,
        common::release::Source::Url {
            template:
                "https://github.com/etcd-io/etcd/releases/download/v{version}/etcd-v{version}-linux-{arch}.tar.gz"
                    .to_owned(),
            sha256: BTreeMap::new(),
        }
    );
    assert_eq!(
        inventory.pki,
        pki::Settings {
            dir: "prod.pki".into(),
            external_ca: None,
            key_command: None,
            encrypt_ca_key: false,
            key: pki::KeyAlgorithm::EcdsaP256,
            subject: pki::Subject::default(),
            ca_lifetime: Duration::from_secs(87_600 * 3600),
            leaf_lifetime: Duration::from_secs(87_600 * 3600),
            renew_before: Duration::from_secs(30 * 86_400),
            key_is_optional: false
        }
    );
    assert!(inventory.warnings.is_empty());
    assert_eq!(
        inventory.hosts[0],
        Host {
            name: "node01".to_owned(),
            address: "10.19.0.51".to_owned(),
            client_port: 2379,
            peer_port: 2380,
            listen: Vec::new(),
            extra_names: Vec::new(),
            local_plaintext: false,
            metrics: None,
            settings: BTreeMap::new(),
            ssh: common::ssh_target::Target::new("node01", "10.19.0.51"),
            r#become: None,
            paths: model::inventory::Paths {
                install: "/opt/etcd".to_owned(),
                config: "/etc/etcd".to_owned(),
                data: "/var/lib/etcd".to_owned(),
                bin: "/usr/local/bin".to_owned(),
                wal: None,
                wal_name: "wal".to_owned()
            },
            service: "etcd".to_owned(),
            hardening: Hardening::Full,
            kept_unit: None,
            coming_names: Vec::new(),
            unproven_names: Vec::new(),
            kept_certificates: None,
            safeguard_goal: model::inventory::SafeguardGoal::Keep,
            adopted: None,
            peer_address: None,
            tls: Default::default(),
            unit: Vec::new()
        }
    );
}

#[test]
fn a_host_overrides_field_by_field_and_option_by_option() {
    let inventory = parsed(
        "cluster: prod
etcd:
  client_port: 12379
  local_plaintext: true
  settings: { heartbeat-interval: 200, election-timeout: 2000, quota-backend-bytes: 4GiB }
ssh: { user: ops, become: true, port: 2222, identity: id, known_hosts: [a, /b], host_key_checking: off, keepalive: 1m }
paths: { data: /data/etcd }
hosts:
  - { name: node01, address: 10.0.0.1 }
  - name: node02
    address: 10.0.0.2
    extra_names: [etcd.example, 192.0.2.9]
    etcd: { peer_port: 12380, local_plaintext: false, settings: { election-timeout: 3000 } }
    ssh: { address: 203.0.113.7, user: admin, become: false, identity: [x, y], host_key_checking: accept-new }
    paths: { bin: /opt/bin }
  - { name: node03, address: 10.0.0.3 }
",
    );
    let [first, second, third] = inventory.hosts.as_slice() else { panic!("{:?}", inventory.hosts) };
    assert_eq!((first.client_port, first.peer_port), (12379, 2380));
    assert_eq!((second.client_port, second.peer_port), (12379, 12380));
    assert_eq!((first.local_plaintext, second.local_plaintext), (true, false));
    let settings =
        |host: &Host| host.settings.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>();
    assert_eq!(settings(first), ["election-timeout=2000", "heartbeat-interval=200", "quota-backend-bytes=4294967296"]);
    assert_eq!(settings(second), ["election-timeout=3000", "heartbeat-interval=200", "quota-backend-bytes=4294967296"]);
    assert_eq!(
        (first.r#become, second.r#become, third.r#become),
        (Some(Become::Sudo), Some(Become::No), Some(Become::Sudo))
    );
    assert_eq!((first.ssh.user.as_deref(), second.ssh.user.as_deref()), (Some("ops"), Some("admin")));
    assert_eq!((first.ssh.address.as_str(), second.ssh.ssh_address.as_deref()), ("10.0.0.1", Some("203.0.113.7")));
    assert_eq!((first.ssh.port, second.ssh.port), (Some(2222), Some(2222)));
    assert_eq!(first.ssh.identity, [PathBuf::from("id")]);
    assert_eq!(second.ssh.identity, [PathBuf::from("x"), PathBuf::from("y")]);
    assert_eq!(second.ssh.known_hosts, [PathBuf::from("a"), PathBuf::from("/b")]);
    assert_eq!(first.ssh.host_key_checking, Some(common::ssh_target::HostKeyChecking::Off));
    assert_eq!(second.ssh.host_key_checking, Some(common::ssh_target::HostKeyChecking::AcceptNew));
    assert_eq!(second.ssh.keepalive, Some(Duration::from_secs(60)));
    assert_eq!((second.paths.data.as_str(), second.paths.bin.as_str()), ("/data/etcd", "/opt/bin"));
    assert_eq!(second.extra_names, ["etcd.example", "192.0.2.9"]);
}

#[test]
fn yaml_syntax() {
    let plain = three_hosts("etcd: { version: 3.5.16, settings: { pre-vote: true, max-wals: 5 } }");
    for text in [
        // CRLF, a byte order mark, quotes, an anchor, a merge key, a document marker, comments, empty sections
        "\u{feff}cluster: prod\r\netcd:\r\n  version: '3.5.16'\r\n  settings:\r\n    pre-vote: \"true\"\r\n    max-wals: '5'\r\nhosts:\r\n  - { name: node01, address: 10.19.0.51 }\r\n  - { name: node02, address: 10.19.0.52 }\r\n  - { name: node03, address: 10.19.0.53 }\r\n",
        "---\ncluster: prod\netcd:\n  version: 3.5.16\n  settings: { pre-vote: true, max-wals: 5 }\nssh:\n  # nothing\nhosts:\n  - { name: node01, address: 10.19.0.51, ssh: &ssh { port: 22 } }\n  - { name: node02, address: 10.19.0.52, ssh: *ssh }\n  - { name: node03, address: 10.19.0.53, ssh: { <<: *ssh, user: root } }\n",
        r#"{"cluster": "prod", "etcd": {"version": "3.5.16", "settings": {"pre-vote": true, "max-wals": 5}},
            "hosts": [{"name": "node01", "address": "10.19.0.51"}, {"name": "node02", "address": "10.19.0.52"},
                      {"name": "node03", "address": "10.19.0.53"}]}"#,
    ] {
        let mut read = parsed(text);
        for (host, plain) in read.hosts.iter_mut().zip(&plain.hosts).filter(|(host, _)| host.ssh.port.is_some()) {
            assert_eq!(host.ssh.port, Some(22));
            host.ssh = plain.ssh.clone();
        }
        assert_eq!(read, plain, "{text}");
    }
}

#[test]
fn spellings_with_one_meaning_are_accepted() {
    let digest = "a".repeat(64);
    let digests = format!("release: {{ sha256: {{ v3.5.16: {{ x86_64: 'sha256:{digest}' }} }} }}");
    let plain_digests = format!("release: {{ sha256: {{ 3.5.16: {{ amd64: {digest} }} }} }}");
    for (other, usual) in [
        ("etcd: { version: v3.5.16 }", "etcd: { version: 3.5.16 }"),
        (
            "Etcd: { client-port: 1, peerPort: 2, LOCAL_PLAINTEXT: on }",
            "etcd: { client_port: 1, peer_port: 2, local_plaintext: true }",
        ),
        (
            "etcd: { settings: { ETCD_HEARTBEAT_INTERVAL: 200ms, election_timeout: 2s, --pre-vote: yes, log-level: WARN } }",
            "etcd: { settings: { heartbeat-interval: 200, election-timeout: 2000, pre-vote: true, log-level: warn } }",
        ),
        (
            "etcd: { settings: { quota-backend-bytes: 8Gi, snapshot-count: 10_000, auto-compaction-retention: 2 days } }",
            "etcd: { settings: { quota-backend-bytes: 8GiB, snapshot-count: 10000, auto-compaction-retention: 48h } }",
        ),
        (
            "etcd: { version: 3.6.14, settings: { cors: [a, b], feature-gates: { InitialCorruptCheck: yes } } }",
            "etcd: { version: 3.6.14, settings: { cors: 'a,b', feature-gates: InitialCorruptCheck=true } }",
        ),
        (
            "etcd: { settings: [--logLevel=WARNING, ETCD_TLS_MIN_VERSION=1.2] }",
            "etcd: { settings: { log-level: warn, tls-min-version: TLS1.2 } }",
        ),
        ("ssh: { jump: no, config: false, IdentityFile: a }", "ssh: { jump: none, config: none, identity: a }"),
        ("pki: { key: P-256, subject: { C: DE, O: A } }", "pki: { subject: { country: DE, organization: A } }"),
        (
            "backup: { schedule: off, encrypt: no, targets: ['S3://b', 'file:///a', 'u@h:/srv'] }",
            "backup: { targets: [{ to: 's3://b' }, { to: /a }, { to: 'ssh://u@h/srv' }] }",
        ),
        ("etcd: { metrics: 9100 }", "etcd: { metrics: { port: 9100 } }"),
        ("tls: { peers: on, accept-open-peer-port: yes }", "tls: { accept_open_peer_port: true }"),
        ("etcd: { metrics: yes }", "etcd: { metrics: { scheme: HTTPS } }"),
        ("etcd: { metrics: false }", ""),
        (&digests, &plain_digests),
        (
            "pki: { key: RSA2048, ca_lifetime: 20y, subject: { country: de } }",
            "pki: { key: rsa-2048, ca_lifetime: 175200h, subject: { country: DE } }",
        ),
        ("ssh: { become: yes, host_key_checking: accept_new }", "ssh: { become: sudo, host_key_checking: accept-new }"),
        ("ssh: { become: No, host_key_checking: no }", "ssh: { become: false, host_key_checking: off }"),
        ("paths: { data: /data//./etcd/ }\nservice: etcd-a.service", "paths: { data: /data/etcd }\nservice: etcd-a"),
        ("backup: { keep: 3, targets: 's3://b/c' }", "backup: { keep: { last: 3 }, targets: [{ to: 's3://b/c' }] }"),
    ] {
        assert_eq!(three_hosts(other), three_hosts(usual), "{other}");
        assert!(is_accepted(&complete_fragment(other)), "{other}");
    }
    for user in [r"CORP\ada", "ada@corp.example", "Ada King", "web01$", "ada#root@psm", "zoë"] {
        assert_eq!(three_hosts(&format!("ssh: {{ user: '{user}' }}")).hosts[0].ssh.user.as_deref(), Some(user));
    }
}

#[test]
fn hosts_have_short_forms() {
    for (written, want) in [
        ("[a, b.example., 10.0.0.1, '[fd00::1]']", "a=a b.example=b.example 10.0.0.1=10.0.0.1 fd00--1=fd00::1"),
        ("[a: 10.0.0.1, b: { name: b, address: 10.0.0.2 }, c = 10.0.0.3]", "a=10.0.0.1 b=10.0.0.2 c=10.0.0.3"),
        ("a, b=10.0.0.2", "a=a b=10.0.0.2"),
        ("[{ address: 10.0.0.2, ssh: { port: 2 } }, { name: a }]", "10.0.0.2=10.0.0.2 a=a"),
        ("\n  a:\n  b: 10.0.0.2\n  c: { address: 10.0.0.3 }", "a=a b=10.0.0.2 c=10.0.0.3"),
        ("{ name: a, address: 10.0.0.1 }", "a=10.0.0.1"),
    ] {
        let hosts = parsed(&format!("cluster: c\nhosts: {written}")).hosts;
        let pairs: Vec<String> = hosts.iter().map(|host| format!("{}={}", host.name, host.address)).collect();
        assert_eq!(pairs.join(" "), want, "{written}");
        assert!(is_accepted(&complete_fragment(&format!("hosts: {written}"))), "{written}");
    }
    for slip in [
        "\n  a 10.0.0.1\n  b 10.0.0.2",
        "\n  a: 10.0.0.1\n  service: etcd-events",
        "\n  a: 10.0.0.1\n  hardening: minimal",
        "\n  - name: a\n  - address: 10.0.0.1",
        "\n  - adress: 10.0.0.1",
        "\n  - host: 10.0.0.1",
    ] {
        assert!(parse(&format!("cluster: c\nhosts: {slip}")).is_err(), "{slip}");
    }
}

#[test]
fn warnings() {
    let hosts = |count: usize| {
        let lines: String = (1..=count).map(|n| format!("  - {{ name: n{n}, address: 10.0.0.{n} }}\n")).collect();
        parsed(&format!("cluster: prod\nhosts:\n{lines}")).warnings
    };
    assert_eq!(hosts(3), Vec::<String>::new());
    assert_eq!(hosts(4), ["4 members tolerate 1 failure, as 3 do; quorum is 3"]);
    assert_eq!(hosts(7), Vec::<String>::new());
    assert_eq!(
        three_hosts("etcd: { settings: { quota-backend-bytes: 16GiB } }\nrelease: { url: 'http://mirror/{version}' }")
            .warnings,
        [
            "`release.url` and the SHA256SUMS beside it are fetched without TLS; set `release.sha256` to detect a manipulated archive",
            "quota-backend-bytes is 16 GiB; etcd advises 8 GiB at most: a larger database makes starts, snapshots and recovery slow",
        ]
    );
}

#[test]
fn addresses_of_every_kind() {
    for address in [
        "10.19.0.55",
        "\"fd00::1\"",
        "2001:db8::5",
        "node01",
        "node01.example.net",
        "1st.example",
        "xn--bcher-kva.example",
    ] {
        let inventory = parsed(&format!("cluster: c\nhosts: [ {{ name: n, address: {address} }} ]"));
        assert_eq!(inventory.hosts[0].address, address.trim_matches('"'));
    }
    // A single member can use the loopback address.
    assert_eq!(parsed("cluster: c\nhosts: [ { name: n, address: 127.0.0.1 } ]").hosts[0].address, "127.0.0.1");
}

/// Large and deeply nested texts are refused quickly.
#[test]
fn hostile_sizes_are_refused() {
    let deep = "[".repeat(100_000);
    let deep_blocks: String = (0..400).map(|depth| format!("{}a:\n", " ".repeat(depth))).collect();
    let many_nodes = "- a\n".repeat(200_000);
    let keys: String = (0..20_000).map(|n| format!("k{n}: 1\n")).collect();
    let repeated = "cluster: a\n".repeat(20_000);
    let hosts: String = (0..5_000).map(|_| "  - { name: a b, address: c d }\n").collect();
    let hosts = format!("cluster: a\nhosts:\n{hosts}");
    for (what, text) in [
        ("deep", &deep),
        ("deep blocks", &deep_blocks),
        ("many nodes", &many_nodes),
        ("many unknown keys", &keys),
        ("one key over and over", &repeated),
        ("many wrong hosts", &hosts),
    ] {
        let begin = common::testing::busy();
        let rendered = Error::from(parse(text).unwrap_err()).render();
        assert!(rendered.len() < 200_000, "{what}: {} bytes", rendered.len());
        let took = common::testing::busy() - begin;
        assert!(took < Duration::from_secs(20), "{what} took {took:?} of CPU time");
    }
    let rendered = Error::from(parse(&keys).unwrap_err()).render();
    assert!(rendered.ends_with("\n\n… and 19952 more\n"), "{}", &rendered[rendered.len() - 200..]);
}

#[test]
fn a_host_repeated_by_an_alias_is_a_duplicate() {
    let error = parse("cluster: c\nhosts:\n  - &n { name: a, address: 10.0.0.1 }\n  - *n\n").unwrap_err();
    let DocumentError::Invalid { problems, .. } = error else { panic!("{error}") };
    let messages: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
    assert_eq!(messages, ["two hosts are named `a`", "two hosts have the address `10.0.0.1` and port 2379"]);
}

#[test]
fn the_starter_is_valid_and_names_the_schema() {
    let hosts: Vec<(String, String)> = [("node01", "10.19.0.55"), ("node02", "fd00::2"), ("null", "node03.example")]
        .map(|(name, address)| (name.to_owned(), address.to_owned()))
        .to_vec();
    let text = starter("prod", &hosts, &version::recommended());
    assert_eq!(text.lines().next(), Some(format!("# yaml-language-server: $schema={SCHEMA_FILE}").as_str()));
    let inventory = parsed(&text);
    assert_eq!(inventory.cluster, "prod");
    assert_eq!(inventory.version, version::recommended());
    assert!(inventory.warnings.is_empty(), "{:?}", inventory.warnings);
    let read: Vec<(String, String)> =
        inventory.hosts.iter().map(|host| (host.name.clone(), host.address.clone())).collect();
    assert_eq!(read, hosts);
    // The keys in the comments are valid, too.
    let section = |text: &str, name: &str| {
        let start = text.find(&format!("# {name}:\n")).unwrap();
        let end = start + text[start..].find("\n\n").unwrap();
        let plain: Vec<&str> = text[start..end].lines().map(|line| line.trim_start_matches("# ")).collect();
        text.replace(&text[start..end], &plain.join("\n"))
    };
    let uncommented = section(&section(&text, "ssh"), "paths")
        .replace("# local_plaintext: false", "local_plaintext: false")
        .replace("# client_port: 2379", "client_port: 2379")
        .replace("# peer_port: 2380", "peer_port: 2380");
    let mut edited = parsed(&uncommented);
    assert_eq!(edited.hosts[0].ssh.identity.len(), 1);
    let first = edited.hosts[0].clone();
    assert_eq!(
        (first.ssh.port, first.ssh.host_key_checking),
        (Some(22), Some(common::ssh_target::HostKeyChecking::Strict))
    );
    assert_eq!((first.r#become, first.ssh.jump.unwrap().len()), (Some(Become::Doas), 1));
    for (host, plain) in edited.hosts.iter_mut().zip(&inventory.hosts) {
        // These defaults come from ssh_config.
        (host.ssh, host.r#become) = (plain.ssh.clone(), plain.r#become);
    }
    assert_eq!(edited, inventory, "the comments do not show the defaults");
}

#[test]
fn a_starter_with_hostile_names_is_refused() {
    let hosts = [("a }\n  - { name: b".to_owned(), "10.0.0.1".to_owned())];
    let error = parse(&starter("x\": y", &hosts, &version::recommended())).unwrap_err();
    let DocumentError::Invalid { problems, .. } = error else { panic!("{error}") };
    let messages: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
    assert_eq!(messages, ["`x\": y` is not a cluster name", "`a }\\n  - { name: b` is not a member name"]);
}

/// All the keys of a mapping type in the schema, by a path through it.
fn keys<'a>(schema: &'a serde_json::Value, definition: Option<&str>) -> BTreeMap<&'a str, &'a serde_json::Value> {
    let mapping = match definition {
        Some(name) => &schema["$defs"][name],
        None => schema,
    };
    assert_eq!(mapping["additionalProperties"], false, "{definition:?} allows unknown keys");
    mapping["properties"].as_object().unwrap().iter().map(|(key, value)| (key.as_str(), value)).collect()
}

#[test]
fn the_schema_describes_every_key() {
    let schema = model::inventory::build_usual_schema();
    assert_eq!(schema["$schema"], "https://json-schema.org/draft/2020-12/schema");
    assert_eq!(schema["required"], serde_json::json!(["cluster", "hosts"]));
    assert_eq!(schema["$defs"]["Host"]["required"], serde_json::json!(["name", "address"]));
    for (definition, want) in [
        (
            None,
            "adopted auth auto_maintain backup client_networks clients cluster confirm etcd firewall hardening hosts paths pki release service ssh tls unit",
        ),
        (Some("Tls"), "accept_open_peer_port client_certificates clients peers"),
        (Some("Auth"), "enabled password user"),
        (Some("ClientEntry"), "absent all_keys gateway kind namespace password read scope user write"),
        (Some("Adopted"), "cluster_id managed_by read_only"),
        (Some("Certificates"), "ca cert key peer_ca peer_cert peer_key"),
        (Some("Etcd"), "client_port local_plaintext metrics peer_port settings unchecked_settings version"),
        (Some("Metrics"), "port scheme"),
        (Some("HostEtcd"), "client_port local_plaintext peer_port settings"),
        (Some("Release"), "archive binaries sha256 url"),
        (Some("Pki"), "ca_cert ca_key ca_lifetime dir encrypt_ca_key key leaf_lifetime renew_before subject"),
        (Some("Subject"), "country locality organization state"),
        (
            Some("Ssh"),
            "address become config connect_timeout host_key host_key_checking identity jump keepalive known_hosts port user",
        ),
        (Some("Paths"), "bin config data install wal wal_dir"),
        (
            Some("Host"),
            "address certificates etcd extra_names hardening listen name paths peer_address service ssh unit unread",
        ),
    ] {
        let keys = keys(&schema, definition);
        assert_eq!(keys.keys().copied().collect::<Vec<_>>().join(" "), want, "{definition:?}");
        for (key, value) in keys {
            let described = value["description"].as_str().is_some_and(|text| text.len() > 10);
            assert!(described, "{definition:?} {key}: {value}");
        }
    }
    assert!(!json_schema().contains("given"), "an inner field shows in the schema");
    assert_eq!(schema["$defs"]["Ssh"]["properties"]["user"]["type"], "string", "a key without a value is refused");
    assert_eq!(schema["$defs"]["Ssh"]["properties"]["port"]["maximum"], 65535);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_text_is_read_or_refused(text in "\\PC{0,200}|[a-z:\\- \\n\\[\\]{}&*#|>'\"!%@`?,~<]{0,200}") {
        if let Err(error) = parse(&text) {
            prop_assert!(!Error::from(error).render().is_empty());
        }
    }

    #[test]
    fn any_damage_to_an_inventory_is_read_or_refused(at in 0_usize..2000, with in "\\PC{0,4}", cut in 0_usize..40) {
        let sound = starter("prod", &[("n1".to_owned(), "10.0.0.1".to_owned())], &version::recommended());
        let from = sound.floor_char_boundary(at.min(sound.len()));
        let to = sound.floor_char_boundary((from + cut).min(sound.len()));
        let damaged = format!("{}{with}{}", &sound[..from], &sound[to..]);
        if let Err(error) = parse(&damaged) {
            prop_assert!(!Error::from(error).render().is_empty());
        }
    }

    /// No accepted value has characters that are special in a shell, a path or a unit file.
    #[test]
    fn hostile_values_are_refused(value in "\\PC{1,12}|[a-z0-9'\"$(){};&|<>`\\\\ \\n/.=,-]{1,12}") {
        let quoted = serde_json::Value::from(value.as_str());
        for line in [
            format!("cluster: {quoted}\nhosts: [ {{ name: n1, address: 10.0.0.1 }} ]"),
            format!("cluster: c\nhosts: [ {{ name: {quoted}, address: 10.0.0.1 }} ]"),
            format!("cluster: c\nhosts: [ {{ name: n1, address: {quoted} }} ]"),
            format!("cluster: c\nhosts: [ {{ name: n1, address: 10.0.0.1, paths: {{ data: {quoted} }} }} ]"),
            format!("cluster: c\nhosts: [ {{ name: n1, address: 10.0.0.1, ssh: {{ user: {quoted} }} }} ]"),
        ] {
            if let Ok(inventory) = parse(&line) {
                let host = &inventory.hosts[0];
                // Directories have wider names, so a user's only has to be what `ssh` accepts.
                let user = host.ssh.user.as_deref().unwrap_or("root");
                let is_special = |c: char| c.is_control() || "'`\";&<>|(){}".contains(c);
                prop_assert!(!user.contains(is_special) && !format!(" {user}").contains(" -") && !user.ends_with('\\'), "{line}");
                for word in [&inventory.cluster, &host.name, &host.address, &host.paths.data] {
                    prop_assert!(
                        word.chars().all(|c| c.is_ascii_alphanumeric() || "._-/@+:".contains(c)) && !word.starts_with('-'),
                        "{line}: {word:?}"
                    );
                }
            }
        }
    }
}
