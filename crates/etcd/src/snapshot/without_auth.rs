//! Turns etcd's authentication off in a snapshot file, for a cluster whose root password is lost.

use super::bolt::{Item, walk_some};
use super::contents::{CHECKSUM, add_checksum};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// The values of the entry `authEnabled` in the bucket `auth`.
const ENABLED: &[u8] = &[1];
const DISABLED: &[u8] = &[0];

/// Changes the snapshot at `path` as `etcdctl auth disable` changes a cluster: keys, users, passwords and roles stay.
///
/// # Errors
/// The file is no snapshot, or cannot be written.
pub fn turn_auth_off(path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().read(true).write(true).open(path)?;
    let database_size = file.metadata()?.len().saturating_sub(CHECKSUM);
    let Some(offset) = find_enabled_flag(&file, database_size)? else { return Ok(()) };
    // Data pages have no checksums, so only the one at the end of the file has to follow.
    file.write_all_at(DISABLED, offset)?;
    file.set_len(database_size)?;
    add_checksum(path)
}

/// Returns the offset of the byte that turns authentication on in an etcd database. `None` if authentication is off.
fn find_enabled_flag(database: &File, size: u64) -> io::Result<Option<u64>> {
    let mut flag_offset = None;
    let is_auth_bucket = |name: &[u8]| name == b"auth";
    walk_some(database, size, is_auth_bucket, |item| {
        if let Item::Entry(b"authEnabled", ENABLED, offset) = item {
            flag_offset = Some(offset);
        }
        Ok(())
    })?;
    Ok(flag_offset)
}

#[cfg(test)]
mod tests {
    use super::super::bolt_writer::Writer;
    use super::*;

    /// Writes a snapshot in which another bucket has an entry that looks like the flag.
    fn write_snapshot(flag: &[u8]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = Writer::new(file.reopen().unwrap());
        writer.add(b"authEnabled", flag).unwrap();
        writer.end_bucket(b"auth").unwrap();
        writer.add(b"authEnabled", ENABLED).unwrap();
        writer.end_bucket(b"authUsers").unwrap();
        writer.finish().unwrap();
        add_checksum(file.path()).unwrap();
        file
    }

    #[test]
    fn only_the_flag_and_the_checksum_change() {
        let expected = std::fs::read(write_snapshot(DISABLED)).unwrap();
        for flag in [ENABLED, DISABLED] {
            let snapshot = write_snapshot(flag);
            turn_auth_off(snapshot.path()).unwrap();
            assert!(std::fs::read(snapshot).unwrap() == expected, "{flag:?}");
        }
    }
}
