//! Chooses the credentials with which a run calls the members.
//!
//! The certificate is the first of these that there is: the admin's in the PKI folder, one that the folder's CA issues in memory, and
//! a member's own from its host. The inventory's password goes with any of them.

use crate::fleet::{Fleet, TaskError};
use crate::host::{SUDO_LOG, Script};
use common::boxed;
use common::error::{Explain as _, line};
use futures::future::select_ok;
use model::cluster::bootstrap::Found;
use model::cluster::health::AccessDenial;
use model::desired::sha256;
use model::host::{ENTER, HostLayout, LAYOUT1_MARK, with_parameters};
use model::inventory::Host;
use pki::{Pair, Pki, PkiError};
use rpc::Access;
use std::collections::BTreeSet;
use std::sync::Arc;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// The last line of `access.sh` if it has left out the key.
const WITHHELD: &str = "key-withheld";

fn is_refused(error: &PkiError) -> bool {
    matches!(error, PkiError::AdminExpired { .. } | PkiError::AdminRevoked(_))
}

impl Fleet {
    /// The admin certificate and the CA, if the PKI folder has them or can replace a refused one.
    ///
    /// # Errors
    /// One of them is missing or has expired.
    pub async fn own_access(&self) -> Result<Access, TaskError> {
        let pki = self.controller.pki().await?;
        let admin = match (pki.stored_admin(OffsetDateTime::now_utc()), pki.new_admin()) {
            (Ok(admin), _) => admin,
            (Err(error), Some(new)) if is_refused(&error) => new,
            _ if self.inventory.hosts.iter().any(|host| host.tls.serves_http()) => pki.admin(),
            (Err(error), _) => return Err(error.into()),
        };
        self.with_login(access_with(&pki, admin)).await
    }

    /// The same, or else what a member has, if this run may use that.
    ///
    /// # Errors
    /// As [`Fleet::own_access`].
    #[boxed]
    pub async fn standing_access(&self) -> Result<Access, TaskError> {
        match self.borrowed_access().await {
            Some(access) => self.with_login(access).await,
            None => self.own_access().await.map_err(|error| self.with_withheld_key(error)),
        }
    }

    /// The same if every peer port accepts it from any host. A member logs any other certificate there as the fault of a peer.
    pub(crate) async fn access_to_peer_ports(&self) -> Option<Access> {
        let access = self.standing_access().await.ok()?;
        let has_names = !pki::details(&access.certificate, OffsetDateTime::now_utc())?.names.is_empty();
        let hosts = self.observed_hosts().await;
        let mut cas = hosts.iter().filter_map(|(_, facts)| facts.tls.certificates.get("ca"));
        let is_foreign = self.trusts_other_cas().await && !cas.all(|ca| pki::is_issued_by(&access.certificate, ca));
        (!has_names && !is_foreign).then_some(access)
    }

    /// The admin's, or else the member's own, for a program on this host, to which no other member's key must go.
    pub async fn access_on(&self, host: &Host) -> Result<Access, TaskError> {
        let own = self.own_access().await;
        let facts = self.facts(host).await?;
        let is_of_other_ca = |own: &Access| {
            facts.tls.certificates.get("ca").is_some_and(|ca| pki::shared_cas(&[ca, &own.ca]).is_empty())
        };
        if own.as_ref().is_ok_and(|own| !is_of_other_ca(own)) {
            return own;
        }
        match self.access_of(host).await {
            Ok(access) => self.with_login(access).await,
            Err(_) => own.map_err(|error| self.with_withheld_key(error)),
        }
    }

    /// The same even if the admin certificate is not valid.
    #[boxed]
    pub(crate) async fn access(&self) -> Result<Access, TaskError> {
        match self.standing_access().await {
            Err(_) => self.with_login(admin_access(&*self.controller.pki().await?)).await,
            access => access,
        }
    }

    /// Why the members refuse the admin certificate in the PKI folder, if it has expired or is revoked.
    pub(crate) async fn refused_admin(&self) -> Option<AccessDenial> {
        let pki = self.controller.pki().await.ok().filter(|_| self.inventory.serves_https())?;
        let problem = pki.stored_admin(OffsetDateTime::now_utc()).err().filter(is_refused)?.to_string();
        Some(AccessDenial::Admin { problem, has_ca_key: !self.inventory.pki.is_without_ca_key() })
    }

    async fn with_login(&self, access: Access) -> Result<Access, TaskError> {
        Ok(Access { login: self.controller.login().await?.cloned(), ..access })
    }

    /// A member's CA with a certificate that it accepts, if the PKI folder is lost or has another CA.
    pub(crate) async fn borrowed_access(&self) -> Option<Access> {
        let is_unusable = |error: &PkiError| error.is_of_lost_files() || is_refused(error);
        let is_needed = matches!(self.own_access().await, Err(TaskError::Pki(error)) if is_unusable(&error));
        let mut slot = self.borrowed.lock().await;
        if slot.is_none() && is_needed {
            *slot = Some(Arc::new(self.access_of_any().await));
        }
        let Access { ca, certificate, key, .. } = slot.as_deref()?.as_ref()?;
        Some(Access { ca: ca.clone(), certificate: certificate.clone(), key: key.clone(), login: None })
    }

    /// Turns to a member's certificates if the folder's are of a CA that the member does not have, as in a copy from before a
    /// rotation. Returns whether it did.
    pub(crate) async fn borrow_instead_of(&self, own: &Access) -> bool {
        let mut slot = self.borrowed.lock().await;
        if slot.is_some() || own.certificate.is_empty() {
            return false;
        }
        // After an outage, a folder that is ahead of the members fits them again.
        let is_aborted = self.is_at_aborted_rotation().await;
        if self.is_rotating() && !is_aborted {
            return false;
        }
        let is_other = |theirs: &Access| is_aborted || pki::shared_cas(&[&theirs.ca, &own.ca]).is_empty();
        let theirs = self.access_of_any().await.filter(is_other);
        slot.insert(Arc::new(theirs)).is_some()
    }

    fn is_rotating(&self) -> bool {
        pki::Stage::read(&self.inventory.pki).is_ok_and(|stage| stage.is_some())
    }

    async fn access_of_any(&self) -> Option<Access> {
        let attempts = self.inventory.hosts.iter().map(|host| Box::pin(self.access_of(host)));
        select_ok(attempts).await.ok().map(|(access, _)| access)
    }

    /// Adds to an error of the PKI folder why no member's key takes its place, if sudo's log is the reason.
    fn with_withheld_key(&self, error: TaskError) -> TaskError {
        let (TaskError::Pki(_), Some(withheld)) = (&error, self.withheld_key.get()) else { return error };
        let hint = format!("put the current PKI folder back, or {}", withheld.hint().unwrap_or_default());
        TaskError::problem(error.exit(), format!("{}; {}", line(&error), line(withheld)), hint)
    }

    async fn access_of(&self, host: &Host) -> Result<Access, TaskError> {
        if !self.options.may_borrow && !self.is_rotating() {
            let facts = self.facts(host).await?;
            let is_ours = Found::on(host, &facts).cluster_name() == Some(&self.inventory.cluster) && facts.has_wal();
            let is_new_with_files = host.tls.files.is_some() && !facts.has_wal();
            if !is_ours && !is_new_with_files {
                return Err(TaskError::unobserved(host));
            }
        }
        let (job, files) = (HostLayout::of(host).backup_folder(), host.tls.files.as_ref());
        // Unlike a server certificate, that of a peer is always valid for a client. An adopted one may be unused.
        let own = if host.adopted.is_some() || host.tls.has_peer_ca() { "server" } else { "peer" };
        let found = |name: &str| {
            files
                .and_then(|files| files.by_name().into_iter().find(|(own, _)| *own == name))
                .map_or("", |(_, path)| path)
        };
        let text = with_parameters(
            &[
                ("CONFIG", &host.paths.config),
                ("JOB", &job),
                ("WITHHELD", &WITHHELD),
                ("LAYOUT1_MARK", &LAYOUT1_MARK),
                ("FOUND_CA", &found("ca.pem")),
                ("FOUND_CERTIFICATE", &found(&format!("{own}.pem"))),
                ("FOUND_KEY", &found(&format!("{own}-key.pem"))),
            ],
            &[ENTER, SUDO_LOG, include_str!("access.sh")].concat(),
        );
        let connection = self.connection(host).await?;
        let answer = Zeroizing::new(connection.run(Script::new("read the member's certificate", &text)).await?);
        let decode =
            |line: &[u8]| Some(Zeroizing::new(String::from_utf8(data_encoding::BASE64.decode(line).ok()?).ok()?));
        let files: Option<Vec<_>> = answer.split(|byte| *byte == b'\n').take(3).map(decode).collect();
        let Some([ca, certificate, key]) = files.as_deref() else { return Err(TaskError::unobserved(host)) };
        // With etcd's authentication, only the admin certificate has all rights.
        let folder = self.controller.pki().await.ok();
        let is_revoked = |admin: &Pair| folder.as_ref().is_some_and(|pki| pki.revocations().has(&admin.certificate));
        let stored = pki::admin_accepted_by(&self.inventory.pki, ca, OffsetDateTime::now_utc())
            .filter(|admin| !is_revoked(admin));
        let new =
            folder.as_ref().and_then(|pki| pki.new_admin()).filter(|admin| pki::is_issued_by(&admin.certificate, ca));
        let (certificate, key) = match stored.or_else(|| new.cloned()) {
            Some(admin) => (admin.certificate, Zeroizing::new(admin.key.expose().to_owned())),
            None if answer.trim_ascii_end().ends_with(WITHHELD.as_bytes()) => {
                let error = self.withheld_key.get_or_init(|| connection.output_logged("read the member's key").into());
                return Err(TaskError::explained(error));
            }
            None => (pki::only_certificates(certificate), key.clone()),
        };
        Ok(Access { ca: ca.to_string(), certificate, key, login: None })
    }

    /// A sentence for the user if the PKI folder does not fit the members.
    pub async fn lost_pki_warning(&self) -> Option<String> {
        // Such a cluster needs no folder.
        if self.inventory.orders_certificates() {
            return None;
        }
        let theirs = self.borrowed_access().await?.ca;
        let (folder, file) = (self.inventory.pki.dir.display(), self.inventory.shell_path());
        if self.controller.pki().await.is_ok_and(|pki| pki::overlap(pki.ca_pem(), &theirs)) {
            let is_missing = self.refused_admin().await.is_none();
            return is_missing
                .then(|| format!("`{folder}` has no usable admin certificate; `etcd-ha deploy -i {file}` issues one"));
        }
        let key = if self.inventory.pki.dir.join("ca.pem").exists() && self.controller.pki().await.is_err() {
            " or its key"
        } else {
            ""
        };
        Some(format!(
            "`{folder}` lacks the cluster's CA{key}, so the members' own certificates were used; put the folder back, or change to \
             a new CA with `etcd-ha certs rotate-ca -i {file}`"
        ))
    }

    /// The SHA-256 of the members' CA file, by which a backup names its cluster.
    pub async fn ca_digest(&self) -> Result<String, TaskError> {
        Ok(match self.borrowed_access().await {
            Some(access) => sha256(access.ca),
            None => sha256(self.controller.pki().await?.ca_pem()),
        })
    }

    /// The same with those from before each renewal and rotation.
    pub async fn ca_digests(&self) -> Result<BTreeSet<String>, TaskError> {
        Ok(pki::former_cas(&self.inventory.pki)?.into_iter().chain([self.ca_digest().await?]).collect())
    }

    /// Has the next calls to the members use the files that the PKI folder has now.
    pub async fn forget_certificates(&self) {
        self.controller.forget_pki().await;
        *self.borrowed.lock().await = None;
        self.forget_answers().await;
    }
}

/// The admin certificate and the CA of a PKI.
pub fn admin_access(pki: &Pki) -> Access {
    access_with(pki, pki.admin())
}

fn access_with(pki: &Pki, admin: &Pair) -> Access {
    let (certificate, key) = (admin.certificate.clone(), Zeroizing::new(admin.key.expose().to_owned()));
    Access { ca: pki.ca_pem().to_owned(), certificate, key, login: None }
}
