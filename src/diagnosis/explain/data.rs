//! Findings about members whose data differs.

use super::rejoin::replace;
use super::view::ClusterView;
use crate::cluster::health::HealthIssue;
use crate::cluster::problem::Problem;
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::Topic;
use crate::diagnosis::finding::{Finding, Remedy};
use crate::inventory::Host;
use std::collections::BTreeSet;

/// The finding if the majority contradicts the host's member.
pub(super) fn wrong(view: &ClusterView, host: &Host) -> Option<Finding> {
    let issue = view.member(host)?.issue.as_ref().filter(|issue| issue.is_wrong_data())?;
    let kind = if *issue == HealthIssue::Diverged { "wrong-data" } else { "other-cluster" };
    let evidence = view.health.problems.iter().filter(|problem| matches!(problem, Problem::Data(_)));
    let finding = Finding::fault(kind, issue.to_string()).on(host).because(evidence.map(Problem::to_string));
    let finding = finding.because(view.advice_on(host).into_iter().flat_map(|advice| advice.evidence.clone()));
    Some(finding.next([Remedy::text("keep clients away from it")]).next(replace(view, host)))
}

/// The finding if only the user can say which data is right.
pub(super) fn undecided(view: &ClusterView, kind: &'static str, cause: &str) -> Finding {
    Finding::fault(kind, cause)
        .next([
            Remedy::text("stop all writes, delete nothing, and find out which member has the right data:"),
            view.ctl("endpoint status -w table"),
            Remedy::text("members that are down may make a majority, so start them first"),
        ])
        .next(view.remedies(Topic::Quorum).unwrap_or_else(|| vec![Remedy::REPAIR]))
}

/// The finding for the alarm CORRUPT, which names these hosts.
pub(super) fn corrupt(view: &ClusterView, named: &BTreeSet<String>) -> Finding {
    let health = &view.health;
    let otherwise = if health.with_wrong_data().next().is_some() || health.undecided().is_some() {
        "replacing the wrong data also disarms the alarm"
    } else {
        "keep every data dir, and repair the other members, so that all can be compared"
    };
    // A plain repair gives such a host no new member.
    let mut hosts = view.hosts().filter(|(host, found)| {
        named.contains(&host.name) && found.as_ref().is_ok_and(|found| found.facts.installation().is_foreign())
    });
    let next = hosts.find_map(|(host, _)| view.remedy(host)).or_else(|| view.remedies(Topic::Alarm));
    let next = next.unwrap_or_else(|| vec![Remedy::text(otherwise)]);
    Finding::fault("corrupt", "etcd has found damaged data; the cluster refuses writes").next(next)
}

/// The finding for a member that serves from deleted files.
pub(super) fn files_gone(view: &ClusterView, host: &str) -> Finding {
    let next = if view.health.voters() > 1 {
        vec![Remedy::run("do not stop it; have the others send their data:", Command::Repair)]
    } else {
        vec![
            Remedy::text("do not stop it: its process has the only copy. Save the keys before you restore a backup:"),
            view.ctl("get '' --from-key -w json"),
        ]
    };
    Finding::fault("files-gone", format!("{host}: the member serves from deleted files")).next(next)
}

/// The notice if a member that serves did not report its hash.
pub(super) fn not_compared(view: &ClusterView) -> Option<Finding> {
    let reasons = &view.health.not_compared;
    let notice = Finding::notice("not-compared", "it is not known whether all members have the same data");
    (!reasons.is_empty()).then(|| notice.because(reasons.clone()).next([view.ctl("endpoint hashkv -w table")]))
}
