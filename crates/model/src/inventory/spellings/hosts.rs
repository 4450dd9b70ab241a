//! The short forms of `hosts`.

use super::nodes::{entry, items, split, wrap};
use crate::yaml::{At, Entry, Node};
use std::net::Ipv6Addr;

pub(super) const HOST_KEYS: [&str; 8] =
    ["name", "address", "extra_names", "listen", "ssh", "paths", "hardening", "etcd"];
/// The other keys of an inventory, and those of Ansible. Among the hosts, they are indented too far.
pub(super) const OTHER_KEYS: [&str; 8] =
    ["cluster", "release", "pki", "service", "backup", "hosts", "vars", "children"];

fn is_among(key: &At<Node>, names: &[&str]) -> bool {
    names.iter().any(|name| key.value.is_key(name))
}

fn is_named_host((key, _): &Entry) -> bool {
    !is_among(key, &HOST_KEYS) && !is_among(key, &OTHER_KEYS)
}

/// The value of a key, if the host is a mapping with it.
fn given<'a>(host: &'a At<Node>, name: &str) -> Option<&'a At<Node>> {
    let Node::Map(entries) = &host.value else { return None };
    entries.iter().find(|(key, _)| key.value.is_key(name)).map(|(_, value)| value)
}

/// Makes a list of mappings with a name and an address. A host that lacks one of the two gets it from the other.
pub(in crate::inventory) fn hosts(hosts: &mut At<Node>) {
    split(hosts);
    match &hosts.value {
        Node::Map(entries) if entries.iter().all(is_named_host) => {
            hosts.value = Node::List(entries.iter().map(named_host).collect())
        }
        Node::Map(_) if given(hosts, "name").or(given(hosts, "address")).is_some() => {
            hosts.value = Node::List(vec![hosts.clone()])
        }
        _ => {}
    }
    let has_only = |host: &At<Node>, key, other| given(host, key).is_some() && given(host, other).is_none();
    // That is one host with a dash too many.
    let is_split = items(hosts)
        .windows(2)
        .any(|pair| has_only(&pair[0], "name", "address") && has_only(&pair[1], "address", "name"));
    for host in items(hosts) {
        match &host.value {
            Node::Map(entries)
                if let [only] = &entries[..]
                    && is_named_host(only)
                    && !is_typo(&only.0) =>
            {
                host.value = named_host(only).value;
            }
            Node::Scalar(text) if let Some((name, address)) = text.split_once('=') => {
                host.value = Node::Map(vec![
                    entry("name", name.trim(), &host.span),
                    entry("address", address.trim(), &host.span),
                ]);
            }
            _ => wrap(host, "address"),
        }
        let derived = match (given(host, "name"), given(host, "address")) {
            (None, Some(At { value: Node::Scalar(text), span })) => entry("name", &name_for(&address(text)), span),
            (Some(At { value: Node::Scalar(name), span }), None) => entry("address", name, span),
            _ => continue,
        };
        // A misspelled key is no missing one.
        if let Node::Map(entries) = &mut host.value
            && !is_split
            && entries.iter().all(|(key, _)| is_among(key, &HOST_KEYS))
        {
            entries.push(derived);
        }
    }
}

/// Whether a key is too close to `name` or `address` to be the name of a host.
fn is_typo(key: &At<Node>) -> bool {
    common::words::nearest(key.value.text(), ["name", "address"]).is_some()
        || is_among(key, &["host", "hostname", "ip", "addr"])
}

/// `NAME: ADDRESS`, `NAME: { … }` or `NAME:`.
fn named_host((name, value): &Entry) -> At<Node> {
    let mut host = At::new(value.value.clone(), name.span.clone());
    let is_repeated = given(value, "name").is_some_and(|own| own.value == name.value);
    let name = (At::new(Node::Scalar("name".to_owned()), name.span.clone()), name.clone());
    match &mut host.value {
        Node::Null => host.value = Node::Map(vec![name]),
        Node::Scalar(address) => host.value = Node::Map(vec![name, entry("address", address, &value.span)]),
        Node::Map(entries) if !is_repeated => entries.insert(0, name),
        Node::Map(_) | Node::List(_) => {}
    }
    host
}

/// The name of a host that only has an address. It must not depend on the host's position, which changes.
pub fn name_for(address: &str) -> String {
    let name = address.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "-");
    // If that is too long, the first label of a DNS name has to do.
    let name = name.trim_start_matches(['-', '.', '_']);
    if name.len() > 63 { name.split('.').next().unwrap_or_default() } else { name }.to_owned()
}

/// Without the brackets of an IPv6 address, or the last dot of a DNS name.
pub(super) fn address(text: &str) -> String {
    let inner = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let name = text.strip_suffix('.').filter(|name| name.ends_with(|c: char| c.is_ascii_alphabetic()));
    inner.filter(|inner| inner.parse::<Ipv6Addr>().is_ok()).or(name).unwrap_or(text).to_owned()
}
