//! Hosts that need a new member: their data is lost, damaged, wrong, or not a voter's.

use super::adopted_units::{has_member_with_force_option, offer_stop_of_forced_member};
use super::host::unit_state;
use super::logged;
use super::misplaced::diagnose_misplaced_data;
use super::moved_data::advise_return_of_data;
use super::running_process::should_save_open_files;
use crate::cause::Cause;
use crate::command::Command;
use crate::finding::Finding;
use crate::fitness::data_problems;
use crate::observation::{Observation, Quorum, has_no_unit};
use crate::remedy::{Fix, Remedy, SEE_ATTEMPT};
use crate::unusable_data::member_with_unusable_data;
use crate::why::crash_cause;
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::strays;
use model::cluster::bootstrap::{Damage, DataProblem, Found};
use model::cluster::gate::find_voter_that_blocks_join;
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth};
use model::cluster::problem::Problem;
use model::cluster::{Fact, HostNode, MemberState};
use model::desired::addresses::{has_place_of, peer_url};
use model::host::DataFile;
use model::inventory::Host;

const OTHERS_FIRST: &str =
    "leave every data dir as it is: the member can get its data from the others only once they serve";

/// Whether the host has no voter with usable data.
pub fn needs_new_member(node: &HostNode<'_>) -> bool {
    if should_save_open_files(node) {
        return false;
    }
    // etcd's alarm may blame a member whose hash is that of the majority.
    let is_cleared =
        node.member().is_some_and(MemberHealth::serves) && !Found::runs_without_files(node.host, node.facts);
    if !is_cleared && member_with_unusable_data(node).is_some() {
        return true;
    }
    match node.member_state() {
        MemberState::Removed(_) | MemberState::New | MemberState::Added(_) | MemberState::Learner(_) => true,
        MemberState::Voter(_) | MemberState::Lost { .. } => false,
        MemberState::Unknown => {
            !node.facts.can_start()
                || Found::on(node.host, node.facts).is_lost()
                || crash_cause(node.facts).is_some_and(|cause| cause.needs_new_member)
                || strays(&node.cluster.found()).contains_key(&node.host.name)
        }
    }
}

/// The finding if the host needs a new member.
pub(super) fn finding(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    if !needs_new_member(node) {
        return None;
    }
    // The member list of one side says nothing about the members of another.
    if Split::of(node.cluster).is_some_and(|split| split.side_of(&node.host.name).is_some()) {
        return None;
    }
    if let Some(finding) = diagnose_misplaced_data(observation, node) {
        return Some(finding);
    }
    // With a quorum, the others send the data, and a copy may be behind what the member has acknowledged.
    if !observation.can_change_members()
        && let Some(finding) = advise_return_of_data(observation, node)
    {
        return Some(finding);
    }
    let mut finding =
        contradicted(node).or_else(|| not_joined(node)).unwrap_or_else(|| unusable_data(observation, node));
    if matches!(finding.cause, Cause::LogLost { .. } | Cause::DatabaseLost { .. } | Cause::DataTooOld { .. }) {
        let data = &node.host.paths.data;
        finding = finding.outside(format!(
            "if the data is on a disk that is not mounted, mount it at {data}, and etcd starts by itself"
        ));
    }
    let Some(members) = observation.health.as_deref() else { return Some(finding) };
    if finding.cause == Cause::DataDeleted && members.voters() == 1 {
        let finding = finding
            .outside("its process has the only copy, so first save that:")
            .next([observation.line("backup", "")]);
        return Some(finding.choose(Command::restore_latest(), "loses the writes since the last backup"));
    }
    if members.has_undisputed_quorum() {
        finding = with_new_member(observation, node, members, finding);
    }
    if members.voters() > 1 && finding.remedies.iter().all(|remedy| remedy.command().is_none()) {
        finding = finding.outside(explain_delay_of_new_member(observation, node));
    }
    Some(finding)
}

/// Says what has to happen before the host can get a new member.
pub(super) fn explain_delay_of_new_member(observation: &Observation<'_>, node: &HostNode<'_>) -> String {
    let members = observation.cluster.members.as_deref();
    let Some(members) = members.filter(|members| members.has_undisputed_quorum()) else {
        if observation.quorum() == Quorum::Present && observation.nodes().count() < node.cluster.inventory.hosts.len() {
            return format!("{OTHERS_FIRST}, and their hosts have SSH");
        }
        return OTHERS_FIRST.to_owned();
    };
    let precondition = if let Some(voter) = find_voter_that_blocks_join(members, Some(&node.host.name)) {
        format!("{} serves, and its host has SSH", voter.probe.host)
    } else if let Some((_, outsider)) = members.outside().into_iter().find(|(_, outsider)| !outsider.serves) {
        format!("the entry {outsider}, which the inventory lacks, is off the member list")
    } else if let Some(host) = find_other_host_without_vote(observation, node) {
        format!("{} has a vote", host.name)
    } else {
        "the other findings are dealt with".to_owned()
    };
    format!("leave its data dir as it is: it can get a new member only once {precondition}")
}

/// Finds another host that should have a voter, but whose member was removed, or is only a learner.
fn find_other_host_without_vote<'a>(observation: &Observation<'a>, node: &HostNode<'_>) -> Option<&'a Host> {
    let lacks_vote = |other: &HostNode<'_>| {
        let state = other.member_state();
        matches!(state, MemberState::Removed(_) | MemberState::New | MemberState::Added(_) | MemberState::Learner(_))
    };
    let others = observation.nodes().filter(|other| other.host.name != node.host.name);
    others.filter(lacks_vote).map(|other| other.host).find(|host| !node.cluster.is_pending(host))
}

/// The finding if the majority has other data.
fn contradicted(node: &HostNode<'_>) -> Option<Finding> {
    let cause = match node.member().and_then(|member| member.issue.as_ref()) {
        Some(HealthIssue::Diverged) => Cause::WrongData,
        Some(HealthIssue::Stray(cluster)) => Cause::OtherCluster(*cluster),
        _ if node.facts.has_wal() => Cause::OtherCluster(*strays(&node.cluster.found()).get(&node.host.name)?),
        _ => return None,
    };
    let problems = node.cluster.members.iter().flat_map(|members| &members.problems);
    let evidence = problems.filter(|problem| matches!(problem, Problem::Data(_))).map(Problem::to_string);
    Some(Finding::of(node.host, cause).because(evidence).outside("keep clients away from it"))
}

/// The finding if the host is empty, or the member list has no voter for it.
fn not_joined(node: &HostNode<'_>) -> Option<Finding> {
    let HostNode { host, facts, cluster, .. } = *node;
    let state = node.member_state();
    if has_no_unit(facts) && facts.data.is_none() && !host.supervisor().stays_with_other_tool() {
        let evidence = match state {
            MemberState::Lost { learner: false, .. } => {
                "the cluster expects its member, which has lost everything".to_owned()
            }
            _ => format!("there is no {}", node.layout().unit),
        };
        return Some(Finding::of(host, Cause::NotSetUp).because([evidence]));
    }
    if let Some(bytes) = facts.service.incoming_snapshot {
        return Some(Finding::of(host, Cause::ReceivingSnapshot { bytes }));
    }
    let mut listed = cluster.members.iter().flat_map(|members| members.listed());
    if let Some(added) =
        listed.find(|listed| listed.name.is_empty() && has_place_of(&listed.peer_urls, &peer_url(host)))
    {
        let former = Found::on(host, facts).wal.filter(|wal| wal.member != added.id);
        let finding = Finding::of(host, Cause::Awaited).because([
            format!("the cluster lists {} with its peer URL, but without a name", added.id),
            unit_state(facts),
        ]);
        return Some(
            finding
                .because(former.map(|wal| format!("{} still has the data of member {}", host.paths.data, wal.member))),
        );
    }
    let cause = match state {
        MemberState::Removed(_) => Cause::Removed { has_data: true },
        MemberState::New | MemberState::Unknown if facts.is_retired() => Cause::Removed { has_data: false },
        MemberState::New => Cause::NotListed,
        MemberState::Added(_) => Cause::Awaited,
        MemberState::Learner(_) if member_with_unusable_data(node).is_none() => Cause::Learner,
        _ => return None,
    };
    Some(Finding::of(host, cause))
}

fn unusable_data(observation: &Observation<'_>, node: &HostNode<'_>) -> Finding {
    let HostNode { host, facts, .. } = *node;
    if Found::runs_without_files(host, facts) {
        return Finding::of(host, Cause::DataDeleted)
            .because([Problem::FilesGone(host.name.clone()).to_string()])
            .outside("do not stop it");
    }
    let path = node.layout().wal;
    let (cause, evidence) = match Found::on(host, facts).damage {
        Some(Damage::NoDatabase) => (Cause::DatabaseLost { path: host.paths.data.clone() }, None),
        Some(Damage::UnreadableLog) => {
            (Cause::LogDamaged { path }, Some("the newest file does not begin with the member's ID"))
        }
        Some(Damage::Within(DataFile::Log)) => {
            (Cause::LogDamaged { path }, Some("the newest file has an invalid record, or etcd has cut it at one"))
        }
        Some(Damage::Within(DataFile::Database)) => (Cause::DatabaseDamaged, Some("the check of its pages fails")),
        None if facts.data_files.lacks_database() => (Cause::DatabaseLost { path: host.paths.data.clone() }, None),
        None if !facts.has_wal() => (Cause::LogLost { path }, None),
        None => match logged::at_exit(node) {
            Some(message) if message.line.signature.needs_new_member => {
                return logged::finding(observation, node, &message, true).because([unit_state(facts)]);
            }
            // Its log is that of a former member.
            _ if matches!(node.member_state(), MemberState::Lost { .. }) => (Cause::Removed { has_data: true }, None),
            _ => (Cause::BlamedByAlarm, None),
        },
    };
    Finding::of(host, cause).because(evidence.map(str::to_owned)).because([unit_state(facts)])
}

/// Adds how the host gets a new member. That loses nothing only if a majority has all data without it.
pub(super) fn with_new_member(
    observation: &Observation<'_>,
    node: &HostNode<'_>,
    members: &ClusterHealth,
    finding: Finding,
) -> Finding {
    let HostNode { host, cluster, .. } = *node;
    let replace = |finding: Finding| {
        finding.choose(
            Command::Replace(host.name.clone()),
            "loses the writes that this host has and the serving members lack",
        )
    };
    // The only member may have been forced into a cluster of its own, with older data.
    let is_removed =
        |other: &HostNode<'_>| matches!(other.member_state(), MemberState::Removed(_)) && other.facts.has_data();
    if members.list().len() == 1 && observation.nodes().any(|other| is_removed(&other)) {
        if has_member_with_force_option(cluster) {
            let finding = offer_stop_of_forced_member(cluster, members, finding);
            return if is_removed(node) { replace(finding) } else { finding };
        }
        // Without that option, the others may really have been removed, and a stop would only end the service.
        return if is_removed(node) {
            offer_stop_of_forced_member(cluster, members, replace(finding))
        } else {
            finding
        };
    }
    // The inventory may be from before this host was replaced by another one.
    let is_unlisted = matches!(node.member_state(), MemberState::Removed(_) | MemberState::New);
    if is_unlisted && members.unknown_hosts().iter().any(|other| other.serves) {
        return replace(finding.outside("the inventory lacks a member; if it is an old copy, get the current one"));
    }
    // A member that serves from deleted files still has correct data, and a vote that the cluster may need.
    let serves_correct_data = node.member().is_some_and(MemberHealth::serves) && !members.has_wrong_data(&host.name);
    if serves_correct_data && find_other_host_without_vote(observation, node).is_some() {
        return finding;
    }
    let blocking_voter = find_voter_that_blocks_join(members, Some(&host.name));
    let others_serve = blocking_voter.is_none() && members.lost_unknown_voter().is_none();
    let has_other_learner = members
        .list()
        .iter()
        .any(|member| member.learner && cluster.node(host).listed() != Fact::Known(Some(member.id)));
    let can_join = others_serve && !has_other_learner;
    let leaves_first = member_with_unusable_data(node).is_some() && (members.has_wrong_data(&host.name) || !can_join);
    let finding = finding.run(leaves_first.then_some(Fix::Remove));
    if can_join { finding.run([Fix::Rebuild]).if_fix_fails(SEE_ATTEMPT) } else { finding }
}

/// The finding if the host has data that no command moves aside.
pub(super) fn unclear(node: &HostNode<'_>) -> Option<Finding> {
    use DataProblem::{Foreign, KeptDisk, SameMember, Unrecorded};
    let errors = data_problems(node);
    let mut own = errors.iter().filter(|error| error.host == node.host.name);
    let error =
        own.find(|error| matches!(error.problem, Foreign(_) | KeptDisk(_) | SameMember { .. } | Unrecorded { .. }))?;
    Some(Finding::of(node.host, Cause::UnclearData(error.problem.clone())).next([Remedy::hint_of(error.clone())]))
}
