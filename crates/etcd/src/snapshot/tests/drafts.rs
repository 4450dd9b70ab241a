//! Snapshots that are not saved yet.

use super::*;

fn draft(folder: &std::path::Path, bytes: &[u8]) -> NewSnapshot {
    let mut draft = SnapshotStore::new(folder.join("incoming")).create().unwrap();
    draft.write(bytes).unwrap();
    draft.verify(9).unwrap();
    draft
}

#[test]
fn a_verification_indexes_the_keys_if_it_can_decode_all() {
    let state = tempfile::tempdir().unwrap();
    let mut real = draft(state.path(), REAL);
    let summary = |keys: Keyspace| (keys.count(), keys.compacted, keys.hash(4).unwrap(), keys.version, keys.peer_urls);
    assert_eq!(summary(real.take_index().unwrap()), summary(Keyspace::open(real.path()).unwrap()));
    assert!(draft(state.path(), &database().snapshot()).take_index().is_none());
}

#[test]
fn a_draft_is_linked_into_one_folder_only() {
    let state = tempfile::tempdir().unwrap();
    let [first, second] = ["first", "second"].map(|name| SnapshotStore::new(state.path().join(name)));
    let draft = draft(state.path(), REAL);
    first.put("taken.db", &b"other"[..]).unwrap();
    for (store, name, want) in [(&first, "taken.db", false), (&first, "a.db", true), (&second, "a.db", false)] {
        assert_eq!(store.link(name, draft.path()).unwrap(), want, "{store:?} {name}");
    }
    drop(draft);
    assert_eq!(std::fs::read(first.path("a.db")).unwrap(), REAL);
    assert_eq!(std::fs::metadata(first.path("a.db")).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(names(&state.path().join("second")).is_empty() && names(&state.path().join("incoming")).is_empty());
}
