//! Compares restored members with the backup. If a member refuses this machine's login, its peer port tells its hash.

use common::error::line;
use diagnosis::refusal::RecoveryObstacle;
use etcd::api::{CallError, KeyHash};
use etcd::identity::ClusterId;
use futures::future::{join_all, try_join_all};
use hosts::fleet::{Fleet, HashRequest, TaskError, ask_peer_port_for_hash};
use model::cluster::compare::{Answer, Comparison};
use model::cluster::problem::Problem;
use model::host::RestoreRecord;
use model::inventory::Host;
use std::time::Duration;

/// In a request to etcd, this number stands for the newest revision.
const NEWEST: i64 = 0;
/// How often the members are compared with each other, and the pause in between.
const ATTEMPTS: usize = 5;
const PAUSE_FOR_COMPACTION: Duration = Duration::from_millis(200);

/// What is known of a member that does not contradict the backup.
#[derive(Debug, PartialEq, Eq)]
enum Finding {
    Equal,
    /// An expired lease or a compaction has changed the member, and it cannot tell its hash from before.
    MovedOn,
    /// The member tells no hash, for this reason.
    Unknown(String),
}

/// Compares the member on each of the fleet's hosts. If one cannot tell the backup's hash, compares the members with
/// each other. Returns those that could be compared with nothing, and warns why.
///
/// # Errors
/// A member differs from the backup or from the others, or does not answer.
pub(super) async fn compare_with_backup<'a>(
    fleet: &'a Fleet,
    record: &RestoreRecord,
) -> Result<Vec<&'a Host>, TaskError> {
    let hosts = &fleet.inventory.hosts;
    let comparisons = hosts.iter().map(|host| compare_member(fleet, host, record));
    let (findings, denials): (Vec<Finding>, Vec<Option<CallError>>) =
        try_join_all(comparisons).await?.into_iter().unzip();
    let denial = denials.into_iter().flatten().next();
    if let Some(denial) = &denial {
        let advice = "Give the inventory's `auth` the password from the time of the backup, then run `etcd-ha status`";
        fleet.warn("controller", format!("the restored members refuse this machine's login ({denial}). {advice}"));
    }
    if findings.iter().all(|finding| *finding == Finding::Equal) {
        return Ok(Vec::new());
    }
    let comparison = compare_with_each_other(fleet, record, denial.is_none()).await;
    if let Some(problem) = comparison.contradiction() {
        return Err(RecoveryObstacle::RestoredDataDiffers { problem }.into());
    }
    let agrees_with_another = |host: &Host| comparison.hashes.len() > 1 && comparison.hashes.contains_key(&host.name);
    let mut uncompared = Vec::new();
    for (host, finding) in hosts.iter().zip(&findings) {
        let why = match finding {
            Finding::Equal => continue,
            _ if agrees_with_another(host) => continue,
            Finding::MovedOn => "it cannot tell its hash from before an expired lease or a compaction",
            Finding::Unknown(why) => why,
        };
        fleet.warn(&host.name, format!("its member opens without a comparison: {why}"));
        uncompared.push(host);
    }
    if comparison.hashes.len() > 1 && findings.contains(&Finding::MovedOn) {
        let why = "expired leases or a compaction changed the members since their start, so they are compared with each other, not with the backup";
        fleet.warn("controller", why.to_owned());
    }
    Ok(uncompared)
}

/// Compares one member with the backup. If the member refuses the login, asks its peer port instead, and also returns that refusal.
async fn compare_member(
    fleet: &Fleet,
    host: &Host,
    record: &RestoreRecord,
) -> Result<(Finding, Option<CallError>), TaskError> {
    match compare_with_login(fleet, host, record).await {
        Ok(finding) => Ok((finding, None)),
        Err(TaskError::Member { source, .. }) if source.is_denied() => {
            let finding = compare_at_peer_port(fleet, host, record).await?;
            Ok((finding, Some(source)))
        }
        Err(error) => Err(error),
    }
}

async fn compare_with_login(fleet: &Fleet, host: &Host, record: &RestoreRecord) -> Result<Finding, TaskError> {
    let member = fleet.member(host).await?;
    let failed = |source| TaskError::Member { member: host.name.clone(), source };
    let hash = member.comparable_hash(record.revision, record.compacted).await.map_err(failed)?;
    let Some(hash) = hash.filter(|hash| hash.compacted == record.compacted) else { return Ok(Finding::MovedOn) };
    let keys = member.count_keys(record.revision).await.map_err(failed)?;
    Ok(require_equal(&host.name, hash, Some(keys), record)?)
}

async fn compare_at_peer_port(fleet: &Fleet, host: &Host, record: &RestoreRecord) -> Result<Finding, TaskError> {
    let failed = |source| TaskError::Member { member: host.name.clone(), source };
    let (hash, newest) = match ask_peer_port(fleet, host, record, NEWEST).await {
        Ok(Some(answer)) => answer,
        Ok(None) => return Ok(Finding::Unknown(format!("etcd {} tells no hash without a login", record.version))),
        // The port was reached, so the fault is the member's.
        Err(error @ (CallError::Refused { .. } | CallError::Timeout { .. })) => return Err(failed(error)),
        Err(error) => return Ok(Finding::Unknown(format!("its peer port cannot be asked: {error}"))),
    };
    if let Some(finding) = judge_newest_hash(&host.name, hash, newest, record)? {
        return Ok(finding);
    }
    match ask_peer_port(fleet, host, record, record.revision).await {
        Ok(Some((hash, _))) if hash.compacted == record.compacted => Ok(require_equal(&host.name, hash, None, record)?),
        Err(error) if !error.is_compacted_revision() => Err(failed(error)),
        _ => Ok(Finding::MovedOn),
    }
}

/// Judges a member by its hash at its `newest` revision. `None` if it has later writes, and may still tell its hash from before them.
fn judge_newest_hash(
    host: &str,
    hash: KeyHash,
    newest: i64,
    record: &RestoreRecord,
) -> Result<Option<Finding>, RecoveryObstacle> {
    if newest < record.revision {
        let what = format!("({host} is at revision {newest}, and the backup at {})", record.revision);
        return Err(RecoveryObstacle::RestoredDataDiffers { problem: Problem::Data(what) });
    }
    if hash.compacted != record.compacted {
        return Ok(Some(Finding::MovedOn));
    }
    if newest > record.revision {
        return Ok(None);
    }
    require_equal(host, hash, None, record).map(Some)
}

/// Only a client with a login can count the `keys`.
fn require_equal(
    host: &str,
    hash: KeyHash,
    keys: Option<u64>,
    record: &RestoreRecord,
) -> Result<Finding, RecoveryObstacle> {
    if hash.hash == record.hash && keys.is_none_or(|keys| keys == record.keys) {
        return Ok(Finding::Equal);
    }
    let host = host.to_owned();
    let hash = hash.hash;
    let backup_hash = record.hash;
    Err(match keys {
        Some(keys) => RecoveryObstacle::UnlikeBackup { host, keys, hash, backup_keys: record.keys, backup_hash },
        None => {
            let what = format!("({host} differs from the backup: its hash is {hash:08x}, not {backup_hash:08x})");
            RecoveryObstacle::RestoredDataDiffers { problem: Problem::Data(what) }
        }
    })
}

/// Compares the members at the newest revision that all of them have reached. A compaction in between needs another attempt.
async fn compare_with_each_other(fleet: &Fleet, record: &RestoreRecord, has_login: bool) -> Comparison {
    let mut comparison = compare_at_common_revision(fleet, record, has_login).await;
    for _ in 1..ATTEMPTS {
        if !comparison.transient || comparison.contradiction().is_some() {
            break;
        }
        tokio::time::sleep(PAUSE_FOR_COMPACTION).await;
        comparison = compare_at_common_revision(fleet, record, has_login).await;
    }
    comparison
}

async fn compare_at_common_revision(fleet: &Fleet, record: &RestoreRecord, has_login: bool) -> Comparison {
    let ask = async |host: &Host, revision: i64| {
        if has_login {
            ask_client_port(fleet, host, revision).await
        } else {
            ask_peer_port(fleet, host, record, revision).await
        }
    };
    let hosts = &fleet.inventory.hosts;
    let newest_answers = join_all(hosts.iter().map(|host| ask(host, NEWEST))).await;
    let revision = newest_answers.iter().flatten().flatten().map(|(_, newest)| *newest).min().unwrap_or(NEWEST);
    let mut answers = Vec::new();
    for (host, mut answer) in hosts.iter().zip(newest_answers) {
        if matches!(answer, Ok(Some((_, newest))) if newest > revision) {
            answer = ask(host, revision).await;
        }
        match answer {
            Ok(Some((hash, _))) => answers.push((host.name.clone(), Answer::Hash(hash))),
            Ok(None) => {}
            Err(error) => answers.push((host.name.clone(), Answer::Failed(error))),
        }
    }
    Comparison::of(revision, &answers)
}

/// Returns the member's hash at `revision`, and its newest revision.
async fn ask_client_port(fleet: &Fleet, host: &Host, revision: i64) -> Result<Option<(KeyHash, i64)>, CallError> {
    let member = fleet.member(host).await.map_err(|error| CallError::Ssh(line(&error)))?;
    member.hash_and_revision(revision).await.map(Some)
}

pub(super) async fn ask_peer_port(
    fleet: &Fleet,
    host: &Host,
    record: &RestoreRecord,
    revision: i64,
) -> Result<Option<(KeyHash, i64)>, CallError> {
    let request = HashRequest { cluster: ClusterId(record.cluster_id), revision, size: record.size };
    ask_peer_port_for_hash(fleet, host, request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: &str = r#"{"number":1,"begun":"2026-11-24T02:15:00Z","source":"a.db","recovers":false,"sha256":"","size":9,
        "version":"3.5.16","token":"t","cluster_id":0,"members":3,"bump":5,"revision":9,"hash":7,"keys":2,"compacted":9,"serving":3}"#;

    #[test]
    fn a_member_without_a_login_is_judged_by_its_hash() {
        let record = serde_json::from_str(RECORD).unwrap();
        for (what, hash, compacted, newest, expected) in [
            ("the backup's data", 7, 9, 9, "Some(Equal)"),
            ("other data", 8, 9, 9, "its hash is 00000008, not 00000007"),
            ("older data", 7, 3, 5, "a is at revision 5, and the backup at 9"),
            ("a lease has expired", 8, 9, 10, "None"),
            ("a compaction", 8, 10, 10, "Some(MovedOn)"),
        ] {
            let said = match judge_newest_hash("a", KeyHash { hash, compacted }, newest, &record) {
                Ok(finding) => format!("{finding:?}"),
                Err(obstacle) => obstacle.to_string(),
            };
            assert!(said.contains(expected), "{what}: {said}");
        }
    }
}
