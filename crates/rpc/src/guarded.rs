//! Writes that leave a key alone if another client has written it first.

use super::connection::MemberClient;
use etcd::api::CallError;
use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnOpResponse};

#[derive(PartialEq, Eq)]
pub struct GuardedPut {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// The revision of the key's last change, or 0 if it has to be absent.
    pub expected: i64,
    /// Another key that has to be as expected, too. It counts as one more operation.
    pub other: Option<(Vec<u8>, i64)>,
}

impl MemberClient {
    /// Writes keys at one revision, and returns for each whether it was as expected. They have to be fewer than `max-txn-ops`.
    ///
    /// # Errors
    /// The call failed. The keys may have been written nevertheless.
    pub async fn put_guarded(&self, puts: Vec<GuardedPut>) -> Result<Vec<bool>, CallError> {
        let guarded = |GuardedPut { key, value, expected, other }| {
            let guards = other.into_iter().chain([(key.clone(), expected)]);
            let guards: Vec<_> =
                guards.map(|(key, expected)| Compare::mod_revision(key, CompareOp::Equal, expected)).collect();
            TxnOp::txn(Txn::new().when(guards).and_then([TxnOp::put(key, value, None)]))
        };
        let all = Txn::new().and_then(puts.into_iter().map(guarded).collect::<Vec<_>>());
        let answer = self.patient().call("transaction", self.client.kv_client().txn(all)).await?;
        Ok(answer.op_responses().iter().map(|one| matches!(one, TxnOpResponse::Txn(one) if one.succeeded())).collect())
    }
}
