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

/// Downloads the live versions of the keys that are selected in `backup` into `file`.
/// For Kubernetes objects, adds the objects that those can refer to or own, and samples that show how each kind is encrypted.
pub(super) async fn download_related_keys(
    live: &LiveKeys<'_>,
    backup: &Selected,
    registry: &Registry,
    overwrite: bool,
    file: &mut KeyFile,
) -> Result<(), TaskError> {
    let key_positions = backup.places();
    let selected_keys = key_positions.map(|position| (backup.keys[position].to_vec(), live.revision));
    live.each_at(selected_keys, |key_value, _revision| file.push(key_value)).await?;

    let interest = Interest::of(backup, registry, overwrite);
    let has_kubernetes_objects = !interest.namespaces.is_empty();
    if has_kubernetes_objects {
        RelatedObjects { backup, registry, interest }.download_all_kinds(live, file).await?;
    }
    Ok(())
}

/// The search for the live Kubernetes objects that are related to the selected ones in `backup`.
struct RelatedObjects<'a> {
    backup: &'a Selected,
    registry: &'a Registry,
    interest: Interest,
}

/// A kind of Kubernetes object that exists in the running cluster.
struct LiveKind<'a> {
    name: &'a str,
    first_object: &'a KeyValue,
    /// Whether all its objects count as related, whatever their namespace.
    is_needed_whole: bool,
}

impl RelatedObjects<'_> {
    /// Downloads the related objects of each kind into `file`. etcd cannot list folders such as `/registry/pods/`, so each kind
    /// is discovered by asking for the first key after the folder of the previous kind.
    async fn download_all_kinds(&self, live: &LiveKeys<'_>, file: &mut KeyFile) -> Result<(), TaskError> {
        let mut start = self.registry.prefix().as_bytes().to_vec();
        let end = after_folder(&start);
        while let Some(first) = live.first_within(&start, &end).await? {
            let Some(object_key) = self.registry.read(&first.key) else {
                // This is no object. Appending a zero byte gives the next possible key.
                start = [&first.key[..], &[0]].concat();
                continue;
            };
            let is_needed_whole = object_key.namespace.is_none() || self.interest.is_in_all_namespaces(object_key.kind);
            let kind = LiveKind { name: object_key.kind, first_object: &first, is_needed_whole };
            self.download_kind(live, &kind, file).await?;
            start = after_folder(&self.folder_of(&kind));
        }
        Ok(())
    }

    /// Downloads the related objects of one kind into `file`, and a sample object for each encryption key that it comes across.
    async fn download_kind(
        &self,
        live: &LiveKeys<'_>,
        kind: &LiveKind<'_>,
        file: &mut KeyFile,
    ) -> Result<(), TaskError> {
        let mut seen_encryptions = BTreeSet::new();
        let mut add_if_needed = |object: &KeyValue| {
            let has_new_encryption = seen_encryptions.insert(kubernetes::encryption(&object.value));
            let is_needed = has_new_encryption || self.is_related(kind, object);
            if is_needed && !self.is_already_downloaded(object) { file.push(object) } else { Ok(()) }
        };
        add_if_needed(kind.first_object).map_err(StorageError::Io)?;
        for folder in self.choose_folders(kind) {
            live.each_below(&folder, |object| {
                let was_handled_above = object.key == kind.first_object.key;
                if was_handled_above { Ok(()) } else { add_if_needed(object) }
            })
            .await?;
        }
        Ok(())
    }

    /// Whether `object` is among the selected keys, which are downloaded before the related ones.
    fn is_already_downloaded(&self, object: &KeyValue) -> bool {
        self.backup.keys.place(&object.key).is_some()
    }

    /// Whether the selected objects have to be compared with this live `object`.
    fn is_related(&self, kind: &LiveKind<'_>, object: &KeyValue) -> bool {
        if kind.is_needed_whole {
            return true;
        }
        let Some(group) = self.registry.group(&object.key) else { return false };
        let is_in_selected_namespace = self.interest.namespaces.contains(&group.namespace);
        is_in_selected_namespace && self.interest.is_in_own_namespaces(kind.name)
    }

    /// Chooses what to read of a kind: its whole folder, the folders of the selected objects' namespaces, or nothing.
    fn choose_folders(&self, kind: &LiveKind<'_>) -> Vec<Vec<u8>> {
        if kind.is_needed_whole || self.interest.doubts_encryption(kind.name, kind.first_object) {
            return vec![self.folder_of(kind)];
        }
        let is_needed_in_selected_namespaces = self.interest.is_in_own_namespaces(kind.name);
        if !is_needed_in_selected_namespaces {
            return Vec::new();
        }
        let namespaces: Vec<&String> = self.interest.namespaces.iter().flatten().collect();
        if namespaces.len() > MAX_NAMESPACES {
            return vec![self.folder_of(kind)];
        }
        namespaces.iter().map(|namespace| self.registry.key_of(kind.name, &format!("{namespace}/"))).collect()
    }

    /// The prefix of all keys of a kind, such as `/registry/pods/`.
    fn folder_of(&self, kind: &LiveKind<'_>) -> Vec<u8> {
        self.registry.key_of(kind.name, "")
    }
}
