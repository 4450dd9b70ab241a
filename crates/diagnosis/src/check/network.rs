//! Judges which ports a host can listen on, and which ports of the others it reaches.

use super::finding::{CheckResult, Source, Verdict};
use crate::probes::{
    LIMITED_HINT, MISRESOLVED_HINT, NARROW_HINT, Port, PortProbe, PortState, ROUTES_HINT, UNRESOLVED_HINT,
    UnresolvedName, firewall_commands, peer_port_hint,
};
use model::inventory::Host;

/// What etcd-ha does with the hosts' firewalls.
#[derive(Debug, Clone, Copy, Default)]
pub struct FirewallPlan {
    pub is_managed: bool,
    /// Whether `deploy` is going to open ports.
    pub opens_ports: bool,
}

/// Judges the probes of one host. `hosts` are all probed hosts.
pub fn judge(host: &Host, hosts: &[&Host], probes: &[PortProbe], firewall: FirewallPlan) -> Vec<CheckResult> {
    let own = probes.iter().filter(|probe| hosts[probe.from].name == host.name);
    let (listens, reaches): (Vec<_>, Vec<_>) = own.partition(|probe| probe.from == probe.to);
    let mut findings: Vec<CheckResult> = listens.into_iter().filter_map(can_listen).collect();
    if hosts.len() > 1 {
        findings.extend([Port::Peer, Port::Client].map(|port| {
            let probes: Vec<&PortProbe> = reaches.iter().copied().filter(|probe| probe.port == port).collect();
            reaches_others(port, hosts, &probes, firewall)
        }));
    }
    findings
}

/// The finding for a name that a host resolves to the wrong machine.
pub fn wrong_name(problem: &str) -> CheckResult {
    CheckResult::new("names", Verdict::Failed, problem)
        .expected("each leads to its member's host", Source::ETCD_HA)
        .hint(MISRESOLVED_HINT)
}

/// Adds the names that the host cannot resolve. They explain why it reaches no port there, so no firewall is suspected.
pub fn add_unresolved_names(host: &Host, names: &[UnresolvedName], findings: &mut Vec<CheckResult>) {
    let mut own_names = names.iter().filter(|name| name.on == host.name).peekable();
    if own_names.peek().is_some() {
        findings.iter_mut().for_each(|finding| finding.hint = None);
    }
    for UnresolvedName { name, member, .. } in own_names {
        let problem = format!("it cannot resolve `{name}`, the name of {member}");
        findings.push(CheckResult::new("names", Verdict::Failed, problem).hint(UNRESOLVED_HINT));
    }
}

/// The finding if the member cannot listen on its port, or if that could not be probed.
fn can_listen(probe: &PortProbe) -> Option<CheckResult> {
    let subject = match probe.port {
        Port::Peer => "peer port",
        Port::Client => "client port",
    };
    let untested = |why: &str| {
        CheckResult::new(subject, Verdict::Warning, format!("not tested from other hosts: {why}"))
            .expected("every other host reaches it", Source::ETCD_HA)
    };
    match &probe.state {
        PortState::Open => None,
        PortState::Closed(why) => Some(
            CheckResult::new(subject, Verdict::Failed, why.clone())
                .expected("the member can listen on it", Source::ETCD_HA)
                .hint("set `address` to an address of this host"),
        ),
        // Only other hosts find that out.
        PortState::Narrow => None,
        PortState::Restarting => Some(untested("the member keeps restarting")),
        PortState::Unknown(why) => Some(untested(why)),
    }
}

fn reaches_others(port: Port, hosts: &[&Host], probes: &[&PortProbe], firewall: FirewallPlan) -> CheckResult {
    let (subject, name) = match port {
        Port::Peer => ("peer ports", "peer"),
        Port::Client => ("client ports", "client"),
    };
    let others = hosts.len() - 1;
    let open = probes.iter().filter(|probe| probe.state == PortState::Open).count();
    let (mut closed, mut unknown) = (Vec::new(), Vec::new());
    for probe in probes {
        if let Some(why) = probe.state.problem() {
            let to = hosts[probe.to];
            closed.push(format!("not `{}` at {}:{}: {why}", to.name, to.address, port.of(to)));
        }
        // The same reason applies to all ports that the host cannot probe.
        if let PortState::Unknown(why) = &probe.state
            && !unknown.contains(why)
        {
            unknown.push(why.clone());
        }
    }
    let is_narrow = probes.iter().any(|probe| probe.state == PortState::Narrow);
    let verdict = match (closed.is_empty(), open == others) {
        (false, _) if firewall.opens_ports && !is_narrow => Verdict::Warning,
        (false, _) => Verdict::Failed,
        (true, true) => Verdict::Ok,
        (true, false) => Verdict::Warning,
    };
    let result =
        if open == 0 && closed.is_empty() { "none tested".to_owned() } else { format!("{open} of {others} reached") };
    let needs_hint = !closed.is_empty();
    let measured: Vec<String> = [result].into_iter().chain(closed).chain(unknown).collect();
    let hint = if is_narrow {
        NARROW_HINT.to_owned()
    } else if firewall.opens_ports {
        "`deploy` opens the ports, and tests them again".to_owned()
    } else if firewall.is_managed && port == Port::Client {
        // The usual commands would undo the user's limit of the client port.
        LIMITED_HINT.to_owned()
    } else {
        let closed = probes.iter().find(|probe| probe.state.problem().is_some());
        let number = closed.map(|probe| port.of(hosts[probe.to])).unwrap_or_default();
        if firewall.is_managed {
            format!(
                "look for a rule of your own in the firewall that blocks the {name} port, or correct `address`; {ROUTES_HINT}"
            )
        } else if port == Port::Peer {
            peer_port_hint(number)
        } else {
            format!(
                "add `firewall: manage` to the inventory, or open the {name} port between the hosts in the firewall: {}",
                firewall_commands(number)
            )
        }
    };
    CheckResult {
        hint: needs_hint.then_some(hint),
        ..CheckResult::new(subject, verdict, measured.join(", "))
            .expected("all other hosts, within 3 s", Source::ETCD_HA)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::inventory::Inventory;
    use std::path::Path;

    fn inventory() -> Inventory {
        let text = "cluster: prod\nhosts:\n  - { name: a, address: 192.0.2.1 }\n  - { name: b, address: 192.0.2.2 }\n  \
                    - { name: c, address: 192.0.2.3 }\n";
        Inventory::parse(Path::new("prod.yaml"), text, None).unwrap()
    }

    fn probe(from: usize, to: usize, port: Port, state: PortState) -> PortProbe {
        PortProbe { from, to, port, state }
    }

    #[test]
    fn ports_of_other_hosts() {
        use PortState::{Closed, Open, Unknown};
        let inventory = inventory();
        let hosts: Vec<&Host> = inventory.hosts.iter().collect();
        for (to_b, to_c, verdict, measured) in [
            (Open, Open, Verdict::Ok, "2 of 2 reached"),
            (
                Open,
                Closed("no answer within 3 s".into()),
                Verdict::Failed,
                "1 of 2 reached, not `c` at 192.0.2.3:2380: no answer within 3 s",
            ),
            (
                Unknown("no forwarding".into()),
                Unknown("no forwarding".into()),
                Verdict::Warning,
                "none tested, no forwarding",
            ),
            (
                Unknown("no forwarding".into()),
                Closed("refused".into()),
                Verdict::Failed,
                "0 of 2 reached, not `c` at 192.0.2.3:2380: refused, no forwarding",
            ),
        ] {
            let probes = [
                probe(0, 0, Port::Peer, Open),
                probe(0, 1, Port::Peer, to_b),
                probe(0, 2, Port::Peer, to_c),
                probe(1, 0, Port::Peer, Closed("of another host".into())),
            ];
            let found = judge(hosts[0], &hosts, &probes, FirewallPlan::default());
            assert_eq!((found[0].verdict, found[0].measured.as_str()), (verdict, measured));
            assert_eq!(found[0].hint.is_some(), verdict == Verdict::Failed);
            // The client ports were not probed.
            assert_eq!((found[1].verdict, found[1].measured.as_str()), (Verdict::Warning, "none tested"));
            assert_eq!(found.len(), 2);
        }
    }

    #[test]
    fn ports_that_cannot_be_listened_on() {
        let inventory = inventory();
        let probes = [
            probe(0, 0, Port::Peer, PortState::Closed("Cannot assign requested address".into())),
            probe(0, 0, Port::Client, PortState::Restarting),
        ];
        let found = judge(&inventory.hosts[0], &[&inventory.hosts[0]], &probes, FirewallPlan::default());
        let found: Vec<_> = found.iter().map(|one| (one.subject, one.verdict, one.measured.as_str())).collect();
        assert_eq!(
            found,
            [
                ("peer port", Verdict::Failed, "Cannot assign requested address"),
                ("client port", Verdict::Warning, "not tested from other hosts: the member keeps restarting"),
            ]
        );
    }

    #[test]
    fn the_firewall_plan_decides_about_a_closed_port() {
        let inventory = inventory();
        let hosts: Vec<&Host> = inventory.hosts.iter().collect();
        let closed = || PortState::Closed("refused".into());
        for (port, state, is_managed, opens_ports, verdict, hint) in [
            (Port::Client, closed(), false, false, Verdict::Failed, "in the firewall"),
            (Port::Peer, closed(), true, false, Verdict::Failed, "in the firewall"),
            (Port::Client, closed(), true, false, Verdict::Failed, LIMITED_HINT),
            (Port::Client, closed(), true, true, Verdict::Warning, "`deploy` opens"),
            (Port::Client, PortState::Narrow, true, true, Verdict::Failed, NARROW_HINT),
        ] {
            let firewall = FirewallPlan { is_managed, opens_ports };
            let found = reaches_others(port, &hosts, &[&probe(0, 1, port, state)], firewall);
            assert_eq!(found.verdict, verdict, "{hint}");
            assert!(found.hint.unwrap().contains(hint), "{hint}");
        }
    }
}
