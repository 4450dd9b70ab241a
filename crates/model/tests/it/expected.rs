//! Compares the problems of files with the expected text.

#![allow(clippy::unwrap_used, reason = "tests share these functions")]

use common::error::{Error, ExitStatus};
use model::inventory::DocumentError;
use std::path::{Path, PathBuf};

pub fn files(folder: &str, extension: &str) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect();
    files.sort();
    files
}

/// Compares the problems of each `CASE.yaml` in a folder with `CASE.txt`. `UPDATE_EXPECTED=1` updates the latter.
pub fn compare_problems(folder: &str, parse: impl Fn(&Path, &str) -> Option<DocumentError>) {
    let mut wrong = Vec::new();
    for case in files(folder, "yaml") {
        let name = case.file_name().unwrap().to_str().unwrap().to_owned();
        let Some(error) = parse(Path::new(&name), &std::fs::read_to_string(&case).unwrap()) else {
            wrong.push(format!("{name}: accepted"));
            continue;
        };
        let error = Error::from(error);
        assert_eq!(error.exit(), ExitStatus::Usage, "{name}");
        let (shown, expected) = (error.render(), case.with_extension("txt"));
        if std::env::var_os("UPDATE_EXPECTED").is_some() {
            std::fs::write(&expected, &shown).unwrap();
        }
        let expected = std::fs::read_to_string(&expected).unwrap_or_default();
        if shown != expected {
            wrong.push(format!("{name}: expected\n{expected}\nfound\n{shown}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}
