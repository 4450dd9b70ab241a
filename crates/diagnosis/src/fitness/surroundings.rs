//! What a host's programs, security modules and mounts mean for its member.

use super::objection::{Objection, Subject};
use model::desired::unit::mount_unit;
use model::host::{HostFacts, Inabilities, install_hint};
use model::inventory::Host;
use std::iter;

/// What is lost if a member cannot close its clients' connections before it stops.
const UNGUARDED: &str = "so clients may get errors when its member stops, after which Patroni demotes its primary";

/// The objections to what a host's programs cannot do.
#[must_use]
pub fn inabilities(cannot: Inabilities) -> Vec<Objection> {
    let links = cannot.replace_links.then(|| {
        let hint = "install GNU coreutils, or uutils 0.2 or later".to_owned();
        Objection::failed(Subject::Commands, "its `mv` cannot replace a link, which every change needs").hint(hint)
    });
    let closing = cannot.close_connections.then(|| {
        let message =
            format!("`ss -K` closes no connections there (the kernel needs CONFIG_INET_DIAG_DESTROY), {UNGUARDED}");
        Objection::warning(Subject::Commands, message)
    });
    links.into_iter().chain(closing).collect()
}

/// Warnings about missing programs that a member runs without, and about SELinux.
pub fn notes(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    let lacks = |program: &&str| {
        let effect = if *program == "ss" { UNGUARDED } else { "so not all hosts can change their addresses at once" };
        let hint = install_hint(facts.programs.installer.as_deref(), [*program]);
        Objection::warning(Subject::Commands, format!("`{program}` is missing, {effect}; {hint}"))
    };
    let selinux = (facts.selinux.lacks_semanage && facts.service.unit_text.is_none()).then(|| {
        let message = format!(
            "`semanage` is missing, so relabelling the file system would undo the SELinux labels of `{}`; {}",
            host.paths.install,
            install_hint(facts.programs.installer.as_deref(), ["semanage"])
        );
        Objection::warning(Subject::Writing, message)
    });
    facts.programs.missing_optional.iter().map(lacks).chain(selinux).collect()
}

/// Warnings about disks with the member's data that nothing is known to mount after a reboot.
pub fn unlisted_mounts(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    let is_listed =
        |mount: &String| [mount, &mount_unit(mount)].iter().any(|name| facts.mounts.at_boot.contains(*name));
    let spaces = iter::once(&host.paths.data).chain(&host.paths.wal).filter_map(|path| facts.mounts.space.get(path));
    let unlisted = spaces.filter(|space| space.mount != "/" && !space.in_memory && !is_listed(&space.mount));
    let mut warnings: Vec<Objection> = unlisted
        .map(|space| {
            let message = format!(
                "{} has its member's data, but is not in /etc/fstab: unless something else mounts it, the member stays down \
                 after a reboot",
                space.mount
            );
            Objection::warning(Subject::DataSpace, message)
        })
        .collect();
    warnings.dedup();
    warnings
}

/// What to do about a path of the inventory that cannot be written.
pub(crate) fn read_only_hint(host: &Host, path: &str) -> String {
    let paths = &host.paths;
    let keys = [("bin", &paths.bin), ("install", &paths.install), ("config", &paths.config), ("data", &paths.data)];
    let key = keys.into_iter().find(|(_, own)| *own == path).map_or("wal", |(key, _)| key);
    // Flatcar and others have a read-only /usr.
    let example = if key == "bin" { ", such as /opt/bin" } else { "" };
    format!("mount it writable, or set another `paths.{key}`{example}")
}
