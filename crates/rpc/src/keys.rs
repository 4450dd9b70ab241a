//! The clients' keys: reads them and their history, and writes them unless another client has done so first.

use super::connection::MemberClient;
use common::boxed;
use etcd::api::CallError;
use etcd::snapshot::KeyValue;
use etcd_client::{Compare, CompareOp, EventType, GetOptions, PutOptions, Txn, TxnOp, TxnOpResponse, WatchOptions};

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

const WATCH: &str = "read the history";
/// The maximum size of an answer in bytes, which has up to 1,000 revisions.
const MAX_BATCH: usize = 96 << 20;

#[derive(Clone, PartialEq, Eq)]
pub struct GuardedPut {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// The ID of its lease, or 0.
    pub lease: i64,
    /// The revision of the key's last change, or 0 if it has to be absent.
    pub expected: i64,
    /// Another key that has to be as expected, too. It counts as one more operation.
    pub other: Option<(Vec<u8>, i64)>,
}

impl GuardedPut {
    fn transaction(self) -> Txn {
        let Self { key, value, lease, expected, other } = self;
        let guards = other.into_iter().chain([(key.clone(), expected)]);
        let guards: Vec<_> =
            guards.map(|(key, expected)| Compare::mod_revision(key, CompareOp::Equal, expected)).collect();
        Txn::new().when(guards).and_then([TxnOp::put(key, value, Some(PutOptions::new().with_lease(lease)))])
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
        self.read_range(start, GetOptions::new().with_range(end).with_revision(revision).with_limit(limit as i64)).await
    }

    /// The same without the values.
    #[boxed]
    pub async fn page_without_values(
        &self,
        start: &[u8],
        end: &[u8],
        revision: i64,
        limit: usize,
    ) -> Result<Vec<KeyValue>, CallError> {
        let options = GetOptions::new().with_range(end).with_revision(revision).with_limit(limit as i64);
        self.read_range(start, options.with_keys_only()).await
    }

    async fn read_range(&self, start: &[u8], options: GetOptions) -> Result<Vec<KeyValue>, CallError> {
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

    /// Writes keys at one revision, and returns for each whether it was as expected, and its lease alive.
    /// They have to be fewer than `max-txn-ops`.
    ///
    /// # Errors
    /// The call failed. The keys may have been written nevertheless.
    pub async fn put_guarded(&self, puts: Vec<GuardedPut>) -> Result<Vec<bool>, CallError> {
        if puts.iter().all(|put| put.lease == 0) {
            return self.transact(puts).await;
        }
        match self.transact(puts.clone()).await {
            Err(error) if error.is_lease_not_found() => {}
            result => return result,
        }
        // One lease that has ended since the plan fails the whole transaction.
        let mut lives = Vec::new();
        for put in &puts {
            lives.push(put.lease == 0 || self.lease_lives(put.lease).await?);
        }
        let rest = puts.into_iter().zip(&lives).filter(|(_, lives)| **lives).map(|(put, _)| put).collect();
        let mut written = self.transact(rest).await?.into_iter();
        Ok(lives.into_iter().map(|lives| lives && written.next() == Some(true)).collect())
    }

    /// As [`Self::put_guarded`], but for one key, and without a nested transaction. Before 3.3, nesting crashes the member.
    ///
    /// # Errors
    /// The call failed. The key may have been written nevertheless.
    pub async fn put_one_guarded(&self, put: GuardedPut) -> Result<bool, CallError> {
        match self.patient().call("transaction", self.client.kv_client().txn(put.transaction())).await {
            Err(error) if error.is_lease_not_found() => Ok(false),
            answer => Ok(answer?.succeeded()),
        }
    }

    async fn transact(&self, puts: Vec<GuardedPut>) -> Result<Vec<bool>, CallError> {
        let all = Txn::new().and_then(puts.into_iter().map(|put| TxnOp::txn(put.transaction())).collect::<Vec<_>>());
        let answer = self.patient().call("transaction", self.client.kv_client().txn(all)).await?;
        Ok(answer.op_responses().iter().map(|one| matches!(one, TxnOpResponse::Txn(one) if one.succeeded())).collect())
    }
}
