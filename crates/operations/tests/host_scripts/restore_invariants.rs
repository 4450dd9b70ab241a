//! What must hold between any two steps of a restore and of its undo.

use crate::disk::is_within;
use crate::host::FakeHost;
use crate::programs::ProgramCall;
use crate::restore_steps::{OLD_DATA, RESTORE_FOLDER, read_stage};
use crate::sandbox::SNAPSHOT;

/// A folder with data of the member, and the two places beside it that a restore uses.
pub struct DataPlaces {
    pub live: String,
    old: String,
    staged: String,
}

impl DataPlaces {
    pub fn new(parent: &str, name: &str) -> Self {
        Self {
            live: format!("{parent}/{name}"),
            old: format!("{parent}/{RESTORE_FOLDER}/old"),
            staged: format!("{parent}/{RESTORE_FOLDER}/new"),
        }
    }
}

/// Returns the text that stands for the data in a folder.
pub fn read_data<'a>(host: &'a FakeHost, folder: &str) -> Option<&'a str> {
    host.disk.read(&format!("{folder}/content"))
}

/// Panics if the data that the member had before the restore is neither in place nor put aside.
pub fn require_old_data(host: &FakeHost, places: &DataPlaces) {
    let copies = [read_data(host, &places.live), read_data(host, &places.old)];
    assert!(copies.contains(&Some(OLD_DATA)), "the old data of {} is lost", places.live);
}

/// Panics if the recorded stage promises more than the disk has. The next run relies on the stage alone.
pub fn require_truthful_stage(host: &FakeHost, places: &DataPlaces) {
    let live_data = read_data(host, &places.live);
    let staged_data = read_data(host, &places.staged);
    match read_stage(host) {
        Some("staged") => {
            assert_eq!(staged_data, Some(SNAPSHOT));
            assert!(host.disk.is_synced(&places.staged), "the staged data is not synced");
        }
        Some("stopped" | "undoing") => {
            assert!([live_data, staged_data].contains(&Some(SNAPSHOT)), "the restored data is lost");
            assert!(host.disk.has_synced_contents("config/restore/generation"), "the kept generation is not synced");
        }
        Some("swapped" | "verified" | "done") => {
            assert_eq!(live_data, Some(SNAPSHOT));
            assert!(host.disk.is_synced(&places.live) && host.disk.is_synced(&places.old), "the swap is not synced");
        }
        Some("undone") => {
            assert_ne!(live_data, Some(SNAPSHOT));
            assert!(host.disk.is_synced(&places.live), "the undo is not synced");
        }
        _ => {}
    }
}

/// Panics if the member could start with mixed data, with the options of the other cluster, or with restored data that is neither
/// verified nor fenced. The fence is the file that keeps clients out.
pub fn require_safe_start(host: &FakeHost, all_places: &[DataPlaces], restored_generation: &str) {
    if !host.systemd.could_start_member(&host.disk) {
        return;
    }
    let database = read_data(host, "data/member");
    for places in all_places {
        assert_eq!(read_data(host, &places.live), database, "the member can start with mixed data");
        assert!(database.is_some() || !host.disk.has(&places.old), "the member can start without its data");
        assert!(host.disk.is_synced(&places.live), "the member can start with data that is not synced");
    }
    let is_restored = database == Some(SNAPSHOT);
    assert_eq!(
        host.generation_at("active") == Some(restored_generation),
        is_restored,
        "the options do not fit the data"
    );
    if !is_restored {
        assert!(!host.disk.has("config/fence"), "the old data is fenced");
        return;
    }
    assert!(!host.disk.has("config/previous") && !host.systemd.timer_runs, "a rollback can lead to the old cluster");
    if matches!(read_stage(host), Some("staging" | "staged" | "stopped" | "swapped")) {
        assert!(host.disk.has("config/fence") && host.disk.is_synced("config/fence"), "unverified data is not fenced");
    }
}

/// Panics if a step changes a data folder with other rights than its owner's, or moves data that etcd may have open.
pub fn require_safe_step(host: &FakeHost, step: &ProgramCall, all_places: &[DataPlaces]) {
    if !["cp", "mkdir", "mv", "rm", "tee"].contains(&step.program.as_str()) {
        return;
    }
    for path in step.paths() {
        if is_within(&path, "data") || is_within(&path, "wal") {
            assert_eq!(step.user, host.data_owner, "{path} is changed by another user than its owner");
        }
        if all_places.iter().any(|places| is_within(&path, &places.live)) {
            assert_eq!(host.systemd.running_generation, None, "{path} is moved while the member runs");
            assert!(!host.systemd.could_start_member(&host.disk), "{path} is moved while the member can start");
            assert!(matches!(read_stage(host), Some("stopped" | "undoing")), "{path} is moved at the wrong stage");
            assert!(host.disk.is_synced("config/restore/stage"), "{path} is moved before the stage is synced");
        }
    }
}
