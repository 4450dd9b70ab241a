//! The credentials that stand in for an admin certificate which the PKI folder lacks, or which the members refuse.

use super::{BorrowedAccess, MemberCredentials, access_with, copy_without_login, have_common_ca, is_admin_invalid};
use crate::fleet::TaskError;
use crate::fleet::certificates::member_certificate::{MemberTlsFiles, read_member_tls_files};
use crate::fleet::certificates::pki_record::{is_configured_for_cluster, is_rotation_aborted_elsewhere};
use futures::StreamExt as _;
use futures::future::select_ok;
use futures::stream::FuturesUnordered;
use model::inventory::Host;
use pki::Pair;
use rpc::Access;
use std::sync::atomic::Ordering;
use time::OffsetDateTime;
use zeroize::Zeroizing;

impl MemberCredentials {
    /// Returns the credentials from a member's host that stand in for an unusable PKI folder. The hosts are asked only once.
    /// `None` if this run has needed none, or no host has given any.
    pub(super) async fn borrow_if_needed(&self) -> Option<Access> {
        let is_folder_unusable = self.does_folder_lack_valid_certificates().await;
        let mut borrowed = self.borrowed.lock().await;
        if is_folder_unusable && matches!(*borrowed, BorrowedAccess::NotAsked) {
            *borrowed = match self.find_stand_in_for_admin().await {
                Some(access) => BorrowedAccess::Available(access),
                None => BorrowedAccess::Unavailable,
            };
        }
        // Credentials that were borrowed earlier stay in use, even if the folder looks usable.
        let BorrowedAccess::Available(access) = &*borrowed else { return None };
        Some(copy_without_login(access))
    }

    /// Whether the certificates in the PKI folder are missing or damaged, or its admin certificate has expired or is revoked.
    async fn does_folder_lack_valid_certificates(&self) -> bool {
        let Err(TaskError::Pki(error)) = self.load_from_pki_folder().await else { return false };
        error.is_of_lost_files() || is_admin_invalid(&error)
    }

    /// Switches to credentials from a member's host if the `rejected` ones come from an outdated copy of the PKI folder.
    /// Returns whether it has switched. The hosts are asked only once.
    pub(crate) async fn borrow_instead_of(&self, rejected: &Access) -> bool {
        let mut borrowed = self.borrowed.lock().await;
        let were_hosts_asked = !matches!(*borrowed, BorrowedAccess::NotAsked);
        let folder_has_no_certificate = rejected.certificate.is_empty();
        if were_hosts_asked || folder_has_no_certificate {
            return false;
        }
        *borrowed = self.borrow_if_folder_is_outdated(&rejected.ca).await;
        matches!(*borrowed, BorrowedAccess::Available(_))
    }

    /// Returns credentials from a member's host if this machine's copy of the PKI folder is outdated. There are two signs:
    /// - The user of another copy has aborted the folder's CA rotation.
    /// - The member has none of the CAs in `folder_ca`.
    ///
    /// `Unavailable` is final: the folder is current, or no host gives credentials. `NotAsked` allows a later attempt.
    async fn borrow_if_folder_is_outdated(&self, folder_ca: &str) -> BorrowedAccess {
        let is_rotation_aborted = is_rotation_aborted_elsewhere(&self.inventory, &self.facts_cache).await;
        let is_rotation_under_way = self.is_rotating_ca() && !is_rotation_aborted;
        if is_rotation_under_way {
            // A different CA proves nothing now, since the folder may be ahead of the members.
            return BorrowedAccess::NotAsked;
        }
        let Some(host_access) = self.borrow_from_any_host().await else { return BorrowedAccess::Unavailable };
        let is_folder_outdated = is_rotation_aborted || !have_common_ca(&host_access.ca, folder_ca);
        if is_folder_outdated { BorrowedAccess::Available(host_access) } else { BorrowedAccess::Unavailable }
    }

    /// Keeps using what an earlier pass has borrowed. Its open connections would hide that the PKI folder does not fit.
    pub(crate) async fn copy_borrowed_from(&self, earlier: &Self) {
        if let BorrowedAccess::Available(access) = &*earlier.borrowed.lock().await {
            *self.borrowed.lock().await = BorrowedAccess::Available(copy_without_login(access));
        }
    }

    /// Drops the credentials from a host, so that the PKI folder is tried again.
    pub(crate) async fn forget_borrowed(&self) {
        *self.borrowed.lock().await = BorrowedAccess::NotAsked;
        self.has_tried_to_sign_admin.store(false, Ordering::Relaxed);
    }

    fn is_rotating_ca(&self) -> bool {
        // A stage that cannot be read also keeps the PKI folder from loading, and that error names the file.
        pki::Stage::read(&self.inventory.pki).is_ok_and(|stage| stage.is_some())
    }

    /// Asks all hosts at once for their members' credentials, and returns the first that arrive.
    async fn borrow_from_any_host(&self) -> Option<Access> {
        let attempts = self.inventory.hosts.iter().map(|host| Box::pin(self.borrow_from(host)));
        // The hosts only stand in for the PKI folder. If all fail, the run goes on with the folder, and reports its failure.
        let (access, _slower_attempts) = select_ok(attempts).await.ok()?;
        Some(access)
    }

    /// Reads the CA of the host's member, and returns it with a client certificate that the member accepts: an admin
    /// certificate of that CA if this machine has one, or else the member's own.
    ///
    /// # Errors
    /// The host may belong to another cluster, its files cannot be read, or it withholds a key that is needed.
    pub(super) async fn borrow_from(&self, host: &Host) -> Result<Access, TaskError> {
        if !self.may_borrow_from(host).await? {
            return Err(TaskError::unobserved(host));
        }
        let connection = self.facts_cache.at(host).connection().await?;
        let MemberTlsFiles { ca, certificate, key } = read_member_tls_files(&connection, host).await?;
        // With etcd's authentication, only the admin certificate has all rights.
        if let Some(admin) = self.find_admin_issued_by(&ca).await {
            let key = Zeroizing::new(admin.key.expose().to_owned());
            return Ok(Access { ca, certificate: admin.certificate, key, login: None });
        }
        let Some(key) = key else {
            // The host has withheld the key, because sudo would log it. Later messages mention this error.
            let error =
                self.withheld_key_error.get_or_init(|| connection.output_logged("read the member's key").into());
            return Err(TaskError::explained(error));
        };
        Ok(Access { ca, certificate, key, login: None })
    }

    /// Whether the run may use the certificate on `host` as its own. The host has to belong to this cluster, so that a wrong
    /// address in the inventory gives no access to another one. The check is skipped if the command allows any host, and during
    /// a CA rotation.
    async fn may_borrow_from(&self, host: &Host) -> Result<bool, TaskError> {
        if self.may_borrow_from_any_host || self.is_rotating_ca() {
            return Ok(true);
        }
        let facts = self.facts_cache.get_or_observe(host).await?;
        let has_etcd_data = facts.has_wal();
        if has_etcd_data {
            return Ok(is_configured_for_cluster(host, &facts, &self.inventory.cluster));
        }
        // Without data, only the inventory can tie the host's certificate to this cluster.
        let inventory_names_certificate_files = host.tls.files.is_some();
        Ok(inventory_names_certificate_files)
    }

    /// Finds an admin certificate that `ca` has issued: a stored one that is not revoked, or else one that exists only in memory.
    async fn find_admin_issued_by(&self, ca: &str) -> Option<Pair> {
        let loaded_pki = self.controller.pki().await;
        let stored_admin = pki::admin_accepted_by(&self.inventory.pki, ca, OffsetDateTime::now_utc());
        // If the PKI folder does not load as a whole, revocations are unknown, and there is no certificate in memory.
        let Ok(pki) = loaded_pki else { return stored_admin };
        if let Some(admin) = stored_admin
            && !pki.revocations().has(&admin.certificate)
        {
            return Some(admin);
        }
        let admin_in_memory = pki.new_admin();
        admin_in_memory.filter(|admin| pki::is_issued_by(&admin.certificate, ca)).cloned()
    }

    /// Finds credentials for a machine without a usable admin certificate. A member's certificate comes first, since a new admin
    /// certificate needs the CA key.
    async fn find_stand_in_for_admin(&self) -> Option<Access> {
        let pki = match self.controller.pki().await {
            Ok(pki) if !pki.creates_ca() && pki.rotation().is_none() && !pki.ca_pem().is_empty() => pki,
            _ => return self.borrow_from_any_host().await,
        };
        if let Some(access) = self.borrow_preferring_ca(pki.ca_pem()).await {
            return Some(access);
        }
        let observed_hosts = self.facts_cache.observed_hosts().await;
        let has_member_with_tls = observed_hosts.iter().any(|(_, facts)| facts.trusted_ca().is_some());
        let may_have_members = has_member_with_tls || self.calls_directly || self.withheld_key_error.get().is_some();
        if may_have_members { self.sign_admin_once().await } else { None }
    }

    /// Returns the first credentials from a host that `own_ca` has issued, so that no host chooses whom this machine trusts.
    /// Only if no host has that CA, this machine's CA is out of date, and those of the fastest host have to do.
    async fn borrow_preferring_ca(&self, own_ca: &str) -> Option<Access> {
        let mut attempts: FuturesUnordered<_> =
            self.inventory.hosts.iter().map(|host| self.borrow_from(host)).collect();
        let mut of_other_ca = None;
        while let Some(attempt) = attempts.next().await {
            // One host is enough. If all fail, the run goes on with the PKI folder, and reports its failure.
            let Ok(access) = attempt else { continue };
            if pki::chains_to(&access.certificate, own_ca) {
                return Some(Access { ca: own_ca.to_owned(), ..access });
            }
            of_other_ca.get_or_insert(access);
        }
        let observed_hosts = self.facts_cache.observed_hosts().await;
        let mut ca_files = observed_hosts.iter().filter_map(|(_, facts)| facts.tls.certificates.get("ca"));
        if ca_files.any(|file| pki::only_certificates(file) == own_ca) {
            return None;
        }
        of_other_ca
    }

    /// Switches from a member's certificate to an admin certificate in memory, since etcd's authentication takes no member for
    /// a user. Returns whether it has switched.
    pub(crate) async fn switch_to_admin(&self) -> bool {
        let mut borrowed = self.borrowed.lock().await;
        let BorrowedAccess::Available(of_member) = &*borrowed else { return false };
        let has_members_ca = self.controller.pki().await.is_ok_and(|pki| have_common_ca(pki.ca_pem(), &of_member.ca));
        if !has_members_ca {
            return false;
        }
        let Some(of_admin) = self.sign_admin_once().await else { return false };
        // In a rotation, this machine may have only the new CA, while the members still present certificates of the old one.
        *borrowed = BorrowedAccess::Available(Access { ca: of_member.ca.clone(), ..of_admin });
        true
    }

    /// Signs an admin certificate in memory. `None` if that was tried before or fails, and during a rotation of the CA.
    async fn sign_admin_once(&self) -> Option<Access> {
        let was_tried = self.has_tried_to_sign_admin.swap(true, Ordering::Relaxed);
        if was_tried || self.is_rotating_ca() {
            return None;
        }
        let admin = self.controller.sign_admin_in_memory().await?;
        let pki = self.controller.pki().await.ok()?;
        Some(access_with(&pki, &admin))
    }
}
