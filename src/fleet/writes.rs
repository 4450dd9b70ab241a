//! Writes prepared keys into the running cluster, beside all other writes.

use super::{Fleet, TaskError};
use crate::inventory::Host;
use etcd::client::GuardedPut;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::OnceLock;
use tokio::sync::watch;

#[derive(Debug)]
pub struct Put {
    pub key: Vec<u8>,
    /// The place of the value in the file of values.
    pub offset: u64,
    pub size: usize,
    /// The revision that the key still has to have, or 0 if it has to be absent.
    pub expected: i64,
    /// The same for a key without which this one must not be written.
    pub other: Option<(Vec<u8>, i64)>,
}

#[derive(Debug)]
pub struct Writes {
    pub values: File,
    pub transactions: Vec<Vec<Put>>,
    /// Ends the work between two transactions.
    pub stop: watch::Receiver<bool>,
    /// After the last transaction: the keys that another client has written first.
    pub overtaken: OnceLock<Vec<Vec<u8>>>,
}

impl PartialEq for Writes {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Writes {}

impl Writes {
    pub fn puts(&self) -> impl Iterator<Item = &Put> {
        self.transactions.iter().flatten()
    }

    fn with_value(&self, put: &Put) -> Result<GuardedPut, TaskError> {
        let mut value = vec![0; put.size];
        let read = self.values.read_exact_at(&mut value, put.offset);
        read.map_err(|source| TaskError::Local { path: "the copy of the values".to_owned(), source })?;
        Ok(GuardedPut { key: put.key.clone(), value, expected: put.expected, other: put.other.clone() })
    }

    /// Sends the transactions to the host's member, each only while the run has its lock.
    pub(crate) async fn send(&self, fleet: &Fleet, host: &Host, progress: impl Fn(String)) -> Result<(), TaskError> {
        let (mut overtaken, all) = (Vec::new(), self.transactions.len());
        for (number, puts) in (1..).zip(&self.transactions) {
            if *self.stop.borrow() {
                return Err(TaskError::Interrupted);
            }
            let guarded = puts.iter().map(|put| self.with_value(put)).collect::<Result<_, _>>()?;
            let mut written = Vec::new();
            fleet
                .change_member(host, async |member| member.put_guarded(guarded).await.map(|each| written = each))
                .await?;
            overtaken
                .extend(puts.iter().zip(written).filter(|(_, is_written)| !is_written).map(|(put, _)| put.key.clone()));
            if all > 1 && (number == 1 || number % 100 == 0) {
                progress(format!("transaction {number} of {all}"));
            }
        }
        self.overtaken.get_or_init(|| overtaken);
        Ok(())
    }
}
