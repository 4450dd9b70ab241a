//! The certificates of a run: loads them when they are needed, and again when a host shows something new.

use super::Controller;
use super::certified_names::NameClaim;
use super::pki_inputs::PkiInputs;
use crate::fleet::error::{TaskError, blocking};
use common::boxed;
use model::cluster::presented::describe_member_chains;
use model::desired::describe_holding;
use model::host::HostFacts;
use model::inventory::Host;
use pki::{ExpiringClient, Holding, Pair, Passphrase, Pki, PkiError, Revocations, find_presented_serials};
use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;
use time::OffsetDateTime;

impl Controller {
    /// The certificates that exist, and those that have to be issued.
    ///
    /// # Errors
    /// The PKI folder cannot be read, or its CA must not be used.
    #[boxed]
    pub async fn pki(&self) -> Result<Arc<Pki>, TaskError> {
        let mut slot = self.pki.lock().await;
        if let Some(pki) = &*slot {
            return Ok(pki.clone());
        }
        let inputs = self.collect_pki_inputs().await;
        let pki = Arc::new(blocking(move || inputs.load(None)).await??);
        *slot = Some(pki.clone());
        Ok(pki)
    }

    /// Returns what the run knows now, in order to load the certificates on another thread.
    pub async fn collect_pki_inputs(&self) -> PkiInputs {
        let memory = self.memory.lock().await.clone();
        let claims = self.claims.lock().await.clone();
        let holdings = self.holdings.lock().await.clone();
        PkiInputs { inventory: self.inventory.clone(), purpose: self.options.purpose, memory, claims, holdings }
    }

    /// Takes in the revocation list of a host with this CA file, or of a backup of the cluster.
    pub async fn remember_revocation_list(&self, ca: Option<&String>, der: &[u8]) {
        let Some(list) = Revocations::parse(der.to_vec()) else { return };
        let mut slot = self.pki.lock().await;
        let lists = &mut self.memory.lock().await.lists;
        let seen = (ca.cloned(), list);
        if !lists.contains(&seen) {
            slot.take_if(|pki| !pki.has_found_list() || !seen.1.serials.is_subset(&pki.revocations().serials));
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

    /// Takes in the certificates that a host has, so that its member can keep them.
    pub(crate) async fn remember_held_certificates(&self, host: &Host, facts: &HostFacts) {
        self.remember_member_chains(host, facts).await;
        let mut holding = describe_holding(host, facts);
        let limit = &self.options.deploy_limit;
        if !limit.is_empty() && !limit.contains(&host.name) {
            holding = exempt_from_changes(holding);
        }
        let mut loaded_pki = self.pki.lock().await;
        let mut holdings = self.holdings.lock().await;
        if holdings.get(&host.name).is_some_and(|known| have_same_certificates(known, &holding)) {
            return;
        }
        if loaded_pki.as_ref().is_some_and(|pki| !is_foreseen_by(pki, host, &holding)) {
            *loaded_pki = None;
        }
        holdings.insert(host.name.clone(), holding);
    }

    /// Takes in the certificates that a member presents, so that no revocation list locks it out.
    async fn remember_member_chains(&self, host: &Host, facts: &HostFacts) {
        let chains = describe_member_chains(host, facts);
        let mut loaded_pki = self.pki.lock().await;
        let mut memory = self.memory.lock().await;
        if memory.member_chains.get(&host.name) == Some(&chains) {
            return;
        }
        loaded_pki
            .take_if(|pki| !find_presented_serials(slice::from_ref(&chains), &pki.revocations().serials).is_empty());
        memory.member_chains.insert(host.name.clone(), chains);
    }

    /// Forgets what the hosts have shown of their certificates. Their next observations tell it again.
    pub(crate) async fn forget_certificates_of_hosts(&self) {
        self.claims.lock().await.clear();
        self.holdings.lock().await.clear();
    }

    /// Issues the missing certificates, in memory. Fetches the CA key and asks for its passphrase, if that is needed.
    ///
    /// # Errors
    /// As [`Controller::pki`], or the key or its passphrase is not available.
    pub async fn issued_pki(&self) -> Result<Arc<Pki>, TaskError> {
        let pki = self.pki().await?;
        if pki.passphrase_request().is_none() {
            return Ok(pki);
        }
        self.fetch_ca_key().await?;
        let inputs = self.collect_pki_inputs().await;
        let issue = move |passphrase: Option<&Passphrase>| {
            let pki = inputs.load(passphrase)?;
            pki.require_signed()?;
            Ok(pki)
        };
        Ok(Arc::new(self.with_passphrase(issue).await?))
    }

    /// Runs the inventory's command for the CA key, if it has one that has not run yet.
    ///
    /// # Errors
    /// The command fails.
    pub async fn fetch_ca_key(&self) -> Result<(), TaskError> {
        if !self.inventory.pki.has_unfetched_key() {
            return Ok(());
        }
        // The command may ask on the terminal.
        let _paused_progress = self.reporter.hold();
        let settings = self.inventory.pki.clone();
        Ok(blocking(move || settings.fetch_ca_key()).await??)
    }

    /// Checks that this machine can sign. Fetches the CA key, and asks for its passphrase, if that is needed.
    ///
    /// # Errors
    /// The key or its passphrase is not available.
    pub async fn require_signing_key(&self) -> Result<(), TaskError> {
        self.fetch_ca_key().await?;
        let settings = self.inventory.pki.clone();
        let now = OffsetDateTime::now_utc();
        self.with_passphrase(move |passphrase| pki::require_signing_key(&settings, passphrase, now)).await
    }

    /// Revokes the certificates with these serial numbers, which `members` had before they left. A frozen folder stays as it is,
    /// and the list then reaches only the hosts.
    ///
    /// # Errors
    /// The CA key is not available, or the folder cannot be written.
    pub async fn revoke_members(&self, members: Vec<String>, serials: BTreeSet<String>) -> Result<(), TaskError> {
        self.fetch_ca_key().await?;
        let known = self.pki().await?.revocations().clone();
        let settings = self.inventory.pki.clone();
        let now = OffsetDateTime::now_utc();
        let list = self.with_passphrase(move |passphrase| known.extended(&serials, &settings, passphrase, now)).await?;
        self.remember_revocation_list(None, &list.der).await;
        if self.options.frozen_pki {
            return Ok(());
        }
        let settings = self.inventory.pki.clone();
        Ok(blocking(move || pki::store_revocations_of_members(&settings, &list, &members)).await??)
    }

    /// Keeps newly issued certificates for the rest of the run. The folder gets them, too, unless it is frozen.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub async fn keep_issued(&self, pki: Arc<Pki>) -> Result<(), TaskError> {
        self.memory.lock().await.issued.extend(pki.issued_for_members());
        self.remember_revocation_list(None, &pki.revocations().der).await;
        if self.options.frozen_pki {
            return Ok(());
        }
        Ok(blocking(move || pki.persist()).await??)
    }

    /// Writes a valid admin certificate and the cluster's revocations into the PKI folder, if it lacks them.
    ///
    /// # Errors
    /// The folder cannot be written, or the CA key is needed and not available.
    pub async fn update_pki_folder(&self) -> Result<(), TaskError> {
        let revocations = self.issued_pki_if_merging().await?.revocations().clone();
        let settings = self.inventory.pki.clone();
        let now = OffsetDateTime::now_utc();
        let chains = self.collect_pki_inputs().await.list_member_chains();
        self.with_passphrase(move |passphrase| pki::update_folder(&settings, &revocations, &chains, passphrase, now))
            .await
    }

    /// Returns the certificates with a signed revocation list. Only lists that have grown apart need the CA key for that.
    async fn issued_pki_if_merging(&self) -> Result<Arc<Pki>, TaskError> {
        let pki = self.pki().await?;
        if pki.merges() && pki.members_await_signature() { self.issued_pki().await } else { Ok(pki) }
    }

    /// Signs an admin certificate in memory. `None` if the folder has a valid one, or the CA key is not available.
    pub(crate) async fn sign_admin_in_memory(&self) -> Option<Pair> {
        if self.pki().await.ok()?.creates_ca() {
            return None;
        }
        match self.issued_pki().await {
            Ok(pki) => pki.new_admin().cloned(),
            Err(error) => {
                if self.inventory.pki.defers_ca_key() {
                    let message = format!("no admin certificate was signed: {}", common::error::line(&error));
                    self.unsigned_admin_warning.get_or_init(|| message.clone());
                    self.reporter.emit(report::Event::Warning { host: None, message });
                }
                None
            }
        }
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
}

/// Returns the holding of a host that the run must not change, so that nothing is issued for it.
fn exempt_from_changes(holding: Holding) -> Holding {
    let Holding::Certificates(mut held) = holding else { return Holding::Unknown };
    held.may_change = false;
    Holding::Certificates(held)
}

/// Whether two observations of a host show the same certificates. The run itself may have changed other files in between.
fn have_same_certificates(earlier: &Holding, later: &Holding) -> bool {
    match (earlier, later) {
        (Holding::Certificates(earlier), Holding::Certificates(later)) => {
            earlier.server == later.server && earlier.peer == later.peer
        }
        _ => earlier == later,
    }
}

/// Whether the loaded certificates stay right for a host with this holding. Loading them again would make new keys.
fn is_foreseen_by(pki: &Pki, host: &Host, holding: &Holding) -> bool {
    let Holding::Certificates(held) = holding else { return pki.creates_ca() };
    let Some(chosen) = pki.member(&host.name) else { return false };
    // The folder's certificate may have been chosen before the hosts have shown that a member has left with it.
    if held.is_retired || !held.leaving_serials.is_empty() {
        return false;
    }
    // The certificates may have been chosen before any host has shown which name the members require.
    if held.allowed_peer_names.is_some() && *pki.peer_name() == pki::PeerName::Preferred {
        return false;
    }
    chosen.server.has_certificate(&held.server) && chosen.peer.has_certificate(&held.peer)
}
