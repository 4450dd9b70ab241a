//! Turns the short forms and the other spellings of an inventory's values into the one that `schema` describes.
//!
//! Each new value keeps the place of the written one. What has more than one meaning stays as it is, and is refused later.

use super::rules;
use crate::yaml::{At, Entry, Node, folded};
use common::units::boolean;
use std::net::Ipv6Addr;
use std::ops::Range;

pub(super) fn respell(root: &mut At<Node>) {
    each(root, |key, value| match key {
        "service" => change(value, |name| name.strip_suffix(".service").unwrap_or(name).to_owned()),
        "release" => each(value, release),
        "pki" => each(value, |key, subject| {
            if key == "subject" {
                each(subject, |key, value| {
                    change_if(key == "country" && value.value.text().len() == 2, value, str::to_ascii_uppercase)
                });
            }
        }),
        "backup" => each(value, backup),
        "hosts" => {
            hosts(value);
            items(value).iter_mut().for_each(|host| each(host, of_host));
        }
        _ => of_host(key, value),
    });
}

/// The keys of a host, of which the whole inventory has some, too.
fn of_host(key: &str, value: &mut At<Node>) {
    match key {
        "address" => change(value, address),
        "extranames" | "listen" => {
            split(value);
            items(value).iter_mut().for_each(|item| change(item, address));
        }
        "paths" => each(value, |_, path| change(path, remote_path)),
        "ssh" => each(value, |key, value| change_if(key == "address", value, address)),
        "etcd" => etcd(value),
        _ => {}
    }
}

fn etcd(section: &mut At<Node>) {
    if let Node::Map(entries) = &mut section.value {
        entries.retain(|(key, value)| !key.value.is_key("metrics") || boolean(value.value.text()) != Some(false));
    }
    each(section, |key, value| match (key, &mut value.value) {
        ("version", _) => change(value, version),
        ("metrics", Node::Scalar(text)) if boolean(text).is_some() => value.value = Node::Map(Vec::new()),
        ("metrics", _) => wrap(value, "port"),
        ("settings", Node::Map(settings)) => settings.iter_mut().for_each(setting),
        _ => {}
    });
}

/// Users copy options from command lines and environment files.
fn setting((name, value): &mut Entry) {
    change(name, |name| {
        name.to_ascii_lowercase().replace('_', "-").trim_start_matches('-').trim_start_matches("etcd-").to_owned()
    });
    let text = |node: &At<Node>| matches!(node.value, Node::Scalar(_)).then(|| node.value.text().to_owned());
    let parts: Option<Vec<String>> = match &value.value {
        Node::List(items) => items.iter().map(text).collect(),
        Node::Map(gates) if name.value.text() == "feature-gates" => {
            let gate = |(name, state): &Entry| Some(format!("{}={}", name.value.text(), boolean(&text(state)?)?));
            gates.iter().map(gate).collect()
        }
        _ => None,
    };
    if let Some(parts) = parts {
        value.value = Node::Scalar(parts.join(","));
    }
}

fn release(key: &str, digests: &mut At<Node>) {
    fn digest((key, value): &mut Entry) {
        change(key, |key| release::Arch::from_uname(key).map_or_else(|| version(key), |arch| arch.as_str().to_owned()));
        change(value, |digest| digest.trim_start_matches("sha256:").to_owned());
        if let Node::Map(archs) = &mut value.value {
            archs.iter_mut().for_each(digest);
        }
    }
    if let ("sha256", Node::Map(entries)) = (key, &mut digests.value) {
        entries.iter_mut().for_each(digest);
    }
}

fn backup(key: &str, value: &mut At<Node>) {
    match key {
        "keep" => wrap(value, "last"),
        // Anything else may be a private key, which no message should repeat as a recipient.
        "encrypt" if value.value.text().starts_with("age1") => wrap(value, "recipients"),
        "memberfolder" => change(value, remote_path),
        "targets" => {
            if matches!(value.value, Node::Scalar(_) | Node::Map(_)) {
                value.value = Node::List(vec![value.clone()]);
            }
            items(value).iter_mut().for_each(|target| wrap(target, "to"));
        }
        _ => {}
    }
}

/// Makes a list of mappings with a name and an address. A host that lacks one of the two gets it from the other.
pub(super) fn hosts(hosts: &mut At<Node>) {
    split(hosts);
    if let Node::Map(entries) = &hosts.value {
        let is_one = entries.iter().any(|(key, _)| key.value.is_key("name") || key.value.is_key("address"));
        hosts.value = Node::List(if is_one { vec![hosts.clone()] } else { entries.iter().map(named_host).collect() });
    }
    for host in items(hosts) {
        if let Some((name, address)) = host.value.text().split_once('=') {
            host.value = Node::Map(vec![entry("name", name, &host.span), entry("address", address, &host.span)]);
        }
        wrap(host, "address");
        let Node::Map(entries) = &mut host.value else { continue };
        let given = |name: &str| entries.iter().find(|(key, _)| key.value.is_key(name)).map(|(_, value)| value);
        // A misspelled key is no missing one.
        let has_others = entries.iter().any(|(key, _)| !HOST_KEYS.iter().any(|name| key.value.is_key(name)));
        let derived = match (given("name"), given("address")) {
            (None, Some(At { value: Node::Scalar(text), span })) => entry("name", &name_for(&address(text)), span),
            (Some(At { value: Node::Scalar(name), span }), None) => entry("address", name, span),
            _ => continue,
        };
        entries.extend((!has_others).then_some(derived));
    }
}

const HOST_KEYS: [&str; 8] = ["name", "address", "extra_names", "listen", "ssh", "paths", "hardening", "etcd"];

/// The name of a host that only has an address. It must not depend on the host's position, which changes.
pub(super) fn name_for(address: &str) -> String {
    let name = address.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "-");
    // If that is too long, the first label of a DNS name has to do.
    let name = name.trim_start_matches(['-', '.', '_']);
    if name.len() > 63 { name.split('.').next().unwrap_or_default() } else { name }.to_owned()
}

/// `NAME: ADDRESS`, `NAME: { … }` or `NAME:`.
fn named_host((name, value): &Entry) -> At<Node> {
    let mut host = At::new(value.value.clone(), name.span.clone());
    let name = (At::new(Node::Scalar("name".to_owned()), name.span.clone()), name.clone());
    match &mut host.value {
        Node::Null => host.value = Node::Map(vec![name]),
        Node::Scalar(address) => host.value = Node::Map(vec![name, entry("address", address, &value.span)]),
        Node::Map(entries) => entries.insert(0, name),
        Node::List(_) => {}
    }
    host
}

fn version(text: &str) -> String {
    text.strip_prefix(['v', 'V'])
        .filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
        .unwrap_or(text)
        .to_owned()
}

/// Without the brackets of an IPv6 address, or the last dot of a DNS name.
fn address(text: &str) -> String {
    let inner = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let name = text.strip_suffix('.').filter(|name| name.ends_with(|c: char| c.is_ascii_alphabetic()));
    inner.filter(|inner| inner.parse::<Ipv6Addr>().is_ok()).or(name).unwrap_or(text).to_owned()
}

/// Without empty parts and `.`. What `..` means depends on the links on the host.
fn remote_path(path: &str) -> String {
    let short: String = path.split('/').filter(|part| !["", "."].contains(part)).flat_map(|part| ["/", part]).collect();
    if path.starts_with('/') && rules::remote_path(&short).is_ok() { short } else { path.to_owned() }
}

/// Visits the values of a mapping, with their keys as [`folded`] writes them.
fn each(node: &mut At<Node>, mut visit: impl FnMut(&str, &mut At<Node>)) {
    if let Node::Map(entries) = &mut node.value {
        entries.iter_mut().for_each(|(key, value)| visit(&folded(key.value.text()), value));
    }
}

fn items(node: &mut At<Node>) -> &mut [At<Node>] {
    if let Node::List(items) = &mut node.value { items } else { &mut [] }
}

fn change(node: &mut At<Node>, new: impl Fn(&str) -> String) {
    if let Node::Scalar(text) = &mut node.value {
        *text = new(text);
    }
}

fn change_if(applies: bool, node: &mut At<Node>, new: impl Fn(&str) -> String) {
    if applies {
        change(node, new);
    }
}

fn entry(key: &str, value: &str, span: &Range<usize>) -> Entry {
    let scalar = |text: &str| At::new(Node::Scalar(text.to_owned()), span.clone());
    (scalar(key), scalar(value))
}

/// Makes a single value that of a key.
fn wrap(node: &mut At<Node>, key: &str) {
    if let Node::Scalar(text) = &node.value {
        node.value = Node::Map(vec![entry(key, text, &node.span)]);
    }
}

/// Makes a list of the words in a single value.
fn split(node: &mut At<Node>) {
    let words = node.value.text().split([',', ' ', '\n']).filter(|word| !word.is_empty());
    let words: Vec<_> = words.map(|word| At::new(Node::Scalar(word.to_owned()), node.span.clone())).collect();
    if !words.is_empty() {
        node.value = Node::List(words);
    }
}
