//! Writes that leave a key alone if another client has written it first.

use super::connection::MemberClient;
use etcd::api::CallError;
use etcd_client::PutOptions;
use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnOpResponse};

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
