//! Backups, and the snapshots from before upgrades.

use super::{Home, NEWER, RELEASES, STATE, files, fixture};
use etcd::snapshot::{Manifest, SnapshotStore};
use serde_json::{Value, json};
use std::fs;

const DEFAULT_FOLDER: &str = "lab.backups";
const BACKUP: &str = "lab-20261225T182900Z";

#[test]
fn snapshots_are_listed_verified_and_read() {
    for release in RELEASES {
        let (home, folder) = (Home::new(), format!("{STATE}/snapshots"));
        home.put(&format!("{release}/snapshots"), &folder);
        let name = SnapshotStore::new(home.path(&folder)).list().unwrap().remove(0).file;
        home.says("backup list", 0, &[&name]);
        home.says(&format!("backup verify {name}"), 0, &[" at revision ", "intact, not compared"]);
        home.says(&format!("backup get {name} greeting"), 0, &["hello"]);
        // The note of the verification leaves the manifest that of a snapshot.
        assert_eq!(SnapshotStore::new(home.path(&folder)).list().unwrap().len(), 1);
    }
}

#[test]
fn backups_are_listed_verified_and_read() {
    let home = Home::new();
    home.put("second/backups", "");
    home.says("backup list", 0, &[BACKUP, "1 key at revision 441"]);
    home.says("backup verify latest", 0, &["verified against node02"]);
    home.says("backup get latest greeting", 0, &["hello"]);
}

/// The released programs require their fields, with their types.
#[test]
fn manifests_are_written_back_whole() {
    for folder in ["first/snapshots", "second/snapshots", "second/backups"] {
        let file = files(&fixture(folder)).pop().unwrap();
        let (name, bytes) = (file.file_name().unwrap().to_str().unwrap(), fs::read(&file).unwrap());
        let mut want: Value = serde_json::from_slice(&bytes).unwrap();
        want["format"] = json!(1);
        want.as_object_mut().unwrap().entry("proof").or_insert(json!({ "state": "unverified" }));
        let manifest = Manifest::parse(folder, name, &bytes).unwrap().unwrap();
        assert!(manifest.more.is_empty(), "{manifest:?}");
        assert_eq!(serde_json::from_str::<Value>(&manifest.to_json()).unwrap(), want);
    }
}

#[test]
fn newer_manifests_are_refused_and_kept() {
    for (from, to) in [
        ("second/backups", String::new()),
        ("second/backups", DEFAULT_FOLDER.to_owned()),
        ("first/snapshots", format!("{STATE}/snapshots")),
    ] {
        let home = Home::new();
        home.put(from, &to);
        let folder = home.path(&to);
        let manifest =
            files(&folder).into_iter().find(|file| file.extension().is_some_and(|end| end == "json")).unwrap();
        fs::write(&manifest, fs::read_to_string(&manifest).unwrap().replacen('{', "{\"format\": 2,", 1)).unwrap();
        let contents = || files(&folder).iter().map(|file| fs::read(file).unwrap()).collect::<Vec<_>>();
        let (before, name) = (contents(), manifest.file_stem().unwrap().to_str().unwrap());
        let parts = [&format!("{name}.json"), NEWER];
        home.says("backup list", 0, &parts);
        for line in [format!("verify {name}.db"), format!("get {name}.db greeting"), format!("delete {name}.db")] {
            home.says(&format!("backup {line}"), 4, &parts);
        }
        if to == DEFAULT_FOLDER {
            home.says("backup prune", 4, &parts);
        }
        if from == "second/backups" {
            home.says("backup verify latest", 4, &parts);
        }
        assert_eq!(SnapshotStore::new(folder.clone()).list().unwrap(), []);
        assert!(contents() == before, "{from} was changed");
    }
}
