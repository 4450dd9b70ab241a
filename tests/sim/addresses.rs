//! Hosts whose addresses change, and whether their members still reach each other.

use crate::host_files::{MAX_HOSTS, Text, address, name, place};
use crate::machine::Machine;
use crate::network::Url;
use crate::site::Site;
use model::host::HostFacts;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// The network interface of a host.
#[derive(Debug, Clone)]
pub struct Interface {
    pub address: Ipv4Addr,
    /// The routes of the task `former_addresses`: each destination, and the source address for calls to it.
    pub former_routes: BTreeMap<IpAddr, Option<IpAddr>>,
}

impl Interface {
    pub fn new(address: Ipv4Addr) -> Self {
        Self { address, former_routes: BTreeMap::new() }
    }

    /// Whether the host has the address, or a route that makes the address local.
    fn is_local(&self, address: IpAddr) -> bool {
        address == self.address || self.former_routes.get(&address) == Some(&Some(address))
    }

    /// Whether etcd can listen at the peer URLs of this environment file.
    pub fn can_bind(&self, environment: &Text) -> bool {
        environment.peer_urls.iter().all(|url| url.address.is_unspecified() || self.is_local(url.address.into()))
    }

    /// Adds what `ip address` and `ip route` show.
    pub fn add_to(&self, facts: &mut HostFacts) {
        facts.network.addresses = [self.address.into(), Ipv4Addr::LOCALHOST.into()].into();
        facts.network.former_routes.clone_from(&self.former_routes);
        let all_addresses = (0..MAX_HOSTS).flat_map(|place| [original_address(place), new_address(place)]);
        for destination in all_addresses.map(IpAddr::from) {
            let source = if self.is_local(destination) { destination } else { self.address.into() };
            facts.network.sources.insert(destination, source);
        }
    }
}

/// The address that the host at this place has at first.
pub fn original_address(place: usize) -> Ipv4Addr {
    address(place).parse().expect("an address")
}

/// An unused address for the host at this place. Like the original one, it ends with the host's number.
pub fn new_address(place: usize) -> Ipv4Addr {
    address(place).replace(".0.", ".2.").parse().expect("an address")
}

/// Finds hosts by their present addresses.
#[derive(Debug, Clone, Default)]
pub struct AddressBook {
    /// The places of the hosts whose addresses have changed.
    moved: BTreeMap<String, usize>,
}

impl AddressBook {
    pub fn place_of(&self, address: &str) -> usize {
        self.moved.get(address).copied().unwrap_or_else(|| place(address))
    }
}

/// Gives a host another address, and writes that into the user's inventory.
pub fn change_address(site: &mut Site, place: usize, new: Ipv4Addr) {
    site.record(|| format!("{} gets the address {new}", name(place)));
    let old = site.machines[place].interface.replace(Interface::new(new)).expect("it has an interface").address;
    let entry = |address: Ipv4Addr| format!("name: {}, address: {address}", name(place));
    site.inventory = site.inventory.replace(&entry(old), &entry(new));
    site.addresses.moved.retain(|_, holder| *holder != place);
    site.addresses.moved.insert(new.to_string(), place);
    site.clear_facts(place);
}

/// Whether the host's peer certificate has this address. A new certificate keeps the address of the running process.
fn is_certified_for(machine: &Machine, address: IpAddr) -> bool {
    let of_files = machine.disk.files().map(|files| &files.environment);
    let of_process = machine.process.as_ref().map(|process| &process.environment);
    of_files.into_iter().chain(of_process).flat_map(|text| &text.peer_urls).any(|url| url.address == address)
}

/// Whether a call to `url` arrives at the process on `callee`, and passes etcd's check of the caller's address.
fn accepts_peer_call(caller: &Machine, callee: &Machine, url: &Url) -> bool {
    let (Some(from), Some(to), Some(process)) = (&caller.interface, &callee.interface, &callee.process) else {
        return false;
    };
    let destination = IpAddr::from(url.address);
    let route = from.former_routes.get(&destination);
    let source = route.copied().flatten().unwrap_or(from.address.into());
    let arrives = destination == to.address || (route.is_some() && to.is_local(destination));
    let answer_returns = source == from.address || to.former_routes.contains_key(&source);
    let listens = process.environment.peer_urls.iter().any(|listener| listener.takes(url));
    arrives && answer_returns && listens && is_certified_for(caller, source)
}

/// Whether the processes on two hosts exchange raft messages. It is enough that one finds the other at the URL in the
/// member list: the caller fetches messages through a stream, and posts its own.
pub fn exchange_messages(site: &Site, one: usize, other: usize) -> bool {
    if !site.reaches(one, other) {
        return false;
    }
    if one == other || !site.plays_state {
        return true;
    }
    let calls = |caller: usize, callee: usize| {
        let member = site.cluster_of_data(callee).and_then(|cluster| site.clusters[cluster].at(callee));
        member.is_some_and(|member| accepts_peer_call(&site.machines[caller], &site.machines[callee], &member.url))
    };
    calls(one, other) || calls(other, one)
}

/// Whether the host's process listens at the host's present address, so that other hosts can call it.
pub fn listens_at_own_address(machine: &Machine) -> bool {
    let (Some(interface), Some(process)) = (&machine.interface, &machine.process) else { return true };
    process.environment.client_urls.iter().any(|url| url.address.is_unspecified() || url.address == interface.address)
}
