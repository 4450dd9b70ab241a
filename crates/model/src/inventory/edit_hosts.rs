//! Adds hosts to an inventory's text, and removes them. Comments and layout stay the same.

use super::edit::edit_within;
use super::rules::canonical_address;
use super::spellings;
use crate::yaml::{At, Node, parse};
use common::files::without_byte_order_mark;
use std::ops::Range;

/// A host as it is written: an item of a list, or a key with its value.
struct Written {
    name: String,
    address: String,
    key: Option<At<Node>>,
    value: At<Node>,
}

/// Adds a host after the last one. `None` if the text has no hosts that can be changed.
#[must_use]
pub fn with_host(text: &str, name: &str, address: &str) -> Option<String> {
    let text = &without_adopted_name(text, address);
    let before = hosts(text)?;
    let (last, written) = (before.last()?, scalar(address));
    let entry = if last.key.is_some() { format!("{name}: {written}") } else { in_braces(name, address) };
    let mut new = text.to_owned();
    match last.own_lines(text) {
        Some(Range { start, end }) => {
            let indent: String = text[start..].chars().take_while(|c| *c == ' ').collect();
            let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
            let gap = if text[..end].ends_with('\n') { "" } else { newline };
            let dash = if last.key.is_some() { "" } else { "- " };
            new.insert_str(end, &format!("{gap}{indent}{dash}{entry}{newline}"));
        }
        None => new.insert_str(last.end(text)?, &format!(", {entry}")),
    }
    checked(new, before.iter().map(Written::pair).chain([(name, address)]))
}

/// Removes a host. `None` if that would change anything else, for example because other hosts refer to it.
#[must_use]
pub fn without_host(text: &str, name: &str) -> Option<String> {
    let mut hosts = hosts(text)?;
    let place = hosts.iter().position(|host| host.name == name)?;
    let range = match (hosts[place].own_lines(text), hosts.get(place + 1)) {
        (Some(lines), _) => lines,
        (None, Some(next)) => hosts[place].start()..next.start(),
        (None, None) => hosts.get(place.checked_sub(1)?)?.end(text)?..hosts[place].end(text)?,
    };
    hosts.remove(place);
    checked([text.get(..range.start)?, text.get(range.end..)?].concat(), hosts.iter().map(Written::pair))
}

/// Changes the address of a host, and keeps its name and its other keys. `None` if the address is not written there as one word.
#[must_use]
pub fn with_address(text: &str, name: &str, address: &str) -> Option<String> {
    let text = &without_adopted_name(text, address);
    let hosts = hosts(text)?;
    let host = hosts.iter().find(|host| host.name == name)?;
    let (key, old) = match &host.value.value {
        Node::Map(entries) => {
            entries.iter().find(|(key, _)| key.value.is_key("address")).map(|(key, old)| (Some(key), old))?
        }
        _ => (host.key.as_ref(), &host.value),
    };
    let is_plain = key.is_none_or(|key| text.get(key.span.end..old.span.start).map(str::trim) == Some(":"))
        && text.get(old.span.clone())?.trim_matches(['"', '\'']) == old.value.text();
    let written = if key.is_some() { scalar(address) } else { in_braces(name, address) };
    let new = is_plain.then(|| [&text[..old.span.start], &written, &text[old.span.end..]].concat())?;
    checked(new, hosts.iter().map(|host| if host.name == name { (name, address) } else { host.pair() }))
}

/// Whether the text sets `paths.data` for the host: in its entry, or for all hosts.
#[must_use]
pub fn states_data_path(text: &str, name: &str) -> bool {
    let has_data_path = |map: &At<Node>| value_of(map, "paths").and_then(|paths| value_of(paths, "data")).is_some();
    let is_set_for_all = parse(without_byte_order_mark(text)).is_ok_and(|root| has_data_path(&root));
    let entries = hosts(without_byte_order_mark(text)).unwrap_or_default();
    is_set_for_all || entries.iter().any(|host| host.name == name && has_data_path(host.settings().1))
}

/// Sets `paths.data` in the entry of the host with this name and address. A text without that host stays as it is. `None` if the entry
/// is written in a way that this does not know.
#[must_use]
pub fn with_data_path(text: &str, name: &str, address: &str, folder: &str) -> Option<String> {
    let (byte_order_mark, text) = text.split_at(text.len() - without_byte_order_mark(text).len());
    let hosts = hosts(text)?;
    let is_meant =
        |host: &&Written| host.name == name && canonical_address(&host.address) == canonical_address(address);
    let Some(host) = hosts.iter().find(is_meant) else { return Some(format!("{byte_order_mark}{text}")) };
    let paths = format!("paths: {{ data: {folder} }}");
    let address_as_yaml = scalar(&host.address);
    let (span, replacement) = match host.settings() {
        // `- { name: a, address: 10.0.0.1 }`, or the same on lines of its own
        (_, settings @ At { value: Node::Map(_), .. }) => edit_within(text, settings, &["paths", "data"], folder)?,
        // `a: 10.0.0.1`
        (Some(_name), At { value: Node::Scalar(_), span }) => {
            (span.clone(), format!("{{ address: {address_as_yaml}, {paths} }}"))
        }
        // `- 10.0.0.1` or `- a=10.0.0.1`
        (None, At { value: Node::Scalar(_), span }) => {
            (span.clone(), format!("{{ name: {name}, address: {address_as_yaml}, {paths} }}"))
        }
        // `a:`, whose name is its address
        (Some(key), At { value: Node::Null, .. }) => {
            let after_colon = key.span.end + text.get(key.span.end..)?.find(':')? + 1;
            (after_colon..after_colon, format!(" {{ {paths} }}"))
        }
        _ => return None,
    };
    let mut new = text.to_owned();
    new.replace_range(span, &replacement);
    Some(format!("{byte_order_mark}{}", checked(new, hosts.iter().map(Written::pair))?))
}

/// Replaces a host in a list by these lines, which begin with a dash. `None` if it has no lines of its own.
#[must_use]
pub fn with_entry(text: &str, name: &str, lines: &str) -> Option<String> {
    let host = hosts(text)?.into_iter().find(|host| host.name == name && host.key.is_none())?;
    let Range { start, end } = host.own_lines(text)?;
    let indent: String = text[start..].chars().take_while(|c| *c == ' ').collect();
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let lines: String = lines.lines().map(|line| format!("{indent}{line}{newline}")).collect();
    Some([&text[..start], &lines, &text[end..]].concat())
}

/// Removes the key `certificates` from the hosts with the names that `is_meant` accepts. `None` if it is written in a way that this
/// does not know.
#[must_use]
pub fn without_certificates(text: &str, is_meant: impl Fn(&str) -> bool) -> Option<String> {
    let (hosts, mut new) = (hosts(text)?, text.to_owned());
    for host in hosts.iter().rev().filter(|host| is_meant(&host.name)) {
        let Node::Map(entries) = &host.value.value else { continue };
        let Some((key, value)) = entries.iter().find(|(key, _)| key.value.is_key("certificates")) else { continue };
        let has_braces = text.get(value.span.start..)?.starts_with('{');
        let end = if has_braces { end_of_braces(text, value)? } else { last_byte(value) };
        let before = text.get(..key.span.start)?.trim_end_matches(' ');
        let range = match before.chars().next_back()? {
            '\n' => before.len()..text.get(end..)?.find('\n').map_or(text.len(), |newline| end + newline + 1),
            ',' => before.len() - 1..end,
            _ => return None,
        };
        new.replace_range(range, "");
    }
    checked(new, hosts.iter().map(Written::pair))
}

/// Takes an address out of the `extra_names` that `adopt` has written. The certificates of other tools often name former and spare
/// hosts, and no member may have the address of another one among its names.
fn without_adopted_name(text: &str, address: &str) -> String {
    let mut new = text.to_owned();
    if !parse(text).is_ok_and(|root| value_of(&root, "adopted").is_some()) {
        return new;
    }
    let is_address = |name: &At<Node>| canonical_address(name.value.text()) == canonical_address(address);
    for host in hosts(text).unwrap_or_default().iter().rev() {
        let Some(At { value: Node::List(names), .. }) = value_of(&host.value, "extra_names") else { continue };
        let Some(place) = names.iter().position(is_address) else { continue };
        let own = &names[place].span;
        let range = match (names[..place].last(), names.get(place + 1)) {
            (_, Some(next)) => own.start..next.span.start,
            (Some(previous), None) => previous.span.end..own.end,
            (None, None) => own.clone(),
        };
        // A list that the host only refers to is written elsewhere.
        if range.start > host.start() && new.get(range.clone()).is_some() {
            new.replace_range(range, "");
        }
    }
    new
}

fn value_of<'n>(map: &'n At<Node>, name: &str) -> Option<&'n At<Node>> {
    let Node::Map(entries) = &map.value else { return None };
    entries.iter().find(|(key, _)| key.value.is_key(name)).map(|(_, value)| value)
}

fn scalar(address: &str) -> String {
    if address.contains(':') { format!("\"{address}\"") } else { address.to_owned() }
}

fn in_braces(name: &str, address: &str) -> String {
    format!("{{ name: {name}, address: {} }}", scalar(address))
}

/// The new text, if it has exactly these names and addresses.
fn checked<'a>(new: String, expected: impl Iterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let (found, expected): (_, Vec<_>) = (hosts(&new)?, expected.collect());
    (found.iter().map(Written::pair).collect::<Vec<_>>() == expected).then_some(new)
}

fn hosts(text: &str) -> Option<Vec<Written>> {
    let Node::Map(entries) = parse(text).ok()?.value else { return None };
    let (_, written) = entries.into_iter().find(|(key, _)| key.value.is_key("hosts"))?;
    let mut meant = written.clone();
    spellings::hosts(&mut meant);
    let written: Vec<_> = match written.value {
        Node::List(items) => items.into_iter().map(|item| (None, item)).collect(),
        Node::Map(entries) => entries.into_iter().map(|(key, value)| (Some(key), value)).collect(),
        Node::Null | Node::Scalar(_) => return None,
    };
    let Node::List(meant) = meant.value else { return None };
    let host = |((key, value), meant): (_, &At<Node>)| {
        let entries = if let Node::Map(entries) = &meant.value { &entries[..] } else { &[] };
        let get =
            |name| entries.iter().find(|(key, _)| key.value.is_key(name)).map_or("", |(_, value)| value.value.text());
        Written { name: get("name").to_owned(), address: get("address").to_owned(), key, value }
    };
    (written.len() == meant.len()).then(|| written.into_iter().zip(&meant).map(host).collect())
}

impl Written {
    fn pair(&self) -> (&str, &str) {
        (&self.name, &self.address)
    }

    /// Its name as a key, if it is written so, and the node with its address and its other keys.
    fn settings(&self) -> (Option<&At<Node>>, &At<Node>) {
        if self.key.is_none()
            && let Node::Map(entries) = &self.value.value
            && let [(key, value)] = &entries[..]
            && key.value.text() == self.name
        {
            return (Some(key), value);
        }
        (self.key.as_ref(), &self.value)
    }

    fn start(&self) -> usize {
        self.key.as_ref().unwrap_or(&self.value).span.start
    }

    /// Its end within brackets or braces.
    fn end(&self, text: &str) -> Option<usize> {
        if matches!(self.value.value, Node::Scalar(_)) {
            Some(self.value.span.end)
        } else {
            end_of_braces(text, &self.value)
        }
    }

    /// Its lines, if it begins one of its own: with a dash, or with its name as a key.
    fn own_lines(&self, text: &str) -> Option<Range<usize>> {
        let start = text[..self.start()].rfind('\n').map_or(0, |newline| newline + 1);
        let before = text[start..self.start()].trim_start();
        if !(if self.key.is_some() { before.is_empty() } else { before.starts_with('-') }) {
            return None;
        }
        let end = if self.value.value == Node::Null { 0 } else { last_byte(&self.value) };
        let last = text.floor_char_boundary(end.max(self.start() + 1) - 1);
        Some(start..text[last..].find('\n').map_or(text.len(), |newline| last + newline + 1))
    }
}

/// The end of a host in braces. The tree does not have it.
fn end_of_braces(text: &str, host: &At<Node>) -> Option<usize> {
    let (mut depth, mut quote) = (0, None);
    for (at, c) in text.get(host.span.start..)?.char_indices() {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(c),
            (None, '{' | '[') => depth += 1,
            (None, '}' | ']') => depth -= 1,
            (None, _) => {}
        }
        if depth == 0 && quote.is_none() {
            return (c == '}').then_some(host.span.start + at + 1);
        }
    }
    None
}

/// The end of the last value. The place of a mapping may include the lines after it.
fn last_byte(node: &At<Node>) -> usize {
    match &node.value {
        Node::Map(entries) if !entries.is_empty() => {
            entries.iter().map(|(key, value)| key.span.end.max(last_byte(value))).max().unwrap_or_default()
        }
        Node::List(items) if !items.is_empty() => items.iter().map(last_byte).max().unwrap_or_default(),
        _ => node.span.end,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_folder_is_set_in_each_style() {
        use crate::cluster::testing::inventory;
        for hosts in [
            "[10.0.0.1, a=10.0.0.2]",
            "\n  - 10.0.0.1\n  - a=10.0.0.2 # the new one\n",
            "\n  - { name: b, address: 10.0.0.1 }\n  - { name: a, address: 10.0.0.2 }\n",
            "\n  - name: a\n    address: 10.0.0.2\n  - name: b\n    address: 10.0.0.1\n",
            "\r\n  - name: a\r\n    address: 10.0.0.2\r\n    paths:\r\n      bin: /bin\r\n  - 10.0.0.1\r\n",
            "\n  - { name: a, address: 10.0.0.2, paths: { bin: /bin } }\n  - 10.0.0.1\n",
            "\n  - a: 10.0.0.2\n  - b: 10.0.0.1\n",
            "\n  - a: { address: 10.0.0.2 }\n  - b: 10.0.0.1\n",
            "\n  a: 10.0.0.2\n  b: 10.0.0.1\n",
            "\n  a:\n    address: 10.0.0.2\n  b: 10.0.0.1\n",
            "{ b: 10.0.0.1, a: \"10.0.0.2\" }",
        ] {
            let old = format!("cluster: prod\nhosts: {hosts}");
            let new = with_data_path(&old, "a", "10.0.0.2", "/data").unwrap_or_else(|| panic!("{old}"));
            let mut expected = inventory(&old).hosts;
            expected.iter_mut().find(|host| host.name == "a").unwrap().paths.data = "/data".to_owned();
            assert_eq!(inventory(&new).hosts, expected, "{new}");
            assert!(
                states_data_path(&new, "a") && !states_data_path(&old, "a") && !states_data_path(&new, "b"),
                "{new}"
            );
            assert_eq!(with_data_path(&old, "a", "10.0.0.9", "/data"), Some(old));
        }
    }

    #[test]
    fn certificates_are_removed_in_each_style() {
        let block = "hosts:\n  - name: a\n    address: 10.0.0.1\n";
        let files = "    certificates:\n      ca: /a\n      cert: /b # theirs\n";
        for (old, new) in [
            (format!("{block}{files}    paths: {{ data: /d }}\n"), Some(format!("{block}    paths: {{ data: /d }}\n"))),
            (
                format!("{block}    certificates: {{ ca: /a,\n      cert: /b }}\nssh: {{}}"),
                Some(format!("{block}ssh: {{}}")),
            ),
            (
                "hosts: [{ name: a, certificates: { ca: /a }, address: b }]".into(),
                Some("hosts: [{ name: a, address: b }]".into()),
            ),
            ("hosts: [{ certificates: { ca: /a }, name: a, address: b }]".into(), None),
        ] {
            assert_eq!(without_certificates(&old, |_| true), new, "{old}");
        }
    }

    #[test]
    fn hosts_are_added_and_removed() {
        for (old, added, removed) in [
            (
                "cluster: prod # ours\nhosts:\n  # the first rack\n  - { name: a, address: 10.0.0.1 }\n  - { name: b, address: 10.0.0.2 } # big\nssh: { user: ops }\n",
                "cluster: prod # ours\nhosts:\n  # the first rack\n  - { name: a, address: 10.0.0.1 }\n  - { name: b, address: 10.0.0.2 } # big\n  - { name: c, address: 10.0.0.3 }\nssh: { user: ops }\n",
                "cluster: prod # ours\nhosts:\n  # the first rack\n  - { name: a, address: 10.0.0.1 }\nssh: { user: ops }\n",
            ),
            (
                "hosts:\n- name: a\n  address: 10.0.0.1\n- name: b\n  address: 10.0.0.2\n  etcd:\n    settings:\n      log-level: warn\n# the end",
                "hosts:\n- name: a\n  address: 10.0.0.1\n- name: b\n  address: 10.0.0.2\n  etcd:\n    settings:\n      log-level: warn\n- { name: c, address: 10.0.0.3 }\n# the end",
                "hosts:\n- name: a\n  address: 10.0.0.1\n# the end",
            ),
            (
                "hosts: [{ name: a, address: 10.0.0.1 }, { name: b, address: 10.0.0.2 }]",
                "hosts: [{ name: a, address: 10.0.0.1 }, { name: b, address: 10.0.0.2 }, { name: c, address: 10.0.0.3 }]",
                "hosts: [{ name: a, address: 10.0.0.1 }]",
            ),
            (
                "hosts:\r\n  - { name: a, address: 10.0.0.1 }\r\n  - { name: b, address: 10.0.0.2 }",
                "hosts:\r\n  - { name: a, address: 10.0.0.1 }\r\n  - { name: b, address: 10.0.0.2 }\r\n  - { name: c, address: 10.0.0.3 }\r\n",
                "hosts:\r\n  - { name: a, address: 10.0.0.1 }\r\n",
            ),
        ] {
            assert_eq!(with_host(old, "c", "10.0.0.3").as_deref(), Some(added));
            assert_eq!(without_host(old, "b").as_deref(), Some(removed));
            assert_eq!(without_host(old, "c"), None);
        }
        let first = "hosts: [{ name: a, address: 10.0.0.1 }, { name: b, address: 10.0.0.2 }]";
        assert_eq!(without_host(first, "a").as_deref(), Some("hosts: [{ name: b, address: 10.0.0.2 }]"));
        let six = with_host("hosts:\n  - { name: a, address: \"fd00::1\" }\n", "b", "fd00::2").unwrap();
        assert!(six.ends_with("  - { name: b, address: \"fd00::2\" }\n"), "{six}");
    }

    #[test]
    fn short_forms_are_edited_in_their_own_style() {
        for (old, added, removed, moved) in [
            (
                "hosts: [a, b]",
                "hosts: [a, b, { name: c, address: x }]",
                "hosts: [a]",
                "hosts: [a, { name: b, address: x }]",
            ),
            (
                "hosts:\n- a\n- b=y # old\n",
                "hosts:\n- a\n- b=y # old\n- { name: c, address: x }\n",
                "hosts:\n- a\n",
                "hosts:\n- a\n- { name: b, address: x } # old\n",
            ),
            ("hosts: { a: z, b: y }", "hosts: { a: z, b: y, c: x }", "hosts: { a: z }", "hosts: { a: z, b: x }"),
            (
                "Hosts:\n  a:\n  b:\n    address: y\nssh: {}\n",
                "Hosts:\n  a:\n  b:\n    address: y\n  c: x\nssh: {}\n",
                "Hosts:\n  a:\nssh: {}\n",
                "Hosts:\n  a:\n  b:\n    address: x\nssh: {}\n",
            ),
        ] {
            assert_eq!(with_host(old, "c", "x").as_deref(), Some(added));
            assert_eq!(without_host(old, "b").as_deref(), Some(removed));
            assert_eq!(with_address(old, "b", "x").as_deref(), Some(moved));
        }
        // The member would get another name.
        assert_eq!(with_address("hosts: [{ address: b }]", "b", "x"), None);
        assert_eq!(without_host("hosts: a, b", "b"), None);
    }

    #[test]
    fn an_address_is_changed_in_place() {
        for (old, new) in [
            (
                "hosts: [{ name: a, address: 10.0.0.1, paths: { wal: /w } }]",
                Some("hosts: [{ name: a, address: b, paths: { wal: /w } }]"),
            ),
            (
                "# é\r\nhosts:\r\n- address: 'fd00::1' # old\r\n  name: a",
                Some("# é\r\nhosts:\r\n- address: b # old\r\n  name: a"),
            ),
            ("x: &x 10.0.0.1\nhosts: [{ name: a, address: *x }]", None),
        ] {
            assert_eq!(with_address(old, "a", "b").as_deref(), new);
        }
    }

    #[test]
    fn an_adopted_inventory_loads_with_a_host_that_the_certificates_name() {
        let load = |text: &str| crate::inventory::Inventory::parse(std::path::Path::new("prod.yaml"), text, None);
        for (names, address, left) in [
            ("[10.0.0.3]", "10.0.0.3", ""),
            ("[10.0.0.3, db]", "10.0.0.3", "db"),
            ("[db, Spare]", "spare", "db"),
            ("[db, \"fd00::3\"]", "fd00:0::3", "db"),
        ] {
            let host = |n| format!("  - name: n{n}\n    address: 10.0.0.{n}\n    extra_names: {names}\n");
            let own = format!("cluster: prod\nhosts:\n{}{}", host(1), host(2));
            let adopted = format!("adopted: {{ cluster_id: \"1a\" }}\n{own}");
            for new in [with_host(&adopted, "n3", address), with_address(&adopted, "n2", address)] {
                assert_eq!(load(&new.unwrap()).unwrap().hosts[0].extra_names.join(" "), left);
            }
            // The user's own names stay, and even an error of one line says what is wrong.
            let error = load(&with_host(&own, "n3", address).unwrap()).unwrap_err().to_string();
            assert!(error.contains("line 5: ") && error.contains("is another host's address"), "{error}");
        }
    }

    #[test]
    fn texts_that_cannot_be_edited() {
        for text in ["hosts: 5\n", "- a\n", "a: [\n", "x: &a { name: a, address: 10.0.0.1 }\nhosts: [*a]\n"] {
            assert_eq!(without_host(text, "a"), None, "{text}");
        }
        let referred = "hosts:\n  - &a { name: a, address: 10.0.0.1 }\n  - { <<: *a, name: b }\n";
        assert_eq!(without_host(referred, "a"), None);
    }
}
