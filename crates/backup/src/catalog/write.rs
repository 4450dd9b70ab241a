//! Writes and deletes backups, each with its manifest.

use super::Catalog;
use super::store::Store;
use super::stored::Stored;
use crate::workspace::ByteProgress;
use common::error::ExitStatus;
use common::files::create_ignored_folder;
use etcd::snapshot::manifest::{Manifest, manifest_name};
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::desired::sha256;
use model::inventory::Place;
use std::path::Path;
use storage::StorageError;

impl Catalog<'_> {
    /// Copies a local file and its manifest to all `places` at once, with one progress bar. Returns the result for each place.
    pub(crate) async fn add_backup(
        &self,
        file: &Path,
        manifest: &Manifest,
        places: &[Place],
    ) -> Vec<Result<Stored, TaskError>> {
        let mut stores: Vec<Store<'_>> = places.iter().map(|place| self.store_at(place)).collect();
        // A hard link saves the copying. Only one folder gets it, so that the copies stay independent.
        if let Some(first_folder) = stores.iter_mut().find(|store| matches!(store.place, Place::Folder(_))) {
            first_folder.may_link = true;
        }
        let total = manifest.size * stores.len() as u64;
        let progress = || ByteProgress { done: stores.iter().map(Store::bytes_sent).sum(), total };
        let copying = join_all(stores.iter().map(|store| store.add_backup(file, manifest.clone())));
        self.workspace.notifier.show_progress("copying", progress, copying).await
    }
}

impl Store<'_> {
    /// Copies a local file to this place, under a name that no other backup has, and then writes its manifest.
    async fn add_backup(&self, file: &Path, mut manifest: Manifest) -> Result<Stored, TaskError> {
        let place = self.place.to_string();
        let shown_place = if place == "." { "the current folder" } else { &place };
        self.catalog.workspace.notifier.step(format!("copying the snapshot to {shown_place}"));
        let default_folder = self.catalog.places.default_folder();
        if self.place == Place::Folder(default_folder.clone()) {
            create_ignored_folder(&default_folder).map_err(|error| {
                let problem = format!("cannot write to `{place}`: {error}");
                TaskError::problem(
                    ExitStatus::Failed,
                    problem,
                    "name another place with `--to`, or in `backup.targets`",
                )
            })?;
        }
        manifest.file = self.find_free_name(&manifest.file).await;
        self.put(&manifest.file, file, &(manifest.size, manifest.sha256.clone())).await?;
        self.write_manifest(&manifest).await?;
        Ok(Stored {
            newer: None,
            place: self.place.clone(),
            file: manifest.file.clone(),
            size: manifest.size,
            manifest: Some(manifest),
        })
    }

    /// Returns `desired` or, if a backup has that name, the first free one of `NAME-2.db`, `NAME-3.db` and so on.
    /// Names have whole seconds, and another backup of the same second may have other data.
    async fn find_free_name(&self, desired: &str) -> String {
        let (stem, extension) = desired.split_at(desired.rfind(".db").unwrap_or_default());
        // If the listing fails, the name counts as free. The upload that follows reports a place that does not work.
        let existing_files = self.list(stem).await.unwrap_or_default();
        let mut name = desired.to_owned();
        let mut number = 1;
        // The manifest decides, since an encrypted and an unencrypted backup would share it.
        while existing_files.contains_key(&manifest_name(&name)) {
            number += 1;
            name = format!("{stem}-{number}{extension}");
        }
        name
    }

    /// Writes or replaces the JSON file that describes a backup at this place.
    pub(crate) async fn write_manifest(&self, manifest: &Manifest) -> Result<(), TaskError> {
        let file = self.catalog.workspace.folder.create_temporary()?;
        let json = manifest.to_json();
        std::fs::write(file.path(), &json).map_err(StorageError::Io)?;
        self.put(&manifest_name(&manifest.file), file.path(), &(json.len() as u64, sha256(&json))).await
    }

    /// Deletes a backup, and its manifest if it has one. The manifest goes last, so that an interrupted deletion is still listed.
    pub(crate) async fn delete_backup(&self, backup: &Stored) -> Result<(), TaskError> {
        self.delete(&backup.file).await?;
        // A manifest with the matching name may still exist: that of the encrypted original, if the user has decrypted this file.
        if backup.manifest.is_none() {
            return Ok(());
        }
        self.delete(&manifest_name(&backup.file)).await
    }
}
