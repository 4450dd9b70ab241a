//! Reads keys out of snapshots.

use super::session::Opened;
use crate::fleet::TaskError;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;

/// What happened to a key between two snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Deleted,
    Changed,
    Added,
}

impl Opened {
    /// The keys that `select` accepts, each with what it makes of the value.
    ///
    /// # Errors
    /// The file cannot be read any more.
    pub async fn select<T: Send + 'static>(
        &self,
        select: impl Fn(&[u8], &[u8]) -> Option<T> + Send + 'static,
    ) -> Result<BTreeMap<Vec<u8>, T>, TaskError> {
        self.read(move |keys| {
            let mut found = BTreeMap::new();
            keys.values(|key, value| found.extend(select(key, value).map(|value| (key.to_vec(), value))))?;
            Ok(found)
        })
        .await
    }
}

/// The keys with this prefix whose values differ.
///
/// # Errors
/// A file cannot be read any more.
pub async fn differences(
    old: &Opened,
    new: &Opened,
    prefix: Vec<u8>,
) -> Result<BTreeMap<Vec<u8>, Difference>, TaskError> {
    let digest = move |key: &[u8], value: &[u8]| key.starts_with(&prefix).then(|| Sha256::digest(value));
    let (old, mut new) = tokio::try_join!(old.select(digest.clone()), new.select(digest))?;
    let compare = |(key, before)| match new.remove(&key) {
        None => Some((key, Difference::Deleted)),
        Some(now) => (now != before).then_some((key, Difference::Changed)),
    };
    let mut differences: BTreeMap<_, _> = old.into_iter().filter_map(compare).collect();
    differences.extend(new.into_keys().map(|key| (key, Difference::Added)));
    Ok(differences)
}
