//! Which members may have writes that the others lack, and the user's choices then.

use super::choices::silent;
use super::takeover::needs_takeover;
use crate::planner::evidence::{Evidence, Halt};
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use diagnosis::unusable_data::member_with_unusable_data;
use etcd::wal::LogRelation;
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::{live_cluster, strays};
use model::cluster::bootstrap::wal_head;
use model::cluster::health::{MemberHealth, quorum};
use model::cluster::own_writes::{OwnWrites, Suspect, Suspicion};
use model::cluster::{Cluster, HostNode, MemberState};
use model::host::Installation;
use model::inventory::Host;

/// Whether a restore has replaced the host's cluster without the host.
pub(crate) fn is_left_out(cluster: &Cluster<'_>, host: &Host) -> bool {
    let is_member = cluster.node(host).listed().is_known_and(|id| id.is_some());
    !is_member
        && cluster.observed().flat_map(|(_, facts)| &facts.restores.left_out).any(|other| other.address == host.address)
}

/// Why the host's data has to be compared before it is dropped. `None` if it has none, or agrees with the others.
pub(crate) fn find_reason_to_compare_data(cluster: &Cluster<'_>, host: &Host) -> Option<Suspicion> {
    if cluster.inventory.host(&host.name).is_none() {
        return Some(if is_left_out(cluster, host) {
            Suspicion::Differs
        } else if host.adopted.is_some() {
            Suspicion::MayBeOutvoted
        } else {
            Suspicion::NotHashed
        });
    }
    let facts = cluster.node(host).facts().required().ok()?;
    let node = HostNode { cluster, host, facts, turn: None, probe: None };
    let serves = node.member().is_some_and(MemberHealth::serves);
    let is_undecided = cluster.members.as_ref().is_some_and(|members| members.undecided().is_some());
    let is_undecided = is_undecided || Split::of(cluster).is_some();
    if !facts.may_have_database() || (serves && !is_undecided) {
        return None;
    }
    let found = cluster.found();
    if strays(&found).contains_key(&host.name) || is_left_out(cluster, host) {
        return Some(Suspicion::Differs);
    }
    // No command touches the data of an unrelated cluster.
    if wal_head(facts).zip(live_cluster(&found)).is_some_and(|(own, live)| own.cluster != live) {
        return None;
    }
    if is_undecided || member_with_unusable_data(&node).is_some() || node.has_rest() {
        return Some(Suspicion::Differs);
    }
    match node.member_state() {
        MemberState::Removed(_) | MemberState::Lost { .. } => Some(Suspicion::Differs),
        MemberState::New | MemberState::Added(_) | MemberState::Learner(_) => None,
        MemberState::Voter(_) | MemberState::Unknown => {
            Some(if may_start_empty(cluster) { Suspicion::MayBeOutvoted } else { Suspicion::NotHashed })
        }
    }
}

/// Whether a member has a unit that starts etcd without its data.
fn may_start_empty(cluster: &Cluster<'_>) -> bool {
    let mut installations = cluster.observed().map(|(_, facts)| facts.installation());
    installations.any(|installation| installation.has_other_unit() || installation == Installation::Layout1)
}

/// The members whose data could take the place of the host's. One is enough if a majority agrees.
fn list_hosts_to_compare_with<'c>(
    cluster: &Cluster<'c>,
    evidence: &Evidence,
    host: &Host,
) -> Result<Vec<&'c Host>, Halt> {
    let Some(members) = cluster.members.as_deref() else { return Ok(Vec::new()) };
    if let Some(split) = Split::of(cluster) {
        let other_sides = split.sides.iter().filter(|side| !side.has_host(&host.name));
        return Ok(other_sides.filter_map(|side| cluster.inventory.host(side.representative(Some(members)))).collect());
    }
    let others = cluster.observed().map(|(other, _)| other).filter(|other| other.name != host.name);
    let serving = others.clone().filter(|other| members.member(&other.name).is_some_and(MemberHealth::serves));
    if members.undecided().is_some() {
        // Members with different histories may answer, but serve no read.
        let answers = |other: &&Host| members.reports().any(|(probe, _)| probe.host == other.name);
        return Ok(others.filter(answers).collect());
    }
    if members.has_quorum() {
        // A download delays the member's writes, so the leader comes last.
        let leads = |other: &&Host| members.member(&other.name).is_some_and(|member| member.id == members.leader());
        return Ok(Vec::from_iter(serving.min_by_key(leads)));
    }
    if !may_start_empty(cluster) {
        return Ok(Vec::new());
    }
    let logs = evidence.ask_for_raft_logs()?;
    // Members with different cluster IDs refuse each other.
    let cluster_id = |host: &Host| Some(wal_head(cluster.node(host).facts().required().ok()?)?.cluster);
    let relation = |one: &Host, other: &Host| match logs.get(&one.name).zip(logs.get(&other.name)) {
        Some((own, others)) if cluster_id(one) == cluster_id(other) => own.relation_to(others),
        _ => LogRelation::Unknown,
    };
    // In one history, each quorum has a member with all committed entries. This shows two even if the files do not overlap.
    let is_ahead_of_quorum = |one: &Host| {
        let behind = cluster.inventory.hosts.iter().filter(|other| relation(one, other) == LogRelation::Ahead);
        behind.count() >= quorum(members.voters())
    };
    let is_opponent = |other: &&Host| {
        relation(host, other) == LogRelation::Conflict || is_ahead_of_quorum(host) || is_ahead_of_quorum(other)
    };
    Ok(others.filter(is_opponent).collect())
}

/// Whether the host's data has writes that would be lost if it joined the others.
pub(crate) fn find_own_writes(cluster: &Cluster<'_>, evidence: &Evidence, host: &Host) -> Result<OwnWrites, Halt> {
    let Some(suspicion) = find_reason_to_compare_data(cluster, host) else { return Ok(OwnWrites::None) };
    for other in list_hosts_to_compare_with(cluster, evidence, host)? {
        let found = evidence.ask_for_own_writes(Suspect { host: host.clone(), other: other.clone(), suspicion })?;
        if *found != OwnWrites::None {
            return Ok(found.clone());
        }
    }
    Ok(OwnWrites::None)
}

/// The finding with both sides and the choices, if the host may have such writes.
pub(crate) fn diagnose_own_writes(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
) -> Result<Option<Finding>, Halt> {
    let name = &host.name;
    let mut finding = Finding::of(host, Cause::OwnWrites);
    let has_quorum = cluster.members.as_ref().is_some_and(|members| members.has_undisputed_quorum());
    let found = find_own_writes(cluster, evidence, host)?;
    match &found {
        OwnWrites::None | OwnWrites::NotCompared => return Ok(None),
        OwnWrites::Unknown(why) => {
            finding = finding
                .because([format!("the comparison failed: {why}")])
                .outside("remove that obstacle, and run the command again");
        }
        OwnWrites::Found(sides) => {
            finding = finding.because(sides.describe());
            if cluster.inventory.host(name).is_some()
                && let Some(without) = silent(cluster, evidence)?
            {
                let recover = Command::Restore(Source::Survivor(Some(name.clone())), without);
                finding = finding.choose(
                    recover,
                    format!("keeps the data of {name}, and loses the writes that only the others have"),
                );
            }
        }
    }
    if has_quorum {
        let loss = format!("keeps the data of the others, and loses the writes that only {name} has");
        finding = finding.choose(Command::ReplaceDiscarding(name.clone()), loss);
    }
    // A single key is more likely damage than another history.
    if matches!(found, OwnWrites::Found(sides) if sides.unshared_keys == 1) {
        finding.remedies.reverse();
    }
    Ok(Some(finding))
}

/// Whether the fix drops the member's data, or starts a member that others may have outvoted.
fn may_drop_writes(fix: Fix, cluster: &Cluster<'_>, host: &Host) -> bool {
    matches!(fix, Fix::Remove | Fix::Rebuild)
        || find_reason_to_compare_data(cluster, host).is_some_and(|why| why != Suspicion::NotHashed)
}

/// Puts the choices in the place of each fix that could drop such writes. A start can do that, too: the leader may send its database.
pub(super) fn leave_own_writes_to_user(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    findings: &mut Vec<Finding>,
) -> Result<(), Halt> {
    for host in &cluster.inventory.hosts {
        let is_own = |finding: &Finding| finding.host() == Some(&host.name);
        // Without a quorum, an outvoted member has no fix. Its data is still one of the choices.
        let is_outvoted = cluster.members.as_ref().is_some_and(|members| members.has_wrong_data(&host.name));
        let is_at_risk = |finding: &Finding| {
            let has_command = finding.remedies.iter().any(|remedy| remedy.command().is_some());
            !matches!(finding.cause, Cause::Moved(_)) && (has_command || (is_outvoted && finding.is_fault()))
        };
        let Some(first) = findings.iter().position(|finding| is_own(finding) && is_at_risk(finding)) else { continue };
        if let Some(dispute) = diagnose_own_writes(cluster, evidence, host)? {
            findings.iter_mut().filter(|finding| is_own(finding)).for_each(Finding::postpone);
            findings.insert(first + 1, dispute);
        } else if find_own_writes(cluster, evidence, host)? == OwnWrites::NotCompared {
            for finding in findings.iter_mut().filter(|finding| is_own(finding)) {
                if finding.fix().is_some_and(|fix| may_drop_writes(fix, cluster, host)) {
                    let command = if needs_takeover(cluster, finding) {
                        Command::TakingOver(Command::Repair.into())
                    } else {
                        Command::Repair
                    };
                    finding.postpone();
                    finding
                        .remedies
                        .push(Remedy::run("repair first looks for writes that only this member has:", command));
                }
            }
        }
    }
    Ok(())
}
