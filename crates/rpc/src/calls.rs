//! Calls that a member answers with a single value, or that change it or its cluster.

use super::connection::MemberClient;
use common::boxed;
use common::units::disk_time;
use etcd::api::{CORRUPT, CallError, KeyHash, NOSPACE};
use etcd::identity::MemberId;
use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, DowngradeOptions, GetOptions, GetResponse, PutOptions, ResponseHeader,
};
use futures::future::try_join_all;
use semver::Version;
use std::time::Duration;

/// The minimum time limit for [`MemberClient::hash_kv`]: a member reads all of its data for the hash.
pub(super) const HASH_LIMIT: Duration = Duration::from_secs(30);

/// The duration in seconds of the lease that [`MemberClient::disarm_nospace`] requests.
const TEST_LEASE: i64 = 10;

/// The ID of a lease. etcd deletes the keys of a lease when its client stops renewing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseId(i64);

/// The hash, unless it takes longer than `least` plus the time to read the database. `size` is only asked for after `least`.
async fn within_reading_time<T>(
    least: Duration,
    size: impl Future<Output = u64>,
    hash: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    let limit = async {
        tokio::time::sleep(least).await;
        let more = disk_time(size.await);
        tokio::time::sleep(more).await;
        least + more
    };
    tokio::select! {
        hash = hash => hash,
        limit = limit => Err(CallError::Timeout { call: "hash", limit }),
    }
}

impl MemberClient {
    /// The newest revision that the member has applied.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn revision(&self) -> Result<i64, CallError> {
        let mut maintenance = self.client.maintenance_client();
        let status = self.call("status", maintenance.status()).await?;
        Ok(status.header().map_or(0, ResponseHeader::revision))
    }

    /// The revision of a linearizable read. The member has applied everything that was acknowledged before.
    ///
    /// # Errors
    /// The call failed, for example without a quorum.
    pub async fn acknowledged_revision(&self) -> Result<i64, CallError> {
        let read = self.read("linearizable read", "health", GetOptions::new()).await?;
        Ok(read.header().map_or(0, ResponseHeader::revision))
    }

    /// Reads keys. etcd gives up the reads that wait during an election, and expects its clients to send them again.
    #[boxed]
    pub(super) async fn read(
        &self,
        call: &'static str,
        key: &str,
        options: GetOptions,
    ) -> Result<GetResponse, CallError> {
        let mut kv = self.client.kv_client();
        match self.call(call, kv.get(key, Some(options.clone()))).await {
            Err(error) if error.is_leader_change() => self.call(call, kv.get(key, Some(options))).await,
            answer => answer,
        }
    }

    /// The hash of all keys up to `revision`, or up to the newest revision if it is 0.
    ///
    /// # Errors
    /// The call failed.
    pub async fn hash_kv(&self, revision: i64) -> Result<KeyHash, CallError> {
        Ok(self.hash_and_revision(revision).await?.0)
    }

    /// The hash at a revision, to compare with a snapshot that is compacted up to `compacted`. `None` if the member cannot tell it
    /// any more.
    ///
    /// # Errors
    /// The call failed.
    pub async fn comparable_hash(&self, revision: i64, compacted: i64) -> Result<Option<KeyHash>, CallError> {
        match self.hash_kv(revision).await {
            Ok(hash) if hash.compacted >= compacted => Ok(Some(hash)),
            Err(error) if !error.is_compacted_revision() => Err(error),
            // For the revision of a compaction, etcd answers with the hash from before it, or not at all. As the newest one, it works.
            _ if self.revision().await? == revision => {
                let (hash, newest) = self.hash_and_revision(0).await?;
                Ok((newest == revision).then_some(hash))
            }
            _ => Ok(None),
        }
    }

    /// The same as [`MemberClient::hash_kv`], and the member's newest revision.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn hash_and_revision(&self, revision: i64) -> Result<(KeyHash, i64), CallError> {
        let mut maintenance = self.client.maintenance_client();
        let mut client = self.clone();
        client.limit = Duration::MAX;
        let hash = client.call("hash", maintenance.hash_kv(revision));
        let hash = within_reading_time(self.limit.max(HASH_LIMIT), self.size(), hash).await?;
        Ok((
            KeyHash { hash: hash.hash(), compacted: hash.compact_version() },
            hash.header().map_or(0, ResponseHeader::revision),
        ))
    }

    /// The size of the database in bytes, or 0 if the member does not tell it.
    #[boxed]
    pub async fn size(&self) -> u64 {
        let status = self.call("status", self.client.maintenance_client().status()).await;
        status.map_or(0, |status| status.db_size().unsigned_abs())
    }

    /// The number of keys at a revision.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn count_keys(&self, revision: i64) -> Result<u64, CallError> {
        let options = GetOptions::new().with_all_keys().with_count_only().with_revision(revision);
        let range = self.read("count keys", "", options).await?;
        Ok(range.count().unsigned_abs())
    }

    /// Disarms all alarms, also those of members that no longer exist.
    ///
    /// # Errors
    /// A call failed.
    pub async fn disarm_all(&self) -> Result<(), CallError> {
        for alarm in self.report().await?.alarms? {
            self.disarm(alarm.member, if alarm.kind == NOSPACE { AlarmType::Nospace } else { AlarmType::Corrupt })
                .await?;
        }
        Ok(())
    }

    /// Disarms all CORRUPT alarms.
    ///
    /// # Errors
    /// A call failed.
    pub async fn disarm_corrupt(&self) -> Result<(), CallError> {
        for alarm in self.report().await?.alarms?.iter().filter(|alarm| alarm.kind == CORRUPT) {
            self.disarm(alarm.member, AlarmType::Corrupt).await?;
        }
        Ok(())
    }

    /// Has this member, which has to be the leader, transfer leadership to another voter.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn move_leader(&self, to: MemberId) -> Result<(), CallError> {
        let mut maintenance = self.client.maintenance_client();
        self.call("move leader", maintenance.move_leader(to.0)).await.map(drop)
    }

    /// Disarms all NOSPACE alarms and then requests a lease, as a test: etcd refuses leases for lack of space as it
    /// refuses writes, and raises the alarm again.
    ///
    /// # Errors
    /// A call failed.
    pub async fn disarm_nospace(&self) -> Result<(), CallError> {
        let alarms = self.report().await?.alarms?;
        for alarm in alarms.iter().filter(|alarm| alarm.kind == NOSPACE) {
            self.disarm(alarm.member, AlarmType::Nospace).await?;
        }
        let (lease, _) = self.grant(TEST_LEASE).await?;
        self.revoke(lease).await
    }

    /// Disarms an alarm of a member.
    #[boxed]
    pub(super) async fn disarm(&self, member: MemberId, alarm: AlarmType) -> Result<(), CallError> {
        let mut maintenance = self.client.maintenance_client();
        let mut options = AlarmOptions::new();
        options.with_member(member.0);
        let disarm = maintenance.alarm(AlarmAction::Deactivate, alarm, Some(options));
        self.call("alarm disarm", disarm).await.map(drop)
    }

    /// Requests a lease that expires `seconds` after its last renewal. Also returns the raft term.
    ///
    /// # Errors
    /// The call failed.
    pub async fn grant(&self, seconds: i64) -> Result<(LeaseId, u64), CallError> {
        let mut leases = self.client.lease_client();
        let granted = self.call("lease grant", leases.grant(seconds, None)).await?;
        Ok((LeaseId(granted.id()), term(granted.header())))
    }

    /// Renews a lease.
    ///
    /// # Errors
    /// The call failed, or the lease has expired.
    pub async fn keep_alive(&self, lease: LeaseId) -> Result<(), CallError> {
        let mut leases = self.client.lease_client();
        // Opening the stream waits for the first answer, which is an error if the lease has expired.
        self.call("lease keep alive", leases.keep_alive(lease.0)).await.map(drop)
    }

    /// Revokes a lease, which deletes its keys.
    ///
    /// # Errors
    /// The call failed.
    pub async fn revoke(&self, lease: LeaseId) -> Result<(), CallError> {
        let mut leases = self.client.lease_client();
        self.call("lease revoke", leases.revoke(lease.0)).await.map(drop)
    }

    /// Writes a key that belongs to a lease. Returns the raft term.
    ///
    /// # Errors
    /// The call failed. The key may have been written nevertheless.
    pub async fn put(&self, key: &str, value: &str, lease: LeaseId) -> Result<u64, CallError> {
        let mut kv = self.client.kv_client();
        let put = self.call("put", kv.put(key, value, Some(PutOptions::new().with_lease(lease.0)))).await?;
        Ok(term(put.header()))
    }

    /// Adds `count` entries to the raft log that change nothing, all at once.
    ///
    /// # Errors
    /// A call failed.
    pub async fn add_empty_entries(&self, count: u64) -> Result<(), CallError> {
        // etcd puts requests for the list of alarms into the log.
        let requests = (0..count).map(|_| {
            let mut maintenance = self.client.maintenance_client();
            async move { maintenance.alarm(AlarmAction::Get, AlarmType::None, None).await }
        });
        self.call("alarm list", try_join_all(requests)).await.map(drop)
    }

    /// Enables the downgrade to the minor version of `to`, before members run that version
    /// (<https://etcd.io/docs/v3.6/downgrades/downgrade_3_6/>). If it is enabled already, nothing changes.
    ///
    /// # Errors
    /// The call failed, or etcd refuses a downgrade to that version.
    pub async fn enable_downgrade(&self, to: &Version) -> Result<(), CallError> {
        let target = format!("{}.{}.0", to.major, to.minor);
        if self.is_downgrade_enabled(&target).await? {
            return Ok(());
        }
        match self.downgrade("downgrade enable", DowngradeOptions::Enable(target.clone())).await {
            // The request may have succeeded although its answer was lost.
            Err(CallError::Timeout { .. } | CallError::Broken { .. }) if self.is_downgrade_enabled(&target).await? => {
                Ok(())
            }
            result => result,
        }
    }

    /// Whether a downgrade is enabled already. Fails if etcd refuses a downgrade to `target`.
    async fn is_downgrade_enabled(&self, target: &str) -> Result<bool, CallError> {
        match self.downgrade("downgrade validate", DowngradeOptions::Validate(target.to_owned())).await {
            Ok(()) => Ok(false),
            Err(error) if error.is_downgrade_in_process() => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Cancels the downgrade that is enabled.
    ///
    /// # Errors
    /// The call failed.
    pub async fn cancel_downgrade(&self) -> Result<(), CallError> {
        self.downgrade("downgrade cancel", DowngradeOptions::Cancel).await
    }

    async fn downgrade(&self, call: &'static str, options: DowngradeOptions) -> Result<(), CallError> {
        let mut maintenance = self.client.maintenance_client();
        self.call(call, maintenance.downgrade(options)).await.map(drop)
    }
}

fn term(header: Option<&ResponseHeader>) -> u64 {
    header.map_or(0, ResponseHeader::raft_term)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_database_gets_more_time_for_its_hash() {
        for (size, seconds, in_time) in
            [(0, 29, true), (1 << 20, 31, false), (8 << 30, 900, true), (8 << 30, 9_000, false)]
        {
            let hash = async {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                Ok(())
            };
            assert_eq!(
                within_reading_time(HASH_LIMIT, async { size }, hash).await.is_ok(),
                in_time,
                "{size} {seconds}"
            );
        }
    }
}
