//! Unfinished work, and conditions of the hosts that do no harm yet.

use super::host::{choose_fuller_folder, disk_usage};
use crate::cause::Cause;
use crate::command::{Command, adopt_again};
use crate::finding::Finding;
use crate::observation::Observation;
use crate::remedy::{Fix, Remedy};
use common::text::whole_seconds;
use model::cluster::HostNode;
use model::cluster::left_out::left_out;
use model::host::StartBlock;
use pki::Stage;
use semver::Version;
use std::collections::BTreeMap;

/// The maximum clock skew, in seconds. Certificates and leases depend on the clocks.
const MAX_SKEW: f64 = 2.0;
/// The minimum free space in bytes, on any disk and on a large one. A member creates files of 64 MB, two at once.
const MIN_SPACE: u64 = 64 << 20;
const MIN_SPACE_OF_LARGE_DISK: u64 = 256 << 20;

pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let cluster = observation.cluster;
    let mut notices: Vec<Finding> =
        versions(observation).into_iter().chain(cluster.local.rotation.map(rotation)).collect();
    notices.extend(left_out_hosts(observation));
    for host in observation.details.upkeep.iter().flat_map(|upkeep| &upkeep.returned) {
        let retire = Remedy::run("this retires it:", Command::remove(host));
        notices.push(Finding::notice(Cause::Unretired { host: host.name.clone() }).next([retire]));
    }
    notices.extend(starts_blocked_by_data_swap(observation));
    for node in observation.nodes() {
        for rule in [clock, little_space, foreign_unit_not_enabled, options_guessed, rolled_back, start_blocked] {
            notices.extend(rule(observation, &node).map(|notice| notice.on(node.host)));
        }
    }
    notices
}

/// One notice for all hosts that a restore has left out, and that are not retired yet.
fn left_out_hosts(observation: &Observation<'_>) -> Option<Finding> {
    let hosts = left_out(observation.cluster.inventory, observation.nodes().map(|node| node.facts));
    if hosts.is_empty() {
        return None;
    }
    let mut remedies = Vec::new();
    for host in &hosts {
        remedies.push(Remedy::run(format!("once {} is back, this retires it:", host.address), Command::remove(host)));
    }
    remedies.push(Remedy::text("for a host that is gone permanently, this stops the search:"));
    for host in &hosts {
        remedies.push(observation.line("remove", &format!("{host} --forget")));
    }
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    Some(Finding::notice(Cause::LeftOut { host: names.join(", ") }).next(remedies))
}

/// The notice if another run is changing the cluster. The other findings may be its temporary effects.
pub(super) fn other_run(observation: &Observation<'_>) -> Option<Finding> {
    let notice = Finding::notice(Cause::OtherRun).because([observation.details.running.as_ref()?.to_string()]);
    let wait = "wait until it ends, then run `etcd-ha explain` again; this shows whether it still runs:";
    Some(notice.outside(wait).next([observation.line("lock status", "")]))
}

fn rotation(stage: Stage) -> Finding {
    let lead = if stage == Stage::Clients { "once all clients use their new files:" } else { "go on with it:" };
    Finding::notice(Cause::Rotation(stage)).next([Remedy::run(lead, Command::Rotate(stage))])
}

fn clock(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let skew = node.facts.system.clock_skew.filter(|skew| skew.abs() > MAX_SKEW)?;
    let direction = if skew > 0.0 { "ahead of" } else { "behind" };
    let evidence = format!("it is {} {direction} this machine's", whole_seconds(skew.abs()));
    Some(Finding::notice(Cause::ClockSkew).because([evidence]).next([observation.exec(node.host, "timedatectl")]))
}

fn little_space(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let data = choose_fuller_folder(node);
    let space = node.facts.mounts.space.get(data)?;
    let size = observation.close_up(node.host).and_then(|close_up| close_up.data_disk);
    let needed = size.map_or(MIN_SPACE, |size| (size / 10).clamp(MIN_SPACE, MIN_SPACE_OF_LARGE_DISK));
    // A full disk is a fault.
    if space.is_full() || (space.free >= needed && space.free_inodes.is_none_or(|inodes| inodes >= 100)) {
        return None;
    }
    let notice = Finding::notice(Cause::LittleSpace).because(disk_usage(observation, node));
    Some(notice.next([observation.exec(node.host, &format!("df -h {data}"))]))
}

fn options_guessed(_: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    if !node.host.adopted?.unread || node.facts.config.active.is_some() || !node.facts.unit.is_loaded() {
        return None;
    }
    let notice = Finding::notice(Cause::OptionsGuessed)
        .outside("this command reads the member's options, and completes the inventory:");
    Some(notice.next([Remedy::Shell(adopt_again(node.cluster.inventory, ""))]))
}

fn foreign_unit_not_enabled(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let unit = &node.facts.unit;
    if !node.facts.supervisor().forbids_changes_to_files()
        || !unit.ready()
        || matches!(unit.enabled.as_str(), "enabled" | "")
    {
        return None;
    }
    let enable = observation.exec(node.host, &format!("systemctl enable {}", node.host.service));
    Some(Finding::notice(Cause::NotEnabled).because([format!("the unit is {}", unit.enabled)]).next([enable]))
}

/// The notice if `systemctl start` would fail because `stop` has blocked it.
fn start_blocked(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let blocks = &node.facts.service.start_blocks;
    if blocks.is_empty() || blocks.contains(&StartBlock::DataSwap) {
        return None;
    }
    let reason = "another unit would undo `etcd-ha stop`; `start`, `repair`, `deploy` or a reboot lifts the block";
    Some(describe_blocked_starts(observation, &[*node], reason))
}

/// Reports the members whose start is blocked while a command moves their data: in one notice during a restore, and else per host.
fn starts_blocked_by_data_swap(observation: &Observation<'_>) -> Vec<Finding> {
    let is_blocked = |node: &HostNode<'_>| node.facts.service.start_blocks.contains(&StartBlock::DataSwap);
    let nodes: Vec<HostNode<'_>> = observation.nodes().filter(is_blocked).collect();
    let reason = "a command has begun to move the data; the block stays until that command is continued or undone";
    if nodes.len() > 1 && observation.cluster.unfinished_restore().is_some() {
        return vec![describe_blocked_starts(observation, &nodes, reason)];
    }
    // Without a restore, `repair` needs to know each host whose block it can lift.
    nodes.iter().map(|node| describe_blocked_starts(observation, &[*node], reason).on(node.host)).collect()
}

/// Builds a notice with the commands that lift the blocks on these hosts by hand.
fn describe_blocked_starts(observation: &Observation<'_>, nodes: &[HostNode<'_>], reason: &str) -> Finding {
    let mut notice = Finding::notice(Cause::StartBlocked).because([reason.to_owned()]);
    // The finding of a member that is down has the fix already.
    let is_reported_as_down = nodes.iter().any(|node| !node.facts.unit.ready());
    let restore_needs_block = observation.cluster.unfinished_restore().is_some();
    if !is_reported_as_down && !restore_needs_block {
        notice = notice.run([Fix::Start]);
    }
    notice = notice.outside("this lifts it by hand:");
    for node in nodes {
        let blocks = &node.facts.service.start_blocks;
        let paths: Vec<String> = blocks.iter().map(|block| block.path(&node.layout())).collect();
        let by_hand = format!("sh -c 'rm {} && systemctl daemon-reload'", paths.join(" "));
        notice = notice.next([observation.exec(node.host, &by_hand)]);
    }
    notice
}

fn rolled_back(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let was_tried = node.facts.config.rolled_back.as_ref()?.split_ascii_whitespace().last() != Some("untried");
    let evidence =
        if was_tried { "the member was started with it and failed" } else { "the member was never started with it" };
    Some(Finding::notice(Cause::RolledBack).because([evidence.to_owned()]).next([observation.line("plan", "")]))
}

/// The notice if an unfinished upgrade left members with different versions, or the inventory with the old one.
fn versions(observation: &Observation<'_>) -> Option<Finding> {
    let inventory = observation.cluster.inventory;
    let mut hosts: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for host in &inventory.hosts {
        if let Some(Ok(report)) = observation.member(host).map(|member| &member.probe.report) {
            hosts.entry(&report.status.version).or_default().push(&host.name);
        }
    }
    if hosts.len() == 1 && inventory.is_of_kubeadm() {
        // kubeadm has finished an upgrade, and only the inventory is behind.
        return None;
    }
    // The inventory gets its version only at the end of an upgrade. Until then, a deploy would revert it.
    let newest = hosts.keys().filter_map(|version| version.parse::<Version>().ok()).max();
    let lead = |version: &Version| format!("if all members are meant to run {version}:");
    let next = match newest.filter(|newest| *newest > inventory.version) {
        Some(newest) => Remedy::run(lead(&newest), Command::Upgrade(newest)),
        None if hosts.len() > 1 => observation.deploy(&lead(&inventory.version)),
        None => return None,
    };
    let cause = if hosts.len() > 1 { Cause::MixedVersions } else { Cause::NewerVersion };
    let evidence = hosts.iter().map(|(version, hosts)| format!("{version} on {}", hosts.join(", ")));
    Some(Finding::notice(cause).because(evidence).next([next]))
}
