//! Edits single values in an inventory's text. Comments and layout stay the same.

use crate::yaml::{At, Entry, Node, parse};
use common::files::without_byte_order_mark;
use common::release::Arch;
use etcd::identity::ClusterId;
use semver::Version;
use std::collections::BTreeMap;
use std::ops::Range;

/// Sets `etcd.version`. `None` if that would change other values too, for example because of aliases.
#[must_use]
pub fn with_version(text: &str, version: &Version) -> Option<String> {
    with_value(text, &["etcd", "version"], &version.to_string())
}

/// Sets `adopted.cluster_id`. `None` if that would change other values too.
#[must_use]
pub fn with_cluster_id(text: &str, cluster_id: ClusterId) -> Option<String> {
    with_value(text, &["adopted", "cluster_id"], &cluster_id.to_string())
}

/// Adds the digests of a version's archives to `release.sha256`. Existing digests stay. `None` if that would change other
/// values too.
#[must_use]
pub fn with_digests(text: &str, version: &Version, digests: &BTreeMap<Arch, String>) -> Option<String> {
    let root = parse(without_byte_order_mark(text)).ok()?;
    let version = version.to_string();
    // Digests by architecture apply to every version.
    let by_arch = Arch::ALL.iter().any(|arch| at(&root.value, &["release", "sha256", arch.as_str()]).is_some());
    let mut new = text.to_owned();
    // Each one is inserted before the others.
    for (arch, digest) in digests.iter().rev() {
        let arch = arch.as_str();
        let all = ["release", "sha256", &version, arch];
        let keys = if by_arch { &["release", "sha256", arch][..] } else { &all };
        if at(&root.value, keys).is_none() {
            new = with_value(&new, keys, digest)?;
        }
    }
    Some(new)
}

/// Sets the value at a path of keys.
fn with_value(text: &str, keys: &[&str], value: &str) -> Option<String> {
    let (mark, text) = text.split_at(text.len() - without_byte_order_mark(text).len());
    let root = parse(text).ok()?;
    let is_top_level = true;
    let (span, replacement) = edit(text, &root, keys, value, is_top_level)?;
    let mut new = text.to_owned();
    new.replace_range(span, &replacement);
    // Aliases and merge keys can have side effects, so compare the old and the new content.
    let written = parse(&new).ok()?;
    let is_set = at(&written.value, keys).is_some_and(|node| node.text() == value);
    (is_set && content(&written.value, keys) == content(&root.value, keys)).then(|| format!("{mark}{new}"))
}

/// The bytes to replace, and their replacement, to set a value in a mapping below the top level.
pub(super) fn edit_within(
    text: &str,
    mapping: &At<Node>,
    keys: &[&str],
    value: &str,
) -> Option<(Range<usize>, String)> {
    let Node::Map(entries) = &mapping.value else { return None };
    let is_in_braces = text.get(mapping.span.start..)?.starts_with('{');
    // In the item of a list (`- name: a`), the first key shares its line with the dash. So a new line goes before the second key.
    if let [_, (second, _), ..] = &entries[..]
        && !is_in_braces
        && entry(entries, keys.first()?).is_none()
    {
        let line_start = text[..second.span.start].rfind('\n')? + 1;
        let indent = &text[line_start..second.span.start];
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        return Some((line_start..line_start, format!("{indent}{}{newline}", in_braces(keys, value))));
    }
    let is_top_level = false;
    edit(text, mapping, keys, value, is_top_level)
}

/// The bytes to replace, and their replacement.
fn edit(text: &str, root: &At<Node>, keys: &[&str], value: &str, is_top_level: bool) -> Option<(Range<usize>, String)> {
    let mut mapping = root;
    let mut missing = keys;
    while let Some((name, rest)) = missing.split_first() {
        let Node::Map(entries) = &mapping.value else { return None };
        let Some((key, old)) = entry(entries, name) else {
            return Some(insert(text, mapping, entries, missing, value, is_top_level && missing.len() == keys.len()));
        };
        if rest.is_empty() {
            // Keep the quotes.
            let quote = text.get(old.span.clone())?.chars().next().filter(|c| ['"', '\''].contains(c));
            let quote = quote.map(String::from).unwrap_or_default();
            return Some((old.span.clone(), format!("{quote}{value}{quote}")));
        }
        if old.value == Node::Null {
            // The key has no value.
            let after = key.span.end + text.get(key.span.end..)?.find(':')? + 1;
            let span = if old.span.is_empty() { after..after } else { old.span.clone() };
            let space = if span.is_empty() { " " } else { "" };
            return Some((span, format!("{space}{{ {} }}", in_braces(rest, value))));
        }
        (mapping, missing) = (old, rest);
    }
    None
}

/// Inserts an entry into a mapping: before the first key, on a new line or within the braces. At the top level, the first
/// key stays the first: a single line follows it, and a longer section goes to the end.
fn insert(
    text: &str,
    mapping: &At<Node>,
    entries: &[Entry],
    keys: &[&str],
    value: &str,
    top_level: bool,
) -> (Range<usize>, String) {
    let braces = in_braces(keys, value);
    let Some((first, _)) = entries.first() else {
        // `{}`
        let at = mapping.span.start + 1;
        return (at..at, format!(" {braces} "));
    };
    let line = text[..first.span.start].rfind('\n').map_or(0, |newline| newline + 1);
    let indent = &text[line..first.span.start];
    if !indent.chars().all(|c| c == ' ') {
        return (first.span.start..first.span.start, format!("{braces}, "));
    }
    let end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let new = format!("{indent}{}{end}", on_lines(keys, value, indent, end));
    if top_level && keys.len() > 2 {
        let gap = if text.ends_with('\n') { "" } else { end };
        return (text.len()..text.len(), format!("{gap}{new}"));
    }
    match entries.get(1).filter(|_| top_level) {
        Some((second, _)) => {
            let at = second.span.start - indent.len();
            (at..at, new)
        }
        None => (line..line, new),
    }
}

/// `a: { b: value }`
fn in_braces(keys: &[&str], value: &str) -> String {
    match keys {
        [] => value.to_owned(),
        [key] => format!("{key}: {value}"),
        [key, rest @ ..] => format!("{key}: {{ {} }}", in_braces(rest, value)),
    }
}

/// The same with a line for each key; the last two keys share one.
fn on_lines(keys: &[&str], value: &str, indent: &str, end: &str) -> String {
    match keys {
        [key, rest @ ..] if rest.len() > 1 => {
            let indent = format!("{indent}  ");
            format!("{key}:{end}{indent}{}", on_lines(rest, value, &indent, end))
        }
        _ => in_braces(keys, value),
    }
}

fn entry<'a>(entries: &'a [Entry], name: &str) -> Option<&'a Entry> {
    entries.iter().find(|(key, _)| key.value.is_key(name))
}

/// The value at a path of keys.
fn at<'a>(node: &'a Node, keys: &[&str]) -> Option<&'a Node> {
    let Some((name, rest)) = keys.split_first() else { return Some(node) };
    let Node::Map(entries) = node else { return None };
    at(&entry(entries, name)?.1.value, rest)
}

/// The content of a node without places, and without the value at `skipped`. Empty mappings do not count.
fn content(node: &Node, skipped: &[&str]) -> String {
    match node {
        Node::Null => String::new(),
        Node::Scalar(text) => format!("{text:?}"),
        Node::List(items) => {
            format!("[{}]", items.iter().map(|item| content(&item.value, &[]) + ",").collect::<String>())
        }
        Node::Map(entries) => {
            let entries = entries.iter().filter_map(|(key, value)| {
                let skipped = match skipped {
                    [last] if key.value.is_key(last) => return None,
                    [first, rest @ ..] if key.value.is_key(first) => rest,
                    _ => &[],
                };
                let content = content(&value.value, skipped);
                (!content.is_empty()).then(|| format!("{{{:?}: {content}}}", key.value.text()))
            });
            entries.collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_new_version(text: &str) -> Option<String> {
        with_version(text, &Version::new(3, 6, 14))
    }

    #[test]
    fn the_version_is_replaced() {
        for (old, new) in [
            ("3.5.16", "3.6.14"),
            ("'3.5.16'", "'3.6.14'"),
            ("\"3.5.16\"", "\"3.6.14\""),
            ("3.5.16   # for now", "3.6.14   # for now"),
            ("&v 3.5.16", "&v 3.6.14"),
        ] {
            let text =
                |version| format!("# ours\ncluster: ü\netcd:\n  version: {version}\n  client_port: 2379\nhosts: []\n");
            assert_eq!(with_new_version(&text(old)), Some(text(new)));
            let text = |version| format!("\u{feff}etcd: {{ client_port: 1, version: {version}\n }}\r\nhosts: []");
            assert_eq!(with_new_version(&text(old)), Some(text(new)));
        }
    }

    #[test]
    fn a_missing_version_is_inserted() {
        for (old, new) in [
            (
                "# ours\ncluster: prod\n\n# theirs\nhosts:\n  - { name: a, address: b }\n",
                "# ours\ncluster: prod\n\n# theirs\netcd: { version: 3.6.14 }\nhosts:\n  - { name: a, address: b }\n",
            ),
            ("cluster: prod\r\nhosts: []\r\n", "cluster: prod\r\netcd: { version: 3.6.14 }\r\nhosts: []\r\n"),
            ("{cluster: prod, hosts: []}", "{etcd: { version: 3.6.14 }, cluster: prod, hosts: []}"),
            ("etcd:\n  # how\n  client_port: 1\n", "etcd:\n  # how\n  version: 3.6.14\n  client_port: 1\n"),
            ("etcd:\n    settings:\n        a: b\n", "etcd:\n    version: 3.6.14\n    settings:\n        a: b\n"),
            ("etcd: { client_port: 1 }\n", "etcd: { version: 3.6.14, client_port: 1 }\n"),
            ("etcd: {}\nhosts: []\n", "etcd: { version: 3.6.14 }\nhosts: []\n"),
            ("etcd:\nhosts: []\n", "etcd: { version: 3.6.14 }\nhosts: []\n"),
            ("etcd: ~  # nothing\nhosts: []\n", "etcd: { version: 3.6.14 }  # nothing\nhosts: []\n"),
            ("cluster: prod", "etcd: { version: 3.6.14 }\ncluster: prod"),
        ] {
            assert_eq!(with_new_version(old).as_deref(), Some(new), "{old}");
        }
    }

    #[test]
    fn texts_that_cannot_be_edited() {
        for text in [
            "a: &e { version: 3.5.16 }\netcd: *e\n",
            "a: &e { version: 3.5.16 }\netcd: { <<: *e }\n",
            "etcd: { version: &v 3.5.16 }\nother: *v\n",
            "etcd: 5\n",
            "- a\n",
            "a: [\n",
        ] {
            assert_eq!(with_new_version(text), None, "{text}");
        }
    }

    #[test]
    fn digests_are_added_by_version() {
        let (a, b, old) = ("a".repeat(64), "b".repeat(64), "0".repeat(64));
        let one = BTreeMap::from([(Arch::Amd64, a.clone())]);
        let both = BTreeMap::from([(Arch::Amd64, a.clone()), (Arch::Arm64, b.clone())]);
        for (digests, text, want) in [
            (
                &both,
                "# ours\ncluster: prod\n\n# theirs\nhosts: []".to_owned(),
                format!(
                    "# ours\ncluster: prod\n\n# theirs\nhosts: []\nrelease:\n  sha256:\n    3.6.14: {{ amd64: {a}, arm64: {b} }}\n"
                ),
            ),
            (
                &one,
                "release:\r\n  # near\r\n  url: https://m\r\nhosts: []\r\n".to_owned(),
                format!(
                    "release:\r\n  # near\r\n  sha256:\r\n    3.6.14: {{ amd64: {a} }}\r\n  url: https://m\r\nhosts: []\r\n"
                ),
            ),
            (
                &one,
                "release: { url: https://m } # near\n".to_owned(),
                format!("release: {{ sha256: {{ 3.6.14: {{ amd64: {a} }} }}, url: https://m }} # near\n"),
            ),
            (
                &one,
                "cluster: a\nrelease:\n".to_owned(),
                format!("cluster: a\nrelease: {{ sha256: {{ 3.6.14: {{ amd64: {a} }} }} }}\n"),
            ),
            // Another version has digests already.
            (
                &one,
                format!("release:\n  sha256:\n    3.5.1: {{ amd64: {old} }} # long ago\n"),
                format!(
                    "release:\n  sha256:\n    3.6.14: {{ amd64: {a} }}\n    3.5.1: {{ amd64: {old} }} # long ago\n"
                ),
            ),
            // Existing digests and their format stay.
            (
                &both,
                format!("release:\n  sha256:\n    3.6.14:\n      arm64: {old}\n"),
                format!("release:\n  sha256:\n    3.6.14:\n      amd64: {a}\n      arm64: {old}\n"),
            ),
            (
                &both,
                format!("release: {{ sha256: {{ amd64: {old} }} }}"),
                format!("release: {{ sha256: {{ arm64: {b}, amd64: {old} }} }}"),
            ),
            (
                &one,
                format!("release: {{ sha256: {{ amd64: {old} }} }}"),
                format!("release: {{ sha256: {{ amd64: {old} }} }}"),
            ),
        ] {
            assert_eq!(with_digests(&text, &Version::new(3, 6, 14), digests), Some(want), "{text}");
        }
        for text in ["r: &r { url: a }\nrelease: *r\n", "release: a\n", "- a\n"] {
            assert_eq!(with_digests(text, &Version::new(3, 6, 14), &one), None, "{text}");
        }
    }

    #[test]
    fn only_the_version_of_each_example_changes() {
        for text in [
            include_str!("../../../../inventories/lab.yaml"),
            &super::super::starter("prod", &[("a".into(), "10.0.0.1".into())], &Version::new(3, 5, 16)),
        ] {
            let new = with_new_version(text).unwrap();
            let (old, new): (Vec<_>, Vec<_>) = (text.lines().collect(), new.lines().collect());
            let more: Vec<_> = new.iter().filter(|line| !old.contains(line)).collect();
            assert!(matches!(more[..], [line] if line.contains("3.6.14")), "{more:?}");
            assert!(new.len() - old.len() <= 1);
        }
    }
}
