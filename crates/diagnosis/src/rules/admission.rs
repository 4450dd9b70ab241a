//! Who gets in although the inventory does not admit them: clients at the peer port or with an old connection, and members that have left.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Observation;
use crate::remedy::Remedy;
use model::cluster::former_members::{choose_command_to_revoke, list_working_keys};
use model::cluster::safeguards::MissingSafeguards;
use model::host::{ConnectionMarks, HostFacts};

pub(super) fn list_notices(observation: &Observation<'_>) -> Vec<Finding> {
    let mut notices = Vec::from_iter(report_missing_safeguards(observation));
    let cluster = observation.cluster;
    let has_old_connections =
        |facts: &HostFacts| facts.has_wal() && facts.service.connection_marks != ConnectionMarks::default();
    if cluster.observed().any(|(_, facts)| has_old_connections(facts)) {
        notices.push(Finding::notice(Cause::ConnectionsNotClosed).next([advise_deploy(observation, Vec::new())]));
    }
    let can_undo_restore = cluster.observed().any(|(_, facts)| facts.can_undo_restore());
    for (member, keys) in list_working_keys(cluster) {
        let mut notice = Finding::notice(Cause::KeysOfFormerMember { member: member.clone() });
        if keys.has_unknown {
            notice = notice.outside("it may have certificates that no record knows, so only a new CA locks them out:");
            notices.push(notice.next([observation.line("certs rotate-ca", "")]));
            continue;
        }
        if !keys.presented_serials.is_empty() && keys.serials.is_empty() {
            notice = notice.outside("a member presents the same serial number, so only a new CA locks them out:");
            notices.push(notice.next([observation.line("certs rotate-ca", "")]));
            continue;
        }
        if can_undo_restore {
            notice = notice.outside("revoke them once the last restore is not to be undone onto that host:");
        }
        let (subcommand, argument) = choose_command_to_revoke(cluster, &member);
        notices.push(notice.next([observation.line(subcommand, argument)]));
    }
    notices
}

fn report_missing_safeguards(observation: &Observation<'_>) -> Option<Finding> {
    let cluster = observation.cluster;
    let missing = MissingSafeguards::of(cluster);
    // A rotation has a notice of its own, and has to end first.
    if !missing.any() || cluster.local.rotation.is_some() {
        return None;
    }
    let can_spare_member = cluster.inventory.hosts.len() >= 3;
    let flags = if can_spare_member { Vec::new() } else { vec!["--allow-outage"] };
    let notice =
        Finding::notice(Cause::SafeguardsMissing(missing)).outside("this ends that, with one restart of each member:");
    Some(notice.next([advise_deploy(observation, flags)]))
}

/// The command `deploy` with these flags. Beside adopted members, it also needs `--take-over`, or it would be refused.
fn advise_deploy(observation: &Observation<'_>, mut flags: Vec<&str>) -> Remedy {
    if observation.cluster.observed().any(|(_, facts)| facts.awaits_takeover()) {
        flags.push("--take-over");
    }
    observation.line("deploy", &flags.join(" "))
}
