//! Compares the members' data at one revision.

use crate::fleet::{MemberClients, TaskError};
use common::error::line;
use etcd::api::{CallError, Report};
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use model::cluster::compare::{Answer, Comparison, shared_revision};
use model::cluster::health::ClusterHealth;
use model::inventory::{Host, Inventory};
use rpc::MemberClient;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::Instant;

/// The size in bytes up to which a database is always hashed. A member reads all its data for a hash, which delays its writes.
const SMALL_DATABASE: u64 = 128 << 20;
/// The pause before the members are asked again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// In a request to etcd, this number stands for the newest revision.
const NEWEST_REVISION: i64 = 0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ComparedBy {
    Revision,
    /// By revision, and by the hash of the data at that revision.
    Hash,
}

/// A member with its revisions at a first and a last linearizable read.
struct SampledMember {
    client: MemberClient,
    revisions: RangeInclusive<i64>,
}

/// Returns the names of the hosts whose members serve linearizable reads to this machine.
pub(super) fn find_readable_hosts(health: &ClusterHealth) -> Vec<String> {
    let readable_members = health.reports().filter(|(_, report)| report.read.is_ok() && !report.denied);
    readable_members.map(|(probe, _)| probe.host.clone()).collect()
}

pub(super) fn are_databases_small(health: &ClusterHealth) -> bool {
    health.reports().all(|(_, report)| report.status.db_in_use <= SMALL_DATABASE)
}

/// etcd has the call for a hash since 3.3.
fn is_too_old_to_hash(report: &Report) -> bool {
    report.status.version.starts_with("3.1.") || report.status.version.starts_with("3.2.")
}

/// Compares the data of all members that serve reads. Transient failures are retried for up to `retry_limit`.
pub(super) async fn compare_members(
    inventory: &Inventory,
    clients: &MemberClients,
    health: &ClusterHealth,
    requested_method: ComparedBy,
    retry_limit: Duration,
) -> Comparison {
    let readable_hosts = find_readable_hosts(health);
    let hosts: Vec<&Host> = inventory.hosts.iter().filter(|host| readable_hosts.contains(&host.name)).collect();
    let method = choose_possible_method(requested_method, hosts.len(), health);
    // Hashing a large database delays the member's writes, so only one member does that at a time.
    let max_parallel_hashes = if are_databases_small(health) { hosts.len().max(1) } else { 1 };
    compare_with_retries(clients, &hosts, method, max_parallel_hashes, retry_limit).await
}

/// Returns the requested method, unless only revisions can be compared. Hashes need two members, and an etcd that has them.
fn choose_possible_method(requested_method: ComparedBy, member_count: usize, health: &ClusterHealth) -> ComparedBy {
    let is_any_member_too_old = health.reports().any(|(_, report)| is_too_old_to_hash(report));
    if member_count <= 1 || is_any_member_too_old {
        return ComparedBy::Revision;
    }
    requested_method
}

/// Compares the data of the members on `hosts`. Tries again after a transient failure, for up to `retry_limit`.
/// A mismatch counts only when it shows a second time, because a compaction during the comparison can cause a false one.
async fn compare_with_retries(
    clients: &MemberClients,
    hosts: &[&Host],
    method: ComparedBy,
    max_parallel_hashes: usize,
    retry_limit: Duration,
) -> Comparison {
    let started = Instant::now();
    let mut has_seen_mismatch = false;
    loop {
        let comparison = compare_once(clients, hosts, method, max_parallel_hashes).await;
        let is_mismatch = comparison.contradiction().is_some();
        if is_mismatch {
            if has_seen_mismatch {
                return comparison;
            }
            has_seen_mismatch = true;
        } else {
            let is_worth_retrying = comparison.transient && started.elapsed() <= retry_limit;
            if !is_worth_retrying {
                return comparison;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Finds a revision that the members on `hosts` have in common, and compares their data at that revision.
async fn compare_once(
    clients: &MemberClients,
    hosts: &[&Host],
    method: ComparedBy,
    max_parallel_hashes: usize,
) -> Comparison {
    let members = sample_revision_ranges(clients, hosts).await;
    let answering_members = members.iter().flatten();
    let revision_ranges: Vec<_> = answering_members.map(|member| member.revisions.clone()).collect();
    let revision = shared_revision(&revision_ranges);

    let requests = members.into_iter().map(|member| collect_answer_at_revision(member, revision, method));
    let answers: Vec<Answer> = stream::iter(requests).buffered(max_parallel_hashes).collect().await;
    let answers_by_host: Vec<_> = hosts.iter().map(|host| host.name.clone()).zip(answers).collect();
    Comparison::of(revision, &answers_by_host)
}

/// Reads each member's revision twice, which gives a range of revisions that the member has passed through.
/// All first reads end before the second ones begin, so the ranges of healthy members overlap even while clients write.
async fn sample_revision_ranges(clients: &MemberClients, hosts: &[&Host]) -> Vec<Result<SampledMember, CallError>> {
    let first_reads = join_all(hosts.iter().map(|host| read_first_revision(clients, host))).await;
    join_all(first_reads.into_iter().map(async |member| read_last_revision(member?).await)).await
}

/// Connects to the host's member, and reads its revision, as the start of a range that a second read extends.
async fn read_first_revision(clients: &MemberClients, host: &Host) -> Result<SampledMember, CallError> {
    let client = match clients.get(host).await {
        Ok(client) => client,
        Err(TaskError::Member { source, .. }) => return Err(source),
        Err(error) => return Err(CallError::Ssh(line(&error))),
    };
    let revision = client.acknowledged_revision().await?;
    Ok(SampledMember { client, revisions: revision..=revision })
}

/// Reads the member's revision again, and makes it the end of the member's range.
async fn read_last_revision(member: SampledMember) -> Result<SampledMember, CallError> {
    let last_revision = member.client.acknowledged_revision().await?;
    Ok(SampledMember { revisions: *member.revisions.start()..=last_revision, client: member.client })
}

/// Returns one member's part of a comparison: its error, its own revision if it was never seen at `revision`, or else its
/// hash at `revision` if `method` asks for one.
async fn collect_answer_at_revision(
    member: Result<SampledMember, CallError>,
    revision: i64,
    method: ComparedBy,
) -> Answer {
    let member = match member {
        Ok(member) => member,
        Err(error) => return Answer::Failed(error),
    };
    if !member.revisions.contains(&revision) {
        return Answer::Apart(*member.revisions.end());
    }
    match method {
        ComparedBy::Revision => Answer::SameRevision,
        ComparedBy::Hash => ask_for_hash(&member, revision).await,
    }
}

/// Asks a member for the hash of its data at `revision`.
async fn ask_for_hash(member: &SampledMember, revision: i64) -> Answer {
    // A member without writes may stand exactly at a compaction, as after a restore. etcd refuses to hash that revision
    // by its number, but does hash it as "the newest".
    let has_no_writes = member.revisions.start() == member.revisions.end();
    if has_no_writes {
        match member.client.hash_and_revision(NEWEST_REVISION).await {
            Ok((hash, hashed_revision)) if hashed_revision == revision => return Answer::Hash(hash),
            // A write has arrived meanwhile, so the hash is of a later revision. Ask by number below.
            Ok(_) => {}
            Err(error) => return Answer::Failed(error),
        }
    }
    member.client.hash_kv(revision).await.map_or_else(Answer::Failed, Answer::Hash)
}
