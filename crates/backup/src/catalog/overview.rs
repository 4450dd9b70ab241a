//! What `status` says about the stored backups. The names of the files tell it, so each place takes one request.

use super::Catalog;
use super::name::BackupName;
use common::boxed;
use common::error::line;
use etcd::snapshot::ENCRYPTED;
use etcd::snapshot::manifest::manifest_name;
use futures::future::join_all;
use model::cluster::{NewestAtTarget, StoredBackups};
use model::inventory::Place;
use report::one_line;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::time::timeout;

impl Catalog<'_> {
    /// Looks at the remote targets and, if backups are to be encrypted, at the members' folders. Each look has `limit`.
    #[boxed(?Send)]
    pub async fn survey_stored_backups(&self, limit: Duration) -> StoredBackups {
        let mut remote_targets = self.places.targets();
        remote_targets.retain(|place| matches!(place, Place::S3(_) | Place::Ssh { .. }));
        let looks = remote_targets.iter().map(async |place| {
            let newest = match self.list_names(place, limit).await {
                Ok(names) => {
                    names.iter().map(|(_file, taken)| *taken).max().map_or(NewestAtTarget::None, NewestAtTarget::Taken)
                }
                Err(reason) => NewestAtTarget::Unknown(reason),
            };
            (place.to_string(), newest)
        });
        let (targets, folders) = tokio::join!(join_all(looks), self.list_unencrypted_backups_on_members(limit));
        let mut stored = StoredBackups { targets, ..StoredBackups::default() };
        for folder in folders {
            match folder {
                Ok(paths) => stored.plain.extend(paths),
                Err(reason) => stored.listing_errors.push(reason),
            }
        }
        stored
    }

    /// For each folder, the paths or why it could not be listed. Skips unreachable hosts, which `status` already reports.
    async fn list_unencrypted_backups_on_members(&self, limit: Duration) -> Vec<Result<Vec<String>, String>> {
        if self.inventory.backup.recipients.is_empty() {
            return Vec::new();
        }
        let lists = self.inventory.hosts.iter().map(async |host| {
            let mut folders = Vec::new();
            for place in timeout(limit, self.ask_for_folders(host)).await.ok().flatten().unwrap_or_default() {
                folders.push(self.list_unencrypted_backups(&place, limit).await);
            }
            folders
        });
        join_all(lists).await.concat()
    }

    async fn list_unencrypted_backups(&self, place: &Place, limit: Duration) -> Result<Vec<String>, String> {
        let names = self.list_names(place, limit).await?;
        let files = names.iter().map(|(file, _taken)| file).filter(|file| !file.ends_with(ENCRYPTED));
        Ok(files.map(|file| one_line(&format!("{place}/{file}"))).collect())
    }

    /// Lists the cluster's backups that have a manifest, each with the time in its name. The error says why `place` was not listed.
    async fn list_names(&self, place: &Place, limit: Duration) -> Result<Vec<(String, OffsetDateTime)>, String> {
        let files = match timeout(limit, self.store_at(place).list_ordinary_files()).await {
            Ok(listing) => listing.map_err(|error| one_line(&line(&error)))?,
            Err(_elapsed) => return Err(format!("`{place}` did not answer within {} s", limit.as_secs())),
        };
        let mut names = Vec::new();
        for file in files.keys().filter(|file| files.contains_key(&manifest_name(file))) {
            if let Some(name) = BackupName::parse(file)
                && name.cluster == Some(&self.inventory.cluster)
            {
                names.push((file.clone(), name.taken));
            }
        }
        Ok(names)
    }
}
