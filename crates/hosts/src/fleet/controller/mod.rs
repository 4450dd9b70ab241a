//! What a run has on this machine: certificates, release archives, the backup job, and its snapshot.

pub mod backup_job;
mod certificates;
pub mod certified_names;
pub mod passwords;
pub mod pki_inputs;
pub mod secrets;

use self::certified_names::NameClaims;
use self::pki_inputs::PkiMemory;
use crate::fleet::error::{TaskError, blocking};
use crate::fleet::options::FleetOptions;
use crate::fleet::users::Passwords;
use common::boxed;
use etcd::api::Login;
use etcd::snapshot::NewSnapshot;
use model::desired::BackupJob;
use model::inventory::{Host, Inventory};
use pki::{Holding, Pki};
use release::{self, Arch, Archive};
use report::{Event, Reporter};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::sync::{Mutex, OnceCell};

/// Each part is loaded when it is first needed. None of them needs a host.
pub struct Controller {
    inventory: Arc<Inventory>,
    reporter: Reporter,
    options: FleetOptions,
    pki: Mutex<Option<Arc<Pki>>>,
    memory: Arc<Mutex<PkiMemory>>,
    /// The certificates on the observed hosts, by host name.
    holdings: Mutex<BTreeMap<String, Holding>>,
    claims: Mutex<NameClaims>,
    archives: Mutex<BTreeMap<Arch, Archive>>,
    backup_job: OnceCell<BackupJob>,
    login: OnceCell<Option<Login>>,
    client_passwords: OnceCell<Passwords>,
    readable_passwords: OnceCell<Passwords>,
    /// The warning that the command for the CA key has failed, so that this machine has no admin certificate.
    pub unsigned_admin_warning: OnceLock<String>,
    /// The snapshot that this run has taken.
    pub snapshot: OnceLock<PathBuf>,
    /// The snapshot of a restore as a gzip file, which all uploads share. `None` if the plain one arrives sooner.
    pub compressed_upload: OnceCell<Option<NewSnapshot>>,
    /// The hosts whose restored members this run could compare with nothing. Not set if the run has compared none.
    pub uncompared: OnceLock<Vec<String>>,
    /// The host that is this machine, and the script that reboots it if the run succeeds.
    pub own_reboot: OnceLock<(Host, String)>,
}

impl Controller {
    /// Loads nothing yet. `memory` has what the earlier passes of the run have seen and issued.
    pub(crate) fn new(
        inventory: &Arc<Inventory>,
        reporter: &Reporter,
        options: &FleetOptions,
        memory: &Arc<Mutex<PkiMemory>>,
    ) -> Self {
        Self {
            inventory: inventory.clone(),
            reporter: reporter.clone(),
            options: options.clone(),
            pki: Mutex::default(),
            memory: memory.clone(),
            holdings: Mutex::default(),
            claims: Mutex::default(),
            archives: Mutex::default(),
            backup_job: OnceCell::new(),
            login: OnceCell::new(),
            client_passwords: OnceCell::new(),
            readable_passwords: OnceCell::new(),
            unsigned_admin_warning: OnceLock::new(),
            snapshot: OnceLock::new(),
            compressed_upload: OnceCell::new(),
            uncompared: OnceLock::new(),
            own_reboot: OnceLock::new(),
        }
    }

    /// The members' backup job, with its credentials.
    pub(crate) async fn backup_job(&self) -> Result<&BackupJob, TaskError> {
        let inventory = self.inventory.clone();
        let load = async || {
            let job = blocking(move || crate::fleet::load_backup_job(&inventory.backup)).await??;
            if !model::users::gives_job_its_password(&self.inventory) {
                return Ok(job);
            }
            Ok(self.login().await?.into_iter().fold(job, BackupJob::with_login))
        };
        self.backup_job.get_or_try_init(load).await
    }

    /// The inventory's user of etcd. The password is the first line of its source.
    ///
    /// # Errors
    /// The source cannot be read.
    pub async fn login(&self) -> Result<Option<&Login>, TaskError> {
        let read = async || {
            let Some((user, source)) = self.inventory.auth.clone() else { return Ok::<_, TaskError>(None) };
            let password = self.options.own_password.get_or_read(&source).await?;
            Ok(Some(Login { user, password }))
        };
        Ok(self.login.get_or_try_init(read).await?.as_ref())
    }

    /// The passwords of the declared clients, by user.
    ///
    /// # Errors
    /// A source cannot be read, or has no valid password.
    pub async fn client_passwords(&self) -> Result<&Passwords, TaskError> {
        let inventory = self.inventory.clone();
        let read = async || {
            // A command may ask on the terminal.
            let _paused_progress = self.reporter.hold();
            blocking(move || passwords::read_client_passwords(&inventory.users)).await?
        };
        self.client_passwords.get_or_try_init(read).await
    }

    /// All declared passwords that this machine can read, by user. The first call warns of each client's that it cannot.
    pub async fn readable_passwords(&self) -> &Passwords {
        self.readable_passwords.get_or_init(|| self.read_available_passwords()).await
    }

    /// Takes over the passwords that the controller of an earlier pass has read, so that no command asks the user twice.
    pub(crate) async fn inherit_readable_passwords(&self, earlier: &Self) {
        let has_same_sources =
            self.inventory.users == earlier.inventory.users && self.inventory.auth == earlier.inventory.auth;
        if has_same_sources && let Some(passwords) = earlier.readable_passwords.get() {
            self.readable_passwords.get_or_init(async || passwords.clone()).await;
        }
    }

    async fn read_available_passwords(&self) -> Passwords {
        let mut readable = Passwords::new();
        // The planner has said why etcd-ha's own password is missing.
        if let Ok(Some(login)) = self.login().await {
            readable.insert(login.user.clone(), login.password.clone());
        }
        for client in self.inventory.users.present_clients() {
            let entry = client.clone();
            // A command may ask on the terminal.
            let paused_progress = self.reporter.hold();
            let password = blocking(move || passwords::read_client_password(&entry)).await.flatten();
            drop(paused_progress);
            match password {
                Ok(password) => readable.extend(password.map(|password| (client.user.clone(), password))),
                Err(error) => self.reporter.emit(Event::Warning { host: None, message: common::error::line(&error) }),
            }
        }
        readable
    }

    /// The verified release archive for an architecture. Fetches it if it is not on the controller.
    ///
    /// # Errors
    /// The archive is not available, or does not pass the checks.
    #[boxed]
    pub async fn archive(&self, arch: Arch) -> Result<Archive, TaskError> {
        let mut archives = self.archives.lock().await;
        if let Some(archive) = archives.get(&arch) {
            return Ok(archive.clone());
        }
        let archive = self.obtain(self.inventory.clone(), arch).await?;
        archives.insert(arch, archive.clone());
        Ok(archive)
    }

    /// A release for a private etcd that reads data of this version. If the source lacks that version, the release is the
    /// inventory's of the same minor version.
    pub async fn archive_for_data_of(&self, version: &semver::Version, arch: Arch) -> Result<Archive, TaskError> {
        let desired = &self.inventory.version;
        let same_release = self.obtain(Arc::new(self.inventory.at(version.clone())), arch).await;
        if same_release.is_err() && desired.minor == version.minor && desired != version {
            return self.archive(arch).await;
        }
        same_release
    }

    async fn obtain(&self, inventory: Arc<Inventory>, arch: Arch) -> Result<Archive, TaskError> {
        let (reporter, cache) = (self.reporter.clone(), self.options.cache.clone());
        let fetch = move || {
            let progress = |release::Progress { message, done, total }: release::Progress<'_>| {
                reporter.emit(Event::progress("controller", "fetch_release", message, Some(done), total));
            };
            let network = release::Network::from_env();
            release::obtain(&network, &inventory.source(), &inventory.version, arch, &cache, &progress)
        };
        Ok(blocking(fetch).await??)
    }

    /// The digests of the archives that this run used, by architecture. Empty if the release was packed from binaries.
    pub async fn archive_digests(&self) -> BTreeMap<Arch, String> {
        if matches!(self.inventory.release, release::Source::Binaries(_)) {
            return BTreeMap::new();
        }
        let archives = self.archives.lock().await;
        archives.iter().map(|(arch, archive)| (*arch, archive.sha256.clone())).collect()
    }

    /// Whether the archive for an architecture is on the controller.
    pub(crate) async fn has_archive(&self, arch: Arch) -> Result<bool, TaskError> {
        let mut archives = self.archives.lock().await;
        if !archives.contains_key(&arch) {
            let (inventory, cache) = (self.inventory.clone(), self.options.cache.clone());
            let find = move || release::obtain_offline(&inventory.source(), &inventory.version, arch, &cache);
            archives.extend(blocking(find).await??.map(|archive| (arch, archive)));
        }
        Ok(archives.contains_key(&arch))
    }
}
