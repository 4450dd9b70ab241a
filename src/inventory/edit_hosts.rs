//! Adds hosts to an inventory's text, and removes them. Comments and layout stay the same.

use crate::yaml::{At, Node, parse};

/// Adds a host after the last one. `None` if the text has no list of hosts that can be changed.
#[must_use]
pub fn with_host(text: &str, name: &str, address: &str) -> Option<String> {
    let (root, before) = (parse(text).ok()?, names(text)?);
    let last = hosts(&root.value)?.last()?;
    let entry = format!("{{ name: {name}, address: \"{address}\" }}");
    let entry = if address.contains(':') { entry } else { entry.replace('"', "") };
    let mut new = text.to_owned();
    match own_lines(text, last) {
        Some((start, end)) => {
            let indent: String = text[start..].chars().take_while(|c| *c == ' ').collect();
            let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
            let gap = if text[..end].ends_with('\n') { "" } else { newline };
            new.insert_str(end, &format!("{gap}{indent}- {entry}{newline}"));
        }
        None => new.insert_str(end_of_braces(text, last)?, &format!(", {entry}")),
    }
    let after = names(&new)?;
    (after.split_last() == Some((&name.to_owned(), &before[..]))).then_some(new)
}

/// Removes a host. `None` if that would change anything else, for example because other hosts refer to it.
#[must_use]
pub fn without_host(text: &str, name: &str) -> Option<String> {
    let (root, mut before) = (parse(text).ok()?, names(text)?);
    let hosts = hosts(&root.value)?;
    let place = hosts.iter().position(|host| name_of(host) == name)?;
    let (start, end) = match (own_lines(text, &hosts[place]), hosts.get(place + 1)) {
        (Some(lines), _) => lines,
        (None, Some(next)) => (hosts[place].span.start, next.span.start),
        (None, None) => (end_of_braces(text, hosts.get(place.checked_sub(1)?)?)?, end_of_braces(text, &hosts[place])?),
    };
    let new = [&text[..start], &text[end..]].concat();
    before.remove(place);
    (names(&new)? == before).then_some(new)
}

/// Changes the address of a host, and keeps its other keys. `None` if the address is not written there as one word.
#[must_use]
pub fn with_address(text: &str, name: &str, address: &str) -> Option<String> {
    let root = parse(text).ok()?;
    let host = hosts(&root.value)?.iter().find(|host| name_of(host) == name)?;
    let Node::Map(entries) = &host.value else { return None };
    let (key, old) = entries.iter().find(|(key, _)| key.value.text() == "address")?;
    let is_plain = text.get(key.span.end..old.span.start)?.trim() == ":"
        && text.get(old.span.start..old.span.end)?.trim_matches(['"', '\'']) == old.value.text();
    let address = if address.contains(':') { format!("\"{address}\"") } else { address.to_owned() };
    is_plain.then(|| [&text[..old.span.start], &address, &text[old.span.end..]].concat())
}

fn hosts(root: &Node) -> Option<&[At<Node>]> {
    let Node::Map(entries) = root else { return None };
    let (_, hosts) = entries.iter().find(|(key, _)| key.value.text() == "hosts")?;
    if let Node::List(hosts) = &hosts.value { Some(hosts) } else { None }
}

fn name_of(host: &At<Node>) -> &str {
    let Node::Map(entries) = &host.value else { return "" };
    entries.iter().find(|(key, _)| key.value.text() == "name").map_or("", |(_, name)| name.value.text())
}

fn names(text: &str) -> Option<Vec<String>> {
    let root = parse(text).ok()?;
    Some(hosts(&root.value)?.iter().map(|host| name_of(host).to_owned()).collect())
}

/// The beginning and the end of the lines of a host, if it is an item with a dash.
fn own_lines(text: &str, host: &At<Node>) -> Option<(usize, usize)> {
    let start = text[..host.span.start].rfind('\n').map_or(0, |newline| newline + 1);
    if !text[start..host.span.start].trim_start().starts_with('-') {
        return None;
    }
    let last = last_byte(host).max(host.span.start + 1) - 1;
    Some((start, text[last..].find('\n').map_or(text.len(), |newline| last + newline + 1)))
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
    fn texts_that_cannot_be_edited() {
        for text in ["hosts: 5\n", "- a\n", "a: [\n", "x: &a { name: a, address: 10.0.0.1 }\nhosts: [*a]\n"] {
            assert_eq!(without_host(text, "a"), None, "{text}");
        }
        let referred = "hosts:\n  - &a { name: a, address: 10.0.0.1 }\n  - { <<: *a, name: b }\n";
        assert_eq!(without_host(referred, "a"), None);
    }
}
