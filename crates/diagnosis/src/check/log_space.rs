//! Judges the room for a longer write-ahead log than etcd's default, as with `backup.rewind`.

use super::finding::{CheckResult, Source, Verdict};
use common::text::human_bytes;
use model::host::{HostFacts, HostLayout};
use model::inventory::Host;

/// The size of a WAL file in bytes, and the default of `max-wals`.
const FILE: u64 = 64_000_000;
const DEFAULT: u64 = 5;

/// `for_data` is the number of bytes that the database still needs.
pub(super) fn judge(host: &Host, facts: &HostFacts, for_data: u64) -> Option<CheckResult> {
    let files = host.settings.get("max-wals")?.parse::<u64>().ok().filter(|files| *files > DEFAULT)?;
    let space = facts.mounts.space.get(HostLayout::of(host).wal.rsplit_once('/')?.0)?;
    let is_shared = facts.mounts.space.get(&host.paths.data).is_some_and(|data| data.mount == space.mount);
    // etcd allocates the next file in advance.
    let missing = files.saturating_sub(facts.data_files.wal_count).saturating_add(1).saturating_mul(FILE);
    let needed = missing.saturating_add(if is_shared { for_data } else { 0 });
    let measured = format!("{} free on {}", human_bytes(space.free), space.mount);
    let finding = if space.free < needed {
        CheckResult::new("log space", Verdict::Warning, measured)
            .hint("make room there, or set a lower `max-wals` in `etcd.settings`")
    } else {
        CheckResult::new("log space", Verdict::Ok, measured)
    };
    let threshold = format!("{}, with {files} WAL files", human_bytes(needed));
    Some(finding.expected(threshold, Source::ETCD_HA).whole("free_bytes", space.free))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;
    use model::host::Space;
    use model::host::facts::{DataFiles, Mounts};

    #[test]
    fn the_missing_files_need_room_beside_the_database() {
        let rewind = "backup: { rewind: true }";
        for (sections, free, wal_files, for_data, want) in [
            ("", 1, 0, 0, None),
            (rewind, 3, 1, 0, Some(Verdict::Ok)),
            (rewind, 3, 0, 2, Some(Verdict::Warning)),
            (rewind, 1, 5, 0, Some(Verdict::Warning)),
            (rewind, 1, 32, 0, Some(Verdict::Ok)),
            ("backup: { rewind: true }\netcd: { settings: { max-wals: 10 } }", 1, 0, 0, Some(Verdict::Ok)),
        ] {
            let inventory = inventory(&format!("cluster: a\n{sections}\nhosts: [{{ name: a, address: 10.0.0.1 }}]"));
            let space = Space { free: free << 30, mount: "/".to_owned(), in_memory: false, free_inodes: None };
            let space = ["/var/lib/etcd", "/var/lib/etcd/member"].map(|path| (path.to_owned(), space.clone())).into();
            let finding = judge(
                &inventory.hosts[0],
                &HostFacts {
                    mounts: Mounts { space, ..Mounts::default() },
                    data_files: DataFiles { wal_count: wal_files, ..DataFiles::default() },
                    ..HostFacts::default()
                },
                for_data << 30,
            );
            assert_eq!(finding.map(|finding| finding.verdict), want, "{sections} {free} {wal_files}");
        }
    }
}
