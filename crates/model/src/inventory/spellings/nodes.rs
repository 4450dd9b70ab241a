//! Changes to the tree of a document.

use crate::yaml::{At, Entry, Node, folded};
use common::units::boolean;
use std::ops::Range;

/// Visits the values of a mapping, with their keys as [`folded`] writes them.
pub(super) fn each(node: &mut At<Node>, mut visit: impl FnMut(&str, &mut At<Node>)) {
    if let Node::Map(entries) = &mut node.value {
        entries.iter_mut().for_each(|(key, value)| visit(&folded(key.value.text()), value));
    }
}

pub(super) fn items(node: &mut At<Node>) -> &mut [At<Node>] {
    if let Node::List(items) = &mut node.value { items } else { &mut [] }
}

pub(super) fn change(node: &mut At<Node>, new: impl Fn(&str) -> String) {
    if let Node::Scalar(text) = &mut node.value {
        *text = new(text);
    }
}

pub(super) fn change_if(applies: bool, node: &mut At<Node>, new: impl Fn(&str) -> String) {
    if applies {
        change(node, new);
    }
}

pub(super) fn entry(key: &str, value: &str, span: &Range<usize>) -> Entry {
    let scalar = |text: &str| At::new(Node::Scalar(text.to_owned()), span.clone());
    (scalar(key), scalar(value))
}

/// Makes a single value that of a key.
pub(super) fn wrap(node: &mut At<Node>, key: &str) {
    if let Node::Scalar(text) = &node.value {
        node.value = Node::Map(vec![entry(key, text, &node.span)]);
    }
}

/// Makes a list of a single value with commas.
pub(super) fn split(node: &mut At<Node>) {
    let words = node.value.text().split(',').map(str::trim).filter(|word| !word.is_empty());
    let words: Vec<_> = words.map(|word| At::new(Node::Scalar(word.to_owned()), node.span.clone())).collect();
    if !words.is_empty() {
        node.value = Node::List(words);
    }
}

/// Replaces the keys of a mapping that have another name. The pairs have that name as [`folded`] writes it, and the usual one.
pub(super) fn rename(node: &mut At<Node>, names: &[(&str, &str)]) {
    let Node::Map(entries) = &mut node.value else { return };
    for (key, _) in entries {
        change(key, |key| {
            names.iter().find(|(other, _)| *other == folded(key)).map_or(key, |(_, usual)| usual).to_owned()
        });
    }
}

/// Removes the keys of a mapping that are switched off with `false`.
pub(super) fn remove_if_off(node: &mut At<Node>, names: &[&str]) {
    if let Node::Map(entries) = &mut node.value {
        entries.retain(|(key, value)| {
            !names.iter().any(|name| key.value.is_key(name)) || boolean(value.value.text()) != Some(false)
        });
    }
}
