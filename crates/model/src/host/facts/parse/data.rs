//! The facts about the member's data, its restores and its retirement.

use crate::host::facts::{FileHealth, KeptDisk};
use crate::host::{DataDir, HostFacts, HostRestore, OtherHost};

pub(super) fn read_data(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        // etcd chooses the names in there, so they are not printed.
        "data" => _ = facts.data.get_or_insert_with(DataDir::default),
        "wal" => {
            let bytes = data_encoding::BASE64.decode(value.as_bytes()).unwrap_or_default();
            facts.data.get_or_insert_with(DataDir::default).wal = bytes;
        }
        "raft-snapshot" => {
            let index = value.strip_suffix(".snap").and_then(|name| name.split_once('-'));
            let index = index.and_then(|(_term, index)| u64::from_str_radix(index, 16).ok());
            facts.data.get_or_insert_with(DataDir::default).raft_snapshot = index.unwrap_or_default();
        }
        "wal-files" => facts.data_files.wal_count = value.parse().unwrap_or_default(),
        "database-pages" => {
            let size = database_size(value).unwrap_or_default();
            facts.data_files.database_size = size.max(facts.data_files.database_size);
        }
        "without-wal" => facts.data_files.wal = FileHealth::Missing,
        "without-either" => facts.data_files.lacks_both_files = true,
        "without-database" => facts.data_files.database = FileHealth::Missing,
        "dangling-member-link" => facts.data_files.has_dangling_link = true,
        "data-below-mount" => facts.data_files.last_write_below_mount = value.parse().ok(),
        "kept-disk" => facts.data_files.kept_disk = parse_kept_disk(value),
        _ => {}
    }
}

/// Parses `UID:GID TIME`.
fn parse_kept_disk(value: &str) -> Option<KeptDisk> {
    let (owner, time) = value.split_once(' ')?;
    let (user, group) = owner.split_once(':')?;
    let (user, group): (u32, u32) = (user.parse().ok()?, group.parse().ok()?);
    let owner = if user == 0 { "root".to_owned() } else { format!("{user}:{group}") };
    Some(KeptDisk { owner, last_write: time.parse().ok()? })
}

pub(super) fn read_restores(facts: &mut HostFacts, key: &str, value: &str) {
    match key {
        "restore" | "restore.previous" => match HostRestore::read(key, value) {
            Ok(restore) if key == "restore" => facts.restores.last = Some(restore),
            Ok(restore) => facts.restores.previous = Some(restore),
            Err(unread) => _ = facts.restores.unread.get_or_insert(unread),
        },
        "left-out" => facts.restores.left_out.extend(OtherHost::read(value)),
        "restore-data" => facts.restores.has_data = true,
        "fenced" => facts.restores.fenced = true,
        "successors" => facts.retirement.successors.extend(OtherHost::read(value)),
        "destroyed" => facts.retirement.destroyed = true,
        "retired" => facts.retirement.mark = Some(value.to_owned()),
        "old-data" => facts.retirement.old_data = true,
        _ => {}
    }
}

/// The size in bytes for `PAGE_SIZE PAGE_COUNT`.
fn database_size(line: &str) -> Option<u64> {
    let (page_size, page_count) = line.split_once(' ')?;
    page_size.parse::<u64>().ok()?.checked_mul(page_count.trim().parse().ok()?)
}
