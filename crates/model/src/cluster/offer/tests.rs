use super::*;
use crate::cluster::testing::inventory;
use crate::desired::config::environment;
use crate::host::facts::{ConfigFolder, Network, Service};
use crate::host::{DataDir, HostFacts, HostFirewall, Started};
use etcd::identity::ClusterId;
use etcd::snapshot::Auth;
use pki::Connected;

/// Two members, each on 10.0.0.N and 10.0.1.N. An edit is the shared keys and, after `|`, those of each host. The first so many
/// members are `changed`.
fn members(before: &str, after: &str, changed: usize) -> Vec<MemberChange> {
    let parsed = |edit: &str| {
        let (shared, own) = edit.split_once('|').unwrap_or((edit, ""));
        let address = if own.contains("address:") { "" } else { "address: 10.0.0.#," };
        let host = |n: &str| format!("  - {{ name: n#, {address} {own} }}\n").replace('#', n);
        inventory(&format!("cluster: prod\n{shared}\nhosts:\n{}{}", host("1"), host("2")))
    };
    let (old, new) = (parsed(before), parsed(after));
    let member = |index: usize| {
        let host = &old.hosts[index];
        let facts = HostFacts {
            firewall: HostFirewall { program: Some("ufw"), ..HostFirewall::default() },
            data: Some(DataDir { wal: vec![0], raft_snapshot: 0 }),
            config: ConfigFolder {
                environment: Some(environment(host, &HostFacts::default(), &old.version, "prod", ClusterId(1))),
                ..ConfigFolder::default()
            },
            network: Network {
                addresses: [0, 1].map(|network| [10, 0, network, index as u8 + 1].into()).into(),
                ..Network::default()
            },
            ..HostFacts::default()
        };
        let next = if index < changed { &new } else { &old };
        let before = Offer::present(host, &facts).unwrap().behind_firewall_of(&old);
        MemberChange { host: host.name.clone(), before, after: Offer::desired(next, &next.hosts[index], &facts) }
    };
    vec![member(0), member(1)]
}

fn with_auth(is_enabled: bool) -> Clients {
    Clients { auth: Some(Auth { is_enabled, ..Auth::default() }), ..Clients::default() }
}

#[test]
fn each_loss_and_each_opening_is_found() {
    let (ignore, require) = ("tls: { client_certificates: ignore }", "tls: { client_certificates: require }");
    let networks = |list: &str| format!("firewall: manage\nclient_networks: {list}");
    for (before, after, has_auth, want) in [
        ("", "etcd: { peer_port: 2480, settings: { max-txn-ops: 500 } }", false, &[][..]),
        ("", "| address: n#.example", false, &[]),
        ("", "| address: 10.0.1.#", false, &[]),
        ("", "| address: 10.0.1.#, listen: [10.0.1.#]", false, &["lose https://10.0.0.1:2379"]),
        ("", "etcd: { client_port: 2479 }", false, &["lose https://10.0.0.1:2379", "lose https://127.0.0.1:2379"]),
        ("| listen: [0.0.0.0]", "", false, &["lose https://10.0.1.1:2379"]),
        ("| extra_names: [a.b.example]", "", false, &["the name a.b.example"]),
        ("| extra_names: [a.b.example]", "| extra_names: ['*.b.example']", false, &[]),
        ("", "etcd: { settings: { tls-min-version: TLS1.3 } }", false, &["TLS 1.2"]),
        ("", "etcd: { settings: { max-request-bytes: 1MiB } }", false, &["1536KiB for `max-request-bytes`"]),
        ("", "unit: [IPAddressDeny=any]", false, &["`IPAddressDeny`"]),
        (ignore, "", false, &["without a client certificate"]),
        ("", require, false, &[]),
        (require, "", true, &["the HTTP gateway for certificates with a common name"]),
        ("", require, true, &["the login by client certificate"]),
        ("", "tls: { clients: both }", false, &["reaches http://10.0.0.1:2379", "reaches http://127.0.0.1:2379"]),
        ("", "tls: { clients: both }", true, &[]),
        ("", "etcd: { local_plaintext: true }", false, &["lose https://127.0.0.1", "reaches http://127.0.0.1"]),
        (ignore, &format!("{ignore} | listen: [0.0.0.0]"), false, &["reaches https://0.0.0.0:2379"]),
        (&networks("[10.1.2.0/24]"), &networks("[10.1.0.0/16]"), false, &[]),
        (&networks("[10.1.0.0/16]"), &networks("[10.1.0.0/24]"), false, &["access from 10.1.0.0/16"]),
    ] {
        let said = compare(&members(before, after, 1), &with_auth(has_auth));
        let fits = said.iter().zip(want).all(|(said, want)| said.to_string().contains(want) && !said.cuts_off);
        assert!(fits && said.len() == want.len(), "{before} to {after}: {said:?}");
    }
}

#[test]
fn a_connected_client_is_cut_off_if_no_member_keeps_what_it_uses() {
    let (port, all) = ("etcd: { client_port: 2479 }", "| listen: [0.0.0.0]");
    for (before, after, changed, socket, want) in [
        ("", port, 1, "10.0.0.1:2379", false),
        ("", port, 2, "10.0.0.1:2379", true),
        ("", port, 1, "127.0.0.1:2379", true),
        (all, "", 2, "10.0.0.1:2379", false),
        (all, "", 1, "127.0.1.1:2379", true),
        (all, "", 1, "10.0.1.1:2379", false),
        (all, "", 2, "10.0.1.1:2379", true),
        ("tls: { clients: both }", "", 2, "10.0.0.1:2379", false),
        ("etcd: { metrics: {} }", "", 2, "10.0.0.1:2381", true),
        ("", "firewall: manage\nclient_networks: [10.0.9.0/24]", 2, "10.0.0.1:2379", false),
        ("", "firewall: manage\nclient_networks: [10.0.8.0/24]", 2, "10.0.0.1:2379", true),
    ] {
        let connection = ClientConnection { client: [10, 0, 9, 9].into(), socket: socket.parse().unwrap() };
        let clients = Clients { connections: [("n1".to_owned(), [connection].into())].into(), ..with_auth(false) };
        let said = compare(&members(before, after, changed), &clients);
        assert_eq!(said.iter().any(|effect| effect.cuts_off), want, "{before} to {after}, {socket}: {said:?}");
    }
}

#[test]
fn a_client_that_has_followed_one_member_is_not_cut_off() {
    let mut members = members("", "etcd: { client_port: 2479 }", 2);
    members[0].before = members[0].after.clone();
    let at = |socket: &str| [ClientConnection { client: [10, 0, 9, 9].into(), socket: socket.parse().unwrap() }].into();
    let mut clients = with_auth(false);
    for (host, socket, want) in [("n2", "10.0.0.2:2379", true), ("n1", "10.0.0.1:2479", false)] {
        clients.connections.insert(host.to_owned(), at(socket));
        assert_eq!(compare(&members, &clients).iter().any(|effect| effect.cuts_off), want);
    }
}

#[test]
fn a_recorded_client_is_cut_off_with_its_last_endpoint() {
    let (port, gateway) = ("etcd: { client_port: 2479 }", "etcd: { settings: { enable-grpc-gateway: false } }");
    let require = "tls: { client_certificates: require }";
    for (before, after, changed, kind, endpoint, want) in [
        ("", port, 1, "kubeadm", "https://10.0.0.#:2379", false),
        ("", port, 2, "kubeadm", "https://10.0.0.#:2379", true),
        ("", port, 1, "kubeadm", "https://10.0.0.1:2379", true),
        ("", port, 2, "kubeadm", "https://10.0.7.#:2379", false),
        ("| extra_names: [n#.example]", "", 2, "any", "https://n#.example:2379", true),
        ("tls: { clients: both }", "", 2, "any", "http://10.0.0.#:2379", true),
        ("tls: { clients: both }", "", 2, "any", "https://10.0.0.#:2379", false),
        ("etcd: { metrics: {} }", "", 2, "prometheus", "https://10.0.0.#:2379", true),
        (
            "etcd: { metrics: {} }",
            "etcd: { metrics: {}, client_port: 2479 }",
            2,
            "prometheus",
            "https://10.0.0.#:2379",
            false,
        ),
        ("", gateway, 2, "patroni", "https://10.0.0.#:2379", true),
        ("", gateway, 2, "kubeadm", "https://10.0.0.#:2379", false),
        ("", require, 2, "kubeadm", "https://10.0.0.#:2379", true),
        ("", require, 2, "patroni", "https://10.0.0.#:2379", false),
    ] {
        let endpoints = ["1", "2"].map(|n| endpoint.replace('#', n)).into();
        let recorded = vec![Connected { name: "app".parse().unwrap(), kind: kind.into(), endpoints }];
        let said = compare(&members(before, after, changed), &Clients { recorded, ..with_auth(true) });
        assert_eq!(said.iter().any(|effect| effect.cuts_off), want, "{before} to {after}, {kind}: {said:?}");
    }
}

#[test]
fn prometheus_does_not_know_the_port_to_which_a_member_has_moved() {
    let mut members = members(
        "etcd: { metrics: { port: 2381, scheme: https } }",
        "etcd: { metrics: { port: 2481, scheme: https } }",
        2,
    );
    members[0].before = members[0].after.clone();
    let endpoints = vec!["https://10.0.0.1:2381".to_owned(), "https://10.0.0.2:2381".to_owned()];
    let recorded = vec![Connected { name: "app".parse().unwrap(), kind: "prometheus".into(), endpoints }];
    let said = compare(&members, &Clients { recorded, ..with_auth(true) });
    assert!(said.iter().any(|effect| effect.cuts_off), "{said:?}");
}

#[test]
fn only_what_was_to_stay_is_tried_after_a_turn() {
    let member = members("etcd: { metrics: {} } | listen: [0.0.0.0]", "", 1).remove(0);
    let endpoints: Vec<String> = staying(&member.before, &member.after, None).iter().map(ToString::to_string).collect();
    assert_eq!(endpoints, ["https://10.0.0.1:2379", "https://127.0.0.1:2379"]);
}

#[test]
fn only_a_version_with_the_v2_api_can_lose_it() {
    let inventory = inventory("cluster: prod\nhosts:\n  - { name: n1, address: 10.0.0.1 }\n");
    for (version, is_lost) in
        [("3.3.27", true), ("3.5.30", true), ("3.6.14", false), ("3.7.1", false), ("3.8.0", false)]
    {
        let variable = "ETCD_ENABLE_V2=true".to_owned();
        let started =
            Started { variables: vec![variable.clone()], version: version.parse().ok(), ..Started::default() };
        let facts = HostFacts {
            config: ConfigFolder { environment: Some(variable), ..ConfigFolder::default() },
            service: Service { started: Some(started), ..Service::default() },
            ..HostFacts::default()
        };
        let losses = Offer::present(&inventory.hosts[0], &facts).unwrap().losses(&Offer::default());
        assert_eq!(losses.contains(&feature::Feature::V2Api), is_lost, "{version}");
    }
}

#[test]
fn open_access_is_certain_only_if_authentication_is_known_to_be_off() {
    let changes = members("", "tls: { client_certificates: ignore }", 2);
    let has_caveat = |clients: &Clients| {
        compare(&changes, clients).iter().any(|effect| effect.to_string().contains(", unless etcd's"))
    };
    assert!(has_caveat(&Clients::default()));
    assert!(!has_caveat(&with_auth(false)));
}
