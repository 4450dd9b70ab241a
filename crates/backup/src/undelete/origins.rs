//! Who deleted keys, and when. etcd's history has neither, so its revisions are matched with the last entries of a member's log.

use super::recent::{Change, Kind};
use crate::rewind::{Marks, Origin, origin_of};
use etcd::wal::{Effect, LogEntry};
use std::collections::BTreeMap;

/// Whether an entry can have made these changes. `may_expire` says whether the end of a lease can have deleted their keys.
fn explains(entry: &LogEntry, changes: &[Change], may_expire: bool) -> bool {
    let request = &entry.request;
    changes.iter().all(|change| match change.kind {
        Kind::Delete => {
            (may_expire && request.effect == Effect::Revoke)
                || request.deletes.iter().any(|range| range.has(&change.key))
        }
        Kind::Put | Kind::Mark | Kind::Encrypted => request.puts.iter().any(|key| *key == change.key),
    })
}

/// The origin of each revision with deletions, and the entries before all changes, if the log reaches that far.
pub(super) fn origins<'a>(
    changes: &[Change],
    mut entries: &'a [LogEntry],
    marks: &Marks,
    may_expire: impl Fn(i64) -> bool,
) -> (BTreeMap<i64, Origin>, Option<&'a [LogEntry]>) {
    let mut origins = BTreeMap::new();
    for changes in changes.chunk_by(|one, next| one.revision == next.revision).rev() {
        let revision = changes[0].revision;
        let Some(mut at) = entries.iter().rposition(|entry| explains(entry, changes, may_expire(revision))) else {
            return (origins, None);
        };
        // A request that is repeated deletes nothing the second time.
        while let Some(earlier) = entries[..at].iter().rposition(|entry| entry.request.effect.may_write())
            && entries[earlier].request.puts.is_empty()
            && explains(&entries[earlier], changes, false)
        {
            at = earlier;
        }
        origins.extend(origin_of(&entries[at], marks).map(|origin| (revision, origin)));
        entries = &entries[..at];
    }
    (origins, Some(entries))
}
