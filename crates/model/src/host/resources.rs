//! A host's memory, limits and mounts.

use crate::host::Inabilities;
use std::collections::BTreeMap;

/// A host's resources. Unreadable values are missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resources {
    /// The memory, in bytes.
    pub memory: Option<u64>,
    /// The active swap, in bytes.
    pub swap: Option<u64>,
    /// The number of files that a service with the given limit could open.
    pub open_files: Option<u64>,
    /// The offset of the time zone from UTC, `+0200`.
    pub zone: Option<String>,
    /// Whether creating a temporary file failed.
    pub no_temporary: bool,
    /// Whether the journal is only in memory.
    pub volatile_journal: bool,
    pub inabilities: Inabilities,
    /// The file systems, by path of the inventory. The paths do not have to exist yet.
    pub mounts: BTreeMap<String, Mount>,
}

/// A mounted file system.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Mount {
    /// Its mount point.
    pub point: String,
    /// Its type, `ext4`.
    pub kind: String,
    /// Its options, such as `rw` and `noexec`: those of the mount, then those of the file system.
    pub options: Vec<String>,
}

impl Mount {
    /// Whether it is mounted with an option.
    #[must_use]
    pub fn has(&self, option: &str) -> bool {
        self.options.iter().any(|one| one == option)
    }
}

impl Resources {
    /// Parses the answer of a host. The host is not trusted: invalid parts are left out.
    #[must_use]
    pub fn of(answer: &[u8]) -> Self {
        let text = String::from_utf8_lossy(answer);
        let mut resources = Self::default();
        let kib = |value: &str| value.parse::<u64>().ok()?.checked_mul(1024);
        for line in text.lines() {
            let (key, value) = line.split_once(' ').unwrap_or((line, ""));
            match key {
                "memory" => resources.memory = kib(value),
                "swap" => resources.swap = kib(value),
                "open-files" => {
                    resources.open_files = if value == "unlimited" { Some(u64::MAX) } else { value.parse().ok() };
                }
                "zone" => resources.zone = zone(value),
                "abilities" => resources.inabilities = Inabilities::of(value.parse().ok()),
                "volatile-journal" => resources.volatile_journal = true,
                "no-temporary" => resources.no_temporary = true,
                "mount" => {
                    if let Some((path, mount)) = mount(value) {
                        // The deepest mount point counts and, of several mounts at one point, the last one.
                        let known = resources.mounts.entry(path).or_default();
                        if mount.point.len() >= known.point.len() {
                            *known = mount;
                        }
                    }
                }
                _ => {}
            }
        }
        resources
    }
}

fn zone(value: &str) -> Option<String> {
    let digits = value.strip_prefix(['+', '-'])?;
    (digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_digit())).then(|| value.to_owned())
}

/// Parses a path and a line of /proc/self/mountinfo from the mount point on (proc_pid_mountinfo(5)). A single `-` ends the
/// optional fields.
fn mount(line: &str) -> Option<(String, Mount)> {
    let (mount, file_system) = line.split_once(" - ")?;
    let [path, point, options] = mount.splitn(4, ' ').take(3).collect::<Vec<_>>()[..] else { return None };
    let mut fields = file_system.split(' ');
    let (kind, _source, more_options) = (fields.next()?, fields.next()?, fields.next().unwrap_or_default());
    let options = options.split(',').chain(more_options.split(',')).map(str::to_owned).collect();
    Some((path.to_owned(), Mount { point: point.to_owned(), kind: kind.to_owned(), options }))
}
