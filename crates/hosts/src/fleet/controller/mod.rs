//! What a run has on this machine: certificates, release archives, the backup job, and its snapshot.

pub mod backup_job;
pub mod certified_names;
pub mod chosen_release;

use self::certified_names::{NameClaim, NameClaims, members_to_certify};
use self::chosen_release::choose_release;
use crate::fleet::error::{TaskError, blocking};
use crate::fleet::options::FleetOptions;
use common::boxed;
use etcd::api::Login;
use model::desired::BackupJob;
use model::desired::upgrade::Candidates;
use model::host::HostFacts;
use model::inventory::{Host, Inventory};
use pki::{self, ExpiringClient, Passphrase, Pki, PkiError, Revocations};
use release::{self, Arch, Archive};
use report::{Event, Reporter};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use time::OffsetDateTime;
use tokio::sync::{Mutex, OnceCell};

pub(crate) type SeenList = (Option<String>, Revocations);

/// Each part is loaded when it is first needed. None of them needs a host.
pub struct Controller {
    inventory: Arc<Inventory>,
    reporter: Reporter,
    options: FleetOptions,
    pki: Mutex<Option<Arc<Pki>>>,
    /// The revocation lists that the run has seen, each with the CA file of its host. A backup's has none.
    lists: Arc<Mutex<Vec<SeenList>>>,
    pub claims: Mutex<NameClaims>,
    archives: Mutex<BTreeMap<Arch, Archive>>,
    backup_job: OnceCell<BackupJob>,
    login: OnceCell<Option<Login>>,
    /// The snapshot that this run has taken.
    pub snapshot: OnceLock<PathBuf>,
    /// The host that is this machine, and the script that reboots it if the run succeeds.
    pub own_reboot: OnceLock<(Host, String)>,
}

impl Controller {
    /// Loads nothing yet. `revocation_lists` are the lists that the run has seen so far.
    pub(crate) fn new(
        inventory: &Arc<Inventory>,
        reporter: &Reporter,
        options: &FleetOptions,
        revocation_lists: &Arc<Mutex<Vec<SeenList>>>,
    ) -> Self {
        Self {
            inventory: inventory.clone(),
            reporter: reporter.clone(),
            options: options.clone(),
            pki: Mutex::default(),
            lists: revocation_lists.clone(),
            claims: Mutex::default(),
            archives: Mutex::default(),
            backup_job: OnceCell::new(),
            login: OnceCell::new(),
            snapshot: OnceLock::new(),
            own_reboot: OnceLock::new(),
        }
    }

    /// The members' backup job, with its credentials.
    pub(crate) async fn backup_job(&self) -> Result<&BackupJob, TaskError> {
        let inventory = self.inventory.clone();
        let load = async || {
            let job = blocking(move || crate::fleet::load_backup_job(&inventory.backup)).await??;
            let login = self.login().await?.filter(|_| self.inventory.backup.client.is_none());
            Ok(login.into_iter().fold(job, BackupJob::with_login))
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
            let text = blocking(move || storage::read_secret(&source)).await??;
            Ok(Some(Login { user, password: text.lines().next().unwrap_or_default().to_owned().into() }))
        };
        Ok(self.login.get_or_try_init(read).await?.as_ref())
    }

    /// The certificates in the PKI folder, and those that have to be issued.
    ///
    /// # Errors
    /// The PKI folder cannot be read, or its CA must not be used.
    #[boxed]
    pub async fn pki(&self) -> Result<Arc<Pki>, TaskError> {
        let mut slot = self.pki.lock().await;
        if let Some(pki) = &*slot {
            return Ok(pki.clone());
        }
        let (inventory, lists) = (self.inventory.clone(), self.lists.lock().await.clone());
        let claims = self.claims.lock().await.clone();
        let pki = Arc::new(blocking(move || load_pki(&inventory, &lists, &claims, None)).await??);
        *slot = Some(pki.clone());
        Ok(pki)
    }

    /// Takes in the revocation list of a host with this CA file, or of a backup of the cluster.
    pub async fn remember_revocation_list(&self, ca: Option<&String>, der: &[u8]) {
        let Some(list) = Revocations::parse(der.to_vec()) else { return };
        let mut slot = self.pki.lock().await;
        let (mut lists, seen) = (self.lists.lock().await, (ca.cloned(), list));
        if !lists.contains(&seen) {
            slot.take_if(|pki| !seen.1.serials.is_subset(&pki.revocations().serials));
            lists.push(seen);
        }
    }

    /// Takes in the former names of a member.
    pub(crate) async fn remember_former_names(&self, host: &Host, facts: &HostFacts) {
        let Some(claim) = NameClaim::of(host, facts) else { return };
        let known = self.claims.lock().await.insert(host.name.clone(), claim.clone());
        if known != Some(claim) {
            self.forget_pki().await;
        }
    }

    /// Issues the missing certificates, in memory. Asks for the passphrase if the CA key is needed and encrypted.
    ///
    /// # Errors
    /// As [`Controller::pki`], or the right passphrase is not available.
    pub async fn issued_pki(&self) -> Result<Arc<Pki>, TaskError> {
        let pki = self.pki().await?;
        let Some(request) = pki.passphrase_request().cloned() else { return Ok(pki) };
        let (inventory, lists) = (self.inventory.clone(), self.lists.lock().await.clone());
        let claims = self.claims.lock().await.clone();
        let issue = move |passphrase: Option<&Passphrase>| match passphrase {
            None => Err(PkiError::NoPassphrase(request.clone())),
            passphrase => load_pki(&inventory, &lists, &claims, passphrase),
        };
        Ok(Arc::new(self.with_passphrase(issue).await?))
    }

    /// Does work on the PKI folder, and does it again with the CA key's passphrase if it asks for that.
    ///
    /// # Errors
    /// The work fails, or the right passphrase is not available.
    pub async fn with_passphrase<T: Send + 'static>(
        &self,
        work: impl Fn(Option<&Passphrase>) -> Result<T, PkiError> + Clone + Send + 'static,
    ) -> Result<T, TaskError> {
        let attempt = |passphrase: Option<Passphrase>| {
            let work = work.clone();
            blocking(move || work(passphrase.as_ref()))
        };
        let (request, provider) = match (attempt(None).await?, &self.options.passphrase_provider) {
            (Err(PkiError::NoPassphrase(request)), Some(provider)) => (request, provider),
            (done, _) => return Ok(done?),
        };
        let mut attempts = 0;
        loop {
            let passphrase = provider.passphrase(&request, attempts > 0).await;
            let passphrase = passphrase.map_err(|error| TaskError::Passphrase(Arc::new(error)))?;
            attempts += 1;
            match attempt(Some(passphrase)).await? {
                Err(error) if error.is_wrong_passphrase() && attempts < provider.max_attempts() => {}
                done => return Ok(done?),
            }
        }
    }

    /// The client certificates in the PKI folder that have expired or expire soon.
    pub async fn expiring_clients(&self) -> Vec<ExpiringClient> {
        let inventory = self.inventory.clone();
        let expiring = blocking(move || pki::expiring_clients(&inventory.pki, OffsetDateTime::now_utc())).await;
        // A folder that cannot be read is reported where its content is needed.
        expiring.ok().and_then(Result::ok).unwrap_or_default()
    }

    /// A warning about each of them, with the command that renews it.
    pub async fn client_certificate_warnings(&self) -> Vec<String> {
        let file = self.inventory.shell_path();
        let warning = |client: ExpiringClient| {
            format!("{client}; renew it with `etcd-ha certs issue -i {file} {}`", client.flags())
        };
        self.expiring_clients().await.into_iter().map(warning).collect()
    }

    /// Drops the cached certificates after a change of the PKI folder.
    pub async fn forget_pki(&self) {
        *self.pki.lock().await = None;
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

    /// The candidate to use on hosts with these architectures. See [`choose_release`].
    pub async fn choose_release(
        &self,
        candidates: &Candidates,
        architectures: BTreeSet<Arch>,
    ) -> Result<semver::Version, TaskError> {
        let inventory = self.inventory.clone();
        let cache = self.options.cache.clone();
        let candidates = candidates.clone();
        blocking(move || choose_release(&inventory, &candidates, &architectures, &cache)).await
    }

    /// A release for a private etcd that reads data of this version. If the source lacks that version, the release is the
    /// inventory's of the same minor version, or else one that an earlier etcd-ha chose.
    pub async fn archive_for_data_of(&self, version: &semver::Version, arch: Arch) -> Result<Archive, TaskError> {
        let desired = &self.inventory.version;
        let error = match self.obtain(Arc::new(self.inventory.at(version.clone())), arch).await {
            Ok(archive) => return Ok(archive),
            Err(error) => error,
        };
        let is_same_minor = desired.minor == version.minor;
        if is_same_minor && desired != version && !self.inventory.is_unversioned() {
            return self.archive(arch).await;
        }
        let preferred = if is_same_minor { desired } else { version };
        let candidates = Candidates::new(preferred.clone(), &[]);
        let chosen = self.choose_release(&candidates, [arch].into()).await?;
        if chosen == *version {
            return Err(error);
        }
        if let Some(message) = candidates.warning(&chosen) {
            self.reporter.emit(Event::Warning { host: None, message });
        }
        self.obtain(Arc::new(self.inventory.at(chosen)), arch).await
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

/// The PKI folder, with the revocations of those lists that are of its CA.
fn load_pki(
    inventory: &Inventory,
    lists: &[SeenList],
    claims: &NameClaims,
    passphrase: Option<&Passphrase>,
) -> Result<Pki, PkiError> {
    let (members, now) = (members_to_certify(inventory, claims)?, OffsetDateTime::now_utc());
    let load =
        |lists: &[Revocations]| Pki::with_lists(&inventory.pki, &inventory.cluster, &members, lists, passphrase, now);
    let pki = load(&[])?;
    let is_new = |(ca, list): &&SeenList| {
        !list.serials.is_subset(&pki.revocations().serials)
            && ca.as_ref().is_none_or(|ca| !pki::shared_cas(&[ca, pki.ca_pem()]).is_empty())
    };
    let new: Vec<Revocations> = lists.iter().filter(is_new).map(|(_, list)| list.clone()).collect();
    if new.is_empty() || pki.creates_ca() { Ok(pki) } else { load(&new) }
}
