//! Calls that free space in the database.

use super::connection::MemberClient;
use common::units::disk_time;
use etcd::api::CallError;
use etcd_client::{CompactionOptions, GetOptions};
use std::time::Duration;

/// The least time limit for calls that go through the whole database. The member does not stop when its client gives up.
const LIMIT: Duration = Duration::from_secs(900);

/// The key in which the API servers of Kubernetes agree on their compactions, whatever their prefix is.
const API_SERVER_KEY: &str = "compact_rev_key";

impl MemberClient {
    /// Whether clients can still read this revision.
    ///
    /// # Errors
    /// The call failed.
    pub async fn has_revision(&self, revision: i64) -> Result<bool, CallError> {
        if revision < 1 {
            return Ok(false);
        }
        let options = GetOptions::new().with_count_only().with_revision(revision);
        match self.read("read a revision", "health", options).await {
            Err(error) if error.is_compacted_revision() => Ok(false),
            read => read.map(|_| true),
        }
    }

    /// Whether an API server of Kubernetes has compacted this cluster.
    ///
    /// # Errors
    /// The call failed.
    pub async fn has_api_server(&self) -> Result<bool, CallError> {
        let options = GetOptions::new().with_count_only();
        Ok(self.read("read a key", API_SERVER_KEY, options).await?.count() > 0)
    }

    /// Has the cluster drop the revisions before this one, unless it has already. Waits until this member has deleted them.
    ///
    /// # Errors
    /// The call failed.
    pub async fn compact(&self, revision: i64) -> Result<(), CallError> {
        let options = CompactionOptions::new().with_physical();
        match self
            .for_whole_database()
            .await
            .call("compact", self.client.kv_client().compact(revision, Some(options)))
            .await
        {
            Err(error) if error.is_compacted_revision() => Ok(()),
            compacted => compacted.map(drop),
        }
    }

    /// Has the member copy its database into a file without free pages. It serves no client meanwhile.
    ///
    /// # Errors
    /// The call failed.
    pub async fn defragment(&self) -> Result<(), CallError> {
        self.for_whole_database()
            .await
            .call("defragment", self.client.maintenance_client().defragment())
            .await
            .map(drop)
    }

    /// A client with the time to read and write all of the database.
    async fn for_whole_database(&self) -> Self {
        let mut client = self.patient();
        client.limit += 2 * disk_time(self.size().await);
        client
    }

    pub(super) fn patient(&self) -> Self {
        let mut client = self.clone();
        client.limit = self.limit.max(LIMIT);
        client
    }
}
