//! The rules that `firewall` changes, and the zones that its script chooses.

use super::{Case, case, changes, nothing};
use crate::tasks::install::firewall::{Inspection, Inspections};
use crate::tasks::{ControllerTask as _, Firewall};
use common::testing::{SHELLS, run_in, shells};
use model::cluster::scene::Scene;
use model::host::OpenPort;
use model::inventory::{ClientNetworks, ClientSchemes};

const SCRIPT: &str = include_str!("../install/firewall.sh");
const SETTINGS: &str = "external interfaces: eth0\ninternal interfaces: eth1\n";
/// Stand-ins for a host with a public and a private interface.
const HOST: &str = r#"
getent() { case $2 in own.test) echo '127.0.1.1 STREAM';; local.test) echo '::1 STREAM';; inside.test) echo '10.0.1.5 STREAM';; esac; }
ip() {
  case $* in
    *'show to 192.168.0.5') echo '2: eth0    inet 192.168.0.5/24';;
    *'show to 10.0.1.5') echo '3: eth1    inet 10.0.1.5/24';;
    *'show to ::1') echo '1: lo    inet6 ::1/128';;
    'route get 2001:'*) return 2;;
    'route get 127.'*) echo "local $3 dev lo src 127.0.0.1";;
    'route get 10.0.1.'*) echo "$3 dev eth1 src 10.0.1.5";;
    route*) echo "$3 via 192.168.0.1 dev eth0 src 192.168.0.5";;
  esac
}
"#;

#[test]
fn each_address_of_a_member_has_its_zone() {
    let (functions, _) = SCRIPT.split_once("\nresolved=").unwrap();
    let text = format!("{HOST}{functions}\nzones \"$SETTINGS\" | sort -u | xargs >&2");
    for (what, addresses, zones) in [
        ("one address", "10.0.1.5", "internal"),
        ("a name", "inside.test", "internal"),
        ("both interfaces", "10.0.1.5 192.168.0.5", "external internal"),
        ("behind NAT", "203.0.113.5", "external"),
        ("behind NAT, with a private peer address", "10.0.1.5 203.0.113.5", "external internal"),
        ("a floating address that another host has", "10.0.1.9 192.168.0.5", "external internal"),
        ("a floating address in the member's own network", "10.0.1.5 10.0.1.9", "internal"),
        ("a name of the IPv4 loopback, with a private peer address", "10.0.1.5 own.test", "external internal"),
        ("an address without a route", "10.0.1.5 2001:db8::5", "internal"),
        ("an unknown name, with a private peer address", "10.0.1.5 unknown.test", "internal"),
        ("only an unknown name", "unknown.test", "external"),
        ("a name of the IPv6 loopback", "local.test", "external"),
    ] {
        let script = format!("ADDRESSES='{addresses}' SETTINGS='{SETTINGS}' RECORD=\n{text}");
        for shell in shells(&SHELLS) {
            let ran = run_in(shell, &script, b"", None);
            assert_eq!((ran.status, ran.stderr.trim_end()), (0, zones), "{what}, in {shell}");
        }
    }
}

#[test]
fn rules_go_into_the_zones_of_both_configurations_but_no_blocklist() {
    let (functions, _) = SCRIPT.split_once("\nresolved=").unwrap();
    let text = format!(
        r#"{HOST}{functions}
settings() {{
  if [ "$1" = --permanent ]; then echo 'boot interfaces: eth1'; else echo 'now interfaces: eth1'; fi
  printf '%s sources: 10.0.0.0/8\n' apps bad hardened
  printf '%s\n' 'now target: default' 'bad target: %%REJECT%%' 'bad services: ' 'hardened target: DROP' 'hardened services: ssh'
}}
read_firewalld
for one in 2379/any 2380/10.0.1.6; do for scope in "$runtime" "$permanent"; do
  missing_in_zones "$scope" $one | cut -d ' ' -f 1 | xargs >&2
done; done"#
    );
    let script = format!("ADDRESSES=10.0.1.5 UNIT=etcd.service\n{text}");
    for shell in shells(&SHELLS) {
        let want = "apps now\napps boot now\napps hardened now\napps boot hardened now";
        assert_eq!(run_in(shell, &script, b"", None).stderr.trim_end(), want, "{shell}");
    }
}

#[test]
fn a_limit_of_the_user_is_not_widened() {
    let limit = "mark m\ntuple allow tcp 2379 0.0.0.0/0 any 10.0.0.0/8 in";
    let with_ours = &*format!("{limit}\ntuple allow tcp 2379 0.0.0.0/0 any 0.0.0.0/0 in comment=6d");
    let old = || with_ufw(&[56, 57]);
    let new = || old().facts(|facts| facts.firewall.open.clear());
    let mut for_all = new();
    for_all.inventory.client_networks = Some(ClientNetworks::All);
    for (what, mut scene, host, inspection, is_open, warning) in [
        ("no limit", new(), "node01", "", true, ""),
        ("a limit", new(), "node01", limit, false, "is not opened"),
        ("on another host", new(), "node02", limit, false, "is not opened"),
        ("a rule of an earlier run", old(), "node01", with_ours, true, "stays open for all"),
        ("the user has deleted that rule", old(), "node01", limit, false, "is not opened"),
        ("the inventory admits all", for_all, "node01", limit, true, ""),
        (
            "a refusal ahead of the list",
            with_network(new()),
            "node01",
            "mark m\ntuple deny any 2379 0.0.0.0/0 any 0.0.0.0/0 in",
            false,
            "refuses port 2379",
        ),
        (
            "the zone for a reboot has other interfaces",
            new(),
            "node01",
            "shared-boot-zone public",
            true,
            "the other interfaces",
        ),
        ("a list of networks", with_network(new()), "node01", limit, false, ""),
    ] {
        scene.inventory.hosts[0].tls.clients = ClientSchemes::Both;
        let task = Firewall {
            inspections: Inspections([(host.to_owned(), Inspection(inspection.to_owned()))].into()),
            ..Firewall::default()
        };
        let cluster = scene.cluster();
        let recorded = cluster.observed().next().unwrap().1.firewall.open.clone();
        let rules = task.changes(&cluster).pop().map_or(recorded, |(_, _, rules)| rules);
        assert_eq!(rules.contains(&OpenPort { port: 2379, source: None }), is_open, "{what}");
        let warnings = task.warnings(&cluster).join("\n");
        assert!(warnings.contains(warning) && warnings.contains("no credentials") == is_open, "{what}: {warnings}");
    }
}

fn with_network(mut scene: Scene) -> Scene {
    scene.inventory.client_networks = Some(ClientNetworks::Only(["10.20.0.0/16".to_owned()].into()));
    scene
}

pub(super) fn cases() -> Vec<Case> {
    vec![
        case(
            "firewall",
            "a list of networks",
            with_network(with_ufw(&[56, 57])),
            changes(["ufw on `node01`: open port 2379 for 10.19.0.56, 2379 for 10.19.0.57, 2379 for 10.20.0.0/16"]),
        ),
        case(
            CLOSE,
            "the list replaces the rule for all, also with a host down",
            with_network(with_ufw(&[56, 57])).unobserved("node02"),
            changes(["ufw on `node01`: close port 2379 for all"]),
        ),
        case(
            CLOSE,
            "a removal does not apply the list",
            Scene { leaving: Some("node03".into()), ..with_network(with_ufw(&[56])) },
            nothing(),
        ),
        case(
            "firewall",
            "an old inventory lacks the list",
            with_ufw(&[56, 57]).facts(|facts| {
                let rules = ["2379/10.19.0.56", "2379/10.19.0.57", "2379/10.20.0.0/16"];
                facts.firewall.open.retain(|rule| rule.source.is_some());
                facts.firewall.open.extend(rules.into_iter().filter_map(OpenPort::from_record));
            }),
            nothing(),
        ),
        case("firewall", "not managed", Scene::fresh().facts(|facts| facts.firewall.program = Some("ufw")), nothing()),
        case("firewall", "all are open", with_ufw(&[56, 57, 99]), nothing()),
        case("firewall", "a new member", with_ufw(&[56]), changes(["ufw on `node01`: open port 2380 for 10.19.0.57"])),
        case(
            "firewall",
            "the user has changed rules",
            with_ufw(&[56, 57]).facts(|facts| facts.firewall.is_current = false),
            changes(["ufw on `node01`: check the rules, since the firewall or an address has changed"]),
        ),
        case(
            "firewall",
            "a port from before a rollback",
            with_ufw(&[56, 57]).facts(|facts| {
                facts.config.environment =
                    Some("ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:9,http://[::1]:8,http://0.0.0.0:2381\n".to_owned())
            }),
            changes(["ufw on `node01`: open port 2381 for all"]),
        ),
        case(
            "firewall",
            "another address",
            with_ufw(&[56, 57]).facts(|facts| facts.firewall.addresses.clear()),
            changes(["ufw on `node01`: check the rules, since the firewall or an address has changed"]),
        ),
        case(
            "firewall",
            "a further address for clients",
            with_addresses(&["10.20.0.55"], &[]),
            changes(["ufw on `node01`: check the rules, since the firewall or an address has changed"]),
        ),
        case("firewall", "addresses of no interface", with_addresses(&["::1"], &["127.0.0.1", "0.0.0.0"]), nothing()),
        case(
            CLOSE,
            "a restore can be undone",
            with_ufw(&[56, 57, 99]).facts(|facts| {
                facts.restores.left_out.push(model::host::OtherHost {
                    name: "old".to_owned(),
                    address: "10.19.0.99".to_owned(),
                    port: 2379,
                });
                facts.restores.has_data = true;
            }),
            nothing(),
        ),
        case(
            CLOSE,
            "a former member",
            with_ufw(&[56, 57, 99]),
            changes(["ufw on `node01`: close port 2380 for 10.19.0.99"]),
        ),
        case(
            CLOSE,
            "a host that is down may use that address",
            with_ufw(&[56, 57, 99]).unobserved("node02"),
            nothing(),
        ),
        case(
            CLOSE,
            "an old inventory lacks a member",
            {
                let mut scene = with_ufw(&[56, 57]);
                scene.inventory.hosts.pop();
                scene
            },
            nothing(),
        ),
        case(
            CLOSE,
            "a member leaves while another is down",
            Scene { leaving: Some("node03".into()), ..with_ufw(&[56, 57]).unobserved("node02") },
            changes(["ufw on `node01`: close port 2380 for 10.19.0.57"]),
        ),
        case(
            CLOSE,
            "the host itself leaves",
            Scene { leaving: Some("node01".into()), ..with_ufw(&[56]) },
            changes(["ufw on `node01`: close port 2379 for all, 2380 for 10.19.0.56"]),
        ),
    ]
}

const CLOSE: &str = r#"{"firewall": {"close": "unused"}}"#;

/// The first host has its client port open, and its peer port for the addresses with these last numbers.
fn with_ufw(peers: &[u8]) -> Scene {
    use model::host::HostFirewall;
    let open = peers.iter().filter_map(|last| OpenPort::for_peer(2380, &format!("10.19.0.{last}")));
    let open = open.chain([OpenPort { port: 2379, source: None }]).collect();
    let mut scene = Scene::deployed().facts(|facts| {
        facts.firewall =
            HostFirewall { program: Some("ufw"), open, addresses: ["10.19.0.55".to_owned()].into(), is_current: true }
    });
    scene.inventory.firewall = model::inventory::Firewall::Manage;
    scene
}

/// The first host has all its rules, and then gets these keys in the inventory.
fn with_addresses(extra_names: &[&str], listen: &[&str]) -> Scene {
    let mut scene = with_ufw(&[56, 57]);
    let host = &mut scene.inventory.hosts[0];
    host.extra_names = extra_names.iter().map(|name| (*name).to_owned()).collect();
    host.listen = listen.iter().map(|address| address.parse().unwrap()).collect();
    scene
}
