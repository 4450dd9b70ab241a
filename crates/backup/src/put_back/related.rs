//! Reads the live keys that a plan needs, and not those of other namespaces.

use super::encryption;
use super::sides::{REFERRED, SETS, Selected};
use crate::live::keys::{LiveKeys, after_folder};
use etcd::snapshot::{KeyFile, KeyValue};
use hosts::fleet::TaskError;
use model::kubernetes::{self, AUTOSCALERS, KEDA_AUTOSCALERS, Registry};
use std::collections::BTreeSet;
use storage::StorageError;

/// With more namespaces than this, each kind is read as a whole.
const MAX_NAMESPACES: usize = 20;

/// What the selected objects of Kubernetes have to be compared with.
struct Interest {
    /// `None` stands for an object of the whole cluster, which can own those of any namespace.
    namespaces: BTreeSet<Option<String>>,
    needs_owners: bool,
    overwrite: bool,
    encryption: encryption::Keys,
}

impl Interest {
    fn of(backup: &Selected, registry: &Registry, overwrite: bool) -> Self {
        let mut owners = backup.places().filter_map(|place| backup.at(place).object).flat_map(|object| object.owners);
        let needs_owners = overwrite || owners.any(|owner| backup.place_of(*owner).is_none());
        let mut interest =
            Self { namespaces: BTreeSet::new(), needs_owners, overwrite, encryption: encryption::Keys::new() };
        for place in backup.places() {
            if let Some(group) = registry.group(&backup.keys[place]) {
                interest.namespaces.insert(group.namespace);
                interest.encryption.insert((group.kind, backup.at(place).encryption.map(str::to_owned)));
            }
        }
        interest
    }

    fn is_in_all_namespaces(&self, kind: &str) -> bool {
        let scales_locally = [SETS, AUTOSCALERS, KEDA_AUTOSCALERS].contains(&kind);
        (REFERRED.contains(&kind) && !scales_locally) || (self.overwrite && self.namespaces.contains(&None))
    }

    fn is_in_own_namespaces(&self, kind: &str) -> bool {
        self.needs_owners || REFERRED.contains(&kind)
    }

    /// Whether the backup has values of this kind that are encrypted otherwise than the sample.
    fn doubts_encryption(&self, kind: &str, sample: &KeyValue) -> bool {
        let live = kubernetes::encryption(&sample.value);
        self.encryption.iter().any(|(own, key)| own == kind && *key != live)
    }
}

/// Adds the selected keys, the objects that those can refer to or own, and a sample of each kind and encryption.
pub(super) async fn download_related_keys(
    live: &LiveKeys<'_>,
    backup: &Selected,
    registry: &Registry,
    overwrite: bool,
    file: &mut KeyFile,
) -> Result<(), TaskError> {
    live.each_at(backup.places().map(|place| (backup.keys[place].to_vec(), live.revision)), |one, _| file.push(one))
        .await?;
    let interest = Interest::of(backup, registry, overwrite);
    if interest.namespaces.is_empty() {
        return Ok(());
    }
    let (mut start, end) = (registry.prefix().as_bytes().to_vec(), after_folder(registry.prefix().as_bytes()));
    while let Some(first) = live.first_within(&start, &end).await? {
        let Some(key) = registry.read(&first.key) else {
            start = [&first.key[..], &[0]].concat();
            continue;
        };
        let (kind, mut sampled) = (key.kind, BTreeSet::new());
        let wants_all = key.namespace.is_none() || interest.is_in_all_namespaces(kind);
        let mut add = |one: &KeyValue| {
            let is_near = registry.group(&one.key).is_some_and(|group| interest.namespaces.contains(&group.namespace));
            let is_wanted = sampled.insert(kubernetes::encryption(&one.value))
                || wants_all
                || (is_near && interest.is_in_own_namespaces(kind));
            if is_wanted && backup.keys.place(&one.key).is_none() { file.push(one) } else { Ok(()) }
        };
        add(&first).map_err(StorageError::Io)?;

        let whole = registry.key_of(kind, "");
        let mut folders = Vec::new();
        if interest.is_in_own_namespaces(kind) {
            folders.extend(interest.namespaces.iter().flatten().map(|name| registry.key_of(kind, &format!("{name}/"))));
        }
        if wants_all || folders.len() > MAX_NAMESPACES || interest.doubts_encryption(kind, &first) {
            folders = vec![whole.clone()];
        }
        for folder in folders {
            live.each_below(&folder, |one| if one.key == first.key { Ok(()) } else { add(one) }).await?;
        }
        start = after_folder(&whole);
    }
    Ok(())
}
