use super::bolt::{self, Item};
mod drafts;
mod retention;

use super::*;
use common::error::Error;
use data_encoding::HEXLOWER;
use proptest::prelude::*;
use semver::Version;
use sha2::{Digest, Sha256};
use std::io::Cursor;
use std::os::unix::fs::PermissionsExt as _;
use time::OffsetDateTime;
use time::macros::datetime;

/// A snapshot of etcd 3.5.16 after eight changes of six keys, a compaction at revision 4 and another change.
const REAL: &[u8] = include_bytes!("etcd-3.5.16.db");

const PAGE: usize = 1024;

/// A database for tests, built page by page.
struct Database(Vec<u8>);

impl Database {
    /// Two meta pages with this root page, and room for `pages` in total.
    fn new(root: u64, pages: u64) -> Self {
        let mut database = Self(vec![0; PAGE * pages as usize]);
        for number in 0..2 {
            let mut meta = Vec::new();
            for word in [0xED0C_DAEDu32, 2, PAGE as u32, 0] {
                meta.extend(word.to_le_bytes());
            }
            for word in [root, 0, u64::MAX, pages, 7 + number] {
                meta.extend(word.to_le_bytes());
            }
            let sum = meta
                .iter()
                .fold(0xcbf2_9ce4_8422_2325u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3));
            meta.extend(sum.to_le_bytes());
            database.put(number, &[page_header(number, 4, 0, 0), meta].concat());
        }
        database
    }

    fn put(&mut self, number: u64, bytes: &[u8]) {
        let at = PAGE * number as usize;
        self.0[at..at + bytes.len()].copy_from_slice(bytes);
    }

    fn leaf(&mut self, number: u64, entries: &[(u32, &[u8], &[u8])]) {
        let room = leaf(0, 0, entries).len();
        self.put(number, &leaf(number, (room.saturating_sub(1) / PAGE) as u32, entries));
    }

    fn branch(&mut self, number: u64, children: &[u64]) {
        let mut bytes = page_header(number, 1, children.len() as u16, 0);
        for child in children {
            bytes.extend([0; 8]);
            bytes.extend(child.to_le_bytes());
        }
        self.put(number, &bytes);
    }

    /// The number of entries, or the error.
    fn walk(&self) -> Result<u64, String> {
        let mut entries = 0;
        let result = bolt::walk(Cursor::new(&self.0), self.0.len() as u64, |item| {
            entries += u64::from(matches!(item, Item::Entry(..)));
            Ok(())
        });
        result.map(|_| entries).map_err(|error| error.to_string())
    }

    fn snapshot(mut self) -> Vec<u8> {
        add_checksum(&mut self.0);
        self.0
    }
}

/// Appends the SHA-256.
fn add_checksum(database: &mut Vec<u8>) {
    let sum = Sha256::digest(&database);
    database.extend_from_slice(&sum);
}

fn page_header(number: u64, flags: u16, count: u16, overflow: u32) -> Vec<u8> {
    [&number.to_le_bytes()[..], &flags.to_le_bytes(), &count.to_le_bytes(), &overflow.to_le_bytes()].concat()
}

fn leaf(number: u64, overflow: u32, entries: &[(u32, &[u8], &[u8])]) -> Vec<u8> {
    let mut bytes = page_header(number, 2, entries.len() as u16, overflow);
    let mut data = Vec::new();
    for (index, (flags, key, value)) in entries.iter().enumerate() {
        let offset = 16 * (entries.len() - index) + data.len();
        for word in [*flags, offset as u32, key.len() as u32, value.len() as u32] {
            bytes.extend(word.to_le_bytes());
        }
        data.extend([*key, *value].concat());
    }
    [bytes, data].concat()
}

fn bucket(root: u64) -> Vec<u8> {
    [root.to_le_bytes(), [0; 8]].concat()
}

fn inline(entries: &[(u32, &[u8], &[u8])]) -> Vec<u8> {
    [bucket(0), leaf(0, 0, entries)].concat()
}

fn revision_key(main: u64) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &[0; 8]].concat()
}

/// Three keys below a branch with two leaves, one of which has an overflow page, and an inline bucket `meta`.
fn database() -> Database {
    let mut database = Database::new(2, 9);
    let compacted = revision_key(9);
    let meta = inline(&[(0, b"consistent_index", &[1; 8]), (0, b"scheduledCompactRev", &compacted)]);
    database.leaf(2, &[(1, b"key", &bucket(3)), (1, b"meta", &meta)]);
    database.branch(3, &[4, 7]);
    let large = vec![b'x'; 2 * PAGE];
    let keys: Vec<_> = (2..5).map(revision_key).collect();
    database.leaf(4, &[(0, &keys[0], b"one"), (0, &keys[1], &large)]);
    database.leaf(7, &[(0, &keys[2], b"three")]);
    database
}

#[test]
fn a_page_can_hold_four_large_values() {
    let value = vec![7; 17 << 20];
    let mut database = Database::new(2, (69 << 20) / PAGE as u64);
    database.leaf(2, &[(1, b"key", &[3, 0].map(u64::to_le_bytes).concat())]);
    database.leaf(3, &[b"a", b"b", b"c", b"d"].map(|key| (0, &key[..], &value[..])));
    assert_eq!(database.walk(), Ok(4));
}

#[test]
fn the_offset_of_each_value_is_where_the_file_has_it() {
    let Database(bytes) = database();
    let mut entries = 0;
    let visit = |item: Item<'_>| {
        if let Item::Entry(_, value, offset) = item {
            assert_eq!(&bytes[offset as usize..][..value.len()], value);
            entries += 1;
        }
        Ok(())
    };
    bolt::walk(Cursor::new(&bytes), bytes.len() as u64, visit).unwrap();
    assert_eq!(entries, 5);
}

#[test]
fn contents_are_those_that_etcdutl_prints() {
    let contents = read(&mut Cursor::new(REAL)).unwrap();
    // etcdutl 3.5.16 snapshot status -w json: {"hash":3750297896,"revision":9,"totalKey":16,"totalSize":20480}
    assert_eq!((contents.hash, contents.revision, contents.keys, contents.size), (3_750_297_896, 9, 16, 20_480 + 32));
    assert_eq!(contents.newest, 9);
    assert_eq!(contents.sha256, HEXLOWER.encode(&Sha256::digest(REAL)));
}

#[test]
fn branches_overflow_pages_and_inline_buckets_are_visited() {
    let mut found = Vec::new();
    let database = database();
    bolt::walk(Cursor::new(&database.0), database.0.len() as u64, |item| {
        found.push(match item {
            Item::Bucket(name) => String::from_utf8_lossy(name).into_owned(),
            Item::Entry(key, value, _) => format!("{} {}", key.len(), value.len()),
        });
        Ok(())
    })
    .unwrap();
    assert_eq!(found, ["key", "17 3", "17 2048", "17 5", "meta", "16 8", "19 17"]);
}

#[test]
fn newest_revision_includes_deleted_and_compacted_keys() {
    let contents = read(&mut Cursor::new(database().snapshot())).unwrap();
    assert_eq!((contents.revision, contents.newest, contents.keys), (4, 9, 5));
    assert!(contents.reaches(9).is_ok());
    let old = contents.reaches(10).unwrap_err();
    let message = "the snapshot ends at revision 9, and the member was at revision 10 before it was taken";
    assert_eq!(old.to_string(), message);
    // An empty store is at revision 1.
    let mut empty = Database::new(2, 3);
    empty.leaf(2, &[(1, b"key", &inline(&[]))]);
    let contents = read(&mut Cursor::new(empty.snapshot())).unwrap();
    assert_eq!((contents.revision, contents.newest, contents.keys), (0, 1, 0));
}

#[test]
fn damaged_snapshots_are_rejected() {
    let error = |bytes: Vec<u8>| Error::from(read(&mut Cursor::new(bytes)).unwrap_err()).line();
    let truncated = |size| format!("the snapshot of {size} bytes is truncated: it does not end with a SHA-256");
    assert_eq!(error(Vec::new()), truncated(0));
    assert_eq!(error(vec![0; 32]), truncated(32));
    assert_eq!(error(REAL[..20_480].to_vec()), truncated(20_480));
    assert_eq!(error(REAL[..10_000].to_vec()), truncated(10_000));
    // `etcdutl snapshot status` accepts this one.
    let mut flipped = REAL.to_vec();
    flipped[20_000] ^= 1;
    let message = error(flipped);
    assert!(message.starts_with("the snapshot is damaged: its SHA-256 is "), "{message}");
    let mut no_database = vec![0; 4096];
    add_checksum(&mut no_database);
    let damaged = "the database in the snapshot is damaged";
    let message = format!("{damaged}: it is not a bbolt database: both meta pages are invalid");
    assert_eq!(error(no_database), message);
    let mut half = database().0[..PAGE * 4].to_vec();
    add_checksum(&mut half);
    assert_eq!(error(half), format!("{damaged}: it is truncated: it has 4 of 9 pages"));
    let mut short = Database::new(2, 3);
    short.leaf(2, &[(1, b"key", &inline(&[(0, b"short", b"")]))]);
    assert_eq!(error(short.snapshot()), format!("{damaged}: a key has no revision"));
}

type Change<'a> = &'a dyn Fn(&mut Database);

#[test]
fn damaged_pages_are_named() {
    let cases: [(&str, Change<'_>); 11] = [
        ("page 3 is used twice", &|database| database.branch(3, &[4, 3])),
        ("page 4 is used twice", &|database| database.branch(3, &[4, 4])),
        // Page 6 is an overflow page.
        ("page 6 has the number of another page", &|database| database.branch(3, &[4, 6])),
        ("page 9 is outside of the file", &|database| database.branch(3, &[9])),
        ("page 1 is outside of the file", &|database| database.branch(3, &[1])),
        ("page 8 is outside of the file", &|database| {
            database.branch(3, &[8]);
            database.put(8, &page_header(8, 2, 0, u32::MAX));
        }),
        ("page 4 is not sorted", &|database| database.branch(3, &[7, 4])),
        ("page 7 is neither a branch nor a leaf", &|database| database.put(7, &page_header(7, 16, 0, 0))),
        ("page 7 is truncated", &|database| database.put(7, &page_header(7, 2, 200, 0))),
        ("page 2 has an entry outside of all buckets", &|database| database.leaf(2, &[(0, b"key", b"")])),
        ("page 2 has a bucket within a bucket", &|database| {
            database.leaf(2, &[(1, b"key", &inline(&[(1, b"inner", &bucket(4))]))]);
        }),
    ];
    for (error, change) in cases {
        let mut database = database();
        change(&mut database);
        assert_eq!(database.walk(), Err(error.to_owned()));
    }
    // Entries that overlap.
    let mut again = database();
    let mut bytes = leaf(7, 0, &[(0, b"a", &[0; 900]), (0, b"b", &[0; 9])]);
    bytes[16 + 16 + 4..][..4].copy_from_slice(&16u32.to_le_bytes());
    bytes[16 + 16 + 12..][..4].copy_from_slice(&900u32.to_le_bytes());
    again.put(7, &bytes);
    again.branch(3, &[7]);
    assert_eq!(again.walk(), Err("page 7 has overlapping entries".to_owned()));
}

#[test]
fn newest_valid_meta_page_counts() {
    let mut database = database();
    database.0[30] ^= 1;
    assert_eq!(database.walk(), Ok(5));
    database.0[PAGE + 30] ^= 1;
    assert!(database.walk().is_err());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn damaged_databases_cause_neither_panics_nor_endless_work(
        flips in prop::collection::vec((0usize..20_480, any::<u8>()), 1..12),
        cut in prop_oneof![3 => Just(20_480usize), 1 => 0usize..20_480],
        is_real in any::<bool>(),
    ) {
        let mut bytes = if is_real { REAL[..20_480].to_vec() } else { database().0 };
        bytes.truncate(cut);
        for (at, value) in flips {
            let length = bytes.len().max(1);
            if let Some(byte) = bytes.get_mut(at % length) {
                *byte = value;
            }
        }
        let mut visited = 0;
        let _ = bolt::walk(Cursor::new(&bytes), bytes.len() as u64, |item| {
            visited += match item {
                Item::Bucket(name) => name.len(),
                Item::Entry(key, value, _) => key.len() + value.len(),
            };
            Ok(())
        });
        prop_assert!(visited <= bytes.len(), "{visited} bytes were visited of {}", bytes.len());
    }

    #[test]
    fn every_flipped_bit_is_detected(at in 0usize..REAL.len(), bit in 0u8..8) {
        let mut bytes = REAL.to_vec();
        bytes[at] ^= 1 << bit;
        let result = read(&mut Cursor::new(bytes));
        prop_assert!(matches!(result, Err(SnapshotError::WrongChecksum { .. })), "{result:?}");
    }
}

const FROM: Version = Version::new(3, 4, 23);
const TO: Version = Version::new(3, 5, 16);

fn save(store: &SnapshotStore, at: OffsetDateTime) -> Result<(std::path::PathBuf, Manifest), SnapshotError> {
    let mut snapshot = store.create()?;
    REAL.chunks(7000).try_for_each(|part| snapshot.write(part))?;
    let contents = snapshot.verify(9)?;
    let manifest = Manifest {
        from: Some(FROM),
        to: Some(TO),
        applied: Some(9),
        taken: at,
        etcd_ha: Some("0.1.0".into()),
        ..Manifest::new(file_name(at, &FROM, &TO), "prod", "c1".into(), "node02", &contents)
    };
    snapshot.save(&manifest).map(|path| (path, manifest))
}

fn names(folder: &std::path::Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn snapshots_are_saved_with_a_manifest_for_their_owner_only() {
    let state = tempfile::tempdir().unwrap();
    let folder = state.path().join("etcd-ha/prod/snapshots");
    let store = SnapshotStore::new(folder.clone());
    assert_eq!(store.list().unwrap(), []);
    let (path, manifest) = save(&store, datetime!(2026-11-24 03:15:00 +1)).unwrap();
    assert_eq!(path, folder.join("20261124T021500Z-3.4.23-to-3.5.16.db"));
    let all = ["20261124T021500Z-3.4.23-to-3.5.16.db", "20261124T021500Z-3.4.23-to-3.5.16.json"];
    assert_eq!(names(&folder), all);
    assert_eq!(std::fs::read(&path).unwrap(), REAL);
    let mode = |path: &std::path::Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!([mode(&folder), mode(&path), mode(&folder.join(all[1]))], [0o700, 0o600, 0o600]);
    assert_eq!(store.list().unwrap(), [manifest]);
    let text = std::fs::read_to_string(folder.join(all[1])).unwrap();
    assert!(text.contains("\n  \"taken\": \"2026-11-24T03:15:00+01:00\",\n"), "{text}");
    // An existing snapshot is not replaced.
    let twice = save(&store, datetime!(2026-11-24 02:15:00 UTC)).unwrap_err();
    assert!(Error::from(twice).line().contains("20261124T021500Z-3.4.23-to-3.5.16.json`: "));
    assert_eq!(names(&folder), all);
}

#[test]
fn damaged_snapshots_are_not_saved() {
    let state = tempfile::tempdir().unwrap();
    let store = SnapshotStore::new(state.path().join("snapshots"));
    let mut snapshot = store.create().unwrap();
    snapshot.write(&REAL[..20_001]).unwrap();
    let error = Error::from(snapshot.verify(9).unwrap_err());
    assert!(error.line().contains("of 20001 bytes is truncated"), "{}", error.line());
    assert!(error.hint().unwrap().starts_with("nothing was changed: run the same command again"));
    drop(snapshot);
    assert_eq!(names(&state.path().join("snapshots")), [""; 0]);
}

#[test]
fn five_snapshots_are_kept_and_other_files_are_not_deleted() {
    let state = tempfile::tempdir().unwrap();
    let store = SnapshotStore::new(state.path().to_path_buf());
    let others = [
        "20200101T000000Z-3.4.23-to-3.5.16.db",
        "20200102T000000Z-3.4.23-to-3.5.16.db",
        "20200102T000000Z-3.4.23-to-3.5.16.json",
        "before-the-move.db",
        "notes.json",
    ];
    for name in others {
        std::fs::write(store.path(name), "{}").unwrap();
    }
    let day = |day: u8| datetime!(2026-11-01 12:00 UTC).replace_day(day).unwrap();
    for number in 1..=7 {
        save(&store, day(number)).unwrap();
    }
    let days =
        |store: &SnapshotStore| store.list().unwrap().iter().map(|manifest| manifest.taken.day()).collect::<Vec<_>>();
    assert_eq!(days(&store), [7, 6, 5, 4, 3]);
    let here = names(state.path());
    assert_eq!(here.len(), 5 * 2 + others.len(), "{here:?}");
    assert!(others.iter().all(|name| here.iter().any(|here| here == name)), "{here:?}");
    // After the clock was set back, the new snapshot is kept although its name is older.
    save(&store, day(1)).unwrap();
    assert_eq!(days(&store), [7, 6, 5, 4, 1]);
    // A changed file is neither counted nor deleted.
    std::fs::write(store.path("20261107T120000Z-3.4.23-to-3.5.16.db"), "changed").unwrap();
    save(&store, day(8)).unwrap();
    assert_eq!(days(&store), [8, 6, 5, 4, 1]);
    assert!(store.path("20261107T120000Z-3.4.23-to-3.5.16.db").exists());
}

#[test]
fn leftovers_are_deleted_after_a_minute() {
    let state = tempfile::tempdir().unwrap();
    let store = SnapshotStore::new(state.path().to_path_buf());
    for (name, minutes) in [(".incoming-old", 2), (".incoming-new", 0), ("other", 61)] {
        let file = std::fs::File::create(store.path(name)).unwrap();
        file.set_modified(std::time::SystemTime::now() - std::time::Duration::from_secs(minutes * 60)).unwrap();
    }
    drop(store.create().unwrap());
    assert_eq!(names(state.path()), [".incoming-new", "other"]);
}

#[test]
fn other_snapshots_do_not_push_out_that_of_an_upgrade() {
    let state = tempfile::tempdir().unwrap();
    let store = SnapshotStore::new(state.path().to_owned());
    let (path, upgrade) = save(&store, datetime!(2026-11-24 02:15:00 UTC)).unwrap();
    for hour in 1..=6 {
        let file = file_name(upgrade.taken + time::Duration::hours(hour), &TO, &TO);
        let mut snapshot = store.create().unwrap();
        snapshot.write(REAL).unwrap();
        snapshot.save(&Manifest { file, from: Some(TO), ..upgrade.clone() }).unwrap();
    }
    assert_eq!((path.exists(), store.list().unwrap().len()), (true, 6));
}
