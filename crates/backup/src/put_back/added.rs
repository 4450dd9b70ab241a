//! Finds the keys that the cluster has and a backup lacks. A put-back deletes none, so an accident's new keys stay.

use super::sides::Selected;
use crate::live::keys::LiveKeys;
use hosts::fleet::TaskError;
use std::collections::BTreeSet;

/// So many of the oldest added keys are kept.
const KEPT_KEYS: usize = 1000;
/// The number of keys in one request. The member reads their values, too, although it does not send them.
const PAGE: usize = 500;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddedKeys {
    pub count: usize,
    /// Each key after the revision at which it was created.
    pub oldest: BTreeSet<(i64, Vec<u8>)>,
}

/// Lists the live keys with this prefix that `backup` lacks. Keys with a lease are left out, since they go by themselves.
pub(super) async fn find_added_keys(
    live: &LiveKeys<'_>,
    backup: &Selected,
    prefix: &[u8],
) -> Result<AddedKeys, TaskError> {
    let mut added = AddedKeys::default();
    // etcd has no empty key, so a zero byte is the first.
    let mut start = if prefix.is_empty() { vec![0] } else { prefix.to_vec() };
    let end = end_of_range(prefix);
    loop {
        let page = live.client.page_without_values(&start, &end, live.revision, PAGE).await;
        let page = page.map_err(|error| live.failed(error))?;
        for entry in page.iter().filter(|entry| entry.lease == 0 && backup.keys.place(&entry.key).is_none()) {
            added.count += 1;
            added.oldest.insert((entry.create_revision, entry.key.clone()));
            if added.oldest.len() > KEPT_KEYS {
                added.oldest.pop_last();
            }
        }
        let Some(last) = page.get(PAGE - 1) else { return Ok(added) };
        start = [&last.key[..], &[0]].concat();
    }
}

/// Returns the first key after all keys with this prefix. If there is none, returns a zero byte, which etcd takes as no limit.
fn end_of_range(prefix: &[u8]) -> Vec<u8> {
    let Some(last_to_raise) = prefix.iter().rposition(|byte| *byte < u8::MAX) else { return vec![0] };
    let mut end = prefix[..=last_to_raise].to_vec();
    end[last_to_raise] += 1;
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_ends_after_its_prefix() {
        assert_eq!(end_of_range(b"/a/"), b"/a0");
        assert_eq!(end_of_range(b"a\xff\xff"), b"b");
        assert_eq!(end_of_range(b"\xff"), [0]);
        assert_eq!(end_of_range(b""), [0]);
    }
}
