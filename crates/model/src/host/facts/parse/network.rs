//! The facts about ports, routes and the firewall.

use crate::host::HostFacts;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

pub(super) fn read_network(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "firewall" => facts.firewall.read(value),
        "listen" => {
            let port = value.rsplit_once(':').and_then(|(_, port)| u16::from_str_radix(port, 16).ok());
            facts.network.listening.extend(port);
        }
        "socket" => {
            let own = value.split_ascii_whitespace().find_map(|word| word.rsplit_once(':'));
            facts.network.listening.extend(own.and_then(|(_, port)| port.parse::<u16>().ok()));
            facts.network.sockets.extend(own.and_then(socket));
        }
        "route" => {
            facts.network.sources.extend(route(value));
            facts.network.routed.extend(routed(value));
            facts.network.addresses.extend(interface_address(value));
        }
        "former-route" => facts.network.former_routes.extend(former_route(value)),
        _ => {}
    }
}

/// Parses an address and a port as `ss` prints them: `*`, `[::1]` or `10.0.0.1%eth0`.
fn socket((address, port): (&str, &str)) -> Option<SocketAddr> {
    let address: IpAddr = match address.split('%').next()?.trim_matches(['[', ']']) {
        "*" => Ipv4Addr::UNSPECIFIED.into(),
        address => address.parse().ok()?,
    };
    Some(SocketAddr::new(address.to_canonical(), port.parse().ok()?))
}

/// Parses a line of `ip -o address show`: `2: eth0 inet 10.0.0.1/24 ...`.
fn interface_address(line: &str) -> Option<IpAddr> {
    let words: Vec<&str> = line.split_ascii_whitespace().take(4).collect();
    let [number, _, "inet" | "inet6", network] = words[..] else { return None };
    number.strip_suffix(':')?;
    network.split('/').next()?.parse().ok()
}

/// Parses a line of `ip -o route get` (ip-route(8)): the destination, and the address from which the host would
/// connect. An address of the host itself is its own source.
pub(in crate::host::facts) fn route(line: &str) -> Option<(IpAddr, IpAddr)> {
    let own = line.strip_prefix("local ");
    let mut words = own.unwrap_or(line).split_ascii_whitespace();
    let to = words.next()?.parse().ok()?;
    let from = words.skip_while(|word| *word != "src").nth(1)?.parse().ok()?;
    Some((to, if own.is_some() { to } else { from }))
}

/// The destination of such a line, if another host passes the packets on.
pub(in crate::host::facts) fn routed(line: &str) -> Option<IpAddr> {
    let mut words = line.split_ascii_whitespace();
    let to = words.next()?.parse().ok()?;
    let router: IpAddr = words.skip_while(|word| *word != "via").nth(1)?.parse().ok()?;
    (router != to).then_some(to)
}

/// Parses a line of `ip -o route show`: the destination, and the host's own address for connections to it.
pub(in crate::host::facts) fn former_route(line: &str) -> Option<(IpAddr, Option<IpAddr>)> {
    let own = line.strip_prefix("local ");
    let to = own.unwrap_or(line).split_ascii_whitespace().next()?.parse().ok()?;
    Some((to, if own.is_some() { Some(to) } else { route(line).map(|(_, from)| from) }))
}
