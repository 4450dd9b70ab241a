//! A host's resources for a member: memory, swap, open files, and the file systems of the inventory's paths.

use super::abilities::Inabilities;
use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use super::script::{UNTRUSTED, with_parameters};
use crate::inventory::Paths;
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

/// Reads the resources, in one round trip. `open_files` is the limit that the service will ask for.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_resources(connection: &Connection, paths: &Paths, open_files: u64) -> Result<Resources, HostError> {
    let text = script(paths, open_files);
    Ok(Resources::of(&connection.run(Script::read_only("read its resources", &text)).await?))
}

fn script(paths: &Paths, open_files: u64) -> String {
    let Paths { install, config, data, bin, wal, .. } = paths;
    let paths = [install, config, data, bin].into_iter().chain(wal).map(String::as_str).collect::<Vec<_>>().join("\n");
    let text = format!(
        "{}(\n{}) || v abilities $?\n",
        &[UNTRUSTED, include_str!("resources.sh")].concat(),
        Inabilities::script()
    );
    with_parameters(&[("OPEN_FILES", &open_files), ("PATHS", &paths)], &text)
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

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWER: &str = "memory 24684092
swap 0
zone +0200
open-files 20000
mount /opt/etcd / rw,relatime shared:4 - overlay overlay rw,lowerdir=/a,upperdir=/b
mount /opt/etcd /opt rw,noexec master:3 shared:9 - ext4 /dev/vdb1 rw
mount /var/lib/etcd / rw,relatime shared:4 - overlay overlay rw
mount /var/lib/etcd /var/lib/etcd rw - tmpfs tmpfs rw,size=300m
mount /var/lib/etcd /var/lib/etcd rw - nfs4 server:/export rw,vers=4.2
";

    #[test]
    fn an_answer_is_parsed() {
        let resources = Resources::of(ANSWER.as_bytes());
        assert_eq!((resources.memory, resources.swap), (Some(24_684_092 << 10), Some(0)));
        assert_eq!((resources.open_files, resources.zone.as_deref()), (Some(20_000), Some("+0200")));
        assert!(!resources.no_temporary);
        let install = &resources.mounts["/opt/etcd"];
        assert_eq!((install.point.as_str(), install.kind.as_str()), ("/opt", "ext4"));
        assert!(install.has("noexec") && !install.has("ro"));
        // The last mount at a path hides the others.
        assert_eq!(resources.mounts["/var/lib/etcd"].kind, "nfs4");
    }

    #[test]
    fn all_shells_find_the_mount_points() {
        let path = |name: &str| format!("/no-such-folder/{name}");
        let paths = Paths {
            install: path("opt"),
            config: path("etc"),
            data: path("data"),
            bin: path("bin"),
            wal: None,
            wal_name: "wal".to_owned(),
        };
        for shell in common::testing::shells(&common::testing::SHELLS) {
            let output = common::testing::command(shell).args(["-euc", &script(&paths, 1024)]).output().unwrap();
            let resources = Resources::of(&output.stdout);
            assert_eq!(resources.mounts[&paths.data].point, "/", "{shell}");
            assert_eq!(resources.mounts.len(), 4, "{shell}");
        }
    }

    #[test]
    fn invalid_values_are_left_out() {
        for answer in [
            "",
            "memory x\nswap\nopen-files\nzone Europe\nmount\nmount /a /b rw\n\u{1b}[2J\n",
            "memory 99999999999999999999",
        ] {
            assert_eq!(Resources::of(answer.as_bytes()), Resources::default(), "{answer:?}");
        }
        assert_eq!(Resources::of(b"open-files unlimited\n").open_files, Some(u64::MAX));
    }
}
