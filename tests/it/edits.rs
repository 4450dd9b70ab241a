//! Every key of the inventory has its row in the table of edits.

#![allow(clippy::unwrap_used)]

#[path = "../edits/table.rs"]
mod table;

use crate::docs::inventory::link_to_key;
use serde_json::Value;
use std::collections::BTreeSet;
use table::{Outcome, Treatment, is_below, keys_in, rows, shared_key};

fn add_keys(schema: &Value, node: &Value, path: &str, keys: &mut BTreeSet<String>) {
    if let Some(reference) = node["$ref"].as_str() {
        add_keys(schema, schema.pointer(&reference[1..]).unwrap(), path, keys);
    } else if let Some(properties) = node["properties"].as_object() {
        for (name, node) in properties {
            add_keys(schema, node, format!("{path}.{name}").trim_start_matches('.'), keys);
        }
    } else if let Some(items) = node.get("items") {
        add_keys(schema, items, path, keys);
    } else {
        keys.insert(shared_key(path).to_owned());
    }
}

#[test]
fn every_key_has_one_treatment_and_an_edit_or_a_reason() {
    let schema = model::inventory::build_usual_schema();
    let mut keys = BTreeSet::new();
    add_keys(&schema, &schema, "", &mut keys);
    let rows = rows();
    let edited: BTreeSet<String> = table::edits().iter().flat_map(|edit| keys_in(&edit.edit)).collect();
    for key in &keys {
        let own: Vec<_> = rows.iter().filter(|row| row.keys.iter().any(|section| is_below(key, section))).collect();
        assert_eq!(own.len(), 1, "`{key}` needs one row in tests/edits/table.yaml");
        let has_edit = edited.iter().any(|edited| is_below(edited, key));
        assert!(has_edit || own[0].treatment == Treatment::None, "no edit changes `{key}`");
    }
    for row in &rows {
        assert!(row.keys.iter().all(|section| keys.iter().any(|key| is_below(key, section))), "{:?}", row.keys);
        let is_refused = row.edits.iter().all(|edit| edit.outcome == Outcome::Refused);
        assert!(is_refused || row.treatment != Treatment::Refused, "{:?}", row.keys);
    }
}

/// The last section of the inventory's reference.
pub fn reference() -> String {
    let mut text = "\n## What a change does\n\nA key under a host acts like the same key for all hosts. \
                    [Change settings](../changes.md) explains the flags for changes that cut off clients or weaken security.\n\n\
                    | key | a deploy | effect |\n|---|---|---|\n"
        .to_owned();
    for row in rows() {
        let treatment = match row.treatment {
            Treatment::Applied => "applies it",
            Treatment::Passes => "applies it in several stages",
            Treatment::Later => "says when it takes effect",
            Treatment::Refused => "refuses it",
            Treatment::None => "has nothing to do",
        };
        let key_links: Vec<String> = row.keys.iter().map(|key| link_to_key(key)).collect();
        text += &format!("| {} | {treatment} | {} |\n", key_links.join(", "), row.does);
    }
    text
}
