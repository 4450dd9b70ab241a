//! The state of the files, folders and mounts that a start depends on, as `paths.sh` prints it.

use super::state::parse_time;
use std::collections::{BTreeMap, BTreeSet};

/// The bits of a raw mode that tell the type of a file, and two of their values (inode(7)).
const TYPE_BITS: u32 = 0o170_000;
const FOLDER_TYPE: u32 = 0o040_000;
const LINK_TYPE: u32 = 0o120_000;

/// A file, folder or link. Times are in seconds since the epoch, by the host's clock.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Entry {
    raw_mode: u32,
    /// `user:group`.
    owner: String,
    /// `None` if the file system does not record it.
    pub created: Option<f64>,
    /// When its content was last written. Programs can set this time.
    pub written: f64,
    /// When its content, name, owner or mode was last changed.
    pub changed: f64,
}

impl Entry {
    pub fn is_folder(&self) -> bool {
        self.raw_mode & TYPE_BITS == FOLDER_TYPE
    }

    pub fn is_link(&self) -> bool {
        self.raw_mode & TYPE_BITS == LINK_TYPE
    }

    /// Such as `root:root 0755`.
    pub fn describe_access(&self) -> String {
        format!("{} {:04o}", self.owner, self.raw_mode & !TYPE_BITS)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Mount {
    /// In microseconds since the boot, as systemd prints it.
    pub since: String,
    pub file_system: String,
    pub is_read_only: bool,
    pub forbids_programs: bool,
}

#[derive(Debug, Clone, Default)]
pub struct PathStates {
    /// For each input, all that the kernel visits on the way. The last one is the input itself, or the first that is missing.
    ways: BTreeMap<String, Vec<String>>,
    pub(super) entries: BTreeMap<String, Entry>,
    /// The rights that the unit's user lacks, each as its letter and the path.
    denied: BTreeSet<(String, String)>,
    /// By mount point. Of several mounts at one point, the visible one.
    pub(super) mounts: BTreeMap<String, Mount>,
    /// The time of systemd's last message about a mount, by mount point.
    pub(super) mount_events: BTreeMap<String, f64>,
}

impl PathStates {
    /// Parses the answer of a host. The host is not trusted: invalid lines are left out.
    #[must_use]
    pub fn parse(answer: &str) -> Self {
        let mut states = Self::default();
        let mut current_input = "";
        for (key, value) in answer.lines().filter_map(|line| line.split_once(' ')) {
            match (key, value.split_once(' ')) {
                ("input", _) => current_input = value,
                ("way", _) => states.ways.entry(current_input.to_owned()).or_default().push(value.to_owned()),
                ("entry", _) => states.entries.extend(parse_entry(value)),
                ("mount", _) => states.mounts.extend(parse_mount(value)),
                ("denied", Some((right, path))) => _ = states.denied.insert((right.to_owned(), path.to_owned())),
                ("mount-event", Some((time, point))) => {
                    if let Some(time) = parse_time(time) {
                        states.mount_events.insert(point.to_owned(), time);
                    }
                }
                _ => {}
            }
        }
        states
    }

    /// The folders and links that lead to an input, and then the input itself. The list ends at the first one that is missing.
    pub(super) fn way_to(&self, input: &str) -> &[String] {
        self.ways.get(input).map_or(&[], Vec::as_slice)
    }

    /// Whether the unit's user lacks a right, which is `r`, `w` or `x`.
    pub(super) fn is_denied(&self, right: char, path: &str) -> bool {
        self.denied.contains(&(right.to_string(), path.to_owned()))
    }

    /// The mount point of the file system that has the input, and that mount.
    pub(super) fn find_mount_of(&self, input: &str) -> Option<(&String, &Mount)> {
        let target = self.way_to(input).last()?;
        std::path::Path::new(target).ancestors().find_map(|folder| self.mounts.get_key_value(folder.to_str()?))
    }
}

fn parse_entry(line: &str) -> Option<(String, Entry)> {
    let [raw_mode, owner, created, written, changed, path] = line.splitn(6, '|').collect::<Vec<_>>()[..] else {
        return None;
    };
    let entry = Entry {
        raw_mode: u32::from_str_radix(raw_mode, 16).ok()?,
        owner: owner.to_owned(),
        created: parse_time(created),
        written: parse_time(written).unwrap_or_default(),
        changed: parse_time(changed)?,
    };
    Some((path.to_owned(), entry))
}

fn parse_mount(line: &str) -> Option<(String, Mount)> {
    let [since, file_system, options, point] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else { return None };
    let has_option = |wanted: &str| options.split(',').any(|option| option == wanted);
    let mount = Mount {
        since: since.to_owned(),
        file_system: file_system.to_owned(),
        is_read_only: has_option("ro"),
        forbids_programs: has_option("noexec"),
    };
    Some((point.to_owned(), mount))
}
