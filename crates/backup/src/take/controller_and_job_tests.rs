//! Backups are written and pruned twice: by the controller in Rust, and by the members' job in shell. Both get the same cases.

use super::encode::encode_backup;
use crate::catalog::Stored;
use crate::catalog::name::{BackupName, name_manual_backup};
use crate::restore::certificates::read_records;
use crate::retention::rules::predict_expired;
use crate::snapshot::unpack::open_compressed;
use crate::snapshot::{LocalFile, open_snapshot};
use crate::testing::{history, minute};
use crate::workspace::Workspace;
use common::testing::{SHELLS, run_in, shells};
use etcd::snapshot::manifest::{Manifest, manifest_name};
use etcd::snapshot::timestamp;
use hosts::fleet::TaskError;
use model::desired::sha256;
use model::inventory::{Inventory, Retention};
use model::scripts::BackupJobScript;
use std::fs;
use std::path::Path;
use storage::SecretSource;

const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../etcd/src/snapshot/etcd-3.5.16.db");
/// Names may contain what looks like an extension.
const CLUSTER: &str = "my.db-prod";

struct Encoding {
    compress: bool,
    encrypt: bool,
    extension: &'static str,
    format: u64,
    /// How a user gets the snapshot back.
    decoder: &'static str,
}

const ENCODINGS: [Encoding; 4] = [
    Encoding { compress: false, encrypt: false, extension: ".db", format: 1, decoder: "cat" },
    Encoding { compress: true, encrypt: false, extension: ".db.gz", format: 2, decoder: "gunzip" },
    Encoding { compress: false, encrypt: true, extension: ".db.age", format: 1, decoder: "age -d -i ../key" },
    Encoding {
        compress: true,
        encrypt: true,
        extension: ".db.gz.age",
        format: 2,
        decoder: "age -d -i ../key | gunzip",
    },
];

/// Backups as `CLUSTER:REVISION:KEYS[:STATE]`, the oldest first; `keep.last`; and the positions of those that stay.
const HISTORIES: [(&str, u32, &[usize]); 7] = [
    ("a:1:9 a:2:9 a:3:9 a:4:9 a:5:9", 1, &[4]),
    ("a:1:9 a:2:9 a:3:9 a:4:9 a:5:9", 3, &[2, 3, 4]),
    ("a:1:10 a:2:10 a:3:5", 1, &[2]),
    ("a:1:10 a:2:10 a:3:4 a:4:4", 1, &[1, 3]),
    ("a:1:9 a:2:9 b:3:9 b:4:9", 1, &[1, 3]),
    ("a:5:9 a:6:9 a:2:9 a:3:9", 1, &[1, 3]),
    ("a:1:9 a:2:9 a:3:9:damaged", 1, &[1, 2]),
];

#[track_caller]
fn run_at(shell: &str, folder: &Path, script: &str) {
    let ran = run_in(shell, &format!("cd '{}'\n{script}", folder.display()), b"", None);
    assert_eq!(ran.status, 0, "{shell}: {}", ran.stderr);
}

/// Runs `script` with the job's functions, in the subfolder `backups`. etcd's answers are recorded ones.
#[track_caller]
fn run_job(shell: &str, home: &Path, script: &str) {
    let (_main_part, functions) = BackupJobScript::DEFINITION.parts.split_last().unwrap();
    let set_up = format!(
        r#"CLUSTER={CLUSTER} MEMBER=a FOLDER=$PWD/backups JOB=$PWD ACTIVE=$PWD PKI_RECORD=$PWD/pki-record DATABASE='{SNAPSHOT}' TARGETS=
        HISTORY=$PWD/runs.log IS_DEFAULT=false KEEP_PERIODS='0 0 0 0' cluster_id=c1 own= same=1 is_extra=false endpoints= voters=
        fail() {{ echo "$1" >&2; exit 1; }}; sync() {{ :; }}; compare() {{ :; }}; plan_space() {{ surplus=; }}
        note() {{ :; }}; is_as_surveyed() {{ :; }}
        count_keys() {{ printf '"Revision" : 7\n"Count" : 3\n'; }}
        ctl() {{ cp "$DATABASE" "$private/db"; }}
        open_folder test"#
    );
    run_at(shell, home, &format!("{}\n{set_up}\n{script}\nclose_folder", functions.concat()));
}

async fn take_by_controller(home: &Path, encoding: &Encoding) -> Manifest {
    let mut settings =
        Inventory::parse(Path::new("a.yaml"), "{ cluster: a, hosts: [192.0.2.1] }", None).unwrap().backup;
    settings.compress = encoding.compress;
    settings.recipients.extend(fs::read_to_string(home.join("recipients")).ok().map(|key| key.trim().to_owned()));
    let workspace = Workspace::in_folder(home);
    let snapshot =
        open_snapshot(workspace.notifier, String::new(), LocalFile::permanent(SNAPSHOT.into())).await.unwrap();
    let manifest = Manifest::new(name_manual_backup(CLUSTER, minute(0)), CLUSTER, "c1".into(), "a", &snapshot.contents);
    let encode_file = |name| data_encoding::BASE64.encode(&fs::read(home.join(name)).unwrap_or_default());
    let (revoked, pki_record) = (encode_file("ssl/crl.der"), encode_file("pki-record"));
    let manifest = Manifest { taken: minute(0), revoked, pki_record, ..manifest };
    let backup = encode_backup(&settings, &workspace, &snapshot, manifest).await.unwrap();
    let folder = home.join("backups");
    fs::create_dir(&folder).unwrap();
    fs::copy(&backup.file.path, folder.join(&backup.manifest.file)).unwrap();
    fs::write(folder.join(manifest_name(&backup.manifest.file)), backup.manifest.to_json()).unwrap();
    backup.manifest
}

/// Checks the only backup in the subfolder `backups`, and deletes that folder.
fn check_stored_backup(home: &Path, encoding: &Encoding) {
    let folder = home.join("backups");
    let mut names: Vec<String> =
        fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    let [file, json_file] = &names[..] else { panic!("{names:?}") };
    assert_eq!(file.strip_suffix(encoding.extension), json_file.strip_suffix(".json"));
    let json = fs::read(folder.join(json_file)).unwrap();
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&json).unwrap()["format"], encoding.format);
    let manifest = Manifest::parse("", json_file, &json).unwrap().unwrap();
    let name = BackupName::parse(file).unwrap();
    assert_eq!((&manifest.file, name.cluster, name.taken), (file, Some(CLUSTER), manifest.taken));
    assert_eq!([&manifest.cluster, &manifest.cluster_id, &manifest.member], [CLUSTER, "c1", "a"]);
    let bytes = fs::read(folder.join(file)).unwrap();
    assert_eq!((manifest.size, manifest.sha256), (bytes.len() as u64, sha256(&bytes)));
    assert_eq!(manifest.plain_size, encoding.compress.then(|| fs::metadata(SNAPSHOT).unwrap().len()));
    run_at("sh", &folder, &format!("<{file} {} | cmp - '{SNAPSHOT}'", encoding.decoder));
    fs::remove_dir_all(folder).unwrap();
}

#[tokio::test]
async fn both_write_the_same_names_manifests_and_files() {
    for encoding in &ENCODINGS {
        let home = tempfile::tempdir().unwrap();
        if encoding.encrypt && !common::testing::installed("age") {
            continue;
        }
        if encoding.encrypt {
            run_at("sh", home.path(), "age-keygen -o key; age-keygen -y key >recipients");
        }
        take_by_controller(home.path(), encoding).await;
        check_stored_backup(home.path(), encoding);
        for shell in shells(&SHELLS) {
            run_job(shell, home.path(), &format!("COMPRESS={}; take", encoding.compress));
            check_stored_backup(home.path(), encoding);
        }
    }
}

#[tokio::test]
async fn both_carry_all_revocations_and_the_record() {
    for (certificates, encoding) in [(0, 0), (0, 3), (1, 2), (55, 0), (2000, 1), (2000, 3)] {
        let encoding = &ENCODINGS[encoding];
        if encoding.encrypt && !common::testing::installed("age") {
            continue;
        }
        let home = tempfile::tempdir().unwrap();
        let home = home.path();
        if encoding.encrypt {
            run_at("sh", home, "age-keygen -o key; age-keygen -y key >recipients");
        }
        // A list has about 350 bytes, and 35 more for each certificate.
        let list = vec![7; 350 + 35 * certificates];
        let record: String = (0..certificates).map(|number| format!("issued app {number:032x}\n")).collect();
        fs::create_dir(home.join("ssl")).unwrap();
        fs::write(home.join("ssl/crl.der"), &list).unwrap();
        fs::write(home.join("pki-record"), &record).unwrap();
        let mut texts = vec![take_by_controller(home, encoding).await.to_json()];
        for shell in shells(&SHELLS) {
            fs::remove_dir_all(home.join("backups")).unwrap();
            // The rotation reads the long manifest again.
            let script =
                "COMPRESS=true KEEP=1; take; rotate; read_row \"$(list_rows)\"; is_intact; cp \"$name.json\" ../of-job";
            run_job(shell, home, script);
            texts.push(fs::read_to_string(home.join("of-job")).unwrap());
        }
        for text in texts {
            let manifest: Manifest = serde_json::from_str(&text).unwrap();
            assert_eq!(manifest.revocation_list(), list);
            assert!(!encoding.encrypt || manifest.pki_record.is_empty(), "{text}");
            let key = SecretSource::File(home.join("key"));
            let read = read_records(&[manifest], Some(&key), Workspace::in_folder(home).notifier).await;
            assert_eq!(read.lines_beyond(&pki::Record::default()), record);
        }
    }
}

/// Writes the backups, the oldest first, with one encoding after the other. Returns their files' names.
fn write_history(folder: &Path, newest_first: &[Stored]) -> Vec<String> {
    fs::create_dir(folder).unwrap();
    let mut names = Vec::new();
    for (backup, encoding) in newest_first.iter().rev().zip(ENCODINGS.iter().cycle()) {
        let mut manifest = backup.manifest.clone().unwrap();
        manifest.file = format!("{CLUSTER}-{}-a{}", timestamp(manifest.taken), encoding.extension);
        manifest.sha256 = sha256("x");
        fs::write(folder.join(&manifest.file), "x").unwrap();
        fs::write(folder.join(manifest_name(&manifest.file)), manifest.to_json()).unwrap();
        names.push(manifest.file);
    }
    names
}

#[test]
fn both_keep_the_same_backups_of_hours_days_weeks_and_months() {
    // Two in one hour, and then further and further back, across the turn of a year.
    let hours_ago = [0, 0, 1, 5, 23, 25, 49, 100, 170, 340, 800, 1500, 9000];
    let newest_first: Vec<Stored> =
        (0..).zip(hours_ago).map(|(number, hours)| crate::testing::backup("a:1:9", 30 - number - 60 * hours)).collect();
    for [hourly, daily, weekly, monthly] in [[3, 0, 0, 0], [0, 4, 0, 0], [0, 0, 3, 0], [0, 0, 0, 3], [2, 2, 2, 9]] {
        let expired = predict_expired(&newest_first, Retention { last: 1, hourly, daily, weekly, monthly });
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("backups");
        let names = write_history(&folder, &newest_first);
        run_job("sh", home.path(), &format!("KEEP=1 KEEP_PERIODS='{hourly} {daily} {weekly} {monthly}'; rotate"));
        let deleted = names.iter().rev().enumerate().filter(|(_, name)| !folder.join(name).exists());
        let mut expired_by_job: Vec<usize> = deleted.map(|(position, _)| position).collect();
        assert!(!expired.is_empty() && expired.len() < hours_ago.len() - 2);
        expired_by_job.retain(|position| !expired.contains(position));
        assert_eq!(expired_by_job, [0; 0], "{hourly} {daily} {weekly} {monthly}");
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 2 * (hours_ago.len() - expired.len()));
    }
}

#[test]
fn both_keep_the_same_backups() {
    for (text, last, expected) in HISTORIES {
        let backups = history(text);
        let positions = 0..backups.len();
        let expired = predict_expired(&backups, Retention { last, ..Retention::default() });
        let kept: Vec<usize> =
            positions.clone().filter(|position| !expired.contains(&(backups.len() - 1 - position))).collect();
        assert_eq!(kept, expected, "the controller: {text}");
        for shell in shells(&SHELLS) {
            let home = tempfile::tempdir().unwrap();
            let folder = home.path().join("backups");
            let names = write_history(&folder, &backups);
            // A user has unpacked the second one. Deleting that copy would take the original's manifest along.
            fs::write(folder.join(names[1].trim_end_matches(".gz")), "unpacked").unwrap();
            run_job(shell, home.path(), &format!("KEEP={last}; rotate"));
            let is_whole = |name: &String| folder.join(name).exists() && folder.join(manifest_name(name)).exists();
            let kept: Vec<usize> = positions.clone().filter(|position| is_whole(&names[*position])).collect();
            assert_eq!(kept, expected, "{shell}: {text}");
        }
    }
}

#[tokio::test]
async fn damage_in_the_compressed_stream_makes_a_bad_backup() {
    let home = tempfile::tempdir().unwrap();
    let manifest = take_by_controller(home.path(), &ENCODINGS[1]).await;
    let path = home.path().join("backups").join(&manifest.file);
    let whole = fs::read(&path).unwrap();
    let workspace = Workspace::in_folder(home.path());
    let open = async |bytes: &[u8]| {
        fs::write(&path, bytes).unwrap();
        open_compressed(&workspace, String::new(), LocalFile::permanent(path.clone()), &manifest).await
    };
    assert!(open(&whole).await.is_ok());
    let mut cases =
        vec![Vec::new(), whole[..whole.len() - 1].to_vec(), whole.repeat(2), [&whole[..], b"more"].concat()];
    for position in [0, whole.len() / 2, whole.len() - 6] {
        let mut flipped = whole.clone();
        flipped[position] ^= 0xff;
        cases.push(flipped);
    }
    for (number, bytes) in cases.iter().enumerate() {
        assert!(matches!(open(bytes).await, Err(TaskError::BadBackup { .. })), "case {number}");
    }
}
