//! The chosen keys that a plan does not write, and the ways to their old values.

use super::SHOWN;
use super::commands::Commands;
use crate::cli::backup::escapes::escape;
use crate::cli::context::Context;
use backup::undelete::{Found, Pick, may_outlive_lease};
use backup::{Fate, Plan};
use common::error::Error;
use data_encoding::BASE64;
use etcd::snapshot::KeyFile;
use hosts::fleet::TaskError;
use model::kubernetes::Registry;
use report::json;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::io;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    NewValue,
    /// Such a key may be a lock, so it is never overwritten.
    NewValueWithLease,
    EndedLease,
    Kubernetes,
}

impl Reason {
    fn words(self) -> &'static str {
        match self {
            Self::NewValue => "not written, for a new value",
            Self::NewValueWithLease => "not written, for a new value and a lease",
            Self::EndedLease => "not written, for a lease that has ended",
            Self::Kubernetes => "not written, by the rules for Kubernetes",
        }
    }
}

struct Advice {
    /// The field in JSON.
    name: &'static str,
    purpose: &'static str,
    command: String,
}

pub(super) struct Skipped<'a> {
    keys: BTreeMap<Reason, Vec<&'a [u8]>>,
    advice: Vec<Advice>,
}

fn group_by_reason<'a>(plan: &'a Plan, registry: &Registry) -> BTreeMap<Reason, Vec<&'a [u8]>> {
    let mut keys: BTreeMap<Reason, Vec<&[u8]>> = BTreeMap::new();
    for (key, fate) in plan.keys() {
        let reason = match fate {
            Fate::PutBack | Fate::Overwrite | Fate::Same | Fate::Lock => continue,
            Fate::Changed => Reason::NewValue,
            Fate::Leased if plan.is_live(key) => Reason::NewValueWithLease,
            Fate::Leased if may_outlive_lease(registry, key) => Reason::EndedLease,
            Fate::Leased | Fate::Made | Fate::Orphaned | Fate::Protected => Reason::Kubernetes,
        };
        keys.entry(reason).or_default().push(key);
    }
    keys
}

impl<'a> Skipped<'a> {
    pub fn new(plan: &'a Plan, registry: &Registry, found: &Found, pick: Pick, commands: &Commands) -> Self {
        let keys = group_by_reason(plan, registry);
        let mut advice = Vec::new();
        let mut advise = |name, purpose, flag: &str, needs_consent: bool| {
            let yes = if needs_consent && !commands.can_confirm { " --yes" } else { "" };
            advice.push(Advice {
                name,
                purpose,
                command: commands.format_undelete(found, pick, &format!(" {flag}{yes}")),
            });
        };
        if keys.contains_key(&Reason::NewValue) || keys.contains_key(&Reason::NewValueWithLease) {
            advise("show_values", "to read the old values", "--show-values", false);
        }
        if keys.contains_key(&Reason::NewValue) {
            advise("overwrite", "to replace the new values with the old ones", "--overwrite", true);
        }
        if keys.contains_key(&Reason::EndedLease) {
            let purpose = "to write the keys whose lease has ended, as keys that never expire";
            advise("without_leases", purpose, "--without-leases", found.doubt.is_some());
        }
        Self { keys, advice }
    }

    pub fn describe(&self) -> String {
        let mut text = String::new();
        for (reason, keys) in &self.keys {
            text += &format!("{}:\n", reason.words());
            text.extend(keys.iter().take(SHOWN).map(|key| format!("  {}\n", escape(key))));
            if keys.len() > SHOWN {
                text += &format!("  and {} more; `--dry-run -o json` lists all\n", keys.len() - SHOWN);
            }
        }
        text.extend(self.advice.iter().map(|advice| format!("{}:\n  {}\n", advice.purpose, advice.command)));
        text
    }

    pub fn commands_by_name(&self) -> Map<String, Value> {
        self.advice.iter().map(|advice| (advice.name.to_owned(), advice.command.clone().into())).collect()
    }
}

/// Prints each key and its old value: escaped on two lines, or as JSON in base64.
pub(super) fn print_values(context: &Context, values: &KeyFile) -> Result<(), Error> {
    let printed = values.key_values(|one, _| {
        let text = if context.is_json() {
            json(&json!({ "v": 1, "key": BASE64.encode(&one.key), "value": BASE64.encode(&one.value) }))
        } else {
            format!("{}\n{}\n", escape(&one.key), escape(&one.value))
        };
        context.output.out(&text).map_err(io::Error::other)
    });
    printed.map_err(|error| {
        TaskError::Local { path: "the deleted values".to_owned(), source: io::Error::other(error) }.into()
    })
}
