//! The steps for members that are adopted but not taken over. Most commands that change a cluster refuse those.

use super::finding::{Finding, Step};
use super::view::ClusterView;

/// Replaces the steps of a finding from the first command on that would be refused.
pub(super) fn without_refused(view: &ClusterView, mut finding: Finding) -> Finding {
    let is_read_only = view.inventory.adopted().is_some_and(|adopted| adopted.read_only);
    if !is_read_only && !view.hosts.iter().flatten().any(|host| host.facts.installation().is_foreign()) {
        return finding;
    }
    let is_one_of = |step: &Step, names: &[&str]| matches!(step, Step::Command(line) if line.split(' ').nth(1).is_some_and(|name| names.contains(&name)));
    let changing = ["deploy", "repair", "remove", "replace", "restart", "recover", "restore", "rollback"];
    let Some(at) = finding.next.iter().position(|step| is_one_of(step, &changing)) else { return finding };
    let is_stopped = |host: &super::HostView| host.facts.installation().is_foreign() && !host.facts.unit.runs();
    let instead = if is_read_only {
        vec![Step::text("etcd-ha only reads this cluster: correct it with what set it up")]
    } else if view.hosts.iter().flatten().any(is_stopped) {
        vec![
            Step::text("correct it by hand, since etcd-ha has not taken the members over; then"),
            view.run("start", ""),
        ]
    } else {
        vec![Step::text("correct it by hand, or take the members over first"), view.run("deploy", "--take-over")]
    };
    // The text before a command says what that command does.
    let is_about_it = |step: &Step| matches!(step, Step::Text(_));
    let keep = at - usize::from(finding.next[..at].last().is_some_and(is_about_it));
    finding.next.splice(keep.., instead);
    finding
}
