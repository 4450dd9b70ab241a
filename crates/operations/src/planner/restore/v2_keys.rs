//! Keys of etcd's v2 store, which no snapshot has. No run leaves them behind unless the user has said so.

use crate::planner::evidence::{Evidence, Halt, Origin, refused};
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use crate::request::Intent;
use common::error::line;
use diagnosis::refusal::{BackupObstacle, RestoreObstacle};
use model::cluster::health::Verdict;
use model::cluster::{Cluster, member_version};
use model::host::LeftV2Keys;
use model::inventory::Host;
use semver::Version;

/// etcd does not start with v2 keys from this minor version on.
const MINOR_WITHOUT_V2: u64 = 6;

/// Refuses to replace data that has v2 keys, unless the user gives them up.
pub(super) fn require_consent_to_lose_v2_keys(
    planning: &mut Planning<'_>,
    origin: Option<&Origin>,
) -> Result<(), Halt> {
    if planning.request.discards_v2_keys {
        return Ok(());
    }
    match search(planning.evidence, list_hosts_to_search(planning.cluster, origin), None, planning.remarks)? {
        Some((host, keys)) => Err(refused(RestoreObstacle::V2KeysWouldBeLost { host: host.name.clone(), keys })),
        None => Ok(()),
    }
}

/// Refuses a deploy to a healthy cluster whose backups would lack v2 keys, unless the inventory accepts that. A deploy to any other
/// cluster may be its rescue.
pub(crate) fn refuse_backups_without_v2_keys(planning: &mut Planning<'_>) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let is_healthy = cluster.members.as_ref().is_some_and(|health| health.verdict == Verdict::Healthy);
    let is_deploy = matches!(request.intent, Intent::Deploy { .. });
    if !is_deploy || !is_healthy || request.inventory.backup.may_lack_v2_keys {
        return Ok(());
    }
    let mut hosts = list_hosts_to_search(cluster, None);
    hosts.retain(|host| host.may_serve_v2_api() || cluster.node(host).facts().is_known_and(serves_v2_api));
    // All members have the same keys.
    hosts.truncate(1);
    match search(planning.evidence, hosts, None, planning.remarks)? {
        Some((_, keys)) => Err(refused(BackupObstacle::LacksV2Keys { keys })),
        None => Ok(()),
    }
}

fn serves_v2_api(facts: &model::host::HostFacts) -> bool {
    facts.process.iter().flat_map(|process| &process.variables).any(|variable| variable == "ETCD_ENABLE_V2=true")
}

/// Finds the v2 keys that the members have now, which the restore puts aside in `folder`. For an undo, also finds those from before.
pub(super) fn find_v2_keys(
    planning: &mut Planning<'_>,
    origin: &Origin,
    folder: &str,
) -> Result<Vec<LeftV2Keys>, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let mut found = Vec::new();
    if let Origin::Before(record, holders) = origin {
        let may_have_keys = |release: &String| may_have_v2_keys(release.parse().ok());
        let hosts = cluster.inventory.hosts.iter().filter(|host| holders.get(&host.name).is_some_and(may_have_keys));
        let old_folder = record.folder();
        if let Some((host, keys)) = search(evidence, hosts.collect(), Some(&old_folder), planning.remarks)? {
            found.push(describe_left_keys(host, keys, &old_folder, true));
        }
    }
    if let Some((host, keys)) = search(evidence, list_hosts_to_search(cluster, Some(origin)), None, planning.remarks)? {
        found.push(describe_left_keys(host, keys, folder, false));
    }
    Ok(found)
}

/// Lists the hosts whose data may have v2 keys, whether or not their members run. Those with the newest data come first.
fn list_hosts_to_search<'c>(cluster: &'c Cluster<'_>, origin: Option<&Origin>) -> Vec<&'c Host> {
    let health = cluster.members.as_deref();
    let mut hosts = Vec::new();
    for (host, facts) in cluster.observed() {
        let version = member_version(&host.name, health, Some(facts)).map(|runs| runs.version);
        if facts.has_wal() && may_have_v2_keys(version) {
            hosts.push(host);
        }
    }
    hosts.sort_by_key(|host| {
        let is_source = matches!(origin, Some(Origin::Survivor(source, _)) if source.name == host.name);
        let serves = health.and_then(|health| health.member(&host.name)).is_some_and(|member| member.serves());
        (!is_source, !serves)
    });
    hosts
}

fn may_have_v2_keys(version: Option<Version>) -> bool {
    version.is_none_or(|version| version.minor < MINOR_WITHOUT_V2)
}

/// Returns the first of `hosts` that has v2 keys, and their description. A host that cannot be searched is only a warning.
fn search<'h>(
    evidence: &Evidence,
    hosts: Vec<&'h Host>,
    old_folder: Option<&str>,
    remarks: &mut Vec<Remark>,
) -> Result<Option<(&'h Host, String)>, Halt> {
    for (host, answer) in hosts.iter().zip(evidence.ask_for_v2_keys_on(&hosts, old_folder)?) {
        match answer {
            Ok(Some(keys)) => return Ok(Some((host, keys.to_string()))),
            Ok(None) => {}
            Err(error) => {
                let name = &host.name;
                let why = line(&**error);
                remarks.push(Remark::Warning(format!("{name} may have v2 keys, which no snapshot has: {why}")));
            }
        }
    }
    Ok(None)
}

fn describe_left_keys(host: &Host, keys: String, folder: &str, are_from_before: bool) -> LeftV2Keys {
    let parents = [&host.paths.data].into_iter().chain(&host.paths.wal);
    let folders = parents.map(|parent| format!("{parent}/{folder}/old")).collect();
    LeftV2Keys { keys, host: host.name.clone(), folders, are_from_before }
}
