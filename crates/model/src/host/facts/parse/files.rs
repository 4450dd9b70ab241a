//! The facts about files, folders and file systems.

use crate::host::facts::IN_MEMORY;
use crate::host::{BackupTimer, FileKind, FileState, HostFacts, Release, Space};
use std::collections::BTreeMap;

pub(super) fn read_path_problems(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "exposed" => facts.path_problems.exposed = Some(value.to_owned()),
        "exposed-config" => {
            (facts.path_problems.exposed, facts.path_problems.config_is_exposed) = (Some(value.to_owned()), true)
        }
        "closed-own" => _ = facts.path_problems.closed_own_folders.insert(value.to_owned()),
        "closed" => _ = facts.path_problems.closed_parents.insert(value.to_owned()),
        "beside-log" => facts.path_problems.beside_log = Some(value.to_owned()),
        "not-owned" => facts.path_problems.not_owned = Some(value.to_owned()),
        "missing-file" => _ = facts.path_problems.missing_files.insert(value.to_owned()),
        "closed-file" => _ = facts.path_problems.closed_files.insert(value.to_owned()),
        "odd" => facts.path_problems.non_regular_files.push(value.to_owned()),
        _ => {}
    }
}

pub(super) fn read_mounts(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "boot-mount" => _ = facts.mounts.at_boot.insert(value.trim_end_matches('/').to_owned()),
        // ZFS mounts its file systems at boot, without a line in fstab.
        "space" => facts.mounts.at_boot.extend(value.split_once(" zfs ").map(|(_, mount)| mount.trim().to_owned())),
        "noexec" => _ = facts.mounts.noexec.insert(value.to_owned()),
        "read-only" => facts.mounts.read_only.push(value.to_owned()),
        _ => {}
    }
}

/// The lines about files that only make sense together.
#[derive(Default)]
pub(super) struct FileLines<'a> {
    /// The path, the state and the stamp of each file.
    stats: Vec<(String, FileState, String)>,
    /// By path.
    digests: BTreeMap<&'a str, &'a str>,
    backup_files: Vec<&'a str>,
    /// The lines of each release's record, by its version.
    unpacked: BTreeMap<String, Vec<String>>,
    /// The folder of each of the `spaces`.
    folders: Vec<String>,
    spaces: Vec<Space>,
}

impl<'a> FileLines<'a> {
    pub fn read(&mut self, key: &str, value: &'a str) {
        match key {
            "stat" => self.stats.extend(stat(value)),
            "sha256" => self.digests.extend(value.split_once("  ").map(|(digest, path)| (path, digest))),
            "backup-file" => self.backup_files.push(value),
            "release" => {
                if let Some((version, line)) = value.split_once(' ') {
                    self.unpacked.entry(version.to_owned()).or_default().push(line.to_owned());
                }
            }
            "space-of" => self.folders.push(value.to_owned()),
            "space" => self.spaces.extend(space(value)),
            _ => {}
        }
    }

    /// `facts` must have all other lines.
    pub fn add_to(self, facts: &mut HostFacts) {
        let Self { stats, digests, backup_files, unpacked, folders, spaces } = self;
        let mut stamps = BTreeMap::new();
        for (path, state, stamp) in stats {
            stamps.insert(path.clone(), stamp);
            facts.files.insert(path, state);
        }
        if let Some(timer) = facts.backups.timer.as_mut().filter(|_| !backup_files.is_empty()) {
            let own = backup_files.iter().filter_map(|path| digests.get(path)?.get(..64));
            timer.digest = BackupTimer::digest_of(own);
        }
        for (path, digest) in digests {
            if let Some(FileState { kind: FileKind::File { sha256 }, .. }) = facts.files.get_mut(path) {
                *sha256 = digest.to_owned();
            }
        }
        generations(facts);
        facts.mounts.space = folders.into_iter().zip(spaces).collect();
        facts.releases =
            unpacked.into_iter().filter_map(|(version, lines)| release(version, &lines, &stamps)).collect();
    }
}

/// Finds the generations and the links to them among the files.
fn generations(facts: &mut HostFacts) {
    for (path, state) in &facts.files {
        if let Some((_, rest)) = path.split_once("/generations/") {
            if let Some((name, file)) = rest.split_once('/') {
                facts
                    .config
                    .generations
                    .entry(name.to_owned())
                    .or_default()
                    .files
                    .insert(file.to_owned(), state.clone());
            }
        } else if let FileKind::Link { target } = &state.kind
            && let Some(name) = target.strip_prefix("generations/")
        {
            let link = match path.rsplit('/').next() {
                Some("active") => &mut facts.config.active,
                Some("fallback") => &mut facts.config.fallback,
                Some("newer") => &mut facts.config.newer,
                Some("previous") => &mut facts.config.previous,
                _ => continue,
            };
            *link = Some(name.to_owned());
        }
    }
}

/// A release is intact if each binary still has the size, time and mode from its installation.
fn release(version: String, lines: &[String], stamps: &BTreeMap<String, String>) -> Option<(String, Release)> {
    let (archive_sha256, binaries) = lines.split_first()?;
    let stamp_of = |name: &str| {
        let end = format!("/releases/{version}/{name}");
        stamps.iter().find(|(path, _)| path.ends_with(&end)).map(|(_, stamp)| stamp.as_str())
    };
    let whole = !binaries.is_empty()
        && binaries.iter().all(|line| line.split_once(' ').is_some_and(|(name, stamp)| stamp_of(name) == Some(stamp)));
    Some((version, Release { archive_sha256: archive_sha256.clone(), whole }))
}

/// Parses a line of `df --output=avail,iavail,itotal,fstype,target -k`. The header has no numbers, and is left out.
fn space(line: &str) -> Option<Space> {
    let mut fields = line.split_ascii_whitespace().peekable();
    let free: u64 = fields.next()?.parse().ok()?;
    let free_inodes = fields.next()?.parse().ok();
    let all_inodes = fields.next_if(|field| *field == "-" || field.parse::<u64>().is_ok());
    // A file system without a limit of inodes has no free ones either.
    let has_inode_limit = all_inodes.is_some_and(|count| count != "0");
    let free_inodes = free_inodes.filter(|inodes| *inodes > 0 || has_inode_limit);
    let in_memory = IN_MEMORY.contains(&fields.next()?);
    Some(Space { free: free.saturating_mul(1024), mount: fields.next()?.to_owned(), in_memory, free_inodes })
}

/// Parses a line of our `stat`: name, type, mode, owner, group, size, time and, for links, the quoted name and target.
/// Also returns the stamp that identifies a binary: size, time and mode.
fn stat(line: &str) -> Option<(String, FileState, String)> {
    let [path, kind, mode, owner, group, size, time, link] = line.splitn(8, '|').collect::<Vec<_>>()[..] else {
        return None;
    };
    let kind = match kind {
        "regular file" | "regular empty file" => FileKind::File { sha256: String::new() },
        "directory" => FileKind::Folder,
        "symbolic link" => {
            let target = link.split_once(" -> ").map(|(_, target)| target.trim_matches(['\'', '"']));
            FileKind::Link { target: target.unwrap_or_default().to_owned() }
        }
        _ => FileKind::Other,
    };
    let stamp = format!("{size} {time} {mode}");
    let mode = u32::from_str_radix(mode, 8).ok()?;
    Some((path.to_owned(), FileState { kind, mode, owner: format!("{owner}:{group}") }, stamp))
}
