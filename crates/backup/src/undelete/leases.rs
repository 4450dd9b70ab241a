//! Lets keys come back although their lease has ended.

use crate::keys::Selection;
use crate::live::keys::LiveKeys;
use crate::rewind::is_churn;
use crate::snapshot::unreadable;
use crate::workspace::StateFolder;
use common::boxed;
use etcd::snapshot::KeyFile;
use hosts::fleet::{Fleet, TaskError};
use model::kubernetes::Registry;
use std::collections::BTreeSet;

/// Whether a key may come back without its lease. Nothing else would ever delete Kubernetes' events, or the address of a dead API server.
#[must_use]
pub fn may_outlive_lease(registry: &Registry, key: &[u8]) -> bool {
    !registry.read(key).is_some_and(|key| is_churn(key.kind))
}

/// Copies the values without the leases that have ended, so that a put-back writes those keys, too.
///
/// # Errors
/// No member is up to date, or the copy cannot be written.
#[boxed(?Send)]
pub async fn drop_ended_leases(
    fleet: &Fleet,
    folder: &StateFolder,
    values: &KeyFile,
    selection: &Selection,
) -> Result<KeyFile, TaskError> {
    let failed = |error| unreadable("the deleted values", &error);
    let mut leases = BTreeSet::new();
    let read = values.key_values(|one, _| {
        if one.lease != 0 {
            leases.insert(one.lease);
        }
        Ok(())
    });
    read.map_err(failed)?;
    let live_keys = LiveKeys::connect(&fleet.inventory, &fleet.clients, &fleet.health_cache).await?;
    let living = live_keys.find_living_leases(leases).await?;
    let mut copy = folder.create_key_file()?;
    let copied = values.key_values(|mut one, _| {
        if !living.contains(&one.lease)
            && may_outlive_lease(&selection.registry, &one.key)
            && !selection.is_unwanted_lock(&one)
        {
            one.lease = 0;
        }
        copy.push(&one)
    });
    copied.map_err(failed)?;
    Ok(copy)
}
