//! The files of a fake host, and which of their changes a power cut could still lose.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::Path;

/// The folders of the sandbox that scripts change.
const FOLDERS: [&str; 6] = ["bin", "config", "data", "specs", "units", "wal"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Inode {
    Folder,
    File(String),
    Link(String),
}

/// All paths are relative to the top of the sandbox.
#[derive(Debug, Clone, Default)]
pub struct FakeDisk {
    pub files: BTreeMap<String, Inode>,
    /// The paths that were created, renamed or deleted since the last sync of their folder.
    unsynced_names: BTreeSet<String>,
    /// The files that were written since their last sync.
    unsynced_contents: BTreeSet<String>,
}

/// Whether `path` is `folder` itself, or below it.
pub fn is_within(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

impl FakeDisk {
    /// Adds an inode and the folders above it. They count as synced.
    pub fn insert(&mut self, path: &str, inode: Inode) {
        if path.contains('/') {
            self.insert(parent_of(path), Inode::Folder);
        }
        self.files.insert(path.to_owned(), inode);
    }

    pub fn write(&mut self, path: &str, text: &str) {
        self.insert(path, Inode::File(format!("{text}\n")));
    }

    pub fn link(&mut self, path: &str, target: &str) {
        self.insert(path, Inode::Link(target.to_owned()));
    }

    /// Deletes a path with everything below it.
    pub fn remove(&mut self, path: &str) {
        self.files.retain(|other, _| !is_within(other, path));
    }

    pub fn has(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    /// Returns the text of a file without its last line break, or the target of a link.
    pub fn read(&self, path: &str) -> Option<&str> {
        match self.files.get(path)? {
            Inode::File(text) | Inode::Link(text) => Some(text.trim_end()),
            Inode::Folder => None,
        }
    }

    /// Whether a power cut would leave `path` as it is now, with everything below it.
    pub fn is_synced(&self, path: &str) -> bool {
        let affects_path = |name: &String| is_within(name, path) || is_within(path, name);
        self.has_synced_contents(path) && !self.unsynced_names.iter().any(affects_path)
    }

    /// Whether the contents of all files at or below `path` are synced. Their names may not be.
    pub fn has_synced_contents(&self, path: &str) -> bool {
        !self.unsynced_contents.iter().any(|file| is_within(file, path))
    }

    /// Notes an `fsync`, which covers the content of a file, or the names in a folder.
    pub fn note_sync(&mut self, path: &str) {
        self.unsynced_contents.remove(path);
        self.unsynced_names.retain(|name| parent_of(name) != path);
    }

    /// Notes that `to` gets the inodes of `from`, by a rename or by hard links. Their contents need no further sync.
    pub fn note_new_name(&mut self, from: &str, to: &str) {
        let replaces_equal_file = self.read(to).is_some() && self.read(to) == self.read(from);
        if replaces_equal_file {
            return;
        }
        for (path, inode) in self.files.clone() {
            if !is_within(&path, from) {
                continue;
            }
            let new_path = path.replacen(from, to, 1);
            if self.unsynced_contents.contains(&path) {
                self.unsynced_contents.insert(new_path.clone());
            }
            if self.unsynced_names.contains(&path) {
                self.unsynced_names.insert(new_path.clone());
            }
            self.files.insert(new_path, inode);
        }
        self.unsynced_names.insert(to.to_owned());
    }

    /// Returns the paths that only one of the two disks has, or that have different contents.
    pub fn find_differences(&self, other: &Self) -> BTreeSet<String> {
        if self.files == other.files {
            return BTreeSet::new();
        }
        let paths = self.files.keys().chain(other.files.keys());
        paths.filter(|path| self.files.get(*path) != other.files.get(*path)).cloned().collect()
    }

    /// Replaces the real files below `top` with those of this disk.
    pub fn store(&self, top: &Path) {
        let present = Self::scan(top);
        let differences = self.find_differences(&present);
        for path in differences.iter().rev() {
            match present.files.get(path) {
                Some(Inode::Folder) => fs::remove_dir(top.join(path)).unwrap(),
                Some(_) => fs::remove_file(top.join(path)).unwrap(),
                None => {}
            }
        }
        for path in &differences {
            match self.files.get(path) {
                Some(Inode::Folder) => fs::DirBuilder::new().mode(0o755).create(top.join(path)).unwrap(),
                Some(Inode::File(text)) => fs::write(top.join(path), text).unwrap(),
                Some(Inode::Link(target)) => symlink(target, top.join(path)).unwrap(),
                None => {}
            }
        }
    }

    /// Reads the real files below `top` again, and notes each change as unsynced. Returns the files that were written.
    pub fn reload(&mut self, top: &Path) -> Vec<String> {
        let present = Self::scan(top);
        let mut written_files = Vec::new();
        for path in self.find_differences(&present) {
            if let Some(Inode::File(_)) = present.files.get(&path) {
                self.unsynced_contents.insert(path.clone());
                written_files.push(path.clone());
            }
            self.unsynced_names.insert(path);
        }
        // The name of a deleted folder stands for everything that was in it.
        self.unsynced_contents.retain(|file| present.has(file));
        self.unsynced_names.retain(|name| present.has(parent_of(name)));
        self.files = present.files;
        written_files
    }

    /// Reads the real files below `top`.
    fn scan(top: &Path) -> Self {
        let mut disk = Self::default();
        let mut unread_folders = FOLDERS.map(str::to_owned).to_vec();
        while let Some(folder) = unread_folders.pop() {
            let Ok(entries) = fs::read_dir(top.join(&folder)) else { continue };
            for entry in entries.map(Result::unwrap) {
                let path = format!("{folder}/{}", entry.file_name().to_string_lossy());
                let kind = entry.file_type().unwrap();
                if kind.is_dir() {
                    unread_folders.push(path);
                } else if kind.is_symlink() {
                    disk.files.insert(path, Inode::Link(fs::read_link(entry.path()).unwrap().display().to_string()));
                } else {
                    disk.files.insert(path, Inode::File(fs::read_to_string(entry.path()).unwrap()));
                }
            }
            disk.files.insert(folder, Inode::Folder);
        }
        disk
    }
}
