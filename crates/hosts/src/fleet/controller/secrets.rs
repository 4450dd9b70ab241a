//! Finds all secrets that a run needs and this machine lacks, so that one refusal names them all.

use super::backup_job::list_problems_of_backup_job;
use super::passwords::read_client_password;
use crate::fleet::{Fleet, TaskError, blocking};
use common::error::{Explain as _, line};
use common::storage::Login;
use model::cluster::Needs;
use model::inventory::{Inventory, Place};

/// The secrets without which a run cannot work. Each such run also needs `auth.password`.
#[derive(Debug, Clone, Copy)]
pub struct NeededSecrets {
    /// Whether the run signs in any case, and not only for hosts that lack certificates.
    pub ca_key: bool,
    pub client_passwords: bool,
    pub member_credentials: bool,
    pub backup_key: bool,
    pub target_credentials: bool,
}

impl NeededSecrets {
    pub const ONLY_PASSWORD: Self = Self {
        ca_key: false,
        client_passwords: false,
        member_credentials: false,
        backup_key: false,
        target_credentials: false,
    };
}

impl Fleet {
    /// Reads the needed secrets, and returns an error for each one that is missing. Asks no host unless one is missing.
    ///
    /// # Errors
    /// The run was interrupted.
    pub async fn list_missing_secrets(&self, needed: NeededSecrets) -> Result<Vec<TaskError>, TaskError> {
        let mut missing = {
            // A command may ask on the terminal.
            let _paused_progress = self.controller.reporter.hold();
            let mut missing = Vec::from_iter(self.controller.login().await.err());
            let inventory = self.inventory.clone();
            missing.extend(blocking(move || read_secrets(&inventory, needed)).await?);
            missing
        };
        if !missing.is_empty() {
            missing.extend(self.require_ca_key_if_signing(needed.ca_key).await.err());
        }
        Ok(missing)
    }

    /// Fails if the members need new certificates, and the CA or its key is not available. A plan signs nothing.
    async fn require_ca_key_if_signing(&self, always_signs: bool) -> Result<(), TaskError> {
        let has_certificates = self.inventory.hosts.iter().any(|host| host.tls.is_issued());
        if !has_certificates || self.options.purpose != crate::fleet::Purpose::Use {
            return Ok(());
        }
        if always_signs {
            return self.controller.fetch_ca_key().await;
        }
        // Only the hosts show which certificates the members can keep. The run reports a failure of this observation itself.
        if self.observe(None, Needs::default(), None).await.is_err() {
            return Ok(());
        }
        if self.controller.pki().await?.members_await_signature() {
            self.controller.fetch_ca_key().await?;
        }
        Ok(())
    }
}

fn read_secrets(inventory: &Inventory, needed: NeededSecrets) -> Vec<TaskError> {
    let mut missing = Vec::new();
    if needed.client_passwords {
        missing.extend(inventory.users.present_clients().filter_map(|client| read_client_password(client).err()));
    }
    if needed.member_credentials && inventory.backup.has_own_schedule() {
        missing.extend(list_problems_of_backup_job(&inventory.backup).into_iter().map(TaskError::from));
    }
    if needed.backup_key
        && let Some(source) = &inventory.backup.identity
    {
        missing.extend(storage::encryption::read_private_key(source).err().map(TaskError::from));
    }
    if needed.target_credentials {
        missing.extend(list_missing_credentials_of_targets(inventory));
    }
    missing
}

/// Reads this machine's credentials for each S3 target, and returns the errors.
#[must_use]
pub fn list_missing_credentials_of_targets(inventory: &Inventory) -> Vec<TaskError> {
    let mut missing = Vec::new();
    for target in &inventory.backup.targets {
        if let Place::S3(bucket) = &target.place
            && let Login::Keys(keys) = &bucket.credentials
        {
            missing.extend(storage::load_credentials(keys).err().map(TaskError::from));
        }
    }
    missing
}

/// Makes one refusal of the errors about missing secrets. It has the exit status of the first. `None` without any.
#[must_use]
pub fn join_missing_secrets(mut missing: Vec<TaskError>) -> Option<TaskError> {
    if missing.len() <= 1 {
        return missing.pop();
    }
    let mut problems: Vec<String> = missing.iter().map(|error| line(error)).collect();
    // Several targets may share their credentials.
    problems.dedup();
    let hint = "this command needs all of these on this machine".to_owned();
    Some(TaskError::Problems { problems, hint: Some(hint), exit: missing[0].exit() })
}
