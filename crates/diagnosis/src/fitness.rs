//! Why a host cannot run a member, or may cause problems. The task `preflight` refuses such hosts, and `check` reports them.

mod data;
mod edited_paths;
pub mod foreign;
pub mod kept_files;
pub mod objection;
pub mod overrides;
pub mod pods;
mod quota;
pub mod setting_files;
mod shared_host;
pub mod surroundings;
pub mod taken_ports;
pub mod warnings;

use crate::cause::ProcessFault;
use crate::refusal::Refusal;
use common::error::Explain as _;
use common::release::Arch;
use common::text::human_bytes;
pub use data::{data_problems, unusable_data};
pub(crate) use edited_paths::take_edits_back;
pub use edited_paths::{find_spec_with_other_config, list_edited_paths};
use foreign::{foreign, later_package, occupant};
use model::cluster::health::MemberHealth;
use model::cluster::space::quota_in_settings;
use model::cluster::{Cluster, HostNode};
use model::desired::addresses::listening;
use model::desired::upgrade;
use model::host::{HostFacts, Space, install_hint};
use model::inventory::{Hardening, Host};
pub use objection::{Objection, Subject, Weight};
pub use quota::quota_below_database;
use semver::Version;
use std::iter;
use std::net::IpAddr;
pub use surroundings::inabilities;
use surroundings::{read_only_hint, unlisted_mounts};
use warnings::{dependents_warning, rolled_back};

/// The oldest supported systemd. Older ones lack the system calls `@system-service`, and kill etcd.
pub const OLDEST_SYSTEMD: u32 = 239;
/// How a cluster leaves hosts with an older one.
pub const WAY_FROM_OLD_SYSTEMD: &str = "to move the cluster, stop its clients, take a backup, and stop etcd on these hosts by hand. \
    Then restore that backup on newer hosts, with an inventory of their own and `--other-cluster`";
/// The space for an unpacked release, in bytes.
pub const RELEASE_SPACE: u64 = 150 << 20;
/// The minimum space for a new member's data, in bytes. Its two WAL files take 123 MB.
pub const DATA_SPACE: u64 = 512 << 20;
/// The space for a new write-ahead log, in bytes: two files of 64 MB at its start, and the next two.
pub const WAL_SPACE: u64 = 256 << 20;
/// The maximum difference between the clocks, in seconds. Certificates are valid from an hour before they are issued.
pub const MAX_SKEW: f64 = 1800.0;
/// The difference between the clocks, in seconds, from which journals of several members are hard to compare.
pub const NOTED_SKEW: f64 = 2.0;

/// All problems of a host that the task `preflight` can find.
#[must_use]
pub fn objections(node: &HostNode<'_>) -> Vec<Objection> {
    if let Some(other) = occupant(node.host, node.facts) {
        return iter::once(other).chain(unfit(node)).chain(notes(node.host, node.facts)).collect();
    }
    let data = data_problems(node).into_iter();
    let data = data.map(|error| Objection::failed(Subject::Data, error.to_string()).hint(Refusal::from(error).hint()));
    data.chain(version_objection(node))
        .chain(quota_below_database(node))
        .chain(unfit(node))
        .chain(foreign(node.host, node.facts))
        .chain(setting_files::unusable_files(node.host, node.facts))
        .chain(overrides::objections(node.host, node.facts, &node.cluster.inventory.version))
        .chain(behind(node.cluster).map(|reason| Objection::warning(Subject::Version, reason)))
        .chain(notes(node.host, node.facts))
        .chain(pods::list_warnings_about_pod(node.host, node.facts))
        .chain(unlisted_mounts(node.host, node.facts))
        .collect()
}

/// Why the member must not change to the desired version.
pub fn version_objection(node: &HostNode<'_>) -> Option<Objection> {
    let version = |member: &MemberHealth| member.probe.report.as_ref().ok()?.status.version.parse().ok();
    let answering: Vec<Version> = node.cluster.answering().collect();
    let desired = &node.cluster.inventory.version;
    let why = upgrade::unreachable(&version(node.member()?)?, desired, &answering, node.cluster.pass.downgrade)?;
    Some(Objection::failed(Subject::Version, why.message).hint(why.help))
}

/// Why the upgrade has to wait: the cluster version is more than one minor version below the desired one. It rises some
/// seconds after the last member was upgraded.
pub fn behind(cluster: &Cluster<'_>) -> Option<String> {
    let agreed = cluster.agreed_version.as_ref()?;
    let desired = &cluster.inventory.version;
    let needed = desired.minor.saturating_sub(1);
    let behind = (agreed.major, agreed.minor) < (desired.major, needed);
    behind.then(|| format!("the members have agreed on etcd {}.{}, not on 3.{needed} yet", agreed.major, agreed.minor))
}

/// Problems that do not stop a deploy.
pub fn notes(host: &Host, facts: &HostFacts) -> Vec<Objection> {
    let mut notes = surroundings::notes(host, facts);
    notes.extend(setting_files::objections(host, facts).into_iter().filter(|one| one.weight == Weight::Warning));
    notes.extend(overrides::warn_of_dropped_settings(host, facts));
    let mut note = |subject, message: String| notes.push(Objection::warning(subject, message));
    if let Some(skew) = facts.system.clock_skew.filter(|skew| skew.abs() > NOTED_SKEW) {
        note(Subject::Clock, format!("its clock is {:.1} s {} the controller's", skew.abs(), direction(skew)));
    }
    if facts.login.own_name_unknown {
        let message = "sudo does not find the host's own name, and may wait for DNS every time: put it into /etc/hosts";
        note(Subject::Privilege, message.to_owned());
    }
    if let Some(message) = facts.config.rolled_back.as_deref().and_then(rolled_back) {
        note(Subject::LastChange, message);
    }
    if host.supervisor().uses_systemd()
        && let Some(message) = dependents_warning(facts)
    {
        note(Subject::Dependents, message);
    }
    if let Some(message) = later_package(facts) {
        note(Subject::Foreign, message);
    }
    for path in iter::once(&host.paths.data).chain(&host.paths.wal) {
        if let Some(Space { mount, .. }) = facts.mounts.space.get(path).filter(|space| space.in_memory) {
            let message = format!("`{path}` is in memory ({mount}): the member loses its data when the host reboots");
            note(Subject::DataSpace, message);
        }
    }
    if let Some(folder) = &facts.path_problems.exposed {
        let message = format!(
            "another user can change `{folder}`, and so replace etcd or its configuration: give that folder to root alone, or choose other `paths`"
        );
        note(Subject::Foreign, message);
    }
    if let Some(folder) = &facts.neighbours.never_started {
        let message = format!(
            "a former deploy with other `paths` never started its member: delete `{folder}`, which has keys of that member"
        );
        note(Subject::Foreign, message);
    }
    if facts.data.is_none()
        && let Some(space) = facts.mounts.space.get(&host.paths.data)
        && space.free < 4 * DATA_SPACE
    {
        let (mib, mount) = (space.free >> 20, &space.mount);
        note(
            Subject::DataSpace,
            format!(
                "only {mib} MiB are free on {mount} for etcd's data, whose quota is {}",
                human_bytes(quota_in_settings(&host.settings))
            ),
        );
    }
    notes
}

fn direction(skew: f64) -> &'static str {
    if skew > 0.0 { "ahead of" } else { "behind" }
}

/// Why the host cannot run a member at all.
pub fn unfit(node: &HostNode<'_>) -> Vec<Objection> {
    let (host, facts) = (node.host, node.facts);
    if facts.system.kernel != "Linux" {
        let message = format!("it runs `{}`; etcd-ha deploys to Linux", facts.system.kernel);
        return vec![Objection::failed(Subject::System, message)];
    }
    let mut unfit = Vec::new();
    let mut failed = |subject, message: String, hint: Option<&str>| {
        unfit.push(Objection::failed(subject, message).hint(hint.map(str::to_owned)));
    };
    if let Some((message, hint)) = &facts.login.distrust {
        failed(Subject::Privilege, message.clone(), hint.as_deref());
    }
    if Arch::from_uname(&facts.system.machine).is_none() {
        let message = format!("there is no etcd release for its architecture `{}`", facts.system.machine);
        failed(Subject::Architecture, message, Some("use a host with amd64 or arm64"));
    }
    if Arch::from_uname(&facts.system.machine) == Some(Arch::Arm64) && node.cluster.inventory.version.minor < 5 {
        let hint = "set `etcd.version` to 3.5 or later";
        failed(Subject::Architecture, "etcd 3.4 refuses to start on arm64".to_owned(), Some(hint));
    }
    if !facts.system.booted_by_systemd {
        let message = "the host was not booted by systemd (/run/systemd/system is not there)";
        failed(
            Subject::Systemd,
            message.to_owned(),
            Some("use a host, or a container, with systemd as its init system"),
        );
    } else if let Some(version) = find_too_old_systemd(facts) {
        failed(
            Subject::Systemd,
            format!("its systemd {version} is older than {OLDEST_SYSTEMD}"),
            Some("upgrade the host's distribution"),
        );
    }
    if facts.login.uid != Some(0) {
        let hint = "log in as root, or set `become: sudo` or `become: doas`";
        failed(Subject::Privilege, "the user who logs in is not root".to_owned(), Some(hint));
    }
    if !facts.programs.missing_required.is_empty() {
        let hint = install_hint(
            facts.programs.installer.as_deref(),
            facts.programs.missing_required.iter().map(String::as_str),
        );
        failed(
            Subject::Commands,
            format!("commands are missing: {}", facts.programs.missing_required.join(", ")),
            Some(&hint),
        );
    }
    for path in &facts.mounts.read_only {
        failed(Subject::Writing, format!("`{path}` cannot be written"), Some(&read_only_hint(host, path)));
    }
    if let Some(drop_in) = facts.service.replaces.as_ref().filter(|_| facts.supervisor().starts_by_our_unit()) {
        let message = format!("`{drop_in}` has systemd start another program instead of the member's");
        let hint = "delete its `ExecStart=` lines, or the whole file, and run `systemctl daemon-reload` on the host; options of etcd \
                    belong into the inventory's `etcd.settings`";
        failed(Subject::Foreign, message, Some(hint));
    }
    if facts.service.stays_frozen {
        failed(Subject::Systemd, ProcessFault::StaysFrozen.to_string(), Some("reboot that host"));
    }
    if facts.system.hides_nothing && host.hardening == Hardening::Full {
        let message =
            "systemd cannot hide files from a service there, as in unprivileged containers, and would not start etcd";
        let hint = "set `hardening: minimal` in the inventory. etcd can then read whatever its user `etcd` may; it still has \
                    no privileges, and changes only its own files";
        failed(Subject::Systemd, message.to_owned(), Some(hint));
    }
    if let Some(Space { mount, .. }) =
        facts.mounts.space.get(&host.paths.install).filter(|space| facts.mounts.noexec.contains(&space.mount))
    {
        let message =
            format!("no program can be run from `{}`, since {mount} is mounted with `noexec`", host.paths.install);
        failed(Subject::Writing, message, Some("choose another `paths.install`, or mount it without `noexec`"));
    }
    report_wrong_listen_addresses(host, facts, &mut failed);
    report_lack_of_space(node, &mut failed);
    if let Some(skew) = facts.system.clock_skew.filter(|skew| skew.abs() > MAX_SKEW) {
        let (seconds, direction) = (skew.abs(), direction(skew));
        let message =
            format!("its clock is {seconds:.0} s {direction} the controller's; certificates would not be valid there");
        failed(Subject::Clock, message, Some("set the clocks by NTP"));
    }
    let mut others = node.cluster.observed().filter(|(other, _)| other.name != host.name);
    if let Some((other, _)) = others.find(|(_, other)| same_machine(facts, other)) {
        failed(
            Subject::Machine,
            format!("the host is the same machine as `{}`", other.name),
            Some("correct `address` or `ssh.address`, so that each member has a machine of its own"),
        );
    }
    unfit
}

/// Calls `failed` with the subject, the message and the hint of each problem of the host's `listen`.
fn report_wrong_listen_addresses(
    host: &Host,
    facts: &HostFacts,
    failed: &mut impl FnMut(Subject, String, Option<&str>),
) {
    for address in host.listen.iter().filter(|address| !address.is_unspecified() && !facts.has_address(**address)) {
        let message = format!("the host does not have the address {address} of its `listen`");
        failed(
            Subject::ClientPort,
            message,
            Some(
                "`ip address` on the host lists its addresses, and `listen: 0.0.0.0` includes those that it gets later",
            ),
        );
    }
    if host.local_plaintext && listening(host, facts).iter().any(IpAddr::is_unspecified) {
        let message = "it would listen on all addresses, so `local_plaintext` needs `listen`".to_owned();
        failed(Subject::ClientPort, message, Some("list the host's own addresses in `listen`"));
    }
}

/// Calls `failed` for each disk that has no room for the release or for a new member's data.
fn report_lack_of_space(node: &HostNode<'_>, failed: &mut impl FnMut(Subject, String, Option<&str>)) {
    let (host, facts) = (node.host, node.facts);
    let version = node.cluster.inventory.version.to_string();
    let release = (!facts.releases.contains_key(&version)).then_some((
        Subject::ReleaseSpace,
        &host.paths.install,
        RELEASE_SPACE,
        "the release",
    ));
    let data = [&host.paths.data].into_iter().chain(&host.paths.wal).filter(|_| facts.data.is_none());
    let data = data.map(|path| (Subject::DataSpace, path, DATA_SPACE, "etcd's data"));
    for (subject, path, needed, what) in release.into_iter().chain(data) {
        let Some(space) = facts.mounts.space.get(path) else { continue };
        let hint = "delete files there, or choose another disk with `paths` in the inventory";
        if space.free < needed {
            let (free, needed) = (space.free >> 20, needed >> 20);
            let message = format!("{free} MiB are free on {} for {what}, {needed} MiB are needed", space.mount);
            failed(subject, message, Some(hint));
        } else if space.free_inodes.is_some_and(|inodes| inodes < 1000) {
            failed(subject, format!("inodes are nearly used up on {}", space.mount), Some(hint));
        }
    }
}

/// The version of the host's systemd, if etcd-ha cannot work with it.
#[must_use]
pub fn find_too_old_systemd(facts: &HostFacts) -> Option<u32> {
    facts.system.systemd.filter(|version| *version < OLDEST_SYSTEMD)
}

/// Cloned machines may share the machine ID, and containers the boot ID.
fn same_machine(one: &HostFacts, other: &HostFacts) -> bool {
    !one.system.machine_id.is_empty()
        && one.system.machine_id == other.system.machine_id
        && one.system.boot_id == other.system.boot_id
}
