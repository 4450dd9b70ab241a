//! Reads the changes that etcd keeps until a compaction.

use super::connection::MemberClient;
use super::ranges::key_value;
use etcd::api::CallError;
use etcd::snapshot::KeyValue;
use etcd_client::{EventType, WatchOptions};

const WATCH: &str = "read the history";
/// The maximum size of an answer in bytes, which has up to 1,000 revisions.
const MAX_BATCH: usize = 96 << 20;

impl MemberClient {
    /// The oldest revision that clients can read, up to `newest`.
    pub async fn oldest_revision(&self, newest: i64) -> Result<i64, CallError> {
        let (mut low, mut high) = (1, if self.has_revision(1).await? { 1 } else { newest });
        while low < high {
            let middle = low.midpoint(high);
            if self.has_revision(middle).await? { high = middle } else { low = middle + 1 }
        }
        Ok(low)
    }

    /// The last raft entry that the member knows to be committed.
    pub async fn committed_index(&self) -> Result<u64, CallError> {
        Ok(self.call("status", self.client.maintenance_client().status()).await?.raft_index())
    }

    /// Visits the changes of all keys from revision `first` to `last`, and says whether each is a deletion. Returns false if `first`
    /// is compacted.
    ///
    /// The member reads all changes from `first` to the present into its memory, and holds up writes meanwhile.
    pub async fn changes(
        &self,
        first: i64,
        last: i64,
        mut visit: impl FnMut(KeyValue, bool),
    ) -> Result<bool, CallError> {
        let (patient, mut watcher) =
            (self.for_reads(), self.client.watch_client().max_decoding_message_size(MAX_BATCH));
        let options = WatchOptions::new().with_all_keys().with_start_revision(first);
        let mut stream = patient.call(WATCH, watcher.watch("", Some(options))).await?;
        loop {
            let Some(answer) = patient.call(WATCH, stream.message()).await? else {
                return Err(CallError::Broken { call: WATCH, reason: "the watch has ended".to_owned() });
            };
            if answer.compact_revision() > 0 {
                return Ok(false);
            }
            if answer.canceled() {
                return Err(CallError::Refused { call: WATCH, message: answer.cancel_reason().to_owned() });
            }
            // Each revision has a change, and an answer has only whole revisions.
            let mut reached = 0;
            for event in answer.events() {
                let Some(one) = event.kv() else { continue };
                reached = one.mod_revision();
                if reached <= last {
                    visit(key_value(one), event.event_type() == EventType::Delete);
                }
            }
            if reached >= last {
                return Ok(true);
            }
        }
    }
}
