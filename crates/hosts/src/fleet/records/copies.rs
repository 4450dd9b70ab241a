//! Keeps the history beyond the life of a host: in the manifests of backups, and on new hosts.
//!
//! The members put their own log into their manifests, in `desired/backup_job/take.sh`.

use super::host_log::{self, Note, TAIL, read_host_log};
use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use common::error::line;
use data_encoding::BASE64;
use etcd::snapshot::Manifest;
use flate2::Compression;
use flate2::read::{GzDecoder, GzEncoder};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use time::OffsetDateTime;

/// The records in the logs of several hosts, as copies, by the host that has them.
pub type LogsByHost = BTreeMap<String, Vec<Note>>;

/// Reads the logs of the hosts that the run has observed. One that cannot be read is a warning.
pub async fn read_logs_of_observed_hosts(fleet: &Fleet) -> LogsByHost {
    let hosts = fleet.facts_cache.observed_hosts().await;
    let reads = hosts.iter().map(|(host, _)| read_host_log(&fleet.inventory.cluster, fleet.at(host)));
    let mut logs = LogsByHost::new();
    for ((host, _), read) in hosts.iter().zip(join_all(reads).await) {
        match read {
            Ok((notes, _newer_format)) => {
                let copies = notes.into_iter().map(|note| note.into_copy(&host.name)).collect();
                logs.insert(host.name.clone(), copies);
            }
            Err(error) => fleet.warn(&host.name, format!("its history cannot be read: {}", line(&error))),
        }
    }
    logs
}

/// What makes two copies the same.
fn identify(copy: &Note) -> (&str, Option<&str>, OffsetDateTime) {
    (&copy.run, copy.host.as_deref(), copy.time)
}

/// Returns each record once, the oldest first.
pub fn unite_copies(mut copies: Vec<Note>) -> Vec<Note> {
    copies.sort_by(|one, other| (one.time, identify(one)).cmp(&(other.time, identify(other))));
    copies.dedup_by(|one, other| identify(one) == identify(other));
    copies
}

/// Gives each host's log the records of the runs in `history` that it does not mention, except those of this run.
///
/// # Errors
/// A host did not take them. The others may have them.
pub async fn complete_logs(fleet: &Fleet, logs: &LogsByHost, history: &[Note]) -> Result<(), TaskError> {
    let own_run = fleet.options.run.as_ref().map(|run| &run.id);
    let mut writes = Vec::new();
    for host in &fleet.inventory.hosts {
        let Some(log) = logs.get(&host.name) else { continue };
        // One record of a run is enough for a host that was there at the time.
        let known_runs: BTreeSet<&str> = log.iter().map(|note| note.run.as_str()).collect();
        let is_missing = |note: &&Note| !known_runs.contains(note.run.as_str()) && Some(&note.run) != own_run;
        let missing: Vec<&Note> = history.iter().filter(is_missing).collect();
        if missing.is_empty() {
            continue;
        }
        let script = host_log::append_copies(&host_log::file(&fleet.inventory.cluster), &missing);
        writes.push(async move {
            fleet.connection(host).await?.run(Script::new("copy the history", &script)).await?;
            Ok(())
        });
    }
    join_all(writes).await.into_iter().collect()
}

/// Puts the history of the observed hosts into a backup's manifest. A failure is a warning, since a backup may be a rescue.
pub async fn add_history_to_manifest(fleet: &Fleet, manifest: &mut Manifest) {
    let logs = read_logs_of_observed_hosts(fleet).await;
    let history = unite_copies(logs.into_values().flatten().collect());
    if history.is_empty() {
        return;
    }
    match pack(&history) {
        Ok(packed) => manifest.history = BASE64.encode(&packed),
        Err(error) => fleet.warn("controller", format!("the backup lacks the history: {error}")),
    }
}

fn pack(history: &[Note]) -> io::Result<Vec<u8>> {
    let lines: String = history.iter().map(Note::to_line).collect();
    let mut packed = Vec::new();
    GzEncoder::new(lines.as_bytes(), Compression::fast()).read_to_end(&mut packed)?;
    Ok(packed)
}

/// Reads the history in the manifest of a backup of `member`, as copies.
///
/// # Errors
/// `packed` is no gzip file.
pub fn unpack_history(packed: &[u8], member: &str) -> io::Result<Vec<Note>> {
    /// Enough for the full logs of nine hosts. Anyone who can write to a backup target can change a manifest.
    const MAX_SIZE: u64 = 9 * TAIL as u64;
    let mut lines = Vec::new();
    GzDecoder::new(packed).take(MAX_SIZE).read_to_end(&mut lines)?;
    Ok(Note::all(&lines).into_iter().map(|note| note.into_copy(member)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::RunName;

    #[test]
    fn a_record_stays_one_and_keeps_its_host_however_often_it_is_copied() {
        let run = RunName { id: "r".into(), by: "ada@desk".into(), command: "deploy".into() };
        let own = Note { from: "10.0.0.9".into(), ..Note::begins(&run, "3.6.14", OffsetDateTime::UNIX_EPOCH) };
        let once = unpack_history(&pack(std::slice::from_ref(&own)).unwrap(), "node01").unwrap();
        let twice = unpack_history(&pack(&once).unwrap(), "node02").unwrap();
        assert_eq!(unite_copies([once, twice].concat()), [own.into_copy("node01")]);
        assert!(unpack_history(b"no gzip", "node01").is_err());
    }
}
