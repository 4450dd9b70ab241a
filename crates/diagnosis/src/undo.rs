//! Decides how the last restore can be undone.

use super::command::command_line;
use super::refusal::Refusal;
use crate::refusal::RecoveryObstacle;
use common::shell::quote;
use data_encoding::BASE64;
use etcd::version::can_bump_revision;
use model::cluster::Cluster;
use model::cluster::bootstrap::Found;
use model::cluster::health::quorum;
use model::cluster::restore::LastRestore;
use model::cluster::space::{OPTION as QUOTA_OPTION, quota_in_settings};
use model::desired::config::settings_in;
use model::desired::deployed::{as_deployed, keep_endpoints};
use model::host::{HostFacts, HostRestore, RestoreRecord, Stage};
use model::inventory::{Host, Inventory};
use semver::{BuildMetadata, Version};
use std::collections::BTreeMap;

/// The way to the data from before a restore.
#[derive(Debug, Clone, PartialEq)]
pub enum Undo {
    /// It was undone already.
    Done,
    /// It has stopped no member, so only its staged files are deleted.
    Cancel(RestoreRecord),
    /// The hosts use their old data again, as it is. If clients have seen the restored data, that `lowers` their revision.
    SwapBack { record: RestoreRecord, lowers: bool },
    /// The old data is restored like a backup, which raises the revision.
    Restore {
        record: RestoreRecord,
        /// The inventory with the version and the settings from before.
        inventory: Box<Inventory>,
        /// The hosts that have the old data, with the name of its release.
        holders: BTreeMap<String, String>,
    },
    /// Such a restore was interrupted.
    Resume(RestoreRecord),
}

/// What a host knows of the last restore, apart from one that undoes it.
fn to_undo(facts: &HostFacts) -> Option<&HostRestore> {
    facts.restores.last.iter().chain(&facts.restores.previous).find(|restore| !restore.record.undoes)
}

/// The inventory with this version, and with the settings that each host had before the restore that is being undone.
/// A higher quota stays.
#[must_use]
pub fn former_inventory(cluster: &Cluster<'_>, version: &Version) -> Inventory {
    let mut inventory = cluster.inventory.at(version.clone());
    for host in &mut inventory.hosts {
        let Ok(facts) = cluster.facts.of(&host.name).required() else { continue };
        // Other protocols need the listeners that were written for them.
        if let Some(deployed) = as_deployed(host, facts)
            && deployed.tls == host.tls
            && deployed.local_plaintext == host.local_plaintext
        {
            keep_endpoints(host, &deployed);
        }
        let restore = to_undo(facts);
        // The settings of a unit that a takeover has found are only in the inventory.
        let restore = restore.filter(|restore| !restore.old_release.ends_with("+found"));
        let environment = restore.and_then(|restore| BASE64.decode(restore.old_environment.as_bytes()).ok());
        if let Some(environment) = environment.filter(|text| !text.is_empty()) {
            let now = std::mem::replace(&mut host.settings, settings_in(&String::from_utf8_lossy(&environment)));
            // The old database may have been full.
            if quota_in_settings(&now) > quota_in_settings(&host.settings) {
                host.settings.remove(QUOTA_OPTION);
                host.settings.extend(now.into_iter().filter(|(option, _)| option == QUOTA_OPTION));
            }
        }
    }
    inventory
}

/// Refuses to go on with a restore that has lost most of its hosts.
///
/// # Errors
/// It is such a restore.
pub fn require_hosts(last: &LastRestore<'_>) -> Result<(), Refusal> {
    if !last.is_stranded() {
        return Ok(());
    }
    Err(RecoveryObstacle::RestoreStranded { restore: last.record.to_string(), members: last.record.members }.into())
}

/// Says how to get back what a restore has dropped without an undo, which would lose the writes since. `snapshot` is the path of the
/// snapshot from before that restore.
#[must_use]
pub fn advise_put_back(inventory: &Inventory, snapshot: &str, record: &RestoreRecord) -> String {
    let command = command_line(&inventory.shell_path(), "backup put-back", &format!("{} --prefix ''", quote(snapshot)));
    format!(
        "`{command}` brings back the keys that the restore has dropped, and keeps later writes; a second run with \
         `--overwrite --until-revision {}` brings back the old values of the keys that were not written since",
        record.revision
    )
}

/// Why the old cluster could not serve again.
fn outage(cluster: &Cluster<'_>, record: &RestoreRecord, is_done: bool) -> Option<Refusal> {
    if record.serving == 0 {
        return is_done.then(|| RecoveryObstacle::NoneServedBefore { restore: record.to_string() }.into());
    }
    let has_old = |&(host, facts): &(&Host, &HostFacts)| {
        to_undo(facts).is_some_and(|own| own.record == *record && own.has_old)
            || Found::on(host, facts).wal.is_some_and(|wal| wal.cluster.0 != record.cluster_id)
    };
    let (there, voters) = (cluster.observed().filter(has_old).count(), record.former.members.len().max(record.serving));
    (there < quorum(voters))
        .then(|| RecoveryObstacle::TooFewFromBefore { restore: record.to_string(), present: there, voters }.into())
}

/// Decides how to undo the last restore.
///
/// # Errors
/// There is none, or the cluster would be down afterwards, and `allow_outage` is false.
pub fn undo(cluster: &Cluster<'_>, allow_outage: bool) -> Result<Undo, Refusal> {
    let last = cluster.last_restore().ok_or(RecoveryObstacle::NothingToUndo)?;
    let restores = || cluster.observed().filter_map(|(host, facts)| Some((host.name.as_str(), to_undo(facts)?)));
    let record = match (last.record.undoes, last.is_only_staged()) {
        (false, true) => return Ok(Undo::Cancel(last.record.clone())),
        (false, false) => last.record,
        (true, true) => restores()
            .map(|(_, own)| &own.record)
            .max_by_key(|record| record.number)
            .ok_or(RecoveryObstacle::NothingToUndo)?,
        (true, false) if last.is_at(Stage::Done) => return Ok(Undo::Done),
        (true, false) => return require_hosts(&last).map(|()| Undo::Resume(last.record.clone())),
    };
    let swap_back = |lowers| Ok(Undo::SwapBack { record: record.clone(), lowers });
    if last.is_at(Stage::Undone) {
        return swap_back(false);
    }
    let was_open = last.was_open_to_clients();
    if let Some(refusal) = outage(cluster, record, last.is_at(Stage::Done)) {
        return if allow_outage { swap_back(was_open) } else { Err(refusal) };
    }
    // A member that did not serve may have had wrong data.
    let served = |host: &str| record.former.served.is_empty() || record.former.served.iter().any(|name| name == host);
    let holders = restores().filter(|(host, own)| own.record == *record && own.has_old && served(host));
    let holders: BTreeMap<_, _> = holders.map(|(host, own)| (host.to_owned(), own.old_release.clone())).collect();
    let version = holders.values().filter_map(|release| release.parse::<Version>().ok()).max();
    match version.filter(|version| was_open && record.serving > 0 && can_bump_revision(version)) {
        Some(version) => {
            let inventory = former_inventory(cluster, &Version { build: BuildMetadata::EMPTY, ..version }).into();
            Ok(Undo::Restore { record: record.clone(), inventory, holders })
        }
        None => swap_back(was_open),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Stage::{Done, Staged, Swapped, Undoing, Verified};
    use model::cluster::scene::{CLUSTER, Scene};
    use std::sync::Arc;

    /// A record in its first format, without the former cluster.
    const RECORD: &str = r#"{"number":1,"begun":"2026-11-24T02:15:00Z","source":"a.db","recovers":false,"sha256":"","size":9,
        "version":"3.5.16","token":"t","cluster_id":0,"members":3,"bump":5,"revision":9,"hash":0,"keys":7,"compacted":9,"serving":3}"#;

    fn restored(stage: Stage) -> HostRestore {
        let record = RestoreRecord { cluster_id: CLUSTER.0, ..serde_json::from_str(RECORD).unwrap() };
        let old_environment =
            BASE64.encode(b"ETCD_NAME=a\n# From the inventory's settings.\nETCD_LOG_LEVEL=warn\nHA_CLUSTER=a\n");
        let old_release = "3.5.12".into();
        HostRestore {
            record,
            stage,
            has_data: true,
            has_old: true,
            has_failed: false,
            has_low_index: false,
            was_opened: false,
            old_release,
            old_environment,
        }
    }

    fn second(stage: Stage, undoes: bool) -> Vec<HostRestore> {
        let record = RestoreRecord { number: 2, undoes, ..restored(stage).record };
        vec![HostRestore { record, ..restored(stage) }, restored(Done)]
    }

    #[test]
    fn a_higher_quota_makes_room_for_the_old_data() {
        let mut scene = Scene::deployed().facts(|facts| facts.restores.last = Some(restored(Done)));
        scene.inventory.hosts[0].settings.insert(QUOTA_OPTION.into(), (8_u64 << 30).to_string());
        let former = former_inventory(&scene.cluster(), &Version::new(3, 5, 12));
        assert_eq!(quota_in_settings(&former.hosts[0].settings), 8 << 30);
    }

    #[test]
    fn an_undo_raises_the_revision_and_costs_no_quorum() {
        let raises = r#"restore 1 with 3.5.12 {"log-level": "warn"}"#;
        for (what, hosts, restores, want) in [
            ("finished", 3, vec![restored(Done)], raises),
            ("clients had access", 3, vec![restored(Verified)], raises),
            ("one host was removed", 2, vec![restored(Done)], raises),
            ("two hosts were removed", 1, vec![restored(Done)], "only 1 of the 3 members"),
            ("two hosts died during the swap", 1, vec![restored(Swapped)], "only 1 of the 3 members"),
            ("the old data was deleted", 3, vec![HostRestore { has_old: false, ..restored(Done) }], "only 0 of the 3"),
            ("behind the fence", 3, vec![restored(Swapped)], "lowers: false"),
            ("half swapped back", 3, vec![restored(Undoing)], "SwapBack"),
            (
                "too old to bump",
                3,
                vec![HostRestore { old_release: "3.4.23".into(), ..restored(Done) }],
                "lowers: true",
            ),
            ("a second restore was only staged", 3, second(Staged, false), "Cancel"),
            ("the undo was only staged", 3, second(Staged, true), raises),
            ("the undo was interrupted", 3, second(Swapped, true), "Resume"),
            ("the undo has lost two hosts", 1, second(Swapped, true), "too few of their hosts"),
            ("the undo is finished", 3, second(Done, true), "Done"),
        ] {
            let mut scene = Scene::deployed();
            scene.facts = scene.facts.into_iter().take(hosts).collect();
            for facts in scene.facts.values_mut().map(Arc::make_mut) {
                (facts.restores.last, facts.restores.previous) = (restores.first().cloned(), restores.get(1).cloned());
            }
            let said = match undo(&scene.cluster(), false) {
                Ok(Undo::Restore { record, inventory, .. }) => {
                    format!("restore {} with {} {:?}", record.number, inventory.version, inventory.hosts[0].settings)
                }
                Ok(other) => format!("{other:?}"),
                Err(error) => error.to_string(),
            };
            assert!(said.contains(want), "{what}: {said}");
        }
    }
}
