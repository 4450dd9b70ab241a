//! Transactions that wait in a file until they are sent, since they can be as large as a database.

use super::keys::GuardedPut;
use etcd::api::CallError;
use prost::Message;
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;
use tokio::sync::watch;

#[derive(Message)]
struct Transaction {
    #[prost(message, repeated, tag = "1")]
    puts: Vec<Put>,
}

/// A [`GuardedPut`] in the file.
#[derive(Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
    #[prost(int64, tag = "3")]
    expected: i64,
    #[prost(bytes = "vec", optional, tag = "4")]
    other_key: Option<Vec<u8>>,
    #[prost(int64, optional, tag = "5")]
    other_expected: Option<i64>,
    #[prost(int64, tag = "6")]
    lease: i64,
}

/// The planned keys that were sent, but not written.
#[derive(Debug, Default)]
pub struct Unwritten {
    /// Another client has written these first, or their lease has ended.
    pub overtaken: Vec<Vec<u8>>,
    /// The member has rejected these, each with its reason.
    pub rejected: Vec<(Vec<u8>, CallError)>,
}

/// Planned writes. A dry run has the numbers, but no transactions.
#[derive(Debug)]
pub struct Writes {
    file: File,
    /// Where each transaction is in the file.
    transactions: Vec<Range<u64>>,
    pub keys: usize,
    /// The size of all keys and values.
    pub bytes: u64,
    /// Ends the work between two transactions.
    pub stop: watch::Receiver<bool>,
    /// The number of keys that are written so far.
    pub written: AtomicUsize,
    /// Later keys would do harm without these, so the work ends if one of these is rejected.
    pub prerequisites: BTreeSet<Vec<u8>>,
    /// Is set after the last transaction.
    pub unwritten: OnceLock<Unwritten>,
}

impl PartialEq for Writes {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Writes {}

impl Writes {
    /// `file` gets the values, so no other user may be able to read it.
    #[must_use]
    pub fn new(file: File, keys: usize, bytes: u64, stop: watch::Receiver<bool>) -> Self {
        Self {
            file,
            transactions: Vec::new(),
            keys,
            bytes,
            stop,
            written: AtomicUsize::new(0),
            prerequisites: BTreeSet::new(),
            unwritten: OnceLock::new(),
        }
    }

    /// Appends a transaction.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn push(&mut self, puts: Vec<GuardedPut>) -> io::Result<()> {
        let stored = |GuardedPut { key, value, lease, expected, other }| {
            let (other_key, other_expected) = other.unzip();
            Put { key, value, lease, expected, other_key, other_expected }
        };
        let bytes = Transaction { puts: puts.into_iter().map(stored).collect() }.encode_to_vec();
        let start = self.transactions.last().map_or(0, |last| last.end);
        self.file.write_all_at(&bytes, start)?;
        self.transactions.push(start..start + bytes.len() as u64);
        Ok(())
    }

    /// Reads one transaction at a time.
    pub fn transactions(&self) -> impl ExactSizeIterator<Item = io::Result<Vec<GuardedPut>>> + Send {
        (0..self.transactions.len()).map(|number| {
            let Range { start, end } = self.transactions[number];
            let mut bytes = vec![0; (end - start) as usize];
            self.file.read_exact_at(&mut bytes, start)?;
            let guarded = |Put { key, value, lease, expected, other_key, other_expected }| GuardedPut {
                key,
                value,
                lease,
                expected,
                other: other_key.zip(other_expected),
            };
            Ok(Transaction::decode(&*bytes).map_err(io::Error::other)?.puts.into_iter().map(guarded).collect())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_return_in_their_order_and_with_their_guards() {
        let put = |key: &[u8], size, expected, other: Option<i64>| GuardedPut {
            lease: expected,
            key: key.to_vec(),
            value: vec![7; size],
            expected,
            other: other.map(|revision| (b"claim".to_vec(), revision)),
        };
        let all = || [vec![put(b"b", 0, 0, None), put(b"\xff\0", 70_000, 5, Some(0))], vec![put(b"a", 1, 0, Some(9))]];
        let mut writes = Writes::new(tempfile::tempfile().unwrap(), 0, 0, watch::channel(false).1);
        all().into_iter().try_for_each(|puts| writes.push(puts)).unwrap();
        assert!(writes.transactions().map(Result::unwrap).eq(all()));
        writes.file.set_len(100).unwrap();
        assert!(writes.transactions().all(|read| read.is_err()));
    }
}
