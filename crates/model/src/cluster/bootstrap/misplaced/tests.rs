use super::*;
use crate::cluster::testing::State::{self, Down, Follows, Leads, NoLeader};
use crate::cluster::testing::{id, name, probes};
use etcd::identity::WalHead;

/// A host in a test. Each field is the number of the member whose value the host has.
#[derive(Clone, Copy)]
struct Machine {
    data: usize,
    options: usize,
    /// The address of the host, which the inventory has, too.
    address: usize,
}

const FIRST: Machine = Machine { data: 1, options: 1, address: 1 };
const SECOND: Machine = Machine { data: 2, options: 2, address: 2 };
const THIRD: Machine = Machine { data: 3, options: 3, address: 3 };
const UNUSED_ADDRESS: usize = 9;

fn peer_url_of(number: usize) -> String {
    format!("https://10.19.0.{}:2380", 54 + number)
}

/// Describes the data directory and the options of the host with this number.
fn observe(number: usize, machine: Machine) -> Found {
    let mut found = Found {
        host: name(number),
        wal: Some(WalHead { member: id(machine.data), cluster: ClusterId(0xc1), had_leader: true }),
        environment: Some(format!("ETCD_NAME={}\n", name(machine.options))),
        configured_peer_url: Some(peer_url_of(machine.options)),
        ..Found::default()
    };
    if machine.options != machine.address {
        found.lost_address = format!("10.19.0.{}", 54 + machine.options).parse().ok();
    }
    found
}

/// Returns the health of three members on these machines. As in etcd, each process has published its name under its data's ID.
fn assess(machines: [Machine; 3], states: &[State]) -> ClusterHealth {
    let mut probes = probes(states);
    for (probe, machine) in probes.iter_mut().zip(machines) {
        probe.peer_url = peer_url_of(machine.address);
        let Ok(report) = &mut probe.report else { continue };
        report.status.member = id(machine.data);
        for publisher in machines.iter().rev() {
            report.members.as_mut().unwrap()[publisher.data - 1].name = name(publisher.options);
        }
    }
    let found: Vec<Found> = (1..).zip(machines).map(|(number, machine)| observe(number, machine)).collect();
    ClusterHealth::assess(set_apart_misplaced(probes, &found))
}

#[test]
fn data_belongs_on_the_host_with_its_peer_url() {
    let copy = Machine { data: 2, ..FIRST };
    for (what, first, second, expected) in [
        ("all is in place", FIRST, SECOND, ""),
        ("a copy", copy, SECOND, "node01"),
        ("a clone", Machine { options: 2, ..copy }, SECOND, "node01"),
        ("swapped disks", copy, Machine { data: 1, ..SECOND }, "node01 node02"),
        ("a new address", Machine { address: UNUSED_ADDRESS, ..FIRST }, SECOND, ""),
        ("swapped addresses", Machine { address: 2, ..FIRST }, Machine { address: 1, ..SECOND }, ""),
        (
            "a copy at the owner's old address",
            Machine { address: 2, ..copy },
            Machine { address: UNUSED_ADDRESS, ..SECOND },
            "node01",
        ),
    ] {
        for states in [[Follows, Follows, Leads], [Down, Down, NoLeader]] {
            let health = assess([first, second, THIRD], &states);
            let misplaced: Vec<&str> = health.with_wrong_data().map(|member| member.probe.host.as_str()).collect();
            assert_eq!(misplaced.join(" "), expected, "{what}");
            let own_ids: BTreeMap<_, _> = (1..=3).map(|number| (id(number), name(number))).collect();
            assert_eq!(health.hosts_by_id(), own_ids, "{what}");
        }
    }
}

#[test]
fn names_that_are_swapped_in_the_inventory_misplace_no_data() {
    let health = assess([SECOND, FIRST, THIRD], &[Follows, Follows, Leads]);
    assert_eq!(health.with_wrong_data().count(), 0);
}

#[test]
fn a_copy_may_stop_unless_the_quorum_depends_on_it() {
    let machines = [Machine { data: 2, ..FIRST }, SECOND, THIRD];
    for (states, expected) in [
        ([Follows, Follows, Leads], true),
        ([NoLeader, Down, NoLeader], true),
        ([Follows, Down, Leads], false),
        ([Follows, NoLeader, Leads], false),
        ([Leads, Down, Down], false),
    ] {
        let health = assess(machines, &states);
        assert_eq!(can_stop_misplaced_member(&health, "node01"), expected, "{states:?}");
        assert!(!can_stop_misplaced_member(&health, "node02"));
    }
}
