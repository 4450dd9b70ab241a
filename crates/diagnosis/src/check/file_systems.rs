//! Judges the file systems of the inventory's paths.

use super::finding::{CheckResult, Source, Verdict};
use model::host::facts::IN_MEMORY;
use model::host::{Mount, Resources};
use model::inventory::Host;

/// Network file systems, whose locks and syncs are not those of a disk.
const REMOTE: [&str; 11] =
    ["nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "ceph", "glusterfs", "afs", "virtiofs", "lustre"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dir {
    Install,
    Config,
    Bin,
    Data,
    Wal,
}

pub(super) fn judge(host: &Host, resources: &Resources) -> Vec<CheckResult> {
    let paths = &host.paths;
    let mut all = vec![
        (Dir::Install, &paths.install),
        (Dir::Config, &paths.config),
        (Dir::Bin, &paths.bin),
        (Dir::Data, &paths.data),
    ];
    all.extend(paths.wal.as_ref().map(|wal| (Dir::Wal, wal)));
    let mount = |path: &String| resources.mounts.get(path);
    all.into_iter().filter_map(|(dir, path)| Some(judge_path(dir, path, mount(path)?))).collect()
}

fn judge_path(dir: Dir, path: &str, mount: &Mount) -> CheckResult {
    let Mount { point, kind, .. } = mount;
    let subject = match dir {
        Dir::Install => "install dir",
        Dir::Config => "config dir",
        Dir::Bin => "bin dir",
        Dir::Data => "data dir",
        Dir::Wal => "WAL dir",
    };
    let (is_data, is_install) = (matches!(dir, Dir::Data | Dir::Wal), dir == Dir::Install);
    let measured = format!("{kind} on {point}");
    let finding = |verdict, problem: &str| CheckResult::new(subject, verdict, format!("{measured}: {problem}"));
    let (threshold, source) = match dir {
        Dir::Install => ("on a disk, and not mounted noexec", Source::ETCD_HA),
        Dir::Data | Dir::Wal => ("a file system on a local disk", Source::BBOLT),
        Dir::Config | Dir::Bin => ("on a disk", Source::ETCD_HA),
    };
    let found = if IN_MEMORY.contains(&kind.as_str()) {
        let content = if is_data { "the member's data" } else { "its content" };
        finding(Verdict::Failed, &format!("{content} is gone at the next boot"))
            .hint(format!("mount a disk at `{path}`, or choose other `paths` in the inventory"))
    } else if is_install && mount.has("noexec") {
        finding(Verdict::Failed, "noexec: etcd could not be run from there")
            .hint(format!("mount {point} without noexec, or choose another `paths.install`"))
    } else if is_data && REMOTE.contains(&kind.as_str()) {
        finding(Verdict::Failed, "locks and syncs over a network are slow and not reliable")
            .hint("use a local disk for the data dir")
    } else if is_data && kind.starts_with("fuse") {
        finding(Verdict::Warning, "its locks and syncs depend on a user-space program")
            .hint("use a local disk for the data dir")
    } else if is_data && matches!(kind.as_str(), "overlay" | "overlayfs" | "aufs") {
        finding(Verdict::Warning, "the data is lost together with the upper layer")
            .hint("use a disk or partition for the data dir, unless the upper layer is on one")
    } else {
        CheckResult::new(subject, Verdict::Ok, measured)
    };
    found.expected(threshold, source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_systems() {
        for (dir, kind, options, verdict, measured) in [
            (Dir::Data, "ext4", "rw", Verdict::Ok, "ext4 on /srv"),
            (Dir::Data, "ext4", "rw,noexec", Verdict::Ok, "ext4 on /srv"),
            (Dir::Data, "tmpfs", "rw", Verdict::Failed, "tmpfs on /srv: the member's data is gone at the next boot"),
            (
                Dir::Data,
                "nfs4",
                "rw",
                Verdict::Failed,
                "nfs4 on /srv: locks and syncs over a network are slow and not reliable",
            ),
            (
                Dir::Data,
                "cifs",
                "rw",
                Verdict::Failed,
                "cifs on /srv: locks and syncs over a network are slow and not reliable",
            ),
            (
                Dir::Data,
                "fuse.sshfs",
                "rw",
                Verdict::Warning,
                "fuse.sshfs on /srv: its locks and syncs depend on a user-space program",
            ),
            (
                Dir::Data,
                "overlay",
                "rw",
                Verdict::Warning,
                "overlay on /srv: the data is lost together with the upper layer",
            ),
            (Dir::Install, "ext4", "rw,nosuid", Verdict::Ok, "ext4 on /srv"),
            (
                Dir::Install,
                "ext4",
                "rw,noexec",
                Verdict::Failed,
                "ext4 on /srv: noexec: etcd could not be run from there",
            ),
            (Dir::Install, "nfs4", "rw", Verdict::Ok, "nfs4 on /srv"),
            (Dir::Install, "overlay", "rw", Verdict::Ok, "overlay on /srv"),
            (Dir::Install, "tmpfs", "rw", Verdict::Failed, "tmpfs on /srv: its content is gone at the next boot"),
            (Dir::Config, "tmpfs", "rw", Verdict::Failed, "tmpfs on /srv: its content is gone at the next boot"),
            (Dir::Config, "xfs", "rw,noexec", Verdict::Ok, "xfs on /srv"),
        ] {
            let options = options.split(',').map(str::to_owned).collect();
            let mount = Mount { point: "/srv".to_owned(), kind: kind.to_owned(), options };
            let finding = judge_path(dir, "/srv/etcd", &mount);
            assert_eq!((finding.verdict, finding.measured.as_str()), (verdict, measured), "{dir:?} {kind}");
            assert_eq!(finding.hint.is_some(), verdict != Verdict::Ok, "{dir:?} {kind}");
        }
    }
}
