//! What will need the user's attention: backups, expiry, space and drift. `repair` changes none of it.

use crate::backups::BackupStatus;
use crate::cause::Cause;
use crate::certificates::{EXPIRES_SOON, expired_source, first_expiry};
use crate::command::Command;
use crate::drift::{drift, is_comparable};
use crate::finding::Finding;
use crate::observation::{Observation, OldEndpoints, Upkeep, UserComparison};
use crate::remedy::Remedy;
use common::text::some_of;
use model::cluster::space::{has_room, quota_in_use};
use model::cluster::{ExpiredCa, HostNode, Reach, endpoints};
use model::desired::former::with_former_names;
use model::desired::have_expired;
use model::inventory::Host;
use model::users::gateway::GatewayCollision;

pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(failing_backups(observation));
    let Some(upkeep) = &observation.details.upkeep else { return findings };
    let now = observation.cluster.local.begun;
    findings.extend(
        upkeep.pki_warnings.iter().map(|warning| Finding::notice(Cause::PkiFolder { warning: warning.clone() })),
    );
    if let Some(expired) = observation.nodes().find_map(|node| ExpiredCa::on(node.host, node.facts, now)) {
        let hint = Remedy::hint_of(expired.clone());
        findings.push(Finding::notice(Cause::CaExpired(expired)).next([hint]));
    }
    if upkeep.reach == Some(Reach::Nothing) {
        findings.push(
            Finding::notice(Cause::NoRewind)
                .outside("run `etcd-ha backup`, and take backups more often or raise `max-wals`"),
        );
    }
    findings.extend(stale_endpoints(observation, upkeep));
    for node in observation.nodes() {
        let notices = [expiry(&node), drifted(&node, upkeep), no_time_marks(&node)];
        findings.extend(notices.into_iter().flatten().map(|notice| notice.on(node.host)));
    }
    findings.extend(near_quota(observation));
    findings.extend(report_drift_of_users(observation, upkeep));
    for collision in &upkeep.gateway_collisions {
        findings.push(Finding::notice(Cause::GatewayActsAsUser(collision.clone())).outside(GatewayCollision::REMEDY));
    }
    if !upkeep.clients_without_user.is_empty() {
        let notice = Finding::notice(Cause::ClientsWithoutUser(upkeep.clients_without_user.clone()));
        let step =
            "such a client gets `permission denied`; declare it under `clients`, and deploy. This lists all clients:";
        findings.push(notice.outside(step).next([observation.line("certs show", "")]));
    }
    findings
}

fn failing_backups(observation: &Observation<'_>) -> Option<Finding> {
    if observation.cluster.has_only_kept_disks() {
        return None;
    }
    let backups = BackupStatus::of_cluster(observation.cluster)?;
    if !backups.is_overdue() && backups.problems.is_empty() {
        return None;
    }
    // The user has not asked for the default job, so the cluster is not at fault without it.
    let is_default_job = observation.cluster.inventory.backup.is_default_job;
    let finding = if is_default_job { Finding::notice(Cause::BackupsFail) } else { Finding::fault(Cause::BackupsFail) };
    let finding = finding.because(backups.problems.clone()).because([backups.line()]);
    Some(finding.outside("remove the cause; until then, `etcd-ha backup` takes a backup from this machine"))
}

fn stale_endpoints(observation: &Observation<'_>, upkeep: &Upkeep) -> Vec<Finding> {
    let cluster = observation.cluster;
    let served = |host: &Host| {
        cluster.node(host).facts().required().map_or_else(|_| host.clone(), |facts| with_former_names(host, facts))
    };
    let hosts: Vec<Host> = cluster.inventory.hosts.iter().map(served).collect();
    let mut findings = Vec::new();
    for client in &upkeep.connected {
        let declared = cluster.inventory.users.clients.iter().find(|declared| declared.name == client.name.to_string());
        if declared.is_some_and(|declared| declared.is_absent) {
            continue;
        }
        let stale: Vec<String> = endpoints::stale(client, &hosts).into_iter().map(str::to_owned).collect();
        // A client that has only got a certificate may use other endpoints than the printed ones.
        let is_only_issued = client.kind == pki::Connected::CERTIFICATE;
        if !stale.is_empty() && (!is_only_issued || stale.len() == client.endpoints.len()) {
            let cause = Cause::StaleEndpoints { client: client.name.to_string(), stale, all: client.endpoints.len() };
            let step = describe_step_for_client(&upkeep.old_endpoints, endpoints::remedy(client, cluster.inventory));
            findings.push(Finding::notice(cause).outside(step));
        }
    }
    findings
}

/// The step for a client with stale endpoints. `move_client` is right unless those endpoints still lead to another cluster, which
/// then has the client's data, as after a deploy to new hosts.
fn describe_step_for_client(old_endpoints: &OldEndpoints, move_client: String) -> String {
    if !old_endpoints.other_cluster_at.is_empty() {
        return format!(
            "another cluster still answers at {}; leave the client there, since the inventory's hosts may lack its data. To \
             move that cluster, put its hosts back into the inventory, and use `replace --with` on empty hosts",
            some_of(&old_endpoints.other_cluster_at)
        );
    }
    if !old_endpoints.unknown_at.is_empty() {
        let addresses = some_of(&old_endpoints.unknown_at);
        return format!("no answer came from {addresses} in time. If no other cluster runs there, {move_client}");
    }
    move_client
}

fn expiry(node: &HostNode<'_>) -> Option<Finding> {
    let now = node.cluster.local.begun;
    if have_expired(node.facts, now)
        && let Some(path) = expired_source(node.host, node.facts, now)
    {
        return Some(Finding::notice(Cause::ExternalCertificateExpired { path: path.to_owned() }));
    }
    let (name, end) = first_expiry(node.facts).filter(|(_, end)| (*end - now).whole_days() < EXPIRES_SOON)?;
    Some(Finding::notice(Cause::CertificateEnds { name, date: end.date(), has_expired: end < now }))
}

fn drifted(node: &HostNode<'_>, upkeep: &Upkeep) -> Option<Finding> {
    let drift = if is_comparable(node.facts) {
        drift(
            node.cluster.inventory,
            node.host,
            upkeep.pki.as_deref().map(|pki| (pki, node.cluster.local.begun)),
            node.facts,
        )
    } else {
        Vec::new()
    };
    let differences: Vec<String> =
        drift.into_iter().filter(|one| !one.is_not_deployed()).map(|one| one.message).collect();
    (!differences.is_empty()).then(|| Finding::notice(Cause::Drift(differences)))
}

/// Returns the notice if a deploy would change etcd's users, their rights, or authentication.
fn report_drift_of_users(observation: &Observation<'_>, upkeep: &Upkeep) -> Option<Finding> {
    let UserComparison::Made(plan) = &upkeep.users else { return None };
    if plan.lines.is_empty() {
        return None;
    }
    let notice = Finding::notice(Cause::UserDrift(plan.lines.clone()));
    // The check of a `deploy` would read the clients' passwords, so the command is `plan`, which says if a deploy is refused.
    Some(
        notice
            .outside("`etcd-ha deploy` applies that; this shows all that it would change:")
            .next([observation.line("plan", "")]),
    )
}

fn no_time_marks(node: &HostNode<'_>) -> Option<Finding> {
    let facts = node.facts;
    if !node.cluster.inventory.backup.rewind
        || !facts.unit.ready()
        || facts.backups.notes_marks
        || facts.supervisor().forbids_changes_to_files()
    {
        return None;
    }
    Some(Finding::notice(Cause::NoTimeMarks).next([Remedy::run("this sets that up:", Command::DEPLOY)]))
}

/// One notice for all databases that have reached 80 % of their quota.
fn near_quota(observation: &Observation<'_>) -> Option<Finding> {
    let share = |node: HostNode<'_>| {
        let report = node.member()?.probe.report.as_ref().ok()?;
        let quota = quota_in_use(Some(report), node.facts.process_variables());
        let percent = report.status.db_size.saturating_mul(100).checked_div(quota)?;
        (!has_room(report.status.db_size, quota)).then(|| (node.host.name.clone(), percent.max(80)))
    };
    let members: Vec<(String, u64)> = observation.nodes().filter_map(share).collect();
    (!members.is_empty())
        .then(|| Finding::notice(Cause::NearQuota(members)).outside("`etcd-ha usage` shows what fills it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_moved_without_a_condition_only_if_its_old_endpoints_are_known_to_be_dead() {
        let step = |other_cluster_at: &[&str], unknown_at: &[&str]| {
            let owned = |addresses: &[&str]| addresses.iter().map(ToString::to_string).collect();
            let old_endpoints =
                OldEndpoints { other_cluster_at: owned(other_cluster_at), unknown_at: owned(unknown_at) };
            describe_step_for_client(&old_endpoints, "move it".to_owned())
        };
        assert_eq!(step(&[], &[]), "move it");
        assert!(step(&[], &["a"]).ends_with("in time. If no other cluster runs there, move it"));
        assert!(!step(&["b"], &["a"]).contains("move it"));
    }
}
