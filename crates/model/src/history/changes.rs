//! What a run has changed, and on which hosts.

use super::secrets::hide_in_value;
use crate::inventory::{Inventory, KeyChange};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What has become of a change on a host. Of two effects of one run, the later variant counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    Untouched,
    RolledBack,
    Changed,
    /// The change broke off, or the host decides by itself whether it stays.
    #[serde(other)]
    Unknown,
}

impl Effect {
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Untouched => "untouched",
            Self::RolledBack => "rolled back",
            Self::Changed => "changed",
            Self::Unknown => "perhaps changed",
        }
    }

    /// Whether the host may have the change now.
    #[must_use]
    pub fn may_last(self) -> bool {
        matches!(self, Self::Changed | Self::Unknown)
    }
}

/// A key of the inventory to which a run has given another value, or has tried to. `None` is a key that is not set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedKey {
    pub key: String,
    pub old: Option<String>,
    pub new: Option<String>,
    pub hosts: BTreeMap<String, Effect>,
}

impl ChangedKey {
    /// The change on no host yet, without secrets.
    #[must_use]
    pub fn of(change: &KeyChange) -> Self {
        let hide = |value: &String| hide_in_value(&change.key, value);
        Self {
            key: change.key.clone(),
            old: change.old.as_ref().map(hide),
            new: change.new.as_ref().map(hide),
            hosts: BTreeMap::new(),
        }
    }

    #[must_use]
    pub fn has_values_of(&self, other: &Self) -> bool {
        self.key == other.key && self.old == other.old && self.new == other.new
    }

    /// The key as messages name it.
    #[must_use]
    pub fn name(&self) -> &str {
        self.key.strip_prefix("settings.").unwrap_or(&self.key)
    }

    /// `election-timeout: 1000ms → 2500ms`
    #[must_use]
    pub fn describe(&self) -> String {
        let unset = if self.key.starts_with("settings.") { "default" } else { "none" };
        let old = self.old.as_deref().unwrap_or(unset);
        let new = self.new.as_deref().unwrap_or(unset);
        format!("{}: {old} → {new}", self.name())
    }
}

/// The change of the member list, as a change of the key `hosts.NAME`.
#[must_use]
pub fn member_key(host: &str, joins: bool) -> KeyChange {
    let key = format!("hosts.{host}");
    let member = Some("member".to_owned());
    if joins { KeyChange { key, old: None, new: member } } else { KeyChange { key, old: member, new: None } }
}

/// A change that is no key, such as a new right or a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Action {
    /// A phrase in the imperative.
    pub text: String,
    /// Empty if it concerns the whole cluster.
    pub hosts: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Changes {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<ChangedKey>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<Action>,
    /// The effect of the whole run on each host, also on those that have no record of it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub effects: BTreeMap<String, Effect>,
    /// What has failed, by host or `controller`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failures: BTreeMap<String, String>,
}

impl Changes {
    pub fn add_key(&mut self, change: &KeyChange, host: &str, effect: Effect) {
        let mut added = ChangedKey::of(change);
        if let Some(known) = self.keys.iter_mut().find(|known| known.has_values_of(&added)) {
            keep_stronger_effect(&mut known.hosts, host, effect);
            return;
        }
        added.hosts.insert(host.to_owned(), effect);
        self.keys.push(added);
    }

    /// Without a `host`, the action concerns the whole cluster.
    pub fn add_action(&mut self, text: &str, host: Option<&str>) {
        let hosts: BTreeSet<String> = host.map(str::to_owned).into_iter().collect();
        match self.actions.iter_mut().find(|known| known.text == text) {
            Some(known) => known.hosts.extend(hosts),
            None => self.actions.push(Action { text: text.to_owned(), hosts }),
        }
    }

    pub fn add_effect(&mut self, host: &str, effect: Effect) {
        keep_stronger_effect(&mut self.effects, host, effect);
    }

    /// Notes that the run has ended before its first change.
    pub fn set_all_untouched(&mut self, inventory: &Inventory) {
        self.effects = inventory.hosts.iter().map(|host| (host.name.clone(), Effect::Untouched)).collect();
        for change in &mut self.keys {
            change.hosts.values_mut().for_each(|effect| *effect = Effect::Untouched);
        }
    }

    /// Adds the changes of another part of the same run.
    pub fn merge(&mut self, other: &Self) {
        for change in &other.keys {
            let Some(known) = self.keys.iter_mut().find(|known| known.has_values_of(change)) else {
                self.keys.push(change.clone());
                continue;
            };
            change.hosts.iter().for_each(|(host, effect)| keep_stronger_effect(&mut known.hosts, host, *effect));
        }
        for action in &other.actions {
            self.add_action(&action.text, None);
            action.hosts.iter().for_each(|host| self.add_action(&action.text, Some(host)));
        }
        other.effects.iter().for_each(|(host, effect)| self.add_effect(host, *effect));
        self.failures.extend(other.failures.clone());
    }

    #[must_use]
    pub fn changes_members(&self) -> bool {
        self.keys.iter().any(|change| change.key.starts_with("hosts."))
    }

    /// All changes in one line, the keys first.
    #[must_use]
    pub fn summarize(&self) -> String {
        let mut parts: Vec<String> = self.keys.iter().map(ChangedKey::describe).collect();
        for action in &self.actions {
            // What a new value does to each host tells little beside that value.
            if self.keys.is_empty() || action.hosts.is_empty() {
                parts.push(action.text.clone());
            }
        }
        parts.join("; ")
    }

    /// Applies `edit` to every text.
    pub fn edit_texts(&mut self, edit: impl Fn(&str) -> String) {
        let edit_hosts =
            |effects: &BTreeMap<String, Effect>| effects.iter().map(|(host, effect)| (edit(host), *effect)).collect();
        for change in &mut self.keys {
            change.key = edit(&change.key);
            change.old = change.old.as_deref().map(&edit);
            change.new = change.new.as_deref().map(&edit);
            change.hosts = edit_hosts(&change.hosts);
        }
        for action in &mut self.actions {
            action.text = edit(&action.text);
            action.hosts = action.hosts.iter().map(|host| edit(host)).collect();
        }
        self.effects = edit_hosts(&self.effects);
        self.failures = self.failures.iter().map(|(host, message)| (edit(host), edit(message))).collect();
    }
}

fn keep_stronger_effect(effects: &mut BTreeMap<String, Effect>, host: &str, effect: Effect) {
    let known = effects.entry(host.to_owned()).or_insert(effect);
    *known = effect.max(*known);
}
