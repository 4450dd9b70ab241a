use super::*;
use crate::desired::addresses::client_url;
use crate::desired::unit::unit;
use crate::host::facts::Network;
use crate::inventory::Inventory;
use proptest::prelude::*;
use std::process::Command;

fn inventory(text: &str) -> Inventory {
    Inventory::parse(std::path::Path::new("prod.yaml"), text, None).unwrap()
}

const FULL: &str = r#"
cluster: prod
etcd:
  version: 3.5.16
  settings:
    heartbeat-interval: 100
    quota-backend-bytes: 8GiB
    log-outputs: "stderr,/srv/$HOST \"a\".log"
hosts:
  - { name: node01, address: 10.19.0.55 }
  - { name: node02, address: "fd00::56", etcd: { client_port: 12379, peer_port: 12380, local_plaintext: true, settings: { heartbeat-interval: 200 } } }
  - { name: node03, address: node03.example }
"#;

const ID: ClusterId = ClusterId(0xabc);

/// The environment of the host in this place (from 0).
fn environment_of(text: &str, place: usize) -> String {
    let inventory = inventory(text);
    environment(&inventory.hosts[place], &HostFacts::default(), &inventory.version, &inventory.cluster, ID)
}

#[test]
fn an_environment_of_a_member_with_an_ipv4_address() {
    assert_eq!(
        environment_of(FULL, 0),
        r#"# Written by etcd-ha; changes made here are undone by the next deploy.
ETCD_NAME=node01
ETCD_DATA_DIR=/var/lib/etcd
ETCD_LISTEN_CLIENT_URLS=https://10.19.0.55:2379,https://127.0.0.1:2379
ETCD_ADVERTISE_CLIENT_URLS=https://10.19.0.55:2379
ETCD_LISTEN_PEER_URLS=https://10.19.0.55:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.19.0.55:2380
ETCD_CERT_FILE=/etc/etcd/active/ssl/server.pem
ETCD_KEY_FILE=/etc/etcd/active/ssl/server-key.pem
ETCD_TRUSTED_CA_FILE=/etc/etcd/active/ssl/ca.pem
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_CERT_FILE=/etc/etcd/active/ssl/peer.pem
ETCD_PEER_KEY_FILE=/etc/etcd/active/ssl/peer-key.pem
ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/active/ssl/ca.pem
ETCD_PEER_CLIENT_CERT_AUTH=true
# From the inventory's settings.
ETCD_HEARTBEAT_INTERVAL=100
ETCD_LOG_OUTPUTS="stderr,/srv/\$HOST \"a\".log"
ETCD_QUOTA_BACKEND_BYTES=8589934592
HA_CLUSTER=prod
HA_CLUSTER_ID=abc
"#
    );
}

/// The lines of `text` that differ from those of `other`.
fn unlike<'a>(text: &'a str, other: &str) -> Vec<&'a str> {
    text.lines().filter(|line| !other.lines().any(|there| there == *line)).collect()
}

#[test]
fn an_environment_of_a_member_with_an_ipv6_address_and_plain_text_on_the_host() {
    let (first, second) = (environment_of(FULL, 0), environment_of(FULL, 1));
    assert_eq!(
        unlike(&second, &first),
        [
            "ETCD_NAME=node02",
            "ETCD_LISTEN_CLIENT_URLS=https://[fd00::56]:12379,http://127.0.0.1:12379",
            "ETCD_ADVERTISE_CLIENT_URLS=https://[fd00::56]:12379",
            "ETCD_LISTEN_PEER_URLS=https://[fd00::56]:12380",
            "ETCD_INITIAL_ADVERTISE_PEER_URLS=https://[fd00::56]:12380",
            "ETCD_HEARTBEAT_INTERVAL=200",
        ]
    );
}

#[test]
fn an_environment_of_a_member_with_a_name() {
    let (first, third) = (environment_of(FULL, 0), environment_of(FULL, 2));
    assert_eq!(
        unlike(&third, &first),
        [
            "ETCD_NAME=node03",
            "ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379",
            "ETCD_ADVERTISE_CLIENT_URLS=https://node03.example:2379",
            "ETCD_LISTEN_PEER_URLS=https://0.0.0.0:2380",
            "ETCD_INITIAL_ADVERTISE_PEER_URLS=https://node03.example:2380",
        ]
    );
}

#[test]
fn a_port_for_metrics_is_asked_for() {
    for (place, metrics, want) in [
        (0, "{}", "https://10.19.0.55:2381,https://127.0.0.1:2381"),
        (0, "{ port: 9, scheme: http }", "http://10.19.0.55:9,http://127.0.0.1:9"),
        (1, "{ port: 9 }", "https://[fd00::56]:9,https://127.0.0.1:9"),
        (2, "{}", "https://0.0.0.0:2381"),
    ] {
        let asked = FULL.replace("  settings:\n", &format!("  metrics: {metrics}\n  settings:\n"));
        let (with, without) = (environment_of(&asked, place), environment_of(FULL, place));
        assert_eq!(unlike(&with, &without), [format!("ETCD_LISTEN_METRICS_URLS={want}")]);
        assert_eq!(unlike(&without, &with), [""; 0]);
    }
}

#[test]
fn only_3_4_is_told_which_logger_to_take() {
    let text = |version: &str| {
        FULL.replace("3.5.16", version)
            .replace("log-outputs", "metrics")
            .replace("\"stderr,/srv/$HOST \\\"a\\\".log\"", "basic")
    };
    let (old, new) = (environment_of(&text("3.4.23"), 0), environment_of(&text("3.5.16"), 0));
    assert_eq!((unlike(&old, &new), unlike(&new, &old)), (vec!["ETCD_LOGGER=zap"], vec![]));
    let own = text("3.4.23").replace("metrics: basic", "logger: capnslog");
    let own = environment_of(&own, 0);
    assert!(own.contains("ETCD_LOGGER=capnslog\n") && !own.contains("zap"), "{own}");
}

/// systemd 252 read each of these back as it stands on the left, from a file given to
/// `systemd-run -p EnvironmentFile=`.
#[test]
fn quotes_are_what_systemd_reads() {
    for (value, want) in [
        ("", r#""""#),
        ("100", "100"),
        ("https://[fd00::1]:2379,http://a.b", "https://[fd00::1]:2379,http://a.b"),
        ("a=b", "a=b"),
        ("-x", "-x"),
        ("@y", "@y"),
        ("a b", r#""a b""#),
        (" lead and trail ", r#"" lead and trail ""#),
        ("it's", r#""it's""#),
        ("'", r#""'""#),
        ("\"", r#""\"""#),
        ("say \"hi\"", r#""say \"hi\"""#),
        ("$HOME ${HOME} $$", r#""\$HOME \${HOME} \$\$""#),
        ("`id`", r#""\`id\`""#),
        ("back\\slash", r#""back\\slash""#),
        ("end\\", r#""end\\""#),
        ("\\\"", r#""\\\"""#),
        ("\\n\\t", r#""\\n\\t""#),
        ("#not a comment", r##""#not a comment""##),
        (";nor this", r#"";nor this""#),
        ("%H %%", r#""%H %%""#),
        ("*?[a]", r#""*?[a]""#),
        ("~", r#""~""#),
        ("!x", r#""!x""#),
        ("tab\tin", "\"tab\tin\""),
        ("ünïcødé 日本", r#""ünïcødé 日本""#),
        ("{\"a\":[1,2]}", r#""{\"a\":[1,2]}""#),
        ("a&b|c<d>e(f)", r#""a&b|c<d>e(f)""#),
    ] {
        assert_eq!(quoted(value), want);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Environment files are written so that a shell reads them as systemd does (systemd.exec(5)):
    /// a shell is at hand everywhere.
    #[test]
    fn quotes_are_what_a_shell_reads(values in prop::collection::vec("[^\\x00-\\x1f\\x7f]{0,12}", 1..20)) {
        let mut script = String::new();
        for (index, value) in values.iter().enumerate() {
            script += &format!("V{index}={}\nprintf '%s\\n' \"$V{index}\"\n", quoted(value));
        }
        let output = Command::new("sh").args(["-euc", &script]).output().unwrap();
        prop_assert_eq!(String::from_utf8(output.stdout).unwrap(), values.join("\n") + "\n");
    }

    #[test]
    fn a_value_that_needs_no_quotes_is_found_again(value in "[A-Za-z0-9._:/=,-]{1,20}") {
        let text = format!("OTHER_V=1\nV={}\nV_MORE=2\n", quoted(&value));
        prop_assert_eq!(value_of(&text, "V"), Some(value.as_str()));
        prop_assert_eq!(value_of(&text, "W"), None);
    }
}

#[test]
fn what_a_member_has_taken_in() {
    let text = "# a comment\n\nETCD_NAME=a\nETCD_INITIAL_ADVERTISE_PEER_URLS=u\nHA_CLUSTER_ID=1\nHA_GENERATION=2\n";
    assert_eq!(effective(text), ["ETCD_NAME=a", "ETCD_INITIAL_ADVERTISE_PEER_URLS=u"]);
}

/// The digest of the first host's files.
fn digest_of(text: &str, archive: &str, ca: &str) -> String {
    let inventory = inventory(text);
    digest(archive, &environment_of(text, 0), &unit(&inventory.hosts[0]), ca)
}

#[test]
fn a_digest_of_everything_that_a_process_depends_on() {
    let now = digest_of(FULL, "abc", "CA");
    assert!(now.len() == 16 && now.bytes().all(|byte| byte.is_ascii_hexdigit()), "{now}");
    let setting = FULL.replace("heartbeat-interval: 100", "heartbeat-interval: 150");
    let paths = format!("{FULL}paths: {{ config: /srv/conf }}\n");
    for (what, other) in [
        ("a setting", digest_of(&setting, "abc", "CA")),
        ("the unit", digest_of(&paths, "abc", "CA")),
        ("the archive", digest_of(FULL, "abd", "CA")),
        ("the CA", digest_of(FULL, "abc", "CB")),
        // The parts do not run into each other.
        ("the border between archive and environment", {
            let environment = environment_of(FULL, 0);
            let (first, rest) = environment.split_once('\n').map(|(_, rest)| rest.split_at(1)).unwrap();
            digest(&format!("abc{first}"), rest, &unit(&inventory(FULL).hosts[0]), "CA")
        }),
    ] {
        assert_ne!(other, now, "{what}");
    }
    let fourth =
        format!("{FULL}  - {{ name: node04, address: 10.19.0.58 }}\n  - {{ name: node05, address: 10.19.0.59 }}\n");
    assert_eq!(digest_of(&fourth, "abc", "CA"), now, "more members");
    let inventory = inventory(FULL);
    let host = &inventory.hosts[0];
    let other = environment(host, &HostFacts::default(), &inventory.version, "test", ClusterId(1));
    assert_eq!(digest("abc", &other, &unit(host), "CA"), now, "the cluster's name and ID");
    let stamped = with_digest(&other, &now);
    assert_eq!(digest("abc", &stamped, &unit(host), "CA"), now, "the digest itself");
    assert_eq!(value_of(&stamped, GENERATION), Some(now.as_str()));
}

#[test]
fn a_member_listens_on_addresses_of_its_host() {
    let (own, public) = ("10.19.0.55".parse().unwrap(), "10.0.0.5".parse().unwrap());
    let local =
        HostFacts { network: Network { sources: [(own, own)].into(), ..Network::default() }, ..HostFacts::default() };
    let behind_nat = HostFacts {
        network: Network { sources: [(own, public)].into(), ..Network::default() },
        ..HostFacts::default()
    };
    let both = "https://10.19.0.55:2379,https://[fd00::55]:2379,https://127.0.0.1:2379";
    for (host, facts, want) in [
        ("address: 10.19.0.55", &local, "https://10.19.0.55:2379,https://127.0.0.1:2379"),
        (
            "address: 10.19.0.55, extra_names: [etcd.example, 127.0.0.1]",
            &local,
            "https://10.19.0.55:2379,https://127.0.0.1:2379",
        ),
        ("address: 10.19.0.55, extra_names: [10.1.0.5]", &local, "https://0.0.0.0:2379"),
        ("address: 10.19.0.55, extra_names: [\"fd00::5\"]", &local, "https://[::]:2379"),
        ("address: 10.19.0.55", &behind_nat, "https://0.0.0.0:2379"),
        ("address: etcd.example", &local, "https://0.0.0.0:2379"),
        ("address: 10.19.0.55, listen: 0.0.0.0", &local, "https://0.0.0.0:2379"),
        ("address: etcd.example, listen: [10.19.0.55, 127.0.0.1, \"fd00::55\"]", &behind_nat, both),
    ] {
        let inventory = inventory(&format!("cluster: prod\nhosts: [{{ name: node01, {host} }}]\n"));
        let text = environment(&inventory.hosts[0], facts, &inventory.version, "prod", ID);
        assert_eq!(value_of(&text, "ETCD_LISTEN_CLIENT_URLS"), Some(want), "{host}");
    }
}

#[test]
fn a_log_on_its_own_disk() {
    let text = format!("{FULL}paths: {{ wal: /srv/wal }}\n");
    assert_eq!(value_of(&environment_of(&text, 0), "ETCD_WAL_DIR"), Some("/srv/wal/wal"));
}

#[test]
fn urls() {
    let inventory = inventory(FULL);
    let urls: Vec<_> = inventory.hosts.iter().map(|host| (client_url(host), peer_url(host))).collect();
    let url = |text: &str| text.to_owned();
    assert_eq!(
        urls,
        [
            (url("https://10.19.0.55:2379"), url("https://10.19.0.55:2380")),
            (url("https://[fd00::56]:12379"), url("https://[fd00::56]:12380")),
            (url("https://node03.example:2379"), url("https://node03.example:2380")),
        ]
    );
}

#[test]
fn what_is_quoted_is_read_back() {
    for value in ["8589934592", "", "a b", "say \"hi\"", r"back\slash", "$HOME `id`", "grün", "\"", "'"] {
        assert_eq!(unquoted(&quoted(value)), value);
    }
}

#[test]
fn a_process_is_compared_with_what_it_should_have_been_started_with() {
    let environment = format!(
        "{MARK}\nETCD_NAME=node01\n# From the inventory's settings.\nETCD_LOG_OUTPUTS=\"a b\"\n\
         HA_CLUSTER_ID=1\nHA_GENERATION=2\n"
    );
    let process = |variables: &[&str]| variables.iter().map(|&variable| variable.to_owned()).collect();
    let started = ["ETCD_NAME=node01", "ETCD_LOG_OUTPUTS=a b", "ETCD_INITIAL_CLUSTER_STATE=new"];
    for (variables, drop_ins, others) in [
        (process(&started), false, false),
        (process(&started[..2]), false, false),
        (process(&started[..1]), false, true),
        (process(&["ETCD_NAME=node01", "ETCD_LOG_OUTPUTS=a"]), false, true),
        (process(&[&started[..], &["ETCD_LOG_LEVEL=debug"]].concat()), false, true),
        (process(&[&started[..], &["ETCD_LOG_LEVEL=debug"]].concat()), true, false),
        (process(&["ETCD_NAME=node01", "ETCD_LOG_LEVEL=debug"]), true, true),
    ] {
        assert_eq!(runs_with_others(&variables, &options_in(&environment), drop_ins), others, "{variables:?}");
    }
}
