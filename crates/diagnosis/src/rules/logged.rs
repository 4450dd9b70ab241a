//! The causes that known log messages name, with the steps for the given host.

use super::host::{disk_usage, make_room};
use crate::cause::Cause;
use crate::command::Command;
use crate::drift::starts_as_desired;
use crate::finding::Finding;
use crate::fitness::taken_ports::{self, is_in_the_way};
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::Remedy;
use crate::why::{Why, crash_cause};
use common::text::whole_seconds;
use etcd::journal::{KnownLine, exit_reason};
use etcd::signature::{Message, Signature};
use model::cluster::HostNode;
use model::host::Holder;

/// A known message about a member.
pub(super) struct Logged {
    pub line: KnownLine,
    /// The host whose journal has it.
    pub by: String,
    /// In seconds.
    age: Option<f64>,
    /// The address from which the member connected, if the message has it.
    from: Option<String>,
}

impl From<Why> for Logged {
    fn from(why: Why) -> Self {
        Self { line: why.told, by: why.said_by, age: Some(why.age), from: why.from }
    }
}

/// The message with which the member keeps crashing. Every observation of a host has it.
pub(super) fn at_exit(node: &HostNode<'_>) -> Option<Logged> {
    let line = KnownLine {
        signature: crash_cause(node.facts)?,
        summary: exit_reason(node.facts.service.journal.lines())?,
        is_of_prober: false,
    };
    Some(Logged { line, by: node.host.name.clone(), age: None, from: None })
}

/// The finding for a message. `has_fix` says whether `repair` already writes the member's files again.
pub(super) fn finding(observation: &Observation<'_>, node: &HostNode<'_>, logged: &Logged, has_fix: bool) -> Finding {
    let HostNode { host, facts, cluster, .. } = *node;
    let signature = logged.line.signature;
    let when = logged.age.map_or_else(String::new, |age| format!(" {} ago", whole_seconds(age)));
    let quote = format!("{} logged{when}: {}", logged.by, logged.line.summary.trim_end_matches('.'));
    let of = |cause| Finding::of(host, cause).because([quote.clone()]);
    let plain = of(Cause::Logged(signature));
    let new_files = |lead: &str| (!has_fix).then(|| observation.deploy(lead));
    match signature.message {
        Message::PortTaken => port_taken(observation, node, plain),
        Message::OtherCount if facts.data.is_some() => plain,
        Message::Bootstrapped | Message::DataLost | Message::OtherCount => {
            of(Cause::DataTooOld { path: host.paths.data.clone(), signature })
        }
        Message::Removed if cluster.node(host).listed().is_known_and(|id| id.is_some()) => of(Cause::TakenForRemoved),
        Message::Removed => of(Cause::Removed { has_data: true }),
        Message::OtherCluster => plain
            .outside(
                "leave every data dir as it is, and check the addresses in the inventory. This compares the hosts:",
            )
            .next([observation.line("plan", "")]),
        Message::BrokenDb if logged.line.summary.contains("fatal error: fault") => {
            plain.because(["a failing disk or memory gives the same message; `dmesg` would show that".to_owned()])
        }
        Message::BrokenDb | Message::BrokenWal | Message::DbMissing => plain,
        Message::WrongName | Message::WrongDnsName => {
            let address = logged.from.clone().unwrap_or_else(|| host.address.clone());
            let step = certify(observation, node, &address);
            of(Cause::NameNotCertified { address, signature }).next([step])
        }
        Message::Expired | Message::ToldExpired => {
            let skew = facts
                .system
                .clock_skew
                .map(|skew| format!("its clock differs from this machine's by {:.0} s", skew.abs()));
            let finding = if signature.message == Message::Expired { of(Cause::CertificateExpired) } else { plain };
            finding
                .because(skew)
                .outside("correct the clock if it is wrong")
                .next(new_files("deploy a new certificate:"))
        }
        message if message.is_of_certificate() => plain.next(new_files(signature.next)),
        Message::DiskFull => plain.because(disk_usage(observation, node)).next(make_room(observation, node)),
        Message::NoPermission => {
            let before_error = logged.line.summary.split(": permission denied").next().unwrap_or_default();
            let path = before_error.rsplit(' ').next().filter(|word| word.starts_with('/'));
            let has_our_unit = facts.supervisor().starts_by_our_unit();
            let finding = path.map_or(plain, |path| of(Cause::NoPermission { path: path.to_owned(), has_our_unit }));
            if facts.supervisor().forbids_changes_to_files() {
                return finding.outside("give the file back to the user of the member's unit");
            }
            finding.next(new_files(signature.next))
        }
        // A member also times out if the leader has another history, or cannot reach it.
        Message::NoQuorum | Message::StartTimeout | Message::NoAnswerOfOthers if observation.can_change_members() => {
            of(Cause::OutsideQuorum)
                .outside("the cause is unknown, so leave its data dir as it is; this tests the network and the disks:")
                .next([observation.line("check", "")])
        }
        Message::PeerRefuses if facts.unit.runs() => plain
            .outside("its process runs, so compare its listen URLs and its firewall with those of the others:")
            .next([observation.line("check", "")]),
        Message::ClosedBinary => plain.next(advise_on_closed_program(node, signature)),
        Message::PeerRefuses
        | Message::PeerSilent
        | Message::NoAnswerOfOthers
        | Message::NoQuorum
        | Message::StartTimeout => plain.outside(signature.next).next([observation.line("check", "")]),
        Message::Downgrade | Message::Downgraded | Message::OlderVersion => {
            let version = &cluster.inventory.version;
            let advice =
                format!("set `etcd.version` (now {version}) to at least the version that the others run, then:");
            plain.outside(advice).next([observation.deploy("")])
        }
        Message::BadUnit | Message::NoUser | Message::UnknownFlag
            if !facts.unit.drop_ins.is_empty() && facts.supervisor().uses_our_files() =>
        {
            let advice =
                format!("if one of the unit's drop-ins causes that ({}), correct it, then:", facts.unit.drop_ins);
            plain.outside(advice).next([observation.exec(host, "systemctl daemon-reload"), observation.deploy("")])
        }
        Message::NoUser if facts.supervisor().uses_our_files() => plain.next(new_files(signature.next)),
        _ => plain.next(general_steps(observation, node, signature, has_fix)),
    }
}

/// Returns the finding if another program has a port that a new member on this host would need.
pub(super) fn diagnose_port_of_new_member(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let HostNode { host, facts, .. } = *node;
    // An etcd that crashes for another reason has the ports itself now and then.
    let crashes_for_port = crash_cause(facts).is_some_and(|cause| cause.message == Message::PortTaken);
    if !(facts.unit.stopped() || crashes_for_port) || facts.neighbours.process.is_some() {
        return None;
    }
    let no_hint = "";
    // While systemd tries another start, it is unknown whose the sockets are.
    if !facts.unit.runs() && taken_ports::objections(host, facts, no_hint).is_empty() {
        return None;
    }
    let port = *facts.network.listening.first()?;
    let finding = Finding::of(host, Cause::PortTaken { port });
    let step = "stop that program or its unit, and run `etcd-ha explain` again. This names the program:";
    Some(finding.by_hand(ManualStep::RemoveObstacle, step).next([observation.exec(host, "ss -ltnp")]))
}

fn port_taken(observation: &Observation<'_>, node: &HostNode<'_>, finding: Finding) -> Finding {
    let finding = finding.by_hand(
        ManualStep::RemoveObstacle,
        "stop that program or its unit, or choose other ports; etcd then starts by itself",
    );
    let mut holders = observation.close_up(node.host).into_iter().flat_map(|close_up| &close_up.holders);
    let blocks = |holder: &&Holder| holder.pid != node.facts.unit.main_pid && is_in_the_way(node.facts, holder.socket);
    let Some(Holder { socket, pid, name }) = holders.find(blocks) else {
        return finding;
    };
    let port = socket.port();
    Finding { cause: Cause::PortTaken { port }, ..finding }
        .because([format!("`{name}`, process {pid}, listens on port {port} of {}", node.host.name)])
        .next([observation.exec(node.host, &format!("cat /proc/{pid}/cgroup"))])
}

/// The step for a program that etcd's user may not run. `None` if a folder of etcd-ha is closed, since `repair` opens that.
fn advise_on_closed_program(node: &HostNode<'_>, signature: &Signature) -> Option<Remedy> {
    let is_taken_over = !node.facts.supervisor().forbids_changes_to_files();
    if is_taken_over && !node.facts.path_problems.closed_own_folders.is_empty() {
        return None;
    }
    Some(Remedy::text(signature.next))
}

/// The step after which the peers accept connections from this address.
fn certify(observation: &Observation<'_>, node: &HostNode<'_>, address: &str) -> Remedy {
    let host = node.host;
    if !host.tls.is_issued() {
        return Remedy::text(format!(
            "have its peer certificate issued for {address}, or for a full name that resolves to it; a wildcard needs a PTR record"
        ));
    }
    if address == host.address {
        return observation.deploy("deploy a certificate with that address:");
    }
    observation
        .deploy(&format!("if {} connects from {address} on purpose, add that to its `extra_names`, then:", host.name))
}

/// The signature's own next step, and a deploy or rollback if that can help.
fn general_steps(
    observation: &Observation<'_>,
    node: &HostNode<'_>,
    signature: &Signature,
    has_fix: bool,
) -> Vec<Remedy> {
    let next = signature.next;
    if !node.facts.supervisor().uses_our_files() {
        // The inventory does not describe the files of such a member.
        return vec![Remedy::text(if signature.next_needs_inventory {
            "correct that in the member's own files"
        } else {
            next
        })];
    }
    if !starts_as_desired(node.cluster.inventory, node.host, node.facts) {
        let mut steps = vec![Remedy::text(next)];
        if !has_fix {
            steps.push(observation.deploy("deploy also reverts changes that were made on the host:"));
        }
        return steps;
    }
    if !node.facts.unit.drop_ins.is_empty() {
        let drop_ins = &node.facts.unit.drop_ins;
        let step =
            format!("etcd-ha's own files are as the inventory says, so also look at the unit's drop-ins: {drop_ins}");
        return vec![Remedy::text(next), Remedy::text(step)];
    }
    let mut steps = vec![Remedy::text(format!(
        "{next}; the member was started as the inventory says, so deploy changes nothing until the inventory or the host changes"
    ))];
    if node.facts.config.previous.is_some() {
        steps.push(Remedy::run("this restores the files from before the last change:", Command::Rollback));
    }
    steps
}
