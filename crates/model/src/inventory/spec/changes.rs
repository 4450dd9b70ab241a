//! Compares specs key by key, without a list of the keys.

use super::member::MemberSpec;
use crate::inventory::backup::DEFAULT_SCHEDULE;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The beginning of the keys of etcd's options.
const SETTINGS: &str = "settings.";
/// Fields of a spec that are no keys of an inventory.
const INTERNAL: [&str; 3] = ["tls.prepares_peers", "paths.wal_name", "backup.default"];

/// A key with two values, as an inventory would write them. `None` is a key that is not set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    /// For example `client_port`, `tls.clients` or `settings.snapshot-count`.
    pub key: String,
    pub old: Option<String>,
    pub new: Option<String>,
}

/// What a deploy does with a changed key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Treatment {
    Applied,
    /// It is stored, and takes effect at this time.
    Later(&'static str),
    Refused,
}

impl KeyChange {
    /// The change of one of etcd's options, whose values get their unit.
    #[must_use]
    pub fn of_setting(name: &str, old: Option<&str>, new: Option<&str>) -> Self {
        let show = |value: &str| with_unit(name, value);
        Self { key: format!("{SETTINGS}{name}"), old: old.map(show), new: new.map(show) }
    }

    /// The name of etcd's option, if the key is one.
    #[must_use]
    pub fn setting(&self) -> Option<&str> {
        self.key.strip_prefix(SETTINGS)
    }

    /// The key as messages name it.
    #[must_use]
    pub fn name(&self) -> &str {
        self.setting().unwrap_or(&self.key)
    }

    /// The first part of the key, such as `tls`.
    #[must_use]
    pub fn section(&self) -> &str {
        self.key.split('.').next().unwrap_or_default()
    }

    /// Whether the key is about etcd's users, which are part of the data and not of a member's files.
    #[must_use]
    pub fn is_about_users(&self) -> bool {
        matches!(self.section(), "clients" | "auth")
    }

    #[must_use]
    pub fn treatment(&self) -> Treatment {
        match self.key.as_str() {
            "cluster" | "service" | "paths.config" | "paths.data" | "paths.wal" => Treatment::Refused,
            "pki.ca_lifetime" => Treatment::Later("with `etcd-ha certs renew --ca`, or the next CA"),
            "pki.renew_before" => Treatment::Later("with each deploy that close to a certificate's end"),
            _ if self.section() == "pki" => Treatment::Later("with new certificates: `etcd-ha certs renew`"),
            _ => Treatment::Applied,
        }
    }

    /// When the change takes effect, or what it leaves behind.
    #[must_use]
    pub fn remark(&self) -> Option<String> {
        if let Treatment::Later(when) = self.treatment() {
            return Some(format!("in effect {when}"));
        }
        let old = self.old.as_ref()?;
        match (self.key.as_str(), self.new.as_deref()) {
            ("paths.install", _) => {
                Some(format!("the releases in {old} stay there, and etcd runs from there until its next start"))
            }
            ("version", Some(new)) if new.split('.').nth(1) > old.split('.').nth(1) => {
                Some("no rollback crosses a minor version".to_owned())
            }
            ("paths.bin", _) => Some(format!("the links in {old} stay there")),
            ("backup.member_folder", Some(_)) => {
                Some(format!("the backups in {old} stay there until `etcd-ha backup delete`"))
            }
            ("firewall", Some("ignore")) => Some("the rules stay as they are".to_owned()),
            _ => None,
        }
    }
}

/// `client_port: 2379 → 2479`
impl fmt::Display for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unset = if self.setting().is_some() { "default" } else { "none" };
        write!(
            f,
            "{}: {} → {}",
            self.name(),
            self.old.as_deref().unwrap_or(unset),
            self.new.as_deref().unwrap_or(unset)
        )?;
        self.remark().map_or(Ok(()), |remark| write!(f, " ({remark})"))
    }
}

fn with_unit(setting: &str, value: &str) -> String {
    let Ok(number @ 1..) = value.parse::<u64>() else { return value.to_owned() };
    match setting {
        "heartbeat-interval" | "election-timeout" => format!("{number}ms"),
        "auth-token-ttl" => format!("{number}s"),
        _ if setting.ends_with("-bytes") => {
            let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
            let whole = units.into_iter().find(|(bits, _)| number.trailing_zeros() >= *bits);
            whole.map_or_else(|| format!("{number} bytes"), |(bits, unit)| format!("{}{unit}", number >> bits))
        }
        _ => value.to_owned(),
    }
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        Value::Array(items) if items.is_empty() => None,
        Value::Array(items) => Some(format!("[{}]", items.iter().filter_map(text).collect::<Vec<_>>().join(", "))),
        other => Some(other.to_string()),
    }
}

fn add_keys(prefix: &str, value: &Value, keys: &mut BTreeMap<String, String>) {
    for (name, value) in value.as_object().into_iter().flatten() {
        let key = format!("{prefix}{name}");
        if value.is_object() {
            add_keys(&format!("{key}."), value, keys);
        } else if let Some(text) = text(value) {
            keys.insert(key, text);
        }
    }
}

/// `own` without the change that all `others` share with it. Each of them has its written and its deployed value.
fn without_shared_change(own: &Value, others: &[(&Value, &Value)]) -> Value {
    let Some((_, first)) = others.first() else { return own.clone() };
    if others.iter().all(|(written, deployed)| *written == own && deployed == first) {
        return (*first).clone();
    }
    let (Value::Object(fields), Value::Object(deployed_fields)) = (own, first) else { return own.clone() };
    let field = |name: &String| {
        let others: Vec<_> = others.iter().map(|(written, deployed)| (&written[name], &deployed[name])).collect();
        (name.clone(), without_shared_change(&own[name], &others))
    };
    Value::Object(
        fields.keys().chain(deployed_fields.keys()).map(field).filter(|(_, value)| !value.is_null()).collect(),
    )
}

impl MemberSpec {
    fn to_value(&self) -> Value {
        serde_json::to_value(self).unwrap_or_default()
    }

    /// The JSON of format 1. Hosts store digests of this text, and those of earlier releases have to stay comparable.
    pub(crate) fn to_text_for_digest(&self) -> String {
        self.to_value_with_clients_as_text().to_string()
    }

    fn to_value_with_clients_as_text(&self) -> Value {
        let mut value = self.to_value();
        for (name, client) in &self.shared.clients {
            value["clients"][name] = Value::String(client.to_string());
        }
        value
    }

    fn keys(&self) -> BTreeMap<String, String> {
        let mut keys = BTreeMap::new();
        add_keys("", &self.to_value_with_clients_as_text(), &mut keys);
        keys.retain(|key, _| !INTERNAL.contains(&key.as_str()));
        if self.shared.backup.job.as_ref().is_some_and(|job| job.is_default) {
            keys.insert("backup.schedule".to_owned(), format!("{DEFAULT_SCHEDULE} (default)"));
        }
        keys
    }

    /// The keys that have other values in `new`.
    #[must_use]
    pub fn changes_to(&self, new: &Self) -> Vec<KeyChange> {
        if self == new {
            return Vec::new();
        }
        let (old, new) = (self.keys(), new.keys());
        let keys: BTreeSet<&String> =
            old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)).collect();
        let change = |key: &String| {
            let (old, new) = (old.get(key).cloned(), new.get(key).cloned());
            match key.strip_prefix(SETTINGS) {
                Some(name) => KeyChange::of_setting(name, old.as_deref(), new.as_deref()),
                None => KeyChange { key: key.clone(), old, new },
            }
        };
        keys.into_iter().map(change).collect()
    }

    /// The spec of a host that has lost its files, without the pending changes that it shares with all others. `others` has each
    /// of them as in the inventory, and as deployed.
    #[must_use]
    pub fn like_others(self, others: &[(Self, Self)]) -> Self {
        if others.iter().all(|(written, deployed)| written == deployed) {
            return self;
        }
        let values: Vec<_> =
            others.iter().map(|(written, deployed)| (written.to_value(), deployed.to_value())).collect();
        let others: Vec<_> = values.iter().map(|(written, deployed)| (written, deployed)).collect();
        serde_json::from_value(without_shared_change(&self.to_value(), &others)).unwrap_or(self)
    }
}
