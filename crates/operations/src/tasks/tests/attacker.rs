//! A user who owns a folder in which root works, and replaces the files that root creates there.

use super::task;
use crate::tasks::TaskKind;
use model::cluster::scene::Scene;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

/// Replaces every file that appears in `folder` with a link to `victim`.
fn exchange(folder: &Path, victim: &Path, stop: &AtomicBool) {
    while !stop.load(Ordering::Relaxed) {
        for entry in fs::read_dir(folder).unwrap().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_file()) && fs::remove_file(entry.path()).is_ok() {
                let _ = symlink(victim, entry.path());
            }
        }
    }
}

#[test]
fn a_copy_changes_no_other_file_whatever_is_put_in_its_place() {
    let top = tempfile::tempdir().unwrap();
    let [src, folder, victim] = ["src", "folder", "victim"].map(|name| top.path().join(name));
    fs::write(&src, "contents\n").unwrap();
    fs::create_dir(&folder).unwrap();
    fs::write(&victim, "secret\n").unwrap();
    fs::set_permissions(&victim, fs::Permissions::from_mode(0o600)).unwrap();
    let owner = std::process::Command::new("id").args(["-un"]).output().unwrap();
    let owner = String::from_utf8(owner.stdout).unwrap();
    let written = format!(
        r#"{{"copy": {{"src": "{}", "dest": "{}/dest", "owner": "{}"}}}}"#,
        src.display(),
        folder.display(),
        owner.trim()
    );
    let TaskKind::Host(crate::tasks::HostTaskKind::Copy(task)) = task(&written) else { panic!() };
    let scene = Scene::fresh();
    let cluster = scene.cluster();
    let script = task.script(&scene.node(&cluster)).unwrap();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| exchange(&folder, &victim, &stop));
        for _ in 0..30 {
            let _ = common::testing::sh(&script, b"contents\n", None);
        }
        stop.store(true, Ordering::Relaxed);
    });
    let mode = fs::metadata(&victim).unwrap().permissions().mode() & 0o777;
    assert_eq!((fs::read_to_string(&victim).unwrap().as_str(), mode), ("secret\n", 0o600));
}
