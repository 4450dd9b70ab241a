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
