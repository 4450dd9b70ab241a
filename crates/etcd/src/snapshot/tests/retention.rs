use super::*;

fn day(day: u8) -> OffsetDateTime {
    datetime!(2026-11-01 12:00 UTC).replace_day(day).unwrap()
}

fn days(store: &SnapshotStore) -> Vec<u8> {
    store.list().unwrap().iter().map(|manifest| manifest.taken.day()).collect()
}

/// The manifests of `save` lack the number of keys, as those of earlier versions do.
#[test]
fn the_last_snapshot_before_a_break_outlives_those_that_showed_it() {
    for (keys, revision, cluster, want) in [(0, 9, "c1", &[2][..]), (4, 1, "c1", &[2]), (4, 9, "c2", &[3, 2])] {
        let state = tempfile::tempdir().unwrap();
        let store = SnapshotStore::new(state.path().to_owned());
        let [_, (_, last)] = [1, 2].map(|number| save(&store, day(number)).unwrap());
        let (mut snapshot, file) = (store.create().unwrap(), file_name(day(3), &FROM, &TO) + ".age");
        snapshot.write(REAL).unwrap();
        let (client_keys, client_revision, cluster_id) = (Some(keys), Some(revision), cluster.to_owned());
        snapshot.save(&Manifest { file, taken: day(3), client_keys, client_revision, cluster_id, ..last }).unwrap();
        (4..=12).for_each(|number| drop(save(&store, day(number)).unwrap()));
        assert_eq!(days(&store), [&[12, 11, 10, 9, 8], want].concat());
    }
}

#[test]
fn a_damaged_snapshot_replaces_none() {
    let state = tempfile::tempdir().unwrap();
    let store = SnapshotStore::new(state.path().to_owned());
    let [_, (second, _), ..] = [1, 2, 3, 4, 5].map(|number| save(&store, day(number)).unwrap());
    std::fs::write(second, vec![0; REAL.len()]).unwrap();
    save(&store, day(6)).unwrap();
    assert_eq!(days(&store), [6, 5, 4, 3, 1]);
}

#[test]
fn a_backup_in_the_folder_is_not_deleted_and_a_mark_keeps_the_other_fields() {
    let state = tempfile::tempdir().unwrap();
    let store = SnapshotStore::new(state.path().to_owned());
    let write =
        |manifest: &Manifest| store.put(&manifest::manifest_name(&manifest.file), manifest.to_json().as_bytes());
    let [(backup, first), (_, mut second)] = [1, 2].map(|number| save(&store, day(number)).unwrap());
    write(&Manifest { etcd_ha: None, ..first }).unwrap();
    (second.cluster_id, second.proof) = ("c0".to_owned(), manifest::Proof::Checksum);
    second.more.insert("later".to_owned(), 1.into());
    write(&second).unwrap();
    (3..=9).for_each(|number| drop(save(&store, day(number)).unwrap()));
    assert_eq!((backup.exists(), days(&store)), (true, vec![9, 8, 7, 6, 5, 2]));
    second.before_break = Some(history::Break::Cluster);
    assert_eq!(store.list().unwrap()[5], second);
}
