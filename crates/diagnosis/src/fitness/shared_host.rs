//! Advice for a cluster whose ports collide with those of another cluster on the same host.

use model::host::HostFacts;
use model::inventory::Host;

/// What a member uses a port for.
struct PortRole {
    name: &'static str,
    inventory_key: &'static str,
}

/// Returns what the host's member uses `port` for. `None` if the member does not use that port.
fn find_role_of_port(host: &Host, port: u16) -> Option<PortRole> {
    if port == host.client_port {
        return Some(PortRole { name: "client", inventory_key: "etcd.client_port" });
    }
    if port == host.peer_port {
        return Some(PortRole { name: "peer", inventory_key: "etcd.peer_port" });
    }
    if host.metrics.is_some_and(|metrics| metrics.port == port) {
        return Some(PortRole { name: "metrics", inventory_key: "etcd.metrics.port" });
    }
    None
}

/// Says which other cluster on the host has `port`, and for what. Only clusters that etcd-ha has deployed have such a record.
pub(super) fn describe_owner_of_port(host: &Host, facts: &HostFacts, port: u16) -> Option<String> {
    let newest_states = facts.neighbours.specs.iter().filter_map(|record| record.states.first());
    for state in newest_states {
        let other_member = &state.deployed.spec;
        if let Some(role) = find_role_of_port(&other_member.applied_to(host), port) {
            return Some(format!("{port} is the {} port of cluster `{}`", role.name, other_member.cluster));
        }
    }
    None
}

/// Names the inventory's key to change because `port` is taken.
pub(super) fn advise_other_port(host: &Host, facts: &HostFacts, port: u16) -> String {
    let reason = describe_owner_of_port(host, facts, port).unwrap_or_else(|| format!("{port} is taken"));
    match find_role_of_port(host, port) {
        Some(role) => format!("set another `{}`, since {reason}", role.inventory_key),
        None => format!("choose another port, since {reason}"),
    }
}

#[cfg(test)]
mod tests {
    use crate::fitness::foreign::occupant;
    use model::cluster::testing::inventory;
    use model::host::{Deploy, Deployed, FormerNames, HostFacts, OtherEtcd, SpecRecord, SpecState, Undo};
    use model::inventory::MemberSpec;

    const HOSTS: &str = "hosts: [{ name: a, address: 192.0.2.1 }]";

    /// The facts of a host on which the cluster `main` runs, with metrics on port 2381.
    fn build_host_of_main_cluster() -> HostFacts {
        let main = inventory(&format!("cluster: main\netcd: {{ metrics: {{ port: 2381 }} }}\n{HOSTS}"));
        let spec = MemberSpec::of(&main, &main.hosts[0]);
        let deployed =
            Deployed { generation: String::new(), spec, former: FormerNames::default(), is_open_to_all: false };
        let state = SpecState {
            deployed,
            deploy: Deploy::default(),
            undo: Undo::Nothing,
            is_changed_since: false,
            run_begun: None,
            planned_job: None,
        };
        let mut facts = HostFacts::default();
        facts.neighbours.specs.push(SpecRecord { format: 1, states: vec![state] });
        facts.neighbours.process =
            Some(OtherEtcd { process: 7, uses_data: false, is_main_process: false, group: String::new() });
        facts
    }

    #[test]
    fn a_second_cluster_learns_which_key_collides_with_which_port() {
        for (ports, taken_port, expected) in [
            (
                "client_port: 2381, peer_port: 2382",
                2381,
                "`etcd.client_port`, since 2381 is the metrics port of cluster `main`",
            ),
            ("client_port: 2383", 2380, "`etcd.peer_port`, since 2380 is the peer port of cluster `main`"),
            (
                "client_port: 2383, peer_port: 2382, metrics: { port: 9000 }",
                9000,
                "`etcd.metrics.port`, since 9000 is taken",
            ),
        ] {
            let events = inventory(&format!("cluster: events\nservice: etcd-events\netcd: {{ {ports} }}\n{HOSTS}"));
            let mut facts = build_host_of_main_cluster();
            facts.network.listening = [taken_port].into();
            let objection = format!("{:?}", occupant(&events.hosts[0], &facts));
            assert!(objection.contains(expected) && !objection.contains("etcd-NAME"), "{objection}");
        }
    }
}
