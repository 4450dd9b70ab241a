//! Faults of a host's disk, unit and firewall.

use super::limits::{diagnose_read_only_disk, diagnose_unit_that_stays_frozen};
use crate::cause::Cause;
use crate::command::Command;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{APPLIES_CHANGES, Fix, Remedy, SEE_ATTEMPT};
use crate::why::crash_cause;
use common::text::human_bytes;
use etcd::signature::Message;
use model::cluster::HostNode;
use model::cluster::firewall::{has_rules, keeps_member_out};
use model::cluster::health::MemberHealth;
use model::cluster::presented::find_lockouts;
use model::host::{Generation, HostFacts, Installation, OtherEtcd, Space};

/// The state of the unit, as evidence.
pub(super) fn unit_state(facts: &HostFacts) -> String {
    if let Some(pod) = facts.pod_of_kubelet() {
        return pod.describe(facts.unit.runs());
    }
    format!("systemd says: {}", facts.unit.describe())
}

/// The faults of the host that no change of the member repairs.
pub(super) fn obstacles(observation: &Observation<'_>, node: &HostNode<'_>) -> Vec<Finding> {
    let HostNode { host, facts, .. } = *node;
    let mut findings = Vec::new();
    if facts.mounts.space.get(choose_fuller_folder(node)).is_some_and(Space::is_full) {
        let down = (!facts.unit.ready()).then(|| unit_state(facts));
        let finding = Finding::of(host, Cause::DiskFull).because(disk_usage(observation, node)).because(down);
        findings.push(finding.next(make_room(observation, node)));
    }
    findings.extend(diagnose_read_only_disk(node));
    findings.extend(diagnose_unit_that_stays_frozen(node));
    if facts.unit.is_masked() {
        let unit = node.layout().unit;
        let unmask = observation.exec(host, &format!("systemctl unmask {unit}"));
        findings.push(
            Finding::of(host, Cause::UnitMasked { unit }).because([unit_state(facts)]).next([unmask, Remedy::REPAIR]),
        );
    }
    if let Some(other) = facts.neighbours.process.as_ref().filter(|other| other.uses_data) {
        findings.push(data_in_use(observation, node, other));
    }
    // A new member would write below the mount point, and not to the disk.
    if let Some(signature) = crash_cause(facts).filter(|signature| signature.message == Message::NotMounted) {
        findings.push(Finding::of(host, Cause::NotMounted).because([unit_state(facts)]).outside(signature.next));
    }
    findings
}

fn data_in_use(observation: &Observation<'_>, node: &HostNode<'_>, other: &OtherEtcd) -> Finding {
    let (holder, stop) = match other.service() {
        Some(unit) => (format!("`{unit}`"), format!("systemctl stop {}", common::shell::quote(unit))),
        None => (format!("process {}", other.process), format!("kill {}", other.process)),
    };
    Finding::of(node.host, Cause::DataInUse { holder })
        .because([unit_state(node.facts)])
        .outside("stop that etcd, unless something needs it:")
        .next([observation.exec(node.host, &stop)])
        .next(node.facts.unit.stopped().then_some(Remedy::REPAIR))
}

/// The data folder or, if its disk has less room, the folder of the write-ahead log.
pub(super) fn choose_fuller_folder<'n>(node: &HostNode<'n>) -> &'n String {
    let paths = &node.host.paths;
    let Some(wal) = &paths.wal else { return &paths.data };
    let room = |folder: &String| node.facts.mounts.space.get(folder).map(|space| (!space.is_full(), space.free));
    if room(wal).is_some() && room(wal) < room(&paths.data) { wal } else { &paths.data }
}

/// The usage of the disk with that folder.
pub(super) fn disk_usage(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<String> {
    let data = choose_fuller_folder(node);
    let Space { free, mount, free_inodes, .. } = node.facts.mounts.space.get(data)?;
    let size = observation.close_up(node.host).and_then(|close_up| close_up.data_disk);
    let size = size.filter(|_| *data == node.host.paths.data);
    let size = size.map_or_else(String::new, |size| format!(" of {}", human_bytes(size)));
    let inodes =
        free_inodes.filter(|inodes| *inodes < 1000).map_or_else(String::new, |inodes| format!(", {inodes} inodes"));
    let location = if mount == data { String::new() } else { format!(", which contains {data}") };
    Some(format!("{}{size} free{inodes} at {mount}{location}", human_bytes(*free)))
}

/// The steps that make room on the disk.
pub(super) fn make_room(observation: &Observation<'_>, node: &HostNode<'_>) -> [Remedy; 2] {
    let data = choose_fuller_folder(node);
    let kept = if *data == node.host.paths.data { format!("{data}/member") } else { data.clone() };
    // Other programs may share the disk.
    let mount = node.facts.mounts.space.get(data).map_or(data, |space| &space.mount);
    let lacks_inodes = node.facts.mounts.space.get(data).is_some_and(|space| space.free_inodes == Some(0));
    let measure = if lacks_inodes { "-x --inodes" } else { "-xh" };
    let depth = if mount == data { 1 } else { 2 };
    let has_defragmentation_file =
        observation.close_up(node.host).is_some_and(|close_up| close_up.has_defragmentation_file);
    let exception =
        if has_defragmentation_file { ", except snap/db.tmp.* of a defragmentation that has failed" } else { "" };
    [
        Remedy::Manual(
            ManualStep::RemoveObstacle,
            format!(
                "free some space there, but keep {kept}{exception}; etcd then starts again by itself. This shows what uses the space:"
            ),
        ),
        observation.exec(node.host, &format!("du {measure} --max-depth={depth} {}", common::shell::quote(mount))),
    ]
}

pub(super) fn rewritten_unit(node: &HostNode<'_>) -> Option<Finding> {
    let runs_stranger = node.cluster.runs_stranger(node.host, node.facts);
    if node.facts.installation() != Installation::Rewritten && !runs_stranger {
        return None;
    }
    let unit_file = node.layout().unit_file();
    let mut evidence = vec![format!("another tool has written {unit_file}; turn that tool off for these hosts")];
    if runs_stranger {
        evidence.push(
            "its etcd runs, and does not answer as this member; clients may be writing to a second cluster".to_owned(),
        );
    }
    Some(
        Finding::of(node.host, Cause::UnitRewritten)
            .because(evidence)
            .run([Fix::RestoreFiles])
            .if_fix_fails(SEE_ATTEMPT),
    )
}

/// Why systemd cannot start the member's program at all.
pub(super) fn not_startable(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let HostNode { host, facts, .. } = *node;
    let unit = &facts.unit;
    if !facts.system.booted_by_systemd {
        let finding = Finding::of(host, Cause::NoSystemd).because(["there is no /run/systemd/system".to_owned()]);
        return Some(finding.outside("run etcd on another host"));
    }
    if let Some(drop_in) = &facts.service.replaces
        && !unit.ready()
        && facts.supervisor().uses_our_files()
    {
        let finding = Finding::of(host, Cause::ProgramReplaced)
            .because([format!("{drop_in} has `ExecStart=`")])
            .outside("delete these lines, or the whole file, then start the member:");
        return Some(finding.next([observation.exec(host, "systemctl daemon-reload")]));
    }
    if unit.load == "bad-setting" || unit.load == "error" {
        let drop_ins = if unit.drop_ins.is_empty() { String::new() } else { format!(", drop-ins {}", unit.drop_ins) };
        let finding = Finding::of(host, Cause::UnitInvalid)
            .because([format!("systemd says: {}; unit file {}{drop_ins}", unit.load, unit.fragment)])
            .outside("this shows the invalid line; remove it or the whole drop-in, then start the member:");
        return Some(finding.next([observation.exec(host, &format!("systemd-analyze verify {}", node.layout().unit))]));
    }
    None
}

/// Whether the host has the unit, the configuration and the release for the next start.
pub(super) fn has_files(node: &HostNode<'_>) -> bool {
    let HostNode { host, facts, .. } = *node;
    if !facts.supervisor().uses_our_files() {
        let lacks_program = facts.service.started.as_ref().is_some_and(|started| started.program.is_none());
        return facts.supervisor().stays_with_other_tool() || (facts.unit.is_loaded() && !lacks_program);
    }
    // A release in another folder than the inventory's is not observed.
    let folder = facts.generation().and_then(Generation::release_folder);
    let is_elsewhere = folder.is_some_and(|folder| !folder.starts_with(&format!("{}/releases/", host.paths.install)));
    let release = facts.generation().and_then(|generation| facts.releases.get(generation.release()?));
    let has_release =
        facts.installation() == Installation::Layout1 || is_elsewhere || release.is_some_and(|release| release.whole);
    facts.service.unit_text.is_some() && facts.config.environment.is_some() && has_release
}

/// The faults of a member that serves, which its next start would show or end.
pub(super) fn before_next_start(observation: &Observation<'_>, node: &HostNode<'_>) -> Vec<Finding> {
    let HostNode { host, facts, cluster, .. } = *node;
    let mut findings = Vec::new();
    if !node.member().is_some_and(MemberHealth::serves) {
        return findings;
    }
    if !has_files(node) && facts.installation() != Installation::Rewritten {
        findings.push(Finding::of(host, Cause::ServesWithoutFiles).choose(Command::DEPLOY, APPLIES_CHANGES));
    } else if facts.unit.load == "bad-setting" {
        findings.extend(not_startable(observation, node));
    }
    // A full database has to be repaired first.
    if node.member().is_some_and(|member| member.issue.is_some()) {
        return findings;
    }
    if !facts.unit.is_enabled() && facts.supervisor().uses_our_files() {
        let notice =
            Finding::notice(Cause::NotEnabled).on(host).because([format!("the unit is {}", facts.unit.enabled)]);
        findings.push(notice.run([Fix::Start]).if_fix_fails(SEE_ATTEMPT));
    }
    let lacks_revocations = cluster.observed().any(|(_, other)| facts.lacks_revocations_of(other));
    // A list that locks members out must not spread.
    if lacks_revocations && find_lockouts(cluster).is_empty() {
        let again = "run `etcd-ha certs revoke` again, with the PKI folder that has the revocation";
        findings.push(Finding::of(host, Cause::HalfRevoked).run([Fix::Revoke]).if_fix_fails(again));
    }
    findings
}

/// A change of the firewall or of the DNS is only suspected if the member has a fault.
pub(super) fn closed_ports(node: &HostNode<'_>, has_fault: bool) -> Option<Finding> {
    let HostNode { host, facts, cluster, .. } = *node;
    let is_in_doubt = has_rules(cluster, facts) && !facts.firewall.is_current && facts.unit.runs();
    let cause = if keeps_member_out(cluster, host, facts) {
        Cause::FirewallRuleMissing
    } else if is_in_doubt && has_fault {
        Cause::FirewallChanged
    } else {
        return None;
    };
    Some(Finding::of(host, cause).run([Fix::OpenPorts]))
}
