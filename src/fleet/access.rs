//! The certificates with which a run calls the members: the admin's or, if the PKI folder lacks that, a member's own.

use super::{Fleet, TaskError};
use crate::desired::sha256;
use crate::host::{HostLayout, LAYOUT1_MARK, Script, with_parameters};
use crate::inventory::Host;
use common::boxed;
use etcd::client::Access;
use futures::future::select_ok;
use pki::{Pki, PkiError};
use std::collections::BTreeSet;
use std::sync::Arc;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// Whether members cannot be called until this certificate is issued. One that expires soon is still valid.
fn is_needed(change: &pki::Change) -> bool {
    use pki::{Change, Kind, Reason};
    matches!(change, Change::Issue { kind: Kind::Authority | Kind::Admin, reason, .. }
        if !matches!(reason, Reason::ExpiresSoon(_)))
}

impl Fleet {
    /// The admin certificate and the CA, if the PKI folder has them.
    ///
    /// # Errors
    /// One of them is missing or has expired.
    pub async fn own_access(&self) -> Result<Access, TaskError> {
        let pki = self.controller.pki().await?;
        let hosts = || self.inventory.hosts.iter();
        let lacks = || Err(PkiError::NoCertificates(self.inventory.pki.dir.clone()).into());
        match pki.changes().iter().find(|change| is_needed(change)) {
            _ if hosts().any(|host| host.tls.serves_http()) => {}
            Some(pki::Change::Issue { file, reason: pki::Reason::Expired(end), .. }) => {
                return Err(PkiError::AdminExpired { file: file.clone(), end: *end }.into());
            }
            Some(_) => return lacks(),
            None if pki.ca_pem().is_empty() => return lacks(),
            None if pki.rotation().is_some() && pki.admin().certificate.is_empty() => return lacks(),
            None => {}
        }
        self.with_login(admin_access(&pki)).await
    }

    /// The same, or else what a member has, if this run may use that.
    ///
    /// # Errors
    /// As [`Fleet::own_access`].
    #[boxed]
    pub async fn standing_access(&self) -> Result<Access, TaskError> {
        match self.borrowed_access().await {
            Some(access) => self.with_login(access).await,
            None => self.own_access().await,
        }
    }

    /// The same even if the admin certificate is not valid.
    #[boxed]
    pub(super) async fn access(&self) -> Result<Access, TaskError> {
        match self.borrowed_access().await {
            Some(access) => self.with_login(access).await,
            None => self.with_login(admin_access(&*self.controller.pki().await?)).await,
        }
    }

    async fn with_login(&self, access: Access) -> Result<Access, TaskError> {
        Ok(Access { login: self.controller.login().await?.cloned(), ..access })
    }

    /// A member's CA with a certificate that it accepts, if the PKI folder is lost or has another CA.
    pub(crate) async fn borrowed_access(&self) -> Option<Access> {
        let is_lost = matches!(self.own_access().await, Err(TaskError::Pki(error)) if error.is_of_lost_files());
        let mut slot = self.borrowed.lock().await;
        if slot.is_none() && is_lost && (self.options.may_borrow || self.is_rotating()) {
            *slot = Some(Arc::new(self.access_of_any().await));
        }
        let Access { ca, certificate, key, .. } = slot.as_deref()?.as_ref()?;
        Some(Access { ca: ca.clone(), certificate: certificate.clone(), key: key.clone(), login: None })
    }

    /// Turns to a member's certificates if the folder's are of a CA that the member does not have, as in a copy from before a
    /// rotation. Returns whether it did.
    pub(super) async fn borrow_instead_of(&self, own: &Access) -> bool {
        let mut slot = self.borrowed.lock().await;
        // After an outage, a folder that is ahead of the members fits them again.
        if !self.options.may_borrow || slot.is_some() || own.certificate.is_empty() || self.is_rotating() {
            return false;
        }
        let theirs = self.access_of_any().await.filter(|theirs| pki::shared_cas(&[&theirs.ca, &own.ca]).is_empty());
        slot.insert(Arc::new(theirs)).is_some()
    }

    fn is_rotating(&self) -> bool {
        pki::Stage::read(&self.inventory.pki).is_ok_and(|stage| stage.is_some())
    }

    async fn access_of_any(&self) -> Option<Access> {
        let attempts = self.inventory.hosts.iter().map(|host| Box::pin(self.access_of(host)));
        select_ok(attempts).await.ok().map(|(access, _)| access)
    }

    async fn access_of(&self, host: &Host) -> Result<Access, TaskError> {
        let job = HostLayout::of(host).backup_folder();
        let text = with_parameters(
            &[("CONFIG", &host.paths.config), ("JOB", &job), ("LAYOUT1_MARK", &LAYOUT1_MARK)],
            include_str!("access.sh"),
        );
        let connection = self.connection(host).await?;
        let answer = Zeroizing::new(connection.run(Script::new("read the member's certificate", &text)).await?);
        let decode =
            |line: &[u8]| Some(Zeroizing::new(String::from_utf8(data_encoding::BASE64.decode(line).ok()?).ok()?));
        let files: Option<Vec<_>> = answer.split(|byte| *byte == b'\n').take(3).map(decode).collect();
        let Some([ca, certificate, key]) = files.as_deref() else { return Err(TaskError::unobserved(host)) };
        // With etcd's authentication, only the admin certificate has all rights.
        let (certificate, key) = match pki::admin_accepted_by(&self.inventory.pki, ca, OffsetDateTime::now_utc()) {
            Some(admin) => (admin.certificate, Zeroizing::new(admin.key.expose().to_owned())),
            None => (pki::only_certificates(certificate), key.clone()),
        };
        Ok(Access { ca: ca.to_string(), certificate, key, login: None })
    }

    /// A sentence for the user if the PKI folder does not fit the members.
    pub(crate) async fn lost_pki_warning(&self) -> Option<String> {
        self.borrowed_access().await?;
        let (folder, file) = (self.inventory.pki.dir.display(), self.inventory.shell_path());
        Some(format!(
            "`{folder}` lacks the cluster's CA, so the members' own certificates were used; put the folder back, or change to \
             a new CA with `etcd-ha certs rotate-ca -i {file}`"
        ))
    }

    /// The SHA-256 of the members' CA file, by which a backup names its cluster.
    pub(crate) async fn ca_digest(&self) -> Result<String, TaskError> {
        Ok(match self.borrowed_access().await {
            Some(access) => sha256(access.ca),
            None => sha256(self.controller.pki().await?.ca_pem()),
        })
    }

    /// The same with those from before each renewal and rotation.
    pub(crate) async fn ca_digests(&self) -> Result<BTreeSet<String>, TaskError> {
        Ok(pki::former_cas(&self.inventory.pki)?.into_iter().chain([self.ca_digest().await?]).collect())
    }

    /// Has the next calls to the members use the files that the PKI folder has now.
    pub(crate) async fn forget_certificates(&self) {
        self.controller.forget_pki().await;
        *self.borrowed.lock().await = None;
        self.forget_answers().await;
    }
}

/// The admin certificate and the CA of a PKI.
pub(crate) fn admin_access(pki: &Pki) -> Access {
    Access {
        ca: pki.ca_pem().to_owned(),
        certificate: pki.admin().certificate.clone(),
        key: Zeroizing::new(pki.admin().key.expose().to_owned()),
        login: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pki::{Kind, Reason};

    #[test]
    fn a_certificate_that_expires_soon_is_not_needed() {
        let unusable = || Reason::Unusable("it does not exist".to_owned());
        for (kind, reason, needed) in [
            (Kind::Admin, unusable(), true),
            (Kind::Authority, unusable(), true),
            (Kind::Admin, Reason::ExpiresSoon(time::OffsetDateTime::UNIX_EPOCH), false),
            (Kind::Server { member: "node01".to_owned() }, unusable(), false),
        ] {
            let change = pki::Change::Issue { kind, file: "admin.pem".into(), reason };
            assert_eq!(is_needed(&change), needed, "{change}");
        }
    }
}
