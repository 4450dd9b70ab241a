//! Whether a request goes on if a firewall would not limit the clients.

use super::{deploy, request, said};
use crate::playbook::Playbook;
use crate::tasks::{Inspection, Inspections};
use crate::{Evidence, Halt, Intent, Request, next_pass};
use common::error::line;
use model::cluster::scene::Scene;
use model::host::OpenPort;
use model::inventory::{ClientNetworks, Firewall};

/// All hosts have ufw, and the inventory has a list of networks.
fn limited() -> Scene {
    let mut scene = Scene::deployed().facts_of_all(|facts| facts.firewall.program = Some("ufw"));
    scene.inventory.firewall = Firewall::Manage;
    scene.inventory.client_networks = Some(ClientNetworks::Only(["10.20.0.0/16".to_owned()].into()));
    scene
}

fn without_firewall_on_first_host(networks: Option<ClientNetworks>) -> Scene {
    let mut scene = limited().facts(|facts| facts.firewall.program = None);
    scene.inventory.client_networks = networks;
    scene
}

/// The refusal for the firewall, or an empty text. `rules` are those of the first host.
fn refusal(request: &Request, scene: &Scene, rules: &str) -> String {
    let inspections = Inspections([("node01".to_owned(), Inspection(format!("mark m\n{rules}")))].into());
    let mut evidence = Evidence::default();
    evidence.cluster.firewalls = Some(inspections);
    match next_pass(request, &scene.cluster(), &evidence).passes {
        Err(Halt::Refused(error)) => line(&error),
        _ => String::new(),
    }
}

#[test]
fn a_deploy_limits_the_clients_or_is_refused() {
    const NO_FIREWALL: &str = "limits no client on `node01`, where neither firewalld nor ufw is on";
    let list = || limited().inventory.client_networks;
    let mut list_on_hosts = without_firewall_on_first_host(None)
        .facts_of_all(|facts| facts.firewall.open.extend(OpenPort::from_record("2379/10.20.0.0/16")));
    list_on_hosts.inventory.client_networks = None;
    let open = "tuple allow tcp 2379 0.0.0.0/0 any 0.0.0.0/0 in";
    for (what, scene, rules, expected) in [
        ("all firewalls are on", limited(), "", ""),
        ("no firewall", without_firewall_on_first_host(list()), "", NO_FIREWALL),
        ("beside a silent host", without_firewall_on_first_host(list()).unobserved("node03"), "", NO_FIREWALL),
        ("an old inventory lacks the list", list_on_hosts, "", NO_FIREWALL),
        ("no list", without_firewall_on_first_host(None), "", ""),
        ("everyone is admitted", without_firewall_on_first_host(Some(ClientNetworks::All)), "", ""),
        ("the rules are not loaded", limited(), "off now", NO_FIREWALL),
        ("the service is disabled", limited(), "off after-boot", "after a reboot"),
        ("the user's rule for all", limited(), open, "opens port 2379 for all"),
        ("our earlier rule for all", limited(), &format!("{open} comment=6d"), ""),
        ("the user admits one more client", limited(), "tuple allow tcp 2379 0.0.0.0/0 any 10.0.7.5 in", ""),
    ] {
        for limit in [Vec::new(), vec!["node02".to_owned()]] {
            let refusal = refusal(&Request { limit, ..request(&scene, deploy(false)) }, &scene, rules);
            assert!(refusal.contains(expected) && refusal.is_empty() == expected.is_empty(), "{what}: {refusal}");
        }
    }
}

#[test]
fn only_the_requests_that_apply_the_inventory_are_refused() {
    let scene = without_firewall_on_first_host(limited().inventory.client_networks);
    let playbook = |name| Intent::Playbook(Playbook::built_in(name).unwrap());
    assert!(said(&scene, playbook("deploy")).contains("limits no client"));
    for intent in [
        playbook("restart"),
        Intent::Repair,
        Intent::Replace { host: "node02".to_owned(), with: None },
        Intent::Replace { host: "node02".to_owned(), with: "node04=10.19.0.58".parse().ok() },
        Intent::Restore { data: crate::Data::Survivor { from: None }, without: Vec::new() },
        Intent::Rollback { last_applied: false },
        Intent::Stop,
    ] {
        let result = said(&scene, intent);
        assert!(!result.contains("limits no client"), "{result}");
    }
}
