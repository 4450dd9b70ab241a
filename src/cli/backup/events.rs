//! Deletions, as `backup timeline` and `undelete` show them.

use super::escapes::escape;
use crate::cli::terminal::times::rfc3339;
use backup::rewind::{Actor, Deletion};
use report::count;
use serde_json::{Value, json};
use time::OffsetDateTime;

pub(crate) fn time(seconds: Option<i64>) -> Option<String> {
    OffsetDateTime::from_unix_timestamp(seconds?).ok().map(rfc3339)
}

pub(crate) fn event(deletion: &Deletion) -> String {
    let Deletion { first, last, keys, .. } = *deletion;
    let revisions = if first == last { format!("revision {first}") } else { format!("revisions {first} to {last}") };
    let (many, prefix) = (count(keys as usize, "key"), escape(&deletion.prefix[..deletion.prefix.len().min(200)]));
    let what = match &deletion.namespace {
        _ if keys == 1 => format!("the key `{prefix}`"),
        Some(name) => format!("{many} in the namespace `{}`", escape(name.as_bytes())),
        None if prefix.is_empty() => many.clone(),
        None => format!("{many} with the prefix `{prefix}`"),
    };
    let what = match &deletion.definition {
        Some(name) => format!("{many} of the definition `{}`", escape(name.as_bytes())),
        None => what,
    };
    let by = match &deletion.actor {
        Actor::Unknown => String::new(),
        Actor::User(name) => format!(" by the user `{}`", escape(name.as_bytes())),
        Actor::Lease => " at the end of a lease".to_owned(),
    };
    let when = match (time(deletion.after), time(deletion.before)) {
        (Some(after), Some(before)) => format!("\n  between {after} and {before}"),
        (Some(after), None) => format!("\n  after {after}"),
        (None, Some(before)) => format!("\n  before {before}"),
        (None, None) => String::new(),
    };
    format!("{revisions}: {what} deleted{by}{when}")
}

pub(crate) fn event_json(one: &Deletion) -> Value {
    let user = if let Actor::User(name) = &one.actor { Some(name) } else { None };
    json!({ "first_revision": one.first, "last_revision": one.last, "keys": one.keys, "prefix": escape(&one.prefix),
        "samples": one.samples.iter().map(|key| escape(key)).collect::<Value>(), "namespace": one.namespace,
        "definition": one.definition, "user": user, "by_lease": one.actor == Actor::Lease, "after": time(one.after),
        "before": time(one.before) })
}

/// The command that brings its keys back. `flags` has a space before each.
pub(crate) fn undelete_command(deletion: &Deletion, flags: &str) -> String {
    format!("etcd-ha undelete --revision {}{flags}", deletion.last)
}
