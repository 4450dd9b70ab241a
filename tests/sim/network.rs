//! The hosts' second addresses and DNS names, and the URLs at which members listen.

use crate::host_files::{address, place};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};

/// The host's address in a second network.
pub fn second_address(place: usize) -> String {
    address(place).replace(".0.", ".1.")
}

pub fn addresses(place: usize) -> [Ipv4Addr; 2] {
    [address(place), second_address(place)].map(|text| text.parse().expect("an address"))
}

/// The name of the host's first address.
pub fn dns_name(place: usize) -> String {
    format!("host{place}.sim.test")
}

pub fn place_of_dns_name(name: &str) -> Option<usize> {
    name.strip_prefix("host")?.strip_suffix(".sim.test")?.parse().ok()
}

pub fn resolve(name: &str) -> Option<Ipv4Addr> {
    place_of_dns_name(name).map(|place| addresses(place)[0]).or_else(|| name.parse().ok())
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Url {
    pub has_tls: bool,
    /// The name that a caller expects in the certificate.
    pub name: String,
    pub address: Ipv4Addr,
    pub port: u16,
}

impl Url {
    pub fn parse(text: &str) -> Self {
        let (scheme, rest) = text.split_once("://").expect("a scheme");
        let (name, port) = rest.split_once(':').expect("a port");
        let (address, port) = (resolve(name).expect("a known host"), port.parse().expect("a port"));
        Self { has_tls: scheme == "https", name: name.to_owned(), address, port }
    }

    /// The URLs in the value of an option.
    pub fn list(value: Option<&str>) -> Vec<Self> {
        value.iter().flat_map(|urls| urls.split(',')).map(Self::parse).collect()
    }

    pub fn place(&self) -> usize {
        place(&self.name)
    }

    pub fn socket(&self) -> SocketAddr {
        (self.address, self.port).into()
    }

    /// Whether this listener takes a call that has reached its host.
    pub fn takes(&self, call: &Self) -> bool {
        let has_address = self.address.is_unspecified() || self.address == call.address;
        has_address && self.port == call.port && self.has_tls == call.has_tls
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}:{}", if self.has_tls { "https" } else { "http" }, self.name, self.port)
    }
}
