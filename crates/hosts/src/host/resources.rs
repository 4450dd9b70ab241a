//! A host's resources for a member: memory, swap, open files, and the file systems of the inventory's paths.

use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use super::scripts::ResourcesScript;
use model::host::{Inabilities, Resources};
use model::inventory::Paths;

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
    let report_abilities = format!("(\n{}) || v abilities $?\n", Inabilities::script());
    ResourcesScript { open_files: &open_files, paths: &paths }.text() + &report_abilities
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
