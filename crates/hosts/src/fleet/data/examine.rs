//! Examines the data files of a member that crashes, if its journal does not say why.

use crate::fleet::facts::cache::Examination;
use crate::fleet::scripts::ExamineDatabaseScript;
use crate::fleet::{FactsCache, HealthCache, HostHandle, TaskError, read_cluster_from_database, read_wal_in_folder};
use crate::host::Script;
use diagnosis::why::crash_cause;
use etcd::signature::{Message, Specificity};
use etcd::snapshot::reports_damage;
use etcd::wal::Wal;
use futures::future::join_all;
use model::cluster::bootstrap::wal_head;
use model::host::{DataFile, HostFacts, HostLayout};
use std::time::Duration;

const DATABASE_CHECK_LIMIT: Duration = Duration::from_secs(60);
/// The output of `examine.sh` if a process has the database open.
const DATABASE_IN_USE: &str = "in use";

/// Checks the data files of each observed member that crashes for an unknown reason. Its facts then name the damaged file.
pub(crate) async fn examine_crashing_members(facts_cache: &FactsCache, health_cache: &HealthCache) {
    let observed_hosts = facts_cache.observed_hosts().await;
    let examinations = observed_hosts.iter().map(async |(host, facts)| {
        let starts_alone = facts_cache.hosts().len() == 1 && is_starting_from_raft_snapshot(facts);
        if starts_alone || needs_examination(health_cache, facts).await {
            examine_member_once(facts_cache.at(host), facts).await;
        }
    });
    join_all(examinations).await;
}

/// Whether a member with a raft snapshot runs, but is not ready. With a cut log, it stays so: its database ignores new entries
/// until the log has its former length.
fn is_starting_from_raft_snapshot(facts: &HostFacts) -> bool {
    let has_raft_snapshot = facts.data.as_ref().is_some_and(|data| data.raft_snapshot > 0);
    has_raft_snapshot && facts.unit.runs() && !facts.unit.ready()
}

/// Whether a member crashes at its start, and a check of its data files could tell more than its journal does.
async fn needs_examination(health_cache: &HealthCache, facts: &HostFacts) -> bool {
    let crashes_with_data = facts.unit.fails_to_start() && facts.has_data();
    if !crashes_with_data {
        return false;
    }
    let Some(logged_error) = crash_cause(facts) else { return true };
    let is_data_known_to_be_unusable = logged_error.needs_new_member;
    if is_data_known_to_be_unusable {
        return false;
    }
    // etcd also replays an older version's entries if it has cut a damaged log before its newest raft snapshot.
    let is_root_cause_unknown =
        logged_error.specificity != Specificity::Cause || logged_error.message == Message::OldWal;
    if is_root_cause_unknown {
        return true;
    }
    // A known cause can hide damage. That matters only without a quorum, when the cluster must be rebuilt from intact data.
    let has_quorum = health_cache.get().await.is_ok_and(|health| health.has_quorum());
    !has_quorum
}

/// Checks the member's data files for damage, unless this run has done so, and stores the result with its facts.
async fn examine_member_once(host: HostHandle<'_>, facts: &HostFacts) {
    // The result is stored under the member's ID, which is in the header of its write-ahead log.
    let Some(wal_header) = wal_head(facts) else { return };
    if host.facts_cache.find_examination(&host, facts).await.is_some() {
        return;
    }
    // A check that could not run is not stored, so a later call tries again.
    let Ok(damaged_file) = find_damaged_file(host, facts).await else { return };
    host.facts_cache.store_examination(&host, Examination { member: wal_header.member, damaged_file }).await;
    if damaged_file.is_some() {
        // The cache adds the damage only to new facts, so observe the host again. A failure shows where the facts are needed.
        host.mark_facts_outdated().await;
        let _ = host.facts().await;
    }
}

/// Checks the member's database, and then its write-ahead log. `None` if neither is damaged, or the database is in use.
async fn find_damaged_file(host: HostHandle<'_>, facts: &HostFacts) -> Result<Option<DataFile>, TaskError> {
    if !facts.unit.fails_to_start() {
        return find_cut_in_open_log(host, facts).await;
    }
    // A host that another tool has set up may lack etcd's check program, so a simpler test comes first.
    if !facts.supervisor().uses_our_programs() && is_database_unreadable(host).await? {
        return Ok(Some(DataFile::Database));
    }
    let check_output = run_database_check(host, facts).await?;
    if check_output == DATABASE_IN_USE {
        return Ok(None);
    }
    if reports_damage(&check_output) {
        return Ok(Some(DataFile::Database));
    }
    let wal = read_wal_in_folder(host, &HostLayout::of(&host).wal).await?;
    if wal.is_some_and(|wal| wal.is_damaged() || is_log_cut(&wal, facts)) {
        return Ok(Some(DataFile::Log));
    }
    Ok(None)
}

/// Checks the log of a running member for a cut. Other checks would be misled by files that change meanwhile.
async fn find_cut_in_open_log(host: HostHandle<'_>, facts: &HostFacts) -> Result<Option<DataFile>, TaskError> {
    let wal = read_wal_in_folder(host, &HostLayout::of(&host).wal).await?;
    if wal.is_some_and(|wal| is_log_cut(&wal, facts)) {
        return Ok(Some(DataFile::Log));
    }
    Ok(None)
}

/// Whether the log ends before the member's newest raft snapshot. etcd cuts its log at a damaged record, and the rest looks intact.
#[must_use]
pub fn is_log_cut(log: &Wal, facts: &HostFacts) -> bool {
    facts.data.as_ref().is_some_and(|data| log.end.last().index < data.raft_snapshot)
}

/// Tries to read the member list from the database file on the host, and returns true if the file yields none.
async fn is_database_unreadable(host: HostHandle<'_>) -> Result<bool, TaskError> {
    let connection = host.connection().await?;
    Ok(read_cluster_from_database(&connection, &host.paths.data).await?.is_none())
}

/// Has etcd's own tool check the member's database file on the host, and returns the errors that it prints.
async fn run_database_check(host: HostHandle<'_>, facts: &HostFacts) -> Result<String, TaskError> {
    let layout = HostLayout::of(&host);
    let programs = if host.supervisor().has_programs_in_image() { layout.pod_folder() } else { layout.active() };
    let text = ExamineDatabaseScript {
        account: &facts.data_user(&host),
        bin: &format!("{programs}/bin"),
        database: &format!("{}/member/snap/db", host.paths.data),
        limit: &DATABASE_CHECK_LIMIT.as_secs(),
    }
    .text();
    let script = Script::read_only("examine the database", &text).extend_limit(DATABASE_CHECK_LIMIT);
    let output = host.connection().await?.run(script).await?;
    Ok(String::from_utf8_lossy(&output).trim().to_owned())
}
