//! The results of the cases. They are stored in `target` until the page is written.

use super::data::{Scene, catalogue};
use super::table;
use crate::PARTS;
use crate::versions::{default_version, late_3_5, version_of};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The result of a case.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Result {
    pub exit: Option<i32>,
    /// The line with the first expected text.
    pub said: String,
    pub seconds: f64,
}

fn file(scene: Scene, part: usize) -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("faults-{scene:?}-{part}.json").to_lowercase())
}

/// Stores the results of a scene. If only some cases ran (`all` is false), keeps the earlier results of the others.
pub fn store(scene: Scene, part: usize, results: BTreeMap<String, Result>, all: bool) {
    let before = fs::read(file(scene, part)).ok().filter(|_| !all).and_then(|text| serde_json::from_slice(&text).ok());
    let mut stored: BTreeMap<String, Result> = before.unwrap_or_default();
    stored.extend(results);
    fs::write(file(scene, part), serde_json::to_vec_pretty(&stored).unwrap()).unwrap();
}

/// Writes `target/faults.md` from the results of all scenes.
pub fn publish(page: &Path) {
    let mut all = BTreeMap::new();
    for (scene, part) in
        (0..PARTS).flat_map(|part| [Scene::Fresh, Scene::Cluster, Scene::Outdated].map(|scene| (scene, part)))
    {
        let text = fs::read_to_string(file(scene, part)).unwrap();
        let results: BTreeMap<String, Result> = serde_json::from_str(&text).unwrap();
        all.extend(results);
    }
    let kinds = catalogue();
    for case in kinds.iter().flat_map(|kind| &kind.rows).flat_map(|row| &row.cases) {
        let exit = all.get(&case.id).and_then(|result| result.exit);
        assert_eq!(exit, Some(case.exit), "{} was not run, or had another exit code", case.id);
    }
    let said = all.into_iter().map(|(id, result)| (id, result.said)).collect();
    let (version, old, late) = (default_version(), version_of("bookworm"), late_3_5());
    let versions = format!("{version}; {old}, 3.5.16 and {late} for cases with an earlier or a later version");
    fs::write(page, table::page(&kinds, &said, &versions)).unwrap();
}
