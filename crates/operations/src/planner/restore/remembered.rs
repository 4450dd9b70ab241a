//! Finds and announces what a restore leaves behind besides the keys: logins, v2 keys, and the record of issued certificates.

use crate::planner::evidence::{Evidence, Halt, Origin};
use crate::planner::next_pass::Remark;
use common::error::line;
use etcd::snapshot::Auth;
use model::cluster::restore::{Action, Restore};
use model::cluster::{Cluster, member_version};
use model::host::{LeftV2Keys, Logins, RESTORE_DATA, Remembered, RestoreRecord, has_lost_certificates};
use model::inventory::{Host, Inventory, certificates_name_users};
use semver::Version;

/// etcd does not start with v2 keys from this minor version on.
const MINOR_WITHOUT_V2: u64 = 6;

/// Warns of what is known before a member's data is copied, since the user confirms a recovery and an undo at that point.
pub(super) fn announce_before_copy(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    origin: &Origin,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    // The folder's name follows from the ID of the restored cluster, which is not chosen yet.
    let any_folder = format!("{RESTORE_DATA}*");
    let expected = Remembered {
        logins: predict_logins_that_may_hang(cluster.inventory, evidence, origin)?,
        v2_keys: find_v2_keys(cluster, evidence, origin, &any_folder, remarks)?,
        lost_certificates: false,
    };
    remarks.extend(expected.describe().into_iter().map(Remark::Warning));
    Ok(())
}

/// Warns of all that the user has not been told yet, and puts all findings into the record of a new restore. `inventory` is that
/// of the restored members.
pub(super) fn announce_and_record(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    inventory: &Inventory,
    restore: &mut Restore,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    let record = &mut restore.record;
    let is_on_hosts = cluster.last_restore().is_some_and(|last| last.record == record);
    let mut news = match (restore.action, &evidence.snapshot) {
        (Action::Cancel, _) => return Ok(()),
        (Action::Undo, _) => Remembered { logins: find_logins_of_swap_back(cluster, record), ..Remembered::default() },
        // The hosts compare records, so that of an interrupted run has to stay as it is.
        (Action::Restore, Some((origin, snapshot))) if !is_on_hosts => {
            record.former.remembered = Remembered {
                logins: find_logins(inventory, evidence, &snapshot.auth)?,
                v2_keys: find_v2_keys(cluster, evidence, origin, &record.folder(), remarks)?,
                lost_certificates: is_record_of_certificates_lost(cluster, evidence, inventory),
            };
            record.former.remembered.clone()
        }
        (Action::Restore, _) => record.former.remembered.clone(),
    };
    if record.former.remembered.lost_certificates
        && let Some((_, snapshot)) = &evidence.snapshot
    {
        restore.pki_record = snapshot.pki_record.clone();
        // A certificate may have been issued after the last backup.
        restore.pki_record.note_loss();
    }
    // Another warning about the same would repeat the question.
    if let Some((origin @ (Origin::Survivor(_) | Origin::Before(..)), _)) = &evidence.snapshot {
        news.v2_keys.clear();
        if predict_logins_that_may_hang(cluster.inventory, evidence, origin)?.is_some() {
            news.logins = None;
        }
    }
    remarks.extend(news.describe().into_iter().map(Remark::Warning));
    Ok(())
}

/// Returns the clients whose tokens from before the restore will make their requests hang. The snapshot is not copied yet, so this
/// guesses whether authentication is on. `None` if nothing suggests that, or if the members use tokens that do not hang.
fn predict_logins_that_may_hang(
    inventory: &Inventory,
    evidence: &Evidence,
    origin: &Origin,
) -> Result<Option<Logins>, Halt> {
    let mut logins = list_known_logins(inventory, evidence)?;
    let mut uses_auth = Logins::declared_in(inventory).is_some() || !evidence.clients_with_password.is_empty();
    // An undo concerns the same clients as the restore that it undoes.
    if let Origin::Before(record, _) = origin
        && let Some(Logins(names)) = &record.former.remembered.logins
    {
        logins.0.extend(names.clone());
        uses_auth = true;
    }
    Ok((uses_auth && Logins::can_hang_on(&inventory.hosts)).then_some(logins))
}

/// The logins that hang with the `restored` data.
///
/// Data without authentication counts, too: an old token hangs as soon as a deploy turns authentication on again.
fn find_logins(inventory: &Inventory, evidence: &Evidence, restored: &Auth) -> Result<Option<Logins>, Halt> {
    let was_on = match &evidence.auth {
        Some(Some(present)) => present.is_enabled,
        _ => Logins::declared_in(inventory).is_some(),
    };
    let logins = list_known_logins(inventory, evidence)?;
    let can_hang = (was_on || restored.is_enabled) && Logins::can_hang_on(&inventory.hosts);
    Ok(can_hang.then_some(logins))
}

/// Lists the declared and the recorded clients that have a password if authentication is on. etcd's users do not tell that: one who
/// logs in with a certificate has a random password.
fn list_known_logins(inventory: &Inventory, evidence: &Evidence) -> Result<Logins, Halt> {
    let Logins(mut names) = Logins::declared_in(inventory).unwrap_or_default();
    for client in evidence.ask_for_recorded_clients()? {
        let needs_password = match client.kind.as_str() {
            "patroni" => true,
            "client" => !certificates_name_users(&inventory.hosts),
            _ => false,
        };
        if needs_password || evidence.clients_with_password.contains(&client.name) {
            names.insert(client.name.to_string());
        }
    }
    Ok(Logins(names))
}

/// Only members that were open to clients have given out tokens.
fn find_logins_of_swap_back(cluster: &Cluster<'_>, record: &RestoreRecord) -> Option<Logins> {
    let last = cluster.last_restore()?;
    if !last.was_open_to_clients() {
        return None;
    }
    record.former.remembered.logins_after_swap_back(cluster.inventory)
}

/// Finds the v2 keys that the members have now, which the restore puts aside in `folder`. For an undo, also finds those from before.
fn find_v2_keys(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    origin: &Origin,
    folder: &str,
    remarks: &mut Vec<Remark>,
) -> Result<Vec<LeftV2Keys>, Halt> {
    let mut found = Vec::new();
    if let Origin::Before(record, holders) = origin {
        let may_have_keys = |release: &String| may_have_v2_keys(release.parse().ok());
        let hosts = cluster.inventory.hosts.iter().filter(|host| holders.get(&host.name).is_some_and(may_have_keys));
        let old_folder = record.folder();
        if let Some((host, keys)) = search(evidence, hosts.collect(), Some(&old_folder), remarks)? {
            found.push(describe_left_keys(host, keys, &old_folder, true));
        }
    }
    if let Some((host, keys)) = search(evidence, list_hosts_to_search(cluster, origin), None, remarks)? {
        found.push(describe_left_keys(host, keys, folder, false));
    }
    Ok(found)
}

/// Lists the hosts whose data may have v2 keys, whether or not their members run. Those with the newest data come first.
fn list_hosts_to_search<'c>(cluster: &'c Cluster<'_>, origin: &Origin) -> Vec<&'c Host> {
    let health = cluster.members.as_deref();
    let mut hosts = Vec::new();
    for (host, facts) in cluster.observed() {
        let version = member_version(&host.name, health, Some(facts)).map(|runs| runs.version);
        if facts.has_wal() && may_have_v2_keys(version) {
            hosts.push(host);
        }
    }
    hosts.sort_by_key(|host| {
        let is_source = matches!(origin, Origin::Survivor(source) if source.name == host.name);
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
                remarks.push(Remark::Warning(format!("{name} may have v2 keys, which the restored data lacks: {why}")));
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

/// Whether the restored members will accept client certificates that these hosts have no record of. A backup has the record only up
/// to its own time.
fn is_record_of_certificates_lost(cluster: &Cluster<'_>, evidence: &Evidence, inventory: &Inventory) -> bool {
    let issues_certificates = inventory.hosts.iter().any(|host| host.tls.is_issued() && !host.is_pod());
    let record = cluster.observed().fold(pki::Record::default(), |all, (_, facts)| all.merged(&facts.tls.pki_record));
    if !issues_certificates || !inventory.serves_https() {
        return false;
    }
    // After a rotation, the members refuse all certificates of the earlier CA.
    if record.has_finished_rotation() {
        return false;
    }
    let are_hosts_new = cluster.observed().all(|(_, facts)| !facts.has_wal());
    // An earlier attempt has written the record of its backup.
    if are_hosts_new && record.has_loss() {
        return true;
    }
    if !record.is_empty() {
        // A record that is younger than the backup was begun by a deploy to new hosts, and lacks the earlier certificates.
        return evidence.time_of_backup_with_own_ca.is_some_and(|taken| record.begins_after(taken));
    }
    let has_new_ca = cluster.local.pki.as_ref().required().is_ok_and(|pki| pki.new_ca);
    let reuses_ca_on_new_hosts = are_hosts_new && !has_new_ca;
    let was_lost_by_earlier_restore = cluster.observed().any(|(_, facts)| has_lost_certificates(facts));
    reuses_ca_on_new_hosts || was_lost_by_earlier_restore
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;
    use pki::Connected;

    #[test]
    fn logins_are_named_wherever_a_token_can_hang() {
        let auth = |is_enabled| Auth { is_enabled, ..Auth::default() };
        let recorded =
            [("db", "patroni"), ("web", "client"), ("app", "client"), ("metrics", "prometheus")].map(|(name, kind)| {
                Connected { name: name.parse().unwrap(), kind: kind.to_owned(), endpoints: Vec::new() }
            });
        let declared = "auth: { enabled: true }\nclients: { shop: { write: [/shop/], password: { file: pw } } }";
        let jwt = "etcd: { settings: { auth-token: 'jwt,priv-key=/k,sign-method=ES256' } }";
        let no_certificates = "tls: { client_certificates: ignore }";
        for (what, sections, is_on_now, is_on_in_backup, expected) in [
            ("no authentication", "", Some(false), false, None),
            ("no member answers", "", None, false, None),
            ("always on", "", Some(true), true, Some("db web")),
            ("only in the backup", "", Some(false), true, Some("db web")),
            ("turned on since the backup", "", Some(true), false, Some("db web")),
            ("a total loss", "", None, true, Some("db web")),
            ("a declared client", declared, None, false, Some("db shop web")),
            ("no login by certificate", no_certificates, Some(true), true, Some("app db web")),
            ("tokens without an index", jwt, Some(true), true, None),
        ] {
            let inventory = inventory(&format!("cluster: prod\nhosts: [10.0.0.1]\n{sections}"));
            let evidence = Evidence {
                auth: Some(is_on_now.map(auth)),
                clients: Some(recorded.to_vec()),
                clients_with_password: vec!["web".parse().unwrap()],
                ..Evidence::default()
            };
            let logins = find_logins(&inventory, &evidence, &auth(is_on_in_backup)).unwrap();
            assert_eq!(logins.map(|logins| Vec::from_iter(logins.0).join(" ")).as_deref(), expected, "{what}");
        }
    }
}
