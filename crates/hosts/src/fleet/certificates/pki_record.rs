//! Compares the PKI folder with what the hosts have, and keeps their record of it.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use etcd::snapshot::Manifest;
use futures::future::join_all;
use model::cluster::LocalPki;
use model::cluster::bootstrap::Found;
use model::desired::sha256;
use model::host::{ENTER, HostFacts, Installation, with_parameters};
use model::inventory::Host;
use pki::{Record, Rotation, format_time};
use std::sync::Arc;

/// The subcommands of `certs` that change whom the members trust, as the hosts' logs name them.
const CHANGES_TRUST: [&str; 2] = ["rotate-ca", "renew"];

impl Fleet {
    /// Whether an observed member has another CA file than the PKI folder would give it.
    pub(crate) async fn trusts_other_cas(&self) -> bool {
        let hosts = self.observed_hosts().await;
        let mut theirs = hosts.iter().filter_map(|(_, facts)| facts.trusted_ca()).peekable();
        if theirs.peek().is_none() {
            return false;
        }
        match self.controller.pki().await {
            Ok(pki) => theirs.any(|trusted| trusted != sha256(pki.ca_pem())),
            Err(error) => matches!(error, TaskError::Pki(error) if error.is_of_lost_files()),
        }
    }

    /// Who last changed whom the members trust, and when. Reads no log while the folder's own rotation explains a difference.
    pub(crate) async fn last_pki_change(&self, pki: &LocalPki) -> Option<String> {
        let hosts = self.observed_hosts().await;
        let (host, _) = hosts.iter().find(|(host, facts)| pki.lacks_ca_of(host, facts))?;
        let notes = self.notes(host).await.ok()?;
        let last = notes.iter().rfind(|note| CHANGES_TRUST.contains(&note.command.as_str()))?;
        Some(format!("{} ran `etcd-ha certs {}` on {}", last.by, last.command, format_time(last.time)))
    }

    /// The hosts that were observed, and have our files for a member of this cluster with certificates.
    async fn recording_hosts(&self) -> Vec<(&Host, Arc<HostFacts>)> {
        let mut hosts = self.observed_hosts().await;
        hosts.retain(|(host, facts)| {
            let is_ours = !facts.installation().is_foreign() && facts.installation() != Installation::Layout1;
            is_ours
                && facts.trusted_ca().is_some()
                && Found::on(host, facts).cluster_name() == Some(&self.inventory.cluster)
        });
        hosts
    }

    pub async fn has_certificates_on_hosts(&self) -> bool {
        !self.recording_hosts().await.is_empty()
    }

    /// The union of their records.
    pub async fn pki_record(&self) -> Record {
        self.recording_hosts().await.iter().fold(Record::default(), |all, (_, facts)| all.merged(&facts.tls.pki_record))
    }

    /// Whether another copy of the PKI folder has aborted the rotation that is under way in this one.
    pub(crate) async fn is_at_aborted_rotation(&self) -> bool {
        let Ok(Some(rotation)) = Rotation::read(&self.inventory.pki) else { return false };
        join_all(self.inventory.hosts.iter().map(|host| self.facts(host))).await;
        self.pki_record().await.is_aborted(&rotation.id)
    }

    /// Whether the PKI folder has a CA from before a backup, and has never had the backup's.
    pub async fn is_older_than(&self, backup: &Manifest) -> bool {
        let is_ours = self.inventory.hosts.iter().all(|host| host.tls.is_issued() && host.adopted.is_none());
        let (Ok(pki), Ok(known), Some(ca)) = (self.controller.pki().await, self.ca_digests().await, &backup.ca) else {
            return false;
        };
        let is_earlier = pki::details(pki.ca_pem(), backup.taken).is_some_and(|own| own.not_before < backup.taken);
        is_ours && is_earlier && !pki.creates_ca() && !known.contains(ca) && *ca != sha256("")
    }

    /// The longest revocation list of the PKI folder and the observed hosts, in base64.
    pub async fn revocation_list(&self, source: &Host) -> String {
        // The folder may be an old copy.
        let _ = self.facts(source).await;
        let own = self.controller.pki().await.map(|pki| pki.revocations().clone()).unwrap_or_default();
        let hosts = self.recording_hosts().await;
        let longer = hosts.iter().filter(|(_, facts)| facts.tls.revoked.len() > own.serials.len());
        let longest = longer.max_by_key(|(_, facts)| facts.tls.revoked.len());
        data_encoding::BASE64.encode(longest.map_or(&own.der, |(_, facts)| &facts.tls.revocation_list))
    }

    /// Adds to each observed host's record what the others have, the folder's client certificates and, with `rotation`, its rotation.
    /// Returns the number of hosts that have all of it.
    ///
    /// # Errors
    /// The PKI folder cannot be read, or a host cannot be written to.
    pub async fn record_pki(&self, rotation: bool) -> Result<usize, TaskError> {
        let (hosts, settings) = (self.recording_hosts().await, &self.inventory.pki);
        if hosts.is_empty() {
            return Ok(0);
        }
        let mut all = self.pki_record().await.merged(&Record::of_clients(settings)?);
        if let Some(rotation) = Rotation::read(settings)?.filter(|_| rotation) {
            all = all.with_rotation(&rotation);
        }
        let add = async |(host, facts): &(&Host, Arc<HostFacts>)| {
            let lines = all.lines_beyond(&facts.tls.pki_record);
            if !lines.is_empty() {
                let parameters: [(&str, &dyn std::fmt::Display); 2] =
                    [("CONFIG", &host.paths.config), ("ADDED", &lines)];
                let text = with_parameters(&parameters, &[ENTER, include_str!("pki_record.sh")].concat());
                self.connection(host).await?.run(Script::new("record the certificates", &text)).await?;
                self.observe_again(host).await;
            }
            Ok(1)
        };
        join_all(hosts.iter().map(add)).await.into_iter().sum()
    }
}
