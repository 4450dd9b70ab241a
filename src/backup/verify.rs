//! Fetches stored backups, and verifies them.

use super::catalog::{LATEST, Stored};
use super::manifest::{ENCRYPTED, Proof};
use super::session::{Backups, Opened, during, measure};
use super::store::{Store, on_thread};
use crate::fleet::TaskError;
use crate::inventory::Place;
use crate::report::human_bytes;
use common::error::{ExitStatus, line};
use etcd::snapshot::NewSnapshot;
use std::path::PathBuf;
use storage::encryption::decrypt;

impl Backups<'_> {
    /// All copies of the backup that the user names. At least one.
    ///
    /// # Errors
    /// There is no such backup.
    pub async fn copies(&self, name: &str) -> Result<Vec<Stored>, TaskError> {
        Some(self.find(name).await?).filter(|copies| !copies.is_empty()).ok_or_else(|| self.missing(name))
    }

    fn missing(&self, name: &str) -> TaskError {
        let places: Vec<String> = self.places(&[]).iter().map(|place| format!("`{place}`")).collect();
        let which =
            if name == LATEST { format!("of this cluster in {}", places.join(", ")) } else { format!("`{name}`") };
        let hint = "`etcd-ha backup list` shows the backups, and `latest` is the newest; name one of another place by its path or URL";
        TaskError::problem(ExitStatus::Usage, format!("there is no backup {which}"), hint)
    }

    /// The first intact copy of the backup that the user names.
    ///
    /// # Errors
    /// There is no such backup, or no copy can be used.
    pub async fn open(&self, name: &str) -> Result<Opened, TaskError> {
        let mut failure: Option<TaskError> = None;
        for copy in self.find(name).await? {
            if let Some(error) = &failure {
                self.warn(format!("{}; trying another copy", line(error)));
            }
            match self.open_copy(&Store::new(self, &copy.place), &copy).await {
                Ok(opened) => return Ok(opened),
                Err(error) => failure = Some(error),
            }
        }
        Err(failure.unwrap_or_else(|| self.missing(name)))
    }

    /// The file on the controller, as its manifest describes it.
    async fn fetch(&self, store: &Store<'_>, stored: &Stored) -> Result<(PathBuf, Option<NewSnapshot>), TaskError> {
        let damaged = |reason| Err(TaskError::BadBackup { name: stored.to_string(), reason });
        stored.wrong_size().map_or(Ok(()), damaged)?;
        self.step(format!("reading {stored} ({})", human_bytes(stored.size)));
        let (path, temporary) = if let Place::Folder(folder) = &stored.place {
            (folder.join(&stored.file), None)
        } else {
            let file = self.temporary()?;
            store.get(&stored.file, stored.size, file.path()).await?;
            (file.path().to_owned(), Some(file))
        };
        if let Some(manifest) = &stored.manifest
            && measure(&path).await?.1 != manifest.sha256
        {
            damaged("it was changed: its SHA-256 is not the one in its manifest".to_owned())?;
        }
        Ok((path, temporary))
    }

    async fn open_copy(&self, store: &Store<'_>, stored: &Stored) -> Result<Opened, TaskError> {
        if self.lacks_key_for(stored) {
            let hint = "name the private key with `--identity FILE`, or in the inventory's `backup.encrypt.identity`";
            return Err(TaskError::problem(ExitStatus::Usage, format!("`{stored}` is encrypted"), hint));
        }
        let (mut path, mut temporary) = self.fetch(store, stored).await?;
        if let Some(identity) =
            self.fleet.inventory.backup.identity.clone().filter(|_| stored.file.ends_with(ENCRYPTED))
        {
            let plain = self.temporary()?;
            let to = plain.path().to_owned();
            on_thread(move || decrypt(&identity, &path, &to)).await.map_err(|error| during(stored, &error))?;
            (path, temporary) = (plain.path().to_owned(), Some(plain));
        }
        let mut opened = Opened::of(stored.to_string(), path, temporary).await?;
        opened.manifest.clone_from(&stored.manifest);
        Ok(opened)
    }

    fn lacks_key_for(&self, stored: &Stored) -> bool {
        stored.file.ends_with(ENCRYPTED) && self.fleet.inventory.backup.identity.is_none()
    }

    /// Compares a backup with the members, as far as they still have its revision.
    pub(super) async fn prove_again(&self, opened: &Opened) -> Result<Proof, TaskError> {
        let Some(manifest) = &opened.manifest else { return self.prove(opened, "", "").await };
        // The file is unchanged, so an earlier comparison still holds. A difference now would be damage on the members' side.
        if manifest.proof.is_confirmed() {
            return Ok(manifest.proof.clone());
        }
        let proof = self.prove(opened, &manifest.member, &manifest.cluster_id).await?;
        let stays_damaged = matches!(manifest.proof, Proof::Damaged { .. }) && !proof.is_confirmed();
        Ok(if stays_damaged { manifest.proof.clone() } else { proof })
    }

    /// Verifies a copy as far as possible, and notes the result in its manifest.
    ///
    /// # Errors
    /// The copy cannot be fetched or decrypted. A damaged one is no error.
    pub async fn verify(&self, stored: &mut Stored) -> Result<Proof, TaskError> {
        let store = Store::new(self, &stored.place);
        let checked = match &stored.manifest {
            Some(_) if self.lacks_key_for(stored) => self.fetch(&store, stored).await.map(|_| Proof::Checksum),
            _ => async { self.prove_again(&self.open_copy(&store, stored).await?).await }.await,
        };
        let proof = match checked {
            Err(TaskError::BadBackup { reason, .. }) => Proof::Damaged { reason },
            checked => checked?,
        };
        // The snapshots that other commands take have another kind of manifest, without a CA.
        if let Some(manifest) =
            stored.manifest.as_mut().filter(|manifest| manifest.ca.is_some() && manifest.proof != proof)
            && (proof != Proof::Checksum || manifest.proof == Proof::Unverified)
        {
            manifest.proof = proof.clone();
            if let Err(error) = self.write_manifest(&store, manifest).await {
                self.warn(format!("the result is not noted in the manifest: {}", line(&error)));
            }
        }
        Ok(proof)
    }
}
