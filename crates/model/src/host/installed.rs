//! The files that etcd-ha has put on a host.

use crate::host::{HostLayout, OLD_DATA, RESTORE_DATA, TRASH_DIR};
use crate::inventory::Paths;
use serde::Deserialize;
use serde::de::value::StrDeserializer;
use std::path::Path;

/// The maximum number of paths that are read from a host.
const MOST: usize = 1000;

/// A member's files on a host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InstalledFiles {
    /// The files that we installed.
    pub ours: Vec<InstalledFile>,
    /// Foreign files in our folders.
    pub others: Vec<String>,
}

/// A file, folder or link that we installed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstalledFile {
    /// Its kind.
    pub kind: InstalledKind,
    /// Its path.
    pub path: String,
    /// Its size in bytes.
    pub bytes: u64,
}

/// The kind of an installed file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum InstalledKind {
    /// The unit file.
    Unit,
    /// A link to one of our binaries.
    Link,
    /// An unpacked release, complete or not.
    Release,
    /// Certificates, and inactive generations.
    Config,
    /// The active etcd.conf, which names the cluster to which the data belongs.
    Record,
    /// etcd's data.
    Data,
    /// A folder without foreign files.
    Folder,
}

impl InstalledKind {
    fn named(name: &str) -> Option<Self> {
        Self::deserialize(StrDeserializer::<serde::de::value::Error>::new(name)).ok()
    }
}

impl InstalledFiles {
    /// Reads the script's output. The host is not trusted: a path that cannot be ours is left out.
    pub fn read(layout: &HostLayout, answer: &[u8]) -> Self {
        let mut files = Self::default();
        let mut nested = Vec::new();
        for line in String::from_utf8_lossy(answer).lines().take(MOST) {
            let [kind, kilobytes, path] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { continue };
            if kind == "other" {
                files.others.push(path.to_owned());
            } else if kind == "nested" {
                nested.push(path.to_owned());
            } else if let Some(kind) = InstalledKind::named(kind).filter(|kind| may_be(layout, *kind, path)) {
                let bytes = kilobytes.parse::<u64>().unwrap_or_default().saturating_mul(1024);
                files.ours.push(InstalledFile { kind, path: path.to_owned(), bytes });
            }
        }
        files.others.retain(|other| files.ours.iter().all(|file| file.path != *other));
        files.keep_only_folders_that_become_empty(&nested);
        files
    }

    /// Drops the folders that have more than our files, and puts each of the others after the folders in it.
    fn keep_only_folders_that_become_empty(&mut self, nested: &[String]) {
        let mut folders: Vec<InstalledFile> =
            self.ours.extract_if(.., |file| file.kind == InstalledKind::Folder).collect();
        folders.sort_by(|one, other| other.path.cmp(&one.path));
        folders.dedup_by(|one, other| one.path == other.path);
        for folder in folders {
            let is_ours = |path: &String| self.ours.iter().any(|file| file.path == *path);
            let is_inside = |path: &&String| Path::new(path).starts_with(&folder.path) && **path != folder.path;
            if self.others.iter().chain(nested).filter(is_inside).all(is_ours) {
                self.ours.push(folder);
            }
        }
    }
}

/// Whether an installed file of this kind can have this path.
fn may_be(layout: &HostLayout, kind: InstalledKind, path: &str) -> bool {
    let Paths { install, config, data, bin, wal, .. } = &layout.paths;
    // The names below a folder.
    let below = |folder: &str| -> Vec<String> {
        let names = path.strip_prefix(folder).and_then(|rest| rest.strip_prefix('/')).unwrap_or_default();
        let names: Vec<String> = names.split('/').map(str::to_owned).collect();
        if names.iter().any(|name| matches!(name.as_str(), "" | "." | "..")) { Vec::new() } else { names }
    };
    match kind {
        InstalledKind::Unit => path.starts_with(&layout.unit_file()) && !path.contains(".."),
        InstalledKind::Link => matches!(&below(bin)[..], [name] if name.contains("etcd")),
        InstalledKind::Release => below(&format!("{install}/releases")).len() == 1,
        InstalledKind::Record if path == layout.unit_file() + ".d/etcd-ha-retired.conf" => true,
        InstalledKind::Config if path.strip_suffix(".new").unwrap_or(path) == layout.spec_record() => true,
        InstalledKind::Config if path.strip_suffix(".new").unwrap_or(path) == layout.boot_check_script() => true,
        InstalledKind::Config if path == format!("{}.d/{}", layout.unit_file(), super::BOOT_CHECK_DROP_IN) => true,
        InstalledKind::Config | InstalledKind::Record => match &below(config)[..] {
            [_] => true,
            [folder, _] | [folder, _, _] => folder == "generations",
            _ => false,
        },
        InstalledKind::Data => {
            // `explain` advises the name `wal.old`.
            let aside = |name: &str| {
                [TRASH_DIR, "wal.old"].contains(&name) || name.starts_with(RESTORE_DATA) || name.starts_with(OLD_DATA)
            };
            let is = |folder: &str, own: &str| matches!(&below(folder)[..], [name] if name == own || aside(name));
            is(data, "member") || wal.as_ref().is_some_and(|wal| is(wal, "wal"))
        }
        InstalledKind::Folder => {
            let generations = format!("{config}/generations");
            [install, config, data, &generations, &format!("{install}/releases")].contains(&&path.to_owned())
                || below(&generations).len() == 1
                || wal.as_deref() == Some(path)
                || (path == bin && bin.starts_with(&format!("{install}/")))
        }
    }
}
