//! Findings about the cluster as a whole.

use super::data;
use super::view::{ClusterView, has_no_unit};
use crate::cluster::bootstrap::STALE_INVENTORY;
use crate::cluster::health::{Verdict, quorum};
use crate::cluster::left_out::outside;
use crate::cluster::problem::Problem;
use crate::cluster::restore::LastRestore;
use crate::cluster::space::{has_room, setting_for};
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::Topic;
use crate::diagnosis::finding::{Finding, Remedy, Severity};
use crate::diagnosis::member_status::quota;
use crate::host::DataFile;
use crate::inventory::Host;
use crate::probe::NARROW_HINT;
use crate::report::human_bytes;
use etcd::client::NOSPACE;
use std::collections::{BTreeMap, BTreeSet};

/// The state of the cluster in one line. `no_findings` adds that there is nothing to explain.
pub(super) fn summary(view: &ClusterView, no_findings: bool) -> String {
    let health = &view.health;
    let (healthy, all, name) = (health.healthy(), health.members.len(), &view.inventory.cluster);
    let verdict = match health.verdict {
        Verdict::Healthy => {
            let rest = if no_findings { "; nothing to explain" } else { "" };
            return format!("cluster {name} is healthy: {healthy} of {all} voters{rest}");
        }
        Verdict::Degraded => "degraded",
        Verdict::Unhealthy => "unhealthy",
    };
    format!("cluster {name} is {verdict}: {}", health.tally())
}

/// The finding if no host has a member or data.
pub(super) fn not_deployed(view: &ClusterView) -> Option<Finding> {
    let is_empty = view
        .hosts
        .iter()
        .all(|found| found.as_ref().is_ok_and(|found| has_no_unit(&found.facts) && found.facts.data.is_none()));
    let cause = "nothing is deployed: no host has a member or data";
    is_empty.then(|| Finding::fault("not-deployed", cause).next([view.deploy("")]))
}

/// The finding if hosts were removed from the cluster, and no other has a member.
pub(super) fn moved_away(view: &ClusterView) -> Option<Finding> {
    let facts = || view.hosts.iter().flatten().map(|found| &found.facts);
    if !facts().any(|facts| facts.is_retired()) || facts().any(|facts| facts.has_wal()) {
        return None;
    }
    let successors = outside(&view.inventory, facts().flat_map(|facts| facts.successors.clone()));
    if successors.is_empty() && view.hosts.iter().any(Result::is_err) {
        return None;
    }
    let evidence = successors.into_iter().map(|host| format!("the cluster went on with {host}"));
    Some(
        Finding::fault("removed", "the inventory's hosts were removed from the cluster")
            .because(evidence)
            .next([Remedy::text(STALE_INVENTORY)]),
    )
}

/// The finding if another run is changing the cluster. The other findings may be its temporary effects.
pub(super) fn running(view: &ClusterView) -> Option<Finding> {
    let holder = view.running.as_ref()?;
    let cause = "another run is changing the cluster, and may cause the problems below";
    Some(Finding::notice("run-at-work", cause).because([holder.to_string()]).next([
        Remedy::text("wait until it ends, then run `etcd-ha explain` again; this shows whether it still runs:"),
        view.line("lock status", ""),
    ]))
}

/// The finding if there is no quorum because of the faulty members.
pub(super) fn no_quorum(view: &ClusterView, faulty: &[&str]) -> Option<Finding> {
    let voters = view.health.voters();
    let needed = quorum(voters);
    let able: Vec<&str> =
        view.inventory.hosts.iter().map(|host| host.name.as_str()).filter(|name| !faulty.contains(name)).collect();
    let none_reached = view.hosts.iter().all(Result::is_err);
    if able.len() >= needed || view.has_quorum() || faulty.is_empty() || none_reached {
        return None;
    }
    let mut next = Vec::new();
    if view.has_foreign_members()
        && view
            .hosts
            .iter()
            .flatten()
            .any(|found| found.facts.has_data() && found.facts.damaged != Some(DataFile::Database))
    {
        next.extend([Remedy::text("first save a copy of the best data folder:"), view.line("backup", "")]);
    } else if let Some((probe, _)) = view.health.reports().next() {
        let (host, cluster) = (&probe.host, &view.inventory.cluster);
        next.push(Remedy::text(format!("first save a snapshot of {host}, into a file on that host:")));
        next.push(view.line("etcdctl", &format!("--on {host} snapshot save /var/tmp/{cluster}.db")));
    }
    let keep = if able.is_empty() { String::new() } else { format!("do not restart {}, and ", able.join(", ")) };
    next.push(Remedy::text(format!(
        "repair {} of these members, as described below: {}; {keep}leave every data dir as it is",
        needed - able.len(),
        faulty.join(", ")
    )));
    if let Some(choices) = view.remedies(Topic::Quorum) {
        next.push(Remedy::text("only if they are gone for good:"));
        next.extend(choices);
    } else if view.advice.is_empty() {
        next.push(Remedy::run("if they are gone for good, this lists the choices:", Command::Repair));
    }
    let unreached = view.hosts.iter().filter(|found| found.is_err()).count();
    if unreached >= needed && view.health.reports().next().is_none() {
        let cause = format!("the quorum is unknown: {unreached} hosts cannot be reached, and no member answers");
        return Some(Finding::fault("no-quorum", cause).next(next));
    }
    let cause = format!("there is no quorum: {} of {voters} members can vote, {needed} are needed", able.len());
    let effect = "the cluster serves no requests except serializable reads and snapshots";
    Some(Finding::fault("no-quorum", cause).because([effect.to_owned()]).next(next))
}

/// The finding if none of several hosts can be reached. The cause is probably something that they share.
pub(super) fn unreachable(view: &ClusterView) -> Option<Finding> {
    let errors: Vec<_> = view.hosts.iter().filter_map(|found| found.as_ref().err()).collect();
    if errors.len() < view.hosts.len() || errors.len() < 2 {
        return None;
    }
    let cause =
        format!("none of the {} hosts can be reached over SSH; the state of the members is unknown", errors.len());
    let hints: BTreeSet<&String> = errors.iter().filter_map(|error| error.hint.as_ref()).collect();
    let finding = Finding::fault("unreachable", cause)
        .because(errors.iter().map(|error| error.why.clone()))
        .next([Remedy::text("first check what they share: this machine's network, VPN, jump host and SSH key")]);
    Some(finding.next(hints.into_iter().map(Remedy::text)))
}

/// The finding if only small packets pass between some hosts.
fn narrow(view: &ClusterView) -> Option<Finding> {
    let lost = view.narrow.iter().map(|(from, to)| format!("{from} connects to {to}, but large packets do not arrive"));
    let lost: Vec<String> = lost.collect();
    let cause = "large values do not reach all members: only small packets pass between their hosts";
    (!lost.is_empty()).then(|| Finding::fault("mtu", cause).because(lost).next([Remedy::text(NARROW_HINT)]))
}

/// The findings about alarms, learners, member lists and the network.
pub(super) fn problems(view: &ClusterView) -> Vec<Finding> {
    let mut findings = alarms(view);
    let at_quota = view.health.problems.iter().filter_map(|problem| match problem {
        Problem::AtQuota(host) => Some(host.clone()),
        _ => None,
    });
    let at_quota: BTreeSet<String> = at_quota.collect();
    findings.extend((!at_quota.is_empty()).then(|| no_space(view, &at_quota)));
    findings.extend(narrow(view));
    findings.extend(learners(view));
    let problems = view.health.problems.iter();
    findings.extend(problems.filter_map(|one| problem(view, one)));
    findings
}

fn problem(view: &ClusterView, problem: &Problem) -> Option<Finding> {
    let finding = match problem {
        Problem::UnknownMember { name, .. } => {
            let next = "add its host to the inventory, or remove all members that the inventory lacks:";
            let name = if name.is_empty() { "a member without a name" } else { name };
            Finding::fault("stranger", format!("the cluster has {name}, which is not in the inventory"))
                .next(view.remedies(Topic::Outsider).unwrap_or_else(|| vec![Remedy::run(next, Command::Prune)]))
        }
        Problem::NoMember { host } => {
            let is_ready = |host: &Host| view.host(host).is_some_and(|found| found.facts.unit.ready());
            let runs = view.inventory.hosts.iter().any(|other| other.name == *host && is_ready(other));
            // Otherwise the finding about its host is enough.
            if !view.has_quorum() || view.health.has_wrong_data(host) || (!runs && view.health.members.len() > 1) {
                return None;
            }
            let cause = format!("{host} is in the inventory, but is not a member of the cluster");
            Finding::fault("no-member", cause).next([view.ctl("member list")])
        }
        // The finding about the host has the next step.
        Problem::Moved { name, .. } if view.lacks_unit(name) => return None,
        Problem::Moved { .. } | Problem::Rival(..) => return Finding::of_problem(problem),
        Problem::Clusters(..) => data::undecided(view, "two-clusters", "the members belong to different clusters"),
        Problem::Data(_) if view.health.undecided() == Some(problem) => {
            data::undecided(view, "different-data", "the members have different data, and no majority agrees")
        }
        Problem::FilesGone(host) => data::files_gone(view, host),
        // The alarm or the member has a finding of its own.
        Problem::Alarm(_) | Problem::AtQuota(_) | Problem::Data(_) => return None,
        Problem::Lists | Problem::Leaders => {
            let cause = "the members disagree; if this lasts longer than a few seconds, they cannot reach each other";
            Finding::fault("disagreement", cause).next([view.line("check", "")])
        }
    };
    Some(finding.because([problem.to_string()]))
}

/// One finding per kind of alarm.
fn alarms(view: &ClusterView) -> Vec<Finding> {
    let hosts = view.health.hosts_by_id();
    let mut raised: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for alarm in view.health.alarms() {
        let host = hosts.get(&alarm.member).cloned().unwrap_or_else(|| format!("member {}", alarm.member));
        raised.entry(&alarm.kind).or_default().insert(host);
    }
    let alarm = |(kind, hosts): (&str, BTreeSet<String>)| {
        let names = hosts.iter().cloned().collect::<Vec<_>>().join(", ");
        let finding = if kind == NOSPACE { no_space(view, &hosts) } else { data::corrupt(view, &hosts) };
        let mut evidence = vec![format!("alarm {kind}, raised by {names}")];
        evidence.extend(finding.evidence);
        Finding { evidence, ..finding }
    };
    raised.into_iter().map(alarm).collect()
}

/// The finding for the alarm `NOSPACE` of the members on these hosts.
fn no_space(view: &ClusterView, hosts: &BTreeSet<String>) -> Finding {
    let mut evidence = Vec::new();
    let (mut full, mut largest) = (false, 0);
    for host in view.inventory.hosts.iter().filter(|host| hosts.contains(&host.name)) {
        let Some(report) = view.member(host).and_then(|member| member.probe.report.as_ref().ok()) else { continue };
        let quota = quota(Some(report), view.host(host).map(|found| &found.facts));
        let size = report.status.db_size;
        full |= !has_room(size, quota);
        largest = largest.max(size);
        evidence.push(format!(
            "the database of {} uses {} of its quota of {}",
            host.name,
            human_bytes(size),
            human_bytes(quota)
        ));
    }
    // Unlike a repair, it also works on members that are adopted for reading.
    let command = if view.has_foreign_members() { Command::Maintain } else { Command::Repair };
    let next = if full || evidence.is_empty() {
        let raise = format!(
            "or write `{}` into the inventory's `etcd.settings`; deploy then raises the quota and disarms the alarm:",
            setting_for(largest)
        );
        vec![
            Remedy::run("compact the history, defragment the members, and then disarm the alarm:", command),
            Remedy::run(raise, Command::DEPLOY),
        ]
    } else {
        vec![Remedy::run("there is free space again; disarm the alarm to allow writes:", command)]
    };
    let has = if full { "has" } else { "had" };
    Finding::fault("nospace", format!("the database {has} reached its quota, and the cluster refuses writes"))
        .because(evidence)
        .next(next)
}

fn learners(view: &ClusterView) -> Vec<Finding> {
    let learners = view.health.listed().filter(|listed| listed.learner && view.inventory.host(&listed.name).is_some());
    // The map removes duplicates, since every member has a list.
    let learners: BTreeMap<_, _> = learners.map(|listed| (listed.id, &listed.name)).collect();
    let finding = |(id, name): (_, &String)| {
        Finding::fault("learner", format!("{name} is a learner and has no vote yet"))
            .because([format!("the cluster lists {id} as a learner")])
            .next([Remedy::run("repair gives it one, once it has caught up:", Command::Repair)])
    };
    learners.into_iter().map(finding).collect()
}

/// The finding for an unfinished restore, which explains everything else.
pub(super) fn restoring(view: &ClusterView) -> Option<Finding> {
    let restore = LastRestore::on(view.hosts.iter().flatten().map(|host| &*host.facts))?.unfinished()?;
    let obstacles = view.advice.iter().filter(|finding| finding.topic == Topic::Host).map(Finding::headline);
    let next = view.remedies(Topic::Restore).unwrap_or_else(|| vec![Remedy::REPAIR]);
    Some(
        Finding::fault("restoring", restore.to_string())
            .because(obstacles)
            .next(view.remedies(Topic::Host).unwrap_or_default())
            .next(next),
    )
}

/// The finding if scheduled backups fail.
pub(super) fn backups(view: &ClusterView) -> Option<Finding> {
    let backups = view.backups.as_ref().filter(|backups| backups.overdue || !backups.problems.is_empty())?;
    let evidence = backups.problems.iter().cloned().chain([backups.line()]);
    let next = Remedy::text("remove the cause; until then, `etcd-ha backup` takes a backup from this machine");
    Some(Finding::fault("backups", "scheduled backups fail or are overdue").because(evidence).next([next]))
}

/// The finding for a cluster that is not healthy, if nothing else explains it.
pub(super) fn unexplained(view: &ClusterView, findings: &[Finding]) -> Option<Finding> {
    let is_explained = findings.iter().any(|finding| finding.severity == Severity::Fault);
    let finding = || Finding::fault("unknown", view.health.summary()).next([view.line("status", "")]);
    (view.health.verdict != Verdict::Healthy && !is_explained).then(finding)
}
