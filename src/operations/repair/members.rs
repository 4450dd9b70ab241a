//! What is wrong with the member on one host.

use super::deployed::is_pending;
use crate::cluster::bootstrap::strays::{forced_out, strays};
use crate::cluster::bootstrap::{DataProblem, Found, moved};
use crate::cluster::health::{ClusterHealth, HealthIssue, MemberHealth};
use crate::cluster::left_out::retirement;
use crate::cluster::problem::Problem;
use crate::cluster::{Cluster, Fact, HostNode, MemberState, Reason};
use crate::desired::config::{former_address, has_place_of, peer_url, peer_url_in};
use crate::desired::have_expired;
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::{APPLIES_CHANGES, Finding, Fix, MOVED};
use crate::diagnosis::starts_as_desired;
use crate::fleet::crash_cause;
use crate::host::{Generation, HostFacts, HostLayout, Installation};
use crate::inventory::Host;
use crate::tasks::{Firewall, unusable};
use common::error::Explain as _;
use etcd::client::CallError;
use std::slice;

const REVOKE_AGAIN: &str = "run `etcd-ha certs revoke` again, with the PKI folder that has the revocation";
const NETWORK: &str = "check the network between this host and the other hosts: `etcd-ha check`, `etcd-ha explain`";

/// Why the host needs a new member, if it does.
pub(super) fn needs_new_member(node: &HostNode<'_>) -> Option<String> {
    let is_stray = || strays(&node.cluster.found()).contains_key(&node.host.name);
    let crash = || crash_cause(node.facts).filter(|cause| cause.needs_new_member);
    // etcd's alarm may blame a member whose hash is that of the majority.
    let is_cleared =
        node.member().is_some_and(MemberHealth::serves) && !Found::runs_without_files(node.host, node.facts);
    Some(match (unusable(node).filter(|_| !is_cleared), node.member_state()) {
        (Some((_, why)), _) => format!("the member {why}"),
        (_, MemberState::Removed(_) | MemberState::New) => "the cluster has no member for this host".to_owned(),
        (_, MemberState::Added(_) | MemberState::Learner(_)) => "the member has not finished joining".to_owned(),
        (_, MemberState::Unknown) if is_stray() => "the data belongs to a separate cluster".to_owned(),
        (_, MemberState::Unknown) if !node.facts.can_start() || Found::on(node.host, node.facts).is_lost() => {
            "the member has lost its data".to_owned()
        }
        (_, MemberState::Unknown) => format!("the member cannot start: {}", crash()?.cause),
        (_, MemberState::Voter(_) | MemberState::Lost { .. }) => return None,
    })
}

/// The finding on a host of the cluster, unless its member is in order.
pub(super) fn finding(cluster: &Cluster<'_>, members: &ClusterHealth, host: &Host) -> Option<Finding> {
    let facts = match cluster.node(host).facts() {
        Fact::Known(facts) => facts,
        Fact::Unknown(why) => return Some(unreachable(host, &why)),
    };
    let node = HostNode { cluster, host, facts, turn: None, probe: None };
    // The cluster's member of that name is on another host. A finding of its own says so.
    if members.problems.iter().any(|problem| matches!(problem, Problem::Moved { name, .. } if *name == host.name)) {
        return None;
    }
    if let Some(finding) = blocked(host, facts).or_else(|| unclear_data(cluster, host)) {
        return Some(finding);
    }
    if let Some(why) = needs_new_member(&node) {
        return Some(new_member(&node, members, Finding::of(host, why)));
    }
    if let Some(finding) = retired(host, facts) {
        return Some(finding);
    }
    let is_foreign = facts.installation().is_foreign();
    if facts.installation() == Installation::Rewritten {
        return Some(Finding::of_rewritten(host));
    }
    let has_only_data =
        |facts: &HostFacts| !is_foreign && facts.unit_text.is_none() && facts.releases.is_empty() && !facts.unit.runs();
    if facts.destroyed || cluster.observed().all(|(_, facts)| has_only_data(facts)) {
        let finding = Finding::of(host, "only its data is left, as after `etcd-ha destroy`");
        return Some(finding.choose(Command::DEPLOY, "sets the cluster up again with that data"));
    }
    let issue = node.member().and_then(|member| member.issue.as_ref());
    let has_files = if is_foreign {
        let lacks_program = facts.started.as_ref().is_some_and(|started| started.program.is_none());
        host.adopted.is_some_and(|adopted| adopted.read_only) || (facts.unit.load == "loaded" && !lacks_program)
    } else {
        facts.unit_text.is_some() && facts.environment.is_some() && has_release(host, facts)
    };
    let logs = format!("`etcd-ha explain` and `etcd-ha logs {}` may show the cause", host.name);
    Some(if !has_files && node.member().is_some_and(MemberHealth::serves) {
        let finding =
            Finding::fault("files-missing", "the member serves, but the files for its next start are missing");
        finding.on(host).choose(Command::DEPLOY, APPLIES_CHANGES)
    } else if !has_files {
        Finding::of(host, "the unit, configuration or release is missing").run([Fix::RestoreFiles]).outside(logs)
    } else if have_expired(facts, cluster.local.begun) {
        // A member that was restarted with them does not get as far as a handshake.
        Finding::of(host, "its certificates have expired").run([Fix::RestoreFiles]).outside(logs)
    } else if facts.unit.fails_to_start() {
        crashing(cluster, host, facts, logs)
    } else if facts.unit.stopped() && is_foreign && cluster.start_would_upgrade() {
        Finding::of(host, "the member is stopped, and its program would upgrade the cluster")
            .run([Fix::RestoreFiles])
            .outside(logs)
    } else if facts.unit.stopped() {
        Finding::of(host, "the member is stopped").run([Fix::Start]).outside(logs)
    } else {
        match issue {
            None if facts.unit.enabled != "enabled" && !is_foreign => {
                Finding::of(host, "a reboot would not start its member").run([Fix::Start]).outside(logs)
            }
            None if cluster.observed().any(|(_, other)| facts.lacks_revocations_of(other)) => Finding::fault(
                "half-revoked",
                "the member still accepts a certificate that other members refuse as revoked",
            )
            .on(host)
            .run([Fix::Revoke])
            .outside(REVOKE_AGAIN),
            None | Some(HealthIssue::Alarm(_)) => return None,
            Some(issue @ HealthIssue::Unreachable(CallError::Tls(_))) => {
                Finding::of(host, format!("its certificates are not accepted: {issue}"))
                    .run([Fix::RestoreFiles])
                    .outside(logs)
            }
            Some(HealthIssue::Unreachable(CallError::Timeout { .. })) if facts.unit.ready() => {
                let restart =
                    format!("`etcd-ha exec {} -- systemctl restart {}` needs no quorum", host.name, host.service);
                Finding::of(host, "the member runs, but does not answer").run([Fix::Restart]).outside(restart)
            }
            Some(issue) => {
                Finding::of(host, format!("the member does not serve: {issue}")).run([Fix::Wait]).outside(NETWORK)
            }
        }
    })
}

/// The finding if the member must not start again. No repair overrides that.
pub(super) fn retired(host: &Host, facts: &HostFacts) -> Option<Finding> {
    retirement(host, facts).map(|(cause, step)| Finding::of(host, cause).outside(step))
}

/// What keeps a restore from finishing on the host. Its member cannot be asked meanwhile.
pub(super) fn obstacle(cluster: &Cluster<'_>, host: &Host) -> Option<Finding> {
    let facts = match cluster.node(host).facts() {
        Fact::Known(facts) => facts,
        Fact::Unknown(why) => return Some(unreachable(host, &why)),
    };
    let others_are_ready = cluster.observed().any(|(_, other)| other.unit.ready());
    match blocked(host, facts) {
        None if facts.unit.keeps_crashing() => Some(
            Finding::of(host, "the member does not stay up")
                .outside(format!("`etcd-ha logs {}` may show the cause", host.name)),
        ),
        None if facts.unit.runs() && !facts.unit.ready() && others_are_ready => {
            Some(Finding::of(host, "the member is not ready").outside(NETWORK))
        }
        finding => finding,
    }
}

fn unreachable(host: &Host, why: &Reason) -> Finding {
    let step = "bring the host back. If it is gone for good, `etcd-ha replace HOST --with NAME=ADDRESS` moves its member to a new one \
                while the others have a quorum";
    Finding::of(host, format!("the host cannot be reached: {why}")).outside(step)
}

/// A release in another folder than the inventory's is not observed.
fn has_release(host: &Host, facts: &HostFacts) -> bool {
    let folder = facts.generation().and_then(Generation::release_folder);
    let is_elsewhere = folder.is_some_and(|folder| !folder.starts_with(&format!("{}/releases/", host.paths.install)));
    let release = facts.generation().and_then(|generation| facts.releases.get(generation.release()?));
    facts.installation() == Installation::Layout1 || is_elsewhere || release.is_some_and(|release| release.whole)
}

/// A fault of the host that no change of the member repairs.
fn blocked(host: &Host, facts: &HostFacts) -> Option<Finding> {
    let unit = HostLayout::of(host).unit;
    let (cause, step) = if let Some(space) = facts.space.get(&host.paths.data).filter(|space| space.is_full()) {
        (
            "the disk with its data is full".to_owned(),
            format!("free some space on {}, but keep {}/member", space.mount, host.paths.data),
        )
    } else if facts.unit.load == "masked" {
        (format!("{unit} is masked"), format!("`etcd-ha exec {} -- systemctl unmask {unit}`", host.name))
    } else if let Some(other) = facts.other_etcd.as_ref().filter(|other| other.uses_data) {
        ("another etcd uses its data".to_owned(), format!("stop process {}, unless something needs it", other.process))
    } else {
        // A new member would write below the mount point, and not to the disk.
        let cause = crash_cause(facts).filter(|cause| cause.name == "not-mounted")?;
        (cause.cause.to_owned(), cause.next.to_owned())
    };
    Some(Finding::of(host, cause).outside(step))
}

fn crashing(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts, logs: String) -> Finding {
    let finding = match crash_cause(facts).filter(|_| facts.unconfirmed().is_none()) {
        Some(cause) => Finding::of(host, format!("the member does not stay up: {}", cause.cause))
            .run([Fix::RestoreFiles])
            .outside(cause.next),
        None => {
            let fixes = if facts.unconfirmed().is_some() {
                [Fix::RollBack, Fix::RestoreFiles]
            } else {
                [Fix::RestoreFiles, Fix::Wait]
            };
            Finding::of(host, "the member does not stay up").run(fixes).outside(logs)
        }
    };
    if starts_as_desired(cluster.inventory, host, facts) {
        finding
    } else {
        finding.choose(Command::Deploy(vec![host.name.clone()]), APPLIES_CHANGES)
    }
}

/// The finding if the inventory has another name, address, port or data folder for the member. It would look lost.
pub(super) fn moves(host: &Host, facts: &HostFacts) -> Option<Finding> {
    // A repair keeps the ports of a stored spec.
    let host = &match facts.spec_state().map(|state| &state.deployed.spec) {
        Some(spec) => Host { client_port: spec.client_port, peer_port: spec.peer_port, ..host.clone() },
        None => host.clone(),
    };
    let found = Found::on(host, facts);
    let was = peer_url_in(found.environment.as_deref().filter(|_| !found.first_start)?);
    let peer = was.filter(|was| *was != peer_url(host));
    let peer = peer.map(|was| DataProblem::Moved { what: "peer URL", was: was.to_owned(), now: peer_url(host) });
    let mut problems: Vec<DataProblem> = moved(&found).into_iter().map(|error| error.problem).chain(peer).collect();
    // Another protocol is a pending change like any other.
    problems.retain(
        |problem| !matches!(problem, DataProblem::Moved { was, now, .. } if has_place_of(slice::from_ref(was), now)),
    );
    let of_data = problems.iter().find(|problem| problem.moves_data());
    let finding = Finding::fault(MOVED, of_data.or(problems.first())?.to_string()).on(host);
    // The inventory is right if the host has no other address any more.
    let is_right = of_data.is_none() && former_address(facts).is_some_and(|former| facts.has_lost_address(former));
    let finding = if is_right { finding } else { finding.outside("take that change of the inventory back") };
    Some(if of_data.is_some() { finding } else { finding.choose(Command::DEPLOY, APPLIES_CHANGES) })
}

/// The finding if the host has data that no command moves aside.
fn unclear_data(cluster: &Cluster<'_>, host: &Host) -> Option<Finding> {
    use DataProblem::{Foreign, SameMember, Unrecorded};
    let errors = cluster.membership.as_ref()?.as_ref().err()?;
    let mut own = errors.iter().filter(|error| error.host == host.name);
    let error = own.find(|error| matches!(error.problem, Foreign(_) | SameMember { .. } | Unrecorded { .. }))?;
    Some(Finding::of(host, format!("its data dir {}", error.problem)).outside(error.hint()?))
}

/// Adds how the host gets a new member. That loses nothing only if a majority has all data without it.
fn new_member(node: &HostNode<'_>, members: &ClusterHealth, finding: Finding) -> Finding {
    let (name, state) = (&node.host.name, node.member_state());
    if !members.has_undisputed_quorum() {
        return finding;
    }
    let replace = |finding: Finding| {
        finding
            .choose(Command::Replace(name.clone()), "loses the writes that this host has and the serving members lack")
    };
    // The only member may have been forced into a cluster of its own, with older data.
    let is_removed =
        |other: &HostNode<'_>| matches!(other.member_state(), MemberState::Removed(_)) && other.facts.has_data();
    let mut nodes = node.cluster.observed().map(|(host, facts)| HostNode { host, facts, ..*node });
    if members.list().len() == 1 && nodes.any(|other| is_removed(&other)) {
        let finding = forced_out(&node.cluster.found(), members).into_iter().fold(finding, Finding::outside);
        return if is_removed(node) { replace(finding) } else { finding };
    }
    // The inventory may be from before this host was replaced by another one.
    if matches!(state, MemberState::Removed(_) | MemberState::New)
        && members.unknown_hosts().iter().any(|host| host.serves)
    {
        return replace(finding.outside("the inventory lacks a member; if it is an old copy, get the current one"));
    }
    let is_other = |member: &&MemberHealth| member.probe.host != *name && members.votes(member);
    let others_serve =
        members.members.iter().filter(is_other).all(MemberHealth::serves) && members.lost_unknown_voter().is_none();
    let other_learner = members
        .list()
        .iter()
        .any(|member| member.learner && node.cluster.node(node.host).listed() != Fact::Known(Some(member.id)));
    let is_wrong = members.has_wrong_data(name);
    let can_join = others_serve && !other_learner;
    let is_known = |host: &Host| node.cluster.node(host).is_observed() || is_pending(node.cluster, host);
    let leaves_first =
        unusable(node).is_some() && (is_wrong || (!can_join && node.cluster.inventory.hosts.iter().all(is_known)));
    let finding = finding.run(leaves_first.then_some(Fix::Remove)).run(can_join.then_some(Fix::Rebuild));
    if can_join { finding.outside("see why the attempt above failed") } else { finding }
}

/// A change of the firewall or of the DNS is only suspected if a member is not healthy.
pub(super) fn closed_ports(cluster: &Cluster<'_>, host: &Host, has_fault: bool) -> Option<Finding> {
    let facts = cluster.node(host).facts().required().ok()?;
    let is_in_doubt = Firewall::has_rules(cluster, facts) && !facts.firewall.is_current && facts.unit.runs();
    let problem = if Firewall::keeps_member_out(cluster, host, facts) {
        "the firewall has no rule for one of the members"
    } else if is_in_doubt && has_fault {
        "the firewall or the address of a member has changed since the ports were opened"
    } else {
        return None;
    };
    Some(Finding::of(host, problem).run([Fix::OpenPorts]))
}
