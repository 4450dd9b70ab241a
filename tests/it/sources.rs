//! Finds the project's source files, for the tests that read them.

use std::path::{Path, PathBuf};
use std::{fs, io};

pub fn list_folder(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}

/// Returns all Rust files below `folder`.
pub fn list_rust_files(folder: PathBuf) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut unvisited_paths = vec![folder];
    while let Some(path) = unvisited_paths.pop() {
        if path.is_dir() {
            unvisited_paths.extend(list_folder(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    Ok(files)
}
