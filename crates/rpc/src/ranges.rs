//! Reads keys, now or at a past revision.

use super::connection::MemberClient;
use common::boxed;
use etcd::api::CallError;
use etcd::snapshot::KeyValue;
use etcd_client::{GetOptions, Txn, TxnOp, TxnOpResponse};

/// The maximum size of an answer, in bytes: a full transaction of the largest values.
pub(super) const MAX_ANSWER: usize = 256 << 20;

pub(super) fn key_value(one: &etcd_client::KeyValue) -> KeyValue {
    KeyValue {
        key: one.key().to_vec(),
        create_revision: one.create_revision(),
        mod_revision: one.mod_revision(),
        value: one.value().to_vec(),
        lease: one.lease(),
    }
}

impl MemberClient {
    /// Each key at its own revision; 0 is the newest. There have to be fewer than `max-txn-ops`.
    #[boxed]
    pub async fn values_at(&self, keys: &[(Vec<u8>, i64)]) -> Result<Vec<Option<KeyValue>>, CallError> {
        let gets: Vec<TxnOp> = keys
            .iter()
            .map(|(key, revision)| TxnOp::get(key.clone(), Some(GetOptions::new().with_revision(*revision))))
            .collect();
        let mut kv = self.client.kv_client().max_decoding_message_size(MAX_ANSWER);
        let answer = self.for_reads().call("read keys", kv.txn(Txn::new().and_then(gets))).await?;
        let value = |one: &TxnOpResponse| match one {
            TxnOpResponse::Get(found) => found.kvs().first().map(key_value),
            _ => None,
        };
        Ok(answer.op_responses().iter().map(value).collect())
    }

    /// The first `limit` keys from `start` on and before `end`.
    #[boxed]
    pub async fn page(
        &self,
        start: &[u8],
        end: &[u8],
        revision: i64,
        limit: usize,
    ) -> Result<Vec<KeyValue>, CallError> {
        let options = GetOptions::new().with_range(end).with_revision(revision).with_limit(limit as i64);
        let mut kv = self.client.kv_client().max_decoding_message_size(MAX_ANSWER);
        Ok(self
            .for_reads()
            .call("read keys", kv.get(start, Some(options)))
            .await?
            .kvs()
            .iter()
            .map(key_value)
            .collect())
    }

    pub async fn lease_lives(&self, id: i64) -> Result<bool, CallError> {
        Ok(self.call("read a lease", self.client.lease_client().time_to_live(id, None)).await?.ttl() > 0)
    }

    /// A client with the time for some megabytes over a slow link.
    pub(super) fn for_reads(&self) -> Self {
        let mut patient = self.clone();
        patient.limit = self.limit.max(std::time::Duration::from_secs(60));
        patient
    }
}
