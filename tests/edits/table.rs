//! The table of edits, which the lab and the simulation play, and from which the inventory's reference is made.

#![allow(dead_code, reason = "each of the three test programs uses a part")]

use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    /// Each stands for the keys below it, too.
    pub keys: Vec<String>,
    pub treatment: Treatment,
    /// What a change does, or why it cannot affect a cluster.
    pub does: String,
    #[serde(default)]
    pub edits: Vec<Edit>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Treatment {
    Applied,
    Passes,
    Later,
    Refused,
    None,
}

/// `base` and `edit` are parts of an inventory. `each` has keys for every host, `first` for the first one, and `null` removes a
/// key. `$ADDRESS`, `$SECOND` and `$DNS` are the two addresses and the name of the host, or else of the first one.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    pub name: String,
    /// What is deployed before.
    #[serde(default)]
    pub base: Value,
    pub edit: Value,
    #[serde(default)]
    pub outcome: Outcome,
    /// The outcome with etcd's authentication and the key `auth`, if it is another one.
    pub with_auth: Option<Outcome>,
    /// Whether the edit, with authentication, cuts off the lab's client of `certs issue`. The simulation records no client.
    #[serde(default)]
    pub ends_login_by_certificate: bool,
    /// Parts of the plan, or of the refusal.
    #[serde(default)]
    pub says: Vec<String>,
    /// `false` if no member may restart.
    pub restarts: Option<bool>,
    #[serde(default)]
    pub rollback: Rollback,
    /// Whether the client is connected at the second addresses.
    #[serde(default)]
    pub client_uses_second: bool,
    /// Why the simulation cannot play it.
    pub lab_only: Option<String>,
}

/// What becomes of an edit while a client is connected to every member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    #[default]
    Unnoticed,
    /// The plan names a loss or an opening.
    Announced,
    /// It needs `--cut-off-clients`.
    CutOff,
    Refused,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rollback {
    #[default]
    Whole,
    /// The backup job keeps its new credentials.
    KeepsJob,
    Refused,
}

pub fn rows() -> Vec<Row> {
    serde_saphyr::from_str(include_str!("table.yaml")).unwrap()
}

pub fn edits() -> Vec<Edit> {
    rows().into_iter().flat_map(|row| row.edits).collect()
}

fn merge(target: &mut Value, part: &Value) {
    for (key, value) in part.as_object().into_iter().flatten() {
        match value {
            Value::Null => _ = target.as_object_mut().map(|fields| fields.remove(key)),
            Value::Object(_) => merge(&mut target[key], value),
            _ => target[key] = value.clone(),
        }
    }
}

/// The text of an inventory with these parts. `fill` replaces the variables in a text for the host with this index.
pub fn inventory_with(plain: &Value, parts: &[&Value], fill: impl Fn(&str, usize) -> String) -> String {
    let filled = |part: &Value, index: usize| serde_json::from_str::<Value>(&fill(&part.to_string(), index)).unwrap();
    let mut inventory = plain.clone();
    for part in parts {
        merge(&mut inventory, &filled(part, 0));
        merge(&mut inventory, &serde_json::json!({ "each": null, "first": null }));
        for (index, host) in inventory["hosts"].as_array_mut().unwrap().iter_mut().enumerate() {
            merge(host, &filled(&part["each"], index));
        }
        merge(&mut inventory["hosts"][0], &filled(&part["first"], 0));
    }
    // Only a cluster with authentication has the key `auth` from the start. In any other, `clients` and a company's CA need
    // `auth.enabled`.
    let needs_choice = inventory.get("clients").is_some() || inventory["hosts"][0].get("certificates").is_some();
    if needs_choice && plain.get("auth").is_none() {
        inventory["auth"]["enabled"] = false.into();
    }
    serde_json::to_string_pretty(&inventory).unwrap()
}

/// The key for all hosts that a key under a host overrides, or else that key itself.
pub fn shared_key(key: &str) -> &str {
    let is_override =
        |own: &&str| ["etcd", "ssh", "paths", "service", "unit", "hardening"].iter().any(|top| is_below(own, top));
    key.strip_prefix("hosts.").filter(is_override).unwrap_or(key)
}

/// Whether the key is this section, or is in it.
pub fn is_below(key: &str, section: &str) -> bool {
    key.strip_prefix(section).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The keys that a part of an inventory sets or removes.
pub fn keys_in(part: &Value) -> BTreeSet<String> {
    fn add(path: &str, value: &Value, keys: &mut BTreeSet<String>) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    let name = if ["each", "first"].contains(&name.as_str()) { "hosts" } else { name };
                    add(format!("{path}.{name}").trim_start_matches('.'), value, keys);
                }
            }
            Value::Array(items) => items.iter().for_each(|item| add(path, item, keys)),
            _ if path.is_empty() => {}
            _ => _ = keys.insert(shared_key(path).to_owned()),
        }
    }
    let mut keys = BTreeSet::new();
    add("", part, &mut keys);
    keys
}

impl Edit {
    pub fn expected(&self, has_auth: bool) -> Outcome {
        if has_auth { self.with_auth.unwrap_or(self.outcome) } else { self.outcome }
    }

    /// Whether both edits can be made at once, and undone. A refusal of one would hide the other.
    pub fn pairs_with(&self, other: &Self, has_auth: bool) -> bool {
        let keys = |one: &Self| &keys_in(&one.base) | &keys_in(&one.edit);
        let can_pair = |one: &Self| one.expected(has_auth) != Outcome::Refused && one.rollback != Rollback::Refused;
        // The user's own certificates have only the first address, so a move with them has to fail.
        let all_keys = &keys(self) | &keys(other);
        let moves = all_keys.contains("hosts.address") || all_keys.contains("hosts.peer_address");
        if moves && all_keys.iter().any(|key| key.starts_with("hosts.certificates")) {
            return false;
        }
        // The member would not listen on its new address, and the test of the ports stops such a deploy.
        if all_keys.contains("hosts.address") && [self, other].iter().any(|edit| edit.name == "listen-narrower") {
            return false;
        }
        can_pair(self) && can_pair(other) && keys(self).is_disjoint(&keys(other))
    }
}
