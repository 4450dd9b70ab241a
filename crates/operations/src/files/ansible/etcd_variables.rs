//! Carries Ansible's `etcd_*` variables over to a new inventory, and names those that are left out.

use super::groups::Variables;
use super::hosts::value;
use common::words::quoted;
use model::inventory::starter::{ExtraKey, Section};
use std::collections::{BTreeMap, BTreeSet};

/// Parts of a variable's name that suggest a secret.
const SECRET_WORDS: [&str; 5] = ["pass", "secret", "token", "key", "credential"];

/// The `etcd_*` variables of an Ansible inventory.
#[derive(Debug, Default)]
pub struct EtcdVariables {
    /// The variables with plain values, each with the key that it would become.
    candidates: Vec<(String, ExtraKey)>,
    /// The names of the other variables, by the reason for leaving them out.
    left_out: BTreeMap<&'static str, Vec<String>>,
}

/// The result of carrying variables over.
#[derive(Debug, Default)]
pub struct Carried {
    pub keys: Vec<ExtraKey>,
    /// Sentences that name the variables that were left out, without their values.
    pub notes: Vec<String>,
}

impl EtcdVariables {
    /// Looks up the `etcd_*` variables among `names`. `members` has the name and the variables of each member's host.
    pub(super) fn collect(names: &BTreeSet<String>, members: &[(&str, Variables)]) -> Self {
        let mut collected = Self::default();
        for name in names {
            let Some(suffix) = name.strip_prefix("etcd_") else { continue };
            match read_values(name, members) {
                Ok(values) if is_part_of_host(suffix, &values) => {}
                Ok(values) => collected.candidates.push((name.clone(), build_key(suffix, values))),
                Err(reason) => collected.left_out.entry(reason).or_default().push(quoted(name)),
            }
        }
        // The version decides which options exist.
        collected.candidates.sort_by_key(|(name, _)| name != "etcd_version");
        collected
    }

    /// Chooses the keys for the new inventory. `loads` tells whether the inventory is valid with some keys.
    pub fn carry_over(&self, loads: impl Fn(&[ExtraKey]) -> bool) -> Carried {
        let mut carried = Carried::default();
        let mut remaining = self.candidates.clone();
        // One option can depend on another, as the heartbeat interval does on the election timeout.
        loop {
            let count_before = carried.keys.len();
            for (name, key) in std::mem::take(&mut remaining) {
                carried.keys.push(key.clone());
                if !loads(&carried.keys) {
                    carried.keys.pop();
                    remaining.push((name, key));
                }
            }
            if carried.keys.len() == count_before {
                break;
            }
        }
        let mut left_out = self.left_out.clone();
        for (name, _) in remaining {
            let reason = "no such setting, or a value that is invalid or does not fit the file's other settings";
            left_out.entry(reason).or_default().push(quoted(&name));
        }
        for (reason, names) in left_out {
            carried.notes.push(format!("left out ({reason}): {}", names.join(", ")));
        }
        carried
    }
}

/// Returns each member's value of a variable, or the reason for leaving the variable out.
fn read_values(name: &str, members: &[(&str, Variables)]) -> Result<Vec<Option<String>>, &'static str> {
    if SECRET_WORDS.iter().any(|word| name.contains(word)) {
        return Err("possibly a secret");
    }
    let mut values = Vec::new();
    for (host, variables) in members {
        let Ok(text) = value(host, variables, &[name]) else { return Err("a template, or encrypted") };
        if text.as_ref().is_some_and(|text| text.starts_with(['[', '{'])) {
            return Err("not a plain value");
        }
        values.push(text);
    }
    if values.iter().all(Option::is_none) {
        return Err("set for no member");
    }
    Ok(values)
}

/// Whether the hosts' names or addresses already have the values of the variable `etcd_SUFFIX`.
fn is_part_of_host(suffix: &str, values: &[Option<String>]) -> bool {
    let are_addresses = values.iter().flatten().all(|text| text.parse::<std::net::IpAddr>().is_ok());
    suffix == "member_name" || (suffix == "access_address" && are_addresses)
}

/// Returns the key for the variable `etcd_SUFFIX`. Most variables are named after an option of etcd.
fn build_key(suffix: &str, values: Vec<Option<String>>) -> ExtraKey {
    let (section, name) = match suffix {
        "version" | "client_port" | "peer_port" => (Section::Etcd, suffix.to_owned()),
        "data_dir" => (Section::Paths, "data".to_owned()),
        "compaction_retention" => (Section::Settings, "auto-compaction-retention".to_owned()),
        "tls_cipher_suites" => (Section::Settings, "cipher-suites".to_owned()),
        _ => (Section::Settings, suffix.replace('_', "-")),
    };
    ExtraKey { section, name, values }
}
