//! Chooses the credentials with which a run calls the members.
//!
//! The certificate is the first of these that there is: the admin's in the PKI folder, one that the folder's CA issues in memory, and
//! a member's own from its host. A CA key that is encrypted or comes from a command is used only if that one does not suffice.
//! The inventory's password goes with any of them.

mod borrowing;

use super::pki_record::does_any_member_ca_differ_from_folder;
use crate::fleet::{Controller, FactsCache, FleetOptions, TaskError};
use common::boxed;
use common::error::{Explain as _, line};
use model::cluster::health::AccessDenial;
use model::desired::sha256;
use model::inventory::{Host, Inventory};
use pki::{Pair, Pki, PkiError};
use rpc::Access;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use time::OffsetDateTime;
use tokio::sync::Mutex;
use zeroize::Zeroizing;

/// The credentials with which a pass calls the members.
pub struct MemberCredentials {
    inventory: Arc<Inventory>,
    controller: Arc<Controller>,
    facts_cache: Arc<FactsCache>,
    /// Whether a host's certificate may be used even if the host does not have this cluster's name.
    may_borrow_from_any_host: bool,
    /// Whether the certificate alone has to do if `auth.password` cannot be read.
    may_lack_password: bool,
    borrowed: Mutex<BorrowedAccess>,
    has_tried_to_sign_admin: AtomicBool,
    /// Whether the run calls the members without SSH.
    calls_directly: bool,
    /// The error of a host that has not given its member's key, because sudo would log it.
    withheld_key_error: OnceLock<TaskError>,
}

/// The credentials that were read from a host, because those in the PKI folder are unusable.
enum BorrowedAccess {
    NotAsked,
    Unavailable,
    Available(Access),
}

impl MemberCredentials {
    /// Reads nothing yet: the credentials are chosen when they are first needed.
    pub(crate) fn new(
        inventory: &Arc<Inventory>,
        options: &FleetOptions,
        controller: &Arc<Controller>,
        facts_cache: &Arc<FactsCache>,
    ) -> Self {
        Self {
            inventory: inventory.clone(),
            controller: controller.clone(),
            facts_cache: facts_cache.clone(),
            may_borrow_from_any_host: options.may_borrow,
            may_lack_password: options.may_lack_password,
            borrowed: Mutex::new(BorrowedAccess::NotAsked),
            withheld_key_error: OnceLock::new(),
            has_tried_to_sign_admin: AtomicBool::new(false),
            calls_directly: options.direct,
        }
    }

    /// Returns the admin certificate and the CA of this machine's PKI folder, with the inventory's etcd login.
    ///
    /// # Errors
    /// The folder has no valid admin certificate, and all members require TLS.
    pub async fn load_from_pki_folder(&self) -> Result<Access, TaskError> {
        let pki = self.controller.pki().await?;
        let admin = match pki.stored_admin(OffsetDateTime::now_utc()) {
            Ok(stored_admin) => stored_admin,
            Err(error) => self.find_substitute_admin(&pki, &error).ok_or(error)?,
        };
        self.add_login(access_with(&pki, admin)).await
    }

    /// Chooses an admin certificate when the stored one is unusable because of `problem`. `None` if there is no substitute.
    fn find_substitute_admin<'a>(&self, pki: &'a Pki, problem: &PkiError) -> Option<&'a Pair> {
        if let Some(reissued_in_memory) = pki.new_admin()
            && (is_admin_invalid(problem) || !pki.has_admin_file())
        {
            return Some(reissued_in_memory);
        }
        // A member that serves plain HTTP does not look at the certificate, so even an invalid one will do.
        if self.inventory.hosts.iter().any(|host| host.tls.serves_http()) {
            return Some(pki.admin());
        }
        None
    }

    /// Returns valid credentials for the members: those of the PKI folder or, if they are unusable, those from a member's host.
    ///
    /// # Errors
    /// Neither the folder nor a host has a usable certificate.
    #[boxed]
    pub async fn get_valid(&self) -> Result<Access, TaskError> {
        if let Some(borrowed) = self.borrow_if_needed().await {
            return self.add_login(borrowed).await;
        }
        self.load_from_pki_folder().await.map_err(|error| self.mention_withheld_key(error))
    }

    /// Returns a certificate that the members accept, also if this machine lacks the inventory's password.
    pub(crate) async fn get_without_login(&self) -> Result<Access, TaskError> {
        match self.borrow_if_needed().await {
            Some(borrowed) => Ok(borrowed),
            None => Ok(admin_access(&*self.controller.pki().await?)),
        }
    }

    /// Returns valid credentials if there are any, and otherwise the PKI folder's admin certificate, whatever its state.
    #[boxed]
    pub(crate) async fn get_even_if_invalid(&self) -> Result<Access, TaskError> {
        if let Ok(access) = self.get_valid().await {
            return Ok(access);
        }
        let pki = self.controller.pki().await?;
        self.add_login(admin_access(&pki)).await
    }

    /// Returns credentials with which to test the members' peer ports. `None` if a member might reject them: etcd would log
    /// that rejection as the fault of a peer.
    pub(crate) async fn get_for_peer_ports(&self) -> Option<Access> {
        let access = self.get_valid().await.ok()?;
        let certificate = pki::details(&access.certificate, OffsetDateTime::now_utc())?;
        // On a peer port, etcd accepts a certificate with host names only from those hosts.
        let is_valid_from_any_host = certificate.names.is_empty();
        let is_issuer_trusted = self.do_members_trust_issuer_of(&access).await;
        if is_valid_from_any_host && is_issuer_trusted { Some(access) } else { None }
    }

    /// Whether all observed members trust the CA that has issued the client certificate in `access`.
    /// `access` has to be the run's valid credentials, which are taken to fit the CA file in this machine's PKI folder.
    async fn do_members_trust_issuer_of(&self, access: &Access) -> bool {
        let observed_hosts = self.facts_cache.observed_hosts().await;
        if !does_any_member_ca_differ_from_folder(&self.controller, &self.facts_cache).await {
            return true;
        }
        // A member has another CA file than the folder, so verify the certificate against each member's own file.
        let mut member_ca_files = observed_hosts.iter().filter_map(|(_, facts)| facts.tls.certificates.get("ca"));
        member_ca_files.all(|ca_file| pki::is_issued_by(&access.certificate, ca_file))
    }

    /// Returns etcd credentials to send to a program on `host`. They never have the key of another host's member.
    /// The result is the first of these that is available:
    /// 1. The credentials in this machine's PKI folder, if the host trusts their CA or has no CA.
    /// 2. Credentials that fit the CA file on the host.
    /// 3. The credentials in the PKI folder, although the host does not trust their CA.
    ///
    /// # Errors
    /// The host cannot be observed, or neither the folder nor the host has credentials.
    pub async fn get_for_program_on(&self, host: &Host) -> Result<Access, TaskError> {
        let mut folder_access = self.load_from_pki_folder().await;
        // The program runs as etcd's user `root`, and cannot change its certificate after a refusal.
        if folder_access.is_err()
            && self.inventory.auth.is_none()
            && let Some(admin) = self.controller.sign_admin_in_memory().await
        {
            folder_access = Ok(access_with(&*self.controller.pki().await?, &admin));
        }
        let facts = self.facts_cache.get_or_observe(host).await?;
        let host_ca = facts.tls.certificates.get("ca");
        if let Ok(access) = &mut folder_access
            && host_ca.is_none_or(|host_ca| have_common_ca(host_ca, &access.ca))
        {
            // In a rotation, this machine may have only one of the member's two CAs.
            if let Some(host_ca) = host_ca.filter(|host_ca| host_ca.contains(access.ca.trim())) {
                access.ca.clone_from(host_ca);
            }
            return folder_access;
        }
        if let Ok(host_access) = self.borrow_from(host).await {
            return self.add_login(host_access).await;
        }
        // If both sources have failed, report the folder's error, since the host is only its substitute.
        folder_access.map_err(|error| self.mention_withheld_key(error))
    }

    /// Returns why the members refuse the admin certificate in the PKI folder. `None` unless it has expired or is revoked.
    pub(crate) async fn explain_refused_admin(&self) -> Option<AccessDenial> {
        let pki = self.controller.pki().await.ok()?;
        // Without TLS, the members never see the certificate.
        if !self.inventory.serves_https() {
            return None;
        }
        let error = pki.stored_admin(OffsetDateTime::now_utc()).err()?;
        if !is_admin_invalid(&error) {
            return None;
        }
        Some(AccessDenial::Admin { problem: error.to_string(), has_ca_key: !self.inventory.pki.is_without_ca_key() })
    }

    /// Adds the inventory's etcd user and password, if it has any.
    async fn add_login(&self, access: Access) -> Result<Access, TaskError> {
        match self.controller.login().await {
            Ok(login) => Ok(Access { login: login.cloned(), ..access }),
            // The planner tells the user why the password is missing.
            Err(_) if self.may_lack_password => Ok(access),
            Err(error) => Err(error),
        }
    }

    /// Extends an error of the PKI folder if a member's key could have replaced the folder, but its host has withheld the key
    /// because sudo would log it. Returns any other error unchanged.
    fn mention_withheld_key(&self, error: TaskError) -> TaskError {
        if !matches!(error, TaskError::Pki(_)) {
            return error;
        }
        let Some(key_error) = self.withheld_key_error.get() else { return error };
        let message = format!("{}; {}", line(&error), line(key_error));
        let hint = format!("put the current PKI folder back, or {}", key_error.hint().unwrap_or_default());
        TaskError::problem(error.exit(), message, hint)
    }

    /// Returns a warning if the run has to use a member's credentials, because this machine lacks the CA or has a damaged admin certificate.
    pub async fn describe_lost_pki(&self) -> Option<String> {
        // A cluster with certificates from an external CA needs no PKI folder.
        if self.inventory.orders_certificates() {
            return None;
        }
        // If no credentials were borrowed from a member, there is nothing to warn about.
        let members_ca = self.borrow_if_needed().await?.ca;
        let has_members_ca = self.controller.pki().await.is_ok_and(|pki| pki::overlap(pki.ca_pem(), &members_ca));
        if !has_members_ca {
            return Some(self.describe_lost_ca().await);
        }
        let has_only_ca = self.controller.pki().await.is_ok_and(|pki| !pki.has_admin_file());
        if has_only_ca && !self.inventory.pki.is_without_ca_key() {
            return None;
        }
        // An expired or revoked admin certificate has its own message.
        if self.explain_refused_admin().await.is_some() {
            return None;
        }
        let folder = self.inventory.pki.dir.display();
        let file = self.inventory.shell_path();
        Some(format!(
            "`{folder}` has no usable admin certificate; `etcd-ha deploy -i {file}` issues one, even without other changes"
        ))
    }

    /// Returns the warning that the PKI folder lacks the cluster's CA, with the ways to repair that.
    async fn describe_lost_ca(&self) -> String {
        let folder = self.inventory.pki.dir.display();
        let file = self.inventory.shell_path();
        // If the folder has a CA file and still does not load, the CA's key may be what is missing.
        let may_lack_key = self.inventory.pki.dir.join("ca.pem").exists() && self.controller.pki().await.is_err();
        let or_key = if may_lack_key { " or its key" } else { "" };
        format!(
            "`{folder}` lacks the cluster's CA{or_key}, so the members' own certificates were used; get the folder from a \
             colleague or a backup. Only if all copies are lost, `etcd-ha certs rotate-ca -i {file}` makes a new CA"
        )
    }

    /// Returns the SHA-256 of the members' CA file, by which a backup names its cluster.
    pub async fn current_ca_digest(&self) -> Result<String, TaskError> {
        if let Some(borrowed) = self.borrow_if_needed().await {
            return Ok(sha256(borrowed.ca));
        }
        Ok(sha256(self.controller.pki().await?.ca_pem()))
    }

    /// Returns the SHA-256 of the members' CA file, and of each CA file that they had before a renewal or rotation.
    pub async fn all_ca_digests(&self) -> Result<BTreeSet<String>, TaskError> {
        let mut digests = pki::former_cas(&self.inventory.pki)?;
        digests.insert(self.current_ca_digest().await?);
        Ok(digests)
    }
}

fn is_admin_invalid(error: &PkiError) -> bool {
    matches!(error, PkiError::AdminExpired { .. } | PkiError::AdminNotYetValid { .. } | PkiError::AdminRevoked(_))
}

/// Whether two PEM bundles have a CA in common.
fn have_common_ca(bundle: &str, other_bundle: &str) -> bool {
    !pki::shared_cas(&[bundle, other_bundle]).is_empty()
}

/// Copies the certificates and the key, but not the etcd user and password.
pub(crate) fn copy_without_login(access: &Access) -> Access {
    Access { ca: access.ca.clone(), certificate: access.certificate.clone(), key: access.key.clone(), login: None }
}

/// The admin certificate and the CA of a PKI.
pub fn admin_access(pki: &Pki) -> Access {
    access_with(pki, pki.admin())
}

fn access_with(pki: &Pki, admin: &Pair) -> Access {
    let (certificate, key) = (admin.certificate.clone(), Zeroizing::new(admin.key.expose().to_owned()));
    Access { ca: pki.ca_pem().to_owned(), certificate, key, login: None }
}
