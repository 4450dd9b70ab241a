//! Fetches stored backups, and verifies them.

pub mod drill;
pub mod proof;

use crate::catalog::store::{Store, on_thread};
use crate::catalog::{LATEST, Stored};
use crate::choose::Purpose;
use crate::manifest::{DamageKind, ENCRYPTED, ITS_MANIFEST, Proof};
use crate::session::{Backups, Opened, during};
use common::boxed;
use common::error::{ExitStatus, line};
use etcd::snapshot::NewSnapshot;
use hosts::fleet::TaskError;
use model::inventory::Place;
use report::human_bytes;
use std::path::{Path, PathBuf};
use storage::StorageError;
use storage::encryption::decrypt;

impl Backups<'_> {
    /// All copies of the backup that the user names. At least one.
    ///
    /// # Errors
    /// There is no such backup.
    pub async fn copies(&self, name: &str) -> Result<Vec<Stored>, TaskError> {
        Some(self.find(name, Purpose::Read).await?)
            .filter(|copies| !copies.is_empty())
            .ok_or_else(|| self.missing(name))
    }

    fn missing(&self, name: &str) -> TaskError {
        let places: Vec<String> = self.places(&[]).iter().map(|place| format!("`{place}`")).collect();
        let which =
            if name == LATEST { format!("of this cluster in {}", places.join(", ")) } else { format!("`{name}`") };
        let hint = "`etcd-ha backup list` shows the backups, and `latest` is the newest; name one of another place by its path or URL. \
                    For deleted keys, `etcd-ha undelete` often needs no backup";
        TaskError::problem(ExitStatus::Usage, format!("there is no backup {which}"), hint)
    }

    /// The first intact copy of the backup that the user names for a restore.
    ///
    /// # Errors
    /// There is no such backup, `latest` is in doubt, or no copy can be used.
    #[boxed(?Send)]
    pub async fn open(&self, name: &str) -> Result<Opened, TaskError> {
        self.open_for(name, Purpose::Restore).await
    }

    /// The same for looking into a backup, where most doubts are only warnings.
    ///
    /// # Errors
    /// As [`Backups::open`].
    #[boxed(?Send)]
    pub async fn open_to_read(&self, name: &str) -> Result<Opened, TaskError> {
        let opened = self.open_for(name, Purpose::Read).await?;
        if let Some(manifest) = opened.manifest.as_ref().filter(|manifest| manifest.proof.is_contradicted()) {
            self.warn(format!("{}: {}", opened.name, manifest.proof));
        }
        Ok(opened)
    }

    async fn open_for(&self, name: &str, purpose: Purpose) -> Result<Opened, TaskError> {
        let mut failure: Option<TaskError> = None;
        let mut copies = self.find(name, purpose).await?;
        copies.sort_by_key(|copy| (!copy.entry().is_usable(), copy.manifest.is_none()));
        for mut copy in copies {
            if let Some(error) = &failure {
                self.warn(format!("{}; trying another copy", line(error)));
            }
            match self.open_copy(&Store::new(self, &copy.place), &mut copy).await {
                Ok(opened) => return Ok(opened),
                Err(error) => failure = Some(error.into()),
            }
        }
        if name == LATEST
            && matches!(failure, Some(TaskError::BadBackup { .. }))
            && let Some(other) = self.before_latest().await
        {
            self.warn(format!("the newest backup is damaged; the next candidate is {}", other.summary()));
        }
        Err(failure.unwrap_or_else(|| self.missing(name)))
    }

    /// The file on the controller, with the size that its manifest says.
    pub(super) async fn fetch(
        &self,
        store: &Store<'_>,
        stored: &Stored,
    ) -> Result<(PathBuf, Option<NewSnapshot>), VerifyError> {
        if let Some(reason) = stored.wrong_size() {
            return Err(VerifyError::Damaged { name: stored.to_string(), reason, kind: DamageKind::Mismatch });
        }
        self.step(format!("reading {stored} ({})", human_bytes(stored.size)));
        let (path, temporary) = if let Place::Folder(folder) = &stored.place {
            (folder.join(&stored.file), None)
        } else {
            let file = self.temporary()?;
            self.writing("downloading", file.path(), stored.size, store.get(&stored.file, stored.size, file.path()))
                .await?;
            (file.path().to_owned(), Some(file))
        };
        Ok((path, temporary))
    }

    /// Compares the SHA-256 of a file with that in its manifest.
    pub(super) async fn check_digest(&self, stored: &Stored, path: &Path) -> Result<(), VerifyError> {
        match &stored.manifest {
            Some(manifest) if self.sha256(path).await? != manifest.sha256 => {
                let reason = format!("it was changed: its SHA-256 is not the one in {ITS_MANIFEST}");
                Err(VerifyError::Damaged { name: stored.to_string(), reason, kind: DamageKind::Mismatch })
            }
            _ => Ok(()),
        }
    }

    /// Reads a copy, and completes its manifest in memory.
    #[boxed(?Send)]
    pub(super) async fn open_copy<'p>(&self, store: &Store<'p>, stored: &mut Stored) -> Result<Opened, VerifyError> {
        stored.require_known_format()?;
        if self.lacks_key_for(stored) {
            let hint = "name the private key with `--identity FILE`, or in the inventory's `backup.encrypt.identity`";
            return Err(TaskError::problem(ExitStatus::Usage, format!("`{stored}` is encrypted"), hint).into());
        }
        let (mut path, mut temporary) = self.fetch(store, stored).await?;
        if let Some(identity) =
            self.fleet.inventory.backup.identity.clone().filter(|_| stored.file.ends_with(ENCRYPTED))
        {
            self.check_digest(stored, &path).await?;
            let plain = self.temporary()?;
            let to = plain.path().to_owned();
            let decrypted = on_thread(move || decrypt(&identity, &path, &to));
            let decrypted = self.writing("decrypting", plain.path(), stored.size, decrypted).await;
            if let (Some(manifest), Ok(()) | Err(TaskError::Storage(StorageError::WrongKey))) =
                (&mut stored.manifest, &decrypted)
            {
                manifest.wrong_key = decrypted.is_err();
            }
            decrypted.map_err(|error| match error {
                TaskError::Storage(StorageError::Damaged(_)) => {
                    TaskError::BadBackup { name: stored.to_string(), reason: line(&error) }
                }
                error => during(&stored, &error),
            })?;
            (path, temporary) = (plain.path().to_owned(), Some(plain));
        }
        let mut opened = match &stored.manifest {
            Some(manifest) if !stored.file.ends_with(ENCRYPTED) => {
                let opened = self.open_snapshot(stored.to_string(), path.clone(), None).await;
                // Opening a file hashes it. Only one that fails is hashed again, to tell whether it was changed.
                if !opened.as_ref().is_ok_and(|opened| opened.contents.sha256 == manifest.sha256) {
                    self.check_digest(stored, &path).await?;
                }
                opened?.in_file(temporary)
            }
            Some(_) => self.open_snapshot(stored.to_string(), path, temporary).await?,
            None => self.open_any(stored.to_string(), path, temporary).await?,
        };
        if let Some(manifest) = &mut stored.manifest {
            manifest.set_content(opened.contents.newest, opened.keys.count());
        }
        opened.manifest.clone_from(&stored.manifest);
        Ok(opened)
    }

    fn lacks_key_for(&self, stored: &Stored) -> bool {
        stored.file.ends_with(ENCRYPTED) && self.fleet.inventory.backup.identity.is_none()
    }

    /// Compares a backup with the members, as far as they still have its revision.
    pub(super) async fn prove_again(&self, opened: &Opened) -> Result<Proof, VerifyError> {
        let Some(manifest) = &opened.manifest else { return self.prove(opened, "", "").await };
        // The file is unchanged, so an earlier comparison still holds. A difference now would be damage on the members' side.
        if manifest.proof.is_confirmed() {
            return Ok(manifest.proof.clone());
        }
        let proof = self.prove(opened, &manifest.member, &manifest.cluster_id).await?;
        let stays_damaged =
            matches!(manifest.proof, Proof::Damaged { .. }) && !manifest.proof.is_mismatch() && !proof.is_confirmed();
        Ok(if stays_damaged { manifest.proof.clone() } else { proof })
    }

    /// Verifies a copy as far as possible, and notes the result in its manifest. Also returns the copy, if it can be read.
    ///
    /// # Errors
    /// The copy cannot be fetched or decrypted. A damaged one is no error.
    #[boxed(?Send)]
    pub async fn verify(&self, stored: &mut Stored) -> Result<(Proof, Option<Opened>), TaskError> {
        self.verify_in(&Store::new(self, &stored.place), stored, true).await
    }

    pub(super) async fn verify_in(
        &self,
        store: &Store<'_>,
        stored: &mut Stored,
        notes: bool,
    ) -> Result<(Proof, Option<Opened>), TaskError> {
        let (before, mut opened) = (stored.manifest.clone(), None);
        let checked = if before.is_some() && self.lacks_key_for(stored) {
            // The right checksum does not refute what a verification with the key has found.
            let proof = if stored.entry().is_usable() { Proof::Checksum } else { stored.proof() };
            let checked = async {
                let (path, _temporary) = self.fetch(store, stored).await?;
                self.check_digest(stored, &path).await
            };
            checked.await.map(|()| proof)
        } else {
            async { self.prove_again(opened.insert(self.open_copy(store, stored).await?)).await }.await
        };
        let checked = match checked {
            Err(VerifyError::Damaged { reason, kind, .. }) => Ok(Proof::Damaged { reason, kind: Some(kind) }),
            checked => checked,
        };
        if let (Some(manifest), Ok(proof)) = (&mut stored.manifest, &checked)
            && (*proof != Proof::Checksum || manifest.proof == Proof::Unverified)
        {
            manifest.set_proof(proof.clone());
        }
        if let Some(manifest) = stored.manifest.as_ref().filter(|_| notes && stored.manifest != before)
            && let Err(error) = self.write_manifest(store, manifest).await
        {
            self.warn(format!("the result is not noted in the manifest: {}", line(&error)));
        }
        Ok((checked?, opened))
    }
}

#[derive(Debug)]
pub(crate) enum VerifyError {
    Damaged {
        name: String,
        reason: String,
        kind: DamageKind,
    },
    /// The verification did not finish, which says nothing about the backup.
    Unfinished(TaskError),
}

impl From<TaskError> for VerifyError {
    fn from(error: TaskError) -> Self {
        match error {
            TaskError::BadBackup { name, reason } => Self::Damaged { name, reason, kind: DamageKind::Other },
            error => Self::Unfinished(error),
        }
    }
}

impl From<VerifyError> for TaskError {
    fn from(error: VerifyError) -> Self {
        match error {
            VerifyError::Damaged { name, reason, .. } => Self::BadBackup { name, reason },
            VerifyError::Unfinished(error) => error,
        }
    }
}
