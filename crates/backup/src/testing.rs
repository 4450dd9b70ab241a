//! Backups for tests.

use crate::catalog::Stored;
use model::inventory::Place;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

pub(super) fn minute(number: i64) -> OffsetDateTime {
    time::macros::datetime!(2026-12-21 01:30 UTC) + time::Duration::minutes(number)
}

/// A backup from `CLUSTER:REVISION:KEYS`, which `:STATE` may follow. An unknown number is `?`.
pub(super) fn backup(text: &str, at: i64) -> Stored {
    let fields: Vec<&str> = text.split(':').collect();
    let (file, state) = (at.to_string(), fields.get(3).copied().unwrap_or("checksum"));
    let (revision, keys) = (fields[1].parse::<i64>().ok(), fields[2].parse::<u64>().ok());
    let manifest = json!({ "file": file, "cluster": "prod", "cluster_id": fields[0], "member": "a", "size": 1, "sha256": "",
        "taken": minute(at).format(&Rfc3339).unwrap(), "revision": revision, "keys": keys,
        "proof": { "state": state, "reason": "", "revision": revision, "keys": keys, "compacted": 0, "hash": 0, "confirmed_by": ["b"] } });
    let manifest = (state != "bare").then(|| serde_json::from_value(manifest).unwrap());
    Stored { place: Place::Folder(".".into()), file, size: 1, manifest, newer: None }
}

/// One backup per word and minute. The text has the oldest first, and the result the newest.
pub(super) fn history(text: &str) -> Vec<Stored> {
    let mut backups: Vec<Stored> = text.split(' ').zip(0..).map(|(word, at)| backup(word, at)).collect();
    backups.reverse();
    backups
}
