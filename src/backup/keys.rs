//! Reads keys out of snapshots.

use super::session::Opened;
use crate::fleet::TaskError;
use crate::kubernetes::Registry;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;

/// What happened to a key between two snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Deleted,
    Changed,
    Added,
}

/// The keys that a command is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub prefix: Vec<u8>,
    /// Only the objects of Kubernetes in this namespace.
    pub namespace: Option<String>,
    pub registry: Registry,
}

impl Selection {
    #[must_use]
    pub fn has(&self, key: &[u8]) -> bool {
        let is_in = |namespace: &String| self.registry.read(key).is_some_and(|key| key.namespace == Some(namespace));
        key.starts_with(&self.prefix) && self.namespace.as_ref().is_none_or(is_in)
    }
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

/// The selected keys whose values differ. `None` if neither snapshot has any selected key.
///
/// # Errors
/// A file cannot be read any more.
pub async fn differences(
    old: &Opened,
    new: &Opened,
    selection: Selection,
) -> Result<Option<BTreeMap<Vec<u8>, Difference>>, TaskError> {
    let digest = move |key: &[u8], value: &[u8]| selection.has(key).then(|| Sha256::digest(value));
    let (old, mut new) = tokio::try_join!(old.select(digest.clone()), new.select(digest))?;
    if old.is_empty() && new.is_empty() {
        return Ok(None);
    }
    let compare = |(key, before)| match new.remove(&key) {
        None => Some((key, Difference::Deleted)),
        Some(now) => (now != before).then_some((key, Difference::Changed)),
    };
    let mut differences: BTreeMap<_, _> = old.into_iter().filter_map(compare).collect();
    differences.extend(new.into_keys().map(|key| (key, Difference::Added)));
    Ok(Some(differences))
}
