//! Notices: conditions that do no harm yet.

use super::disk::{DISK_FULL, usage};
use super::view::{ClusterView, HostView};
use crate::diagnosis::command::{Command, adopt_again};
use crate::diagnosis::finding::{Finding, Remedy};
use crate::diagnosis::unfinished::{left_out_hosts, rotation};
use crate::inventory::Host;
use crate::report::whole_seconds;
use std::collections::BTreeMap;

/// The maximum clock skew, in seconds. Certificates and leases depend on the clocks.
const MAX_SKEW: f64 = 2.0;

/// The minimum free space, in bytes. A member creates two files of 64 MB at once.
const MIN_SPACE: u64 = 256 << 20;

/// The notices, except those that the given findings already contain.
pub(super) fn findings(view: &ClusterView, others: &[Finding]) -> Vec<Finding> {
    let mut notices: Vec<Finding> = versions(view).into_iter().chain(view.rotation.map(rotation)).collect();
    notices.extend(left_out_hosts(&view.inventory, view.hosts.iter().flatten().map(|host| &*host.facts)));
    for (host, found) in view.hosts() {
        let Ok(found) = found else { continue };
        let is_full = others.iter().any(|other| other.kind == DISK_FULL && other.host() == Some(&host.name));
        let space = if is_full { None } else { little_space(view, host, found) };
        let of_host = [
            clock(view, host, found),
            space,
            not_enabled(view, host, found),
            unread(view, host, found),
            rolled_back(view, found),
        ];
        notices.extend(of_host.into_iter().flatten().map(|notice| notice.on(host)));
    }
    notices
}

fn clock(view: &ClusterView, host: &Host, found: &HostView) -> Option<Finding> {
    let skew = found.facts.clock_skew.filter(|skew| skew.abs() > MAX_SKEW)?;
    let direction = if skew > 0.0 { "ahead of" } else { "behind" };
    let evidence = format!("it is {} {direction} this machine's", whole_seconds(skew.abs()));
    let notice = Finding::notice("clock", "its clock is wrong, or this machine's is");
    Some(notice.because([evidence]).next([view.exec(host, "timedatectl")]))
}

fn little_space(view: &ClusterView, host: &Host, found: &HostView) -> Option<Finding> {
    let space = found.facts.space.get(&host.paths.data)?;
    let size = found.close_up.data_disk.unwrap_or(u64::MAX);
    if space.free >= MIN_SPACE.min(size / 10) && space.free_inodes.is_none_or(|inodes| inodes >= 100) {
        return None;
    }
    let notice = Finding::notice("little-space", "the disk is nearly full; etcd stops when the disk is full");
    Some(notice.because(usage(host, found)).next([view.exec(host, &format!("df -h {}", host.paths.data))]))
}

fn unread(view: &ClusterView, host: &Host, found: &HostView) -> Option<Finding> {
    let is_due = host.adopted?.unread && found.facts.active.is_none() && found.facts.unit.load == "loaded";
    let notice = Finding::notice(
        "unread",
        "the member did not answer at the adoption, so the inventory only guesses its options",
    );
    is_due.then(|| {
        notice.next([
            Remedy::text("this command reads the member's options, and completes the inventory:"),
            Remedy::Shell(adopt_again(&view.inventory, "")),
        ])
    })
}

fn not_enabled(view: &ClusterView, host: &Host, found: &HostView) -> Option<Finding> {
    let unit = &found.facts.unit;
    let enable = || view.exec(host, &format!("systemctl enable {}", host.service));
    let next = if found.facts.installation().is_foreign() { enable() } else { Remedy::REPAIR };
    let notice = Finding::notice("not-enabled", "etcd runs, but a reboot would not start it");
    (unit.ready() && !matches!(unit.enabled.as_str(), "enabled" | ""))
        .then(|| notice.because([format!("the unit is {}", unit.enabled)]).next([next]))
}

fn rolled_back(view: &ClusterView, found: &HostView) -> Option<Finding> {
    let rolled_back = found.facts.rolled_back.as_ref()?;
    let evidence = if rolled_back.split_ascii_whitespace().last() == Some("untried") {
        "the member was never started with it"
    } else {
        "the member was started with it and failed"
    };
    let cause = "the host rolled back its last change, because the member did not become healthy with it";
    Some(Finding::notice("rolled-back", cause).because([evidence.to_owned()]).next([view.line("plan", "")]))
}

/// The notice if an unfinished upgrade left members with different versions, or the inventory with the old one.
fn versions(view: &ClusterView) -> Option<Finding> {
    let mut hosts: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for host in &view.inventory.hosts {
        if let Some(Ok(report)) = view.member(host).map(|member| &member.probe.report) {
            hosts.entry(&report.status.version).or_default().push(&host.name);
        }
    }
    // The inventory gets its version only at the end of an upgrade. Until then, a deploy would revert it.
    let newest = hosts.keys().filter_map(|version| version.parse::<semver::Version>().ok()).max();
    let lead = |version: &semver::Version| format!("complete the upgrade to {version}:");
    let ahead = newest.filter(|newest| *newest > view.inventory.version);
    let cause = match hosts.len() {
        0 | 1 if ahead.is_none() => return None,
        1 => "the members run a newer version than the inventory has: an upgrade is unfinished, or this is an old copy",
        _ => "the members run different versions: an upgrade is unfinished",
    };
    let next = match ahead {
        Some(newest) => Remedy::run(lead(&newest), Command::Upgrade(newest)),
        None => view.deploy(&lead(&view.inventory.version)),
    };
    let evidence = hosts.iter().map(|(version, hosts)| format!("{version} on {}", hosts.join(", ")));
    Some(Finding::notice("half-way", cause).because(evidence).next([next]))
}
