//! Gathers the input of a diagnosis from the hosts, the members and the controller.

use crate::served::served;
use crate::start_inputs::add_start_inputs;
use common::error::line;
use diagnosis::observation::{Details, OldEndpoints, Upkeep, UserComparison, hosts_to_relay, may_hide_quorum};
use etcd::api::Report;
use etcd::users::UserTable;
use futures::future::join_all;
use hosts::fleet::TaskError;
use hosts::fleet::users::{read_job_common_name, read_user_table};
use hosts::fleet::{Depth, Fleet, SurveyedCluster, find_hosts_in_quorum, list_unrecorded_clients, read_close_up};
use hosts::probe::{find_link_faults, find_unresolved_names, probe_client_ports};
use model::cluster::{Cluster, endpoints};
use model::host::OtherHost;
use model::inventory::Host;
use model::users::gateway::{find_gateway_collisions, list_present_gateway_names};
use model::users::{UserSurvey, plan_users};
use pki::Connected;
use std::collections::BTreeSet;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::time::timeout;

/// Observes all hosts and asks all members at once. `limit` is the time limit for a host's answer after the login.
pub async fn survey(fleet: &Fleet, depth: Depth, limit: Duration) -> (Cluster<'_>, Details) {
    let SurveyedCluster { cluster, members_error: error } = fleet.survey_cluster(depth, limit).await;
    let hosts_without_ssh = hosts_to_relay(&cluster);
    let relayed = fleet.clients.find_answering_members(&hosts_without_ssh);
    let in_quorum = async {
        if may_hide_quorum(&cluster) {
            timeout(limit, find_hosts_in_quorum(&fleet.facts_cache)).await.ok()
        } else {
            None
        }
    };
    let (relayed, in_quorum) = tokio::join!(relayed, in_quorum);
    let lacks_password = fleet.options.may_lack_password && fleet.controller.login().await.is_err();
    (
        cluster,
        Details {
            relayed,
            in_quorum,
            lacks_password,
            not_asked: error.map(|error| line(&error)),
            ..Details::default()
        },
    )
}

/// A survey with the journals, the ports and the paths between the hosts.
pub async fn examine(fleet: &Fleet, limit: Duration) -> (Cluster<'_>, Details) {
    // Look for another run first, since the other answers may already show its changes.
    let holder =
        async |host| fleet.facts_cache.wait_or_give_up(host, limit, fleet.connections.lock_holder(host)).await.ok()?;
    let running = join_all(fleet.inventory.hosts.iter().map(holder)).await.into_iter().flatten().next();
    let (cluster, mut details) = survey(fleet, Depth::Hashes, limit).await;
    details.running = running;
    let close_up = async |host: &Host| (host.name.clone(), timeout(limit, read_close_up(fleet.at(host))).await);
    let close_ups = join_all(cluster.observed().map(|(host, _)| close_up(host))).await;
    for (name, result) in close_ups {
        let reason = match result {
            Ok(Ok(close_up)) => {
                details.close_ups.insert(name, close_up);
                continue;
            }
            Ok(Err(error)) => line(&error),
            Err(_elapsed) => "no answer in time".to_owned(),
        };
        details.unexamined.push(format!("the journal of {name} ({reason})"));
    }
    // With a PKI folder that does not fit, the ports would seem wrong, and the members would log this machine's certificate as that
    // of a peer.
    let fits = cluster.unfit_folder().is_none();
    let ports = async { if fits { served(fleet, OffsetDateTime::now_utc()).await } else { Ok(Vec::new()) } };
    let (ports, link_faults, client_ports, unresolved_names, ()) = tokio::join!(
        ports,
        find_link_faults(fleet),
        Box::pin(probe_client_ports(fleet, &cluster)),
        Box::pin(find_unresolved_names(fleet)),
        Box::pin(add_start_inputs(fleet, &cluster, limit, &mut details))
    );
    match ports {
        Ok(ports) => details.ports = ports,
        Err(error) if cluster.observed().any(|(host, _)| host.tls.serves_https()) => {
            details.unexamined.push(format!("the ports' certificates ({})", line(&error)));
        }
        // Members without TLS need no CA, and hosts that were not observed count as unexamined already.
        Err(_) => {}
    }
    details.closed_client_ports = client_ports.closed;
    details.unexamined.extend(client_ports.obstacles.into_iter().map(|reason| format!("the client port ({reason})")));
    details.narrow = link_faults.narrow;
    details.broken_links = link_faults.broken;
    details.unresolved_names = unresolved_names;
    (cluster, details)
}

/// Reads the PKI folder, and etcd's users if the inventory declares some or if the caller `is_thorough`.
pub async fn upkeep(fleet: &Fleet, cluster: &Cluster<'_>, is_thorough: bool) -> Upkeep {
    let mut warning = old_folder_warning(cluster);
    if warning.is_none() && cluster.local.rotation.is_none() {
        warning = fleet.credentials.describe_lost_pki().await;
    }
    let pki = if warning.is_none() { fleet.controller.pki().await.ok() } else { None };
    let mut pki_warnings = Vec::from_iter(warning);
    if fleet.inventory.pki.is_without_ca_key() {
        pki_warnings.extend(pki.iter().flat_map(|pki| pki.warnings()).cloned());
    }
    let connected =
        hosts::fleet::list_recorded_clients(&fleet.inventory, &fleet.facts_cache).await.unwrap_or_else(|error| {
            pki_warnings.push(format!("the clients' endpoints are unknown: {}", line(&error)));
            Vec::new()
        });
    match list_unrecorded_clients(&fleet.inventory, &fleet.facts_cache).await {
        Ok(names) => {
            pki_warnings.extend(names.into_iter().flatten().map(|name| describe_unrecorded_client(fleet, &name)))
        }
        Err(error) => pki_warnings.push(format!("the clients' certificates are unknown: {}", line(&error))),
    }
    let gateway_names = list_present_gateway_names(cluster.observed());
    let needs_users = cluster.inventory.users.is_declared() || (is_thorough && !gateway_names.is_empty());
    let table = if needs_users && cluster.has_quorum() { Some(Box::pin(read_user_table(fleet)).await) } else { None };
    // With declared users, their comparison reports the error.
    if let Some(Err(error)) = &table
        && !cluster.inventory.users.is_declared()
    {
        fleet.warn("controller", describe_unchecked_gateway(error));
    }
    let known_table = table.as_ref().and_then(|table| table.as_ref().ok());
    let gateway_collisions = find_gateway_collisions(cluster.inventory, gateway_names, known_table);
    Upkeep {
        gateway_collisions,
        pki,
        pki_warnings,
        expiring_clients: fleet.controller.expiring_clients().await,
        old_endpoints: ask_old_endpoints(fleet, cluster, &connected).await,
        connected,
        reach: None,
        manual_backup: None,
        stored_backups: Default::default(),
        returned: Vec::new(),
        clients_without_user: Vec::new(),
        users: compare_users(cluster, table),
    }
}

pub(crate) fn describe_unchecked_gateway(error: &TaskError) -> String {
    format!("cannot check whether a server certificate has the name of a user of etcd: {}", line(error))
}

fn describe_unrecorded_client(fleet: &Fleet, name: &str) -> String {
    let file = fleet.inventory.shell_path();
    format!(
        "no host has recorded a certificate of `{name}`, so a colleague's `certs revoke` would miss it; `etcd-ha deploy -i {file}` records it"
    )
}

/// Finds out what a deploy would change in etcd's users. It tries no client's password, so it needs none.
/// `table` is `None` if etcd was not asked for its users.
fn compare_users(cluster: &Cluster<'_>, table: Option<Result<UserTable, TaskError>>) -> UserComparison {
    let Some(table) = table else { return UserComparison::NotMade };
    if !cluster.inventory.users.is_declared() {
        return UserComparison::NotMade;
    }
    // Each backup job has a user, and only root sees the jobs.
    if let Some((host, _)) = cluster.observed().find(|(_, facts)| facts.login.uid != Some(0)) {
        return UserComparison::Failed(format!("no root on {}", host.name));
    }
    let job_common_name = match read_job_common_name(cluster.inventory) {
        Ok(name) => name,
        Err(error) => return UserComparison::Failed(error.to_string()),
    };
    let table = match table {
        Ok(table) => table,
        Err(error) => return UserComparison::Failed(line(&error)),
    };
    let survey = UserSurvey { table, job_common_name, ..UserSurvey::default() };
    let all_hosts = [];
    UserComparison::Made(plan_users(cluster, &survey, &all_hosts))
}

/// Asks whether recorded clients reach another cluster. Makes no call for a client that has an endpoint of this one.
async fn ask_old_endpoints(fleet: &Fleet, cluster: &Cluster<'_>, clients: &[Connected]) -> OldEndpoints {
    let is_elsewhere =
        |client: &&Connected| endpoints::stale(client, &cluster.inventory.hosts).len() == client.endpoints.len();
    let mut targets: BTreeSet<OtherHost> =
        clients.iter().filter(is_elsewhere).flat_map(endpoints::list_targets).collect();
    // Only the port or the protocol has changed there.
    targets.retain(|target| cluster.inventory.hosts.iter().all(|host| host.address != target.address));
    let is_own = |report: &Report| {
        let mut own_reports = cluster.members.iter().flat_map(|members| members.reports());
        own_reports.any(|(_, own)| own.status.cluster == report.status.cluster)
    };
    let ask = async |target: &OtherHost| {
        timeout(fleet.options.call_limit, fleet.clients.find_answering_members(std::slice::from_ref(target))).await
    };
    let mut old_endpoints = OldEndpoints::default();
    for (target, answer) in targets.iter().zip(join_all(targets.iter().map(ask)).await) {
        let Ok(answering) = answer else {
            old_endpoints.unknown_at.push(target.address.clone());
            continue;
        };
        if answering.iter().any(|(_, report)| !report.as_ref().is_some_and(is_own)) {
            old_endpoints.other_cluster_at.push(target.address.clone());
        }
    }
    old_endpoints
}

/// The warning if someone has changed the members' CA with another copy of the PKI folder.
fn old_folder_warning(cluster: &Cluster<'_>) -> Option<String> {
    let pki = cluster.unfit_folder().filter(|pki| !pki.new_ca && pki.last_change.is_some())?;
    let lacks = if cluster.has_other_rotation(pki) { "the rotation that is under way" } else { "the cluster's CA" };
    Some(format!("`{}` lacks {lacks}{}; get the current folder", cluster.inventory.pki.dir.display(), pki.since()))
}
