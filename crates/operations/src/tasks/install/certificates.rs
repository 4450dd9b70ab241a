//! `certificates`: issues the CA and the certificates on the controller.

use crate::tasks::check::tls_fit::{Issued, require_tls_fit};
use crate::tasks::{ControllerTask, Decision, ShortForm, Summary};
use diagnosis::refusal::{CertificateObstacle, RightFolder, RotationObstacle};
use hosts::fleet::{Fleet, TaskError};
use model::cluster::{Change, Cluster, Fact, LocalPki, Needs};
use model::desired::config::REVOCATION_OPTIONS;
use model::desired::sha256;
use model::host::{HostFacts, HostLayout};
use model::inventory::Host;
use serde::Deserialize;

/// Issue the certificates.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Certificates {
    /// Also renew the admin certificate in the PKI folder. Otherwise that happens after the run, and is no part of its plan.
    #[serde(default)]
    pub admin: bool,
}

impl ControllerTask for Certificates {
    fn needs(&self) -> Needs {
        Needs { pki: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let pki = cluster.local.pki.as_ref().required()?;
        let hosts = &cluster.inventory.hosts;
        if hosts.iter().any(|host| host.kept_certificates.is_some()) {
            return Ok(Decision::Nothing);
        }
        if let Some(host) = hosts.iter().find(|host| host.tls.is_issued())
            && hosts.iter().any(|other| other.tls.has_peer_ca())
        {
            return Err(TaskError::refused(CertificateObstacle::PeersHaveOwnCa { host: host.name.clone() }));
        }
        for host in &cluster.inventory.hosts {
            match cluster.node(host).facts() {
                Fact::Known(facts) => same_trust(host, facts, &pki.ca, pki)?,
                // Its member may trust another CA.
                Fact::Unknown(reason) if pki.new_ca => return Err(reason.into()),
                Fact::Unknown(_) => {}
            }
        }
        require_tls_fit(cluster, cluster.inventory, Issued::InFolder(pki))?;
        let changes = if self.admin { [&pki.upkeep[..], &pki.issue].concat() } else { pki.issue.clone() };
        if pki.changes_folder || (self.admin && !pki.upkeep.is_empty()) {
            require_unfrozen(cluster, &changes.join("; "))?;
        }
        if !changes.is_empty() {
            diagnosis::clock::require_right_clock(cluster.observed().map(|(_, facts)| facts))
                .map_err(TaskError::Refused)?;
        }
        // On empty hosts, each certificate has the same reason.
        let are_hosts_empty = cluster.observed().filter(|(_, facts)| !facts.has_wal()).count() == hosts.len();
        let short_form = match (are_hosts_empty, pki.new_ca) {
            (true, true) => ShortForm::Shared("create a new CA, and issue certificates".to_owned()),
            (true, false) => ShortForm::Shared("issue certificates with the present CA".to_owned()),
            (false, _) => ShortForm::Same,
        };
        let summaries = changes.iter().map(|change| {
            let is_upkeep = pki.upkeep.contains(change);
            Summary::new(change).shortened(if is_upkeep { ShortForm::Same } else { short_form.clone() })
        });
        Ok(Decision::all(Change::Harmless, summaries.collect()))
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let Ok(pki) = cluster.local.pki.as_ref().required() else { return Vec::new() };
        [pki.warnings.clone(), require_tls_fit(cluster, cluster.inventory, Issued::InFolder(pki)).unwrap_or_default()]
            .concat()
    }

    async fn apply(&self, _cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let pki = fleet.controller.issued_pki().await?;
        fleet.controller.keep_issued(pki).await?;
        fleet.forget_certificates().await;
        Ok(())
    }
}

/// Refuses a change of the PKI folder if the user has forbidden any.
pub(crate) fn require_unfrozen(cluster: &Cluster<'_>, change: &str) -> Result<(), TaskError> {
    if !cluster.local.frozen_pki {
        return Ok(());
    }
    Err(pki::PkiError::Frozen { dir: cluster.inventory.pki.dir.clone(), change: change.to_owned() }.into())
}

/// Refuses files with which the member on the host would accept other certificates than the user has chosen.
pub(crate) fn same_trust(host: &Host, facts: &HostFacts, ca_pem: &str, pki: &LocalPki) -> Result<(), TaskError> {
    if !host.tls.has_certificates() {
        return Ok(());
    }
    same_ca(host, facts, ca_pem, pki)?;
    let mut dropped_serials = facts.tls.revoked.difference(&pki.revoked);
    if facts.data.is_some() && dropped_serials.any(|serial| !pki.left_out_serials.contains(serial)) {
        return Err(TaskError::refused(CertificateObstacle::RevokedElsewhere {
            host: host.name.clone(),
            path: HostLayout::of(host).certificate("crl.der"),
        }));
    }
    if pki.revoked.is_empty() { Ok(()) } else { no_other_list(host) }
}

/// Refuses a setting that would take the place of our revocation list.
pub(crate) fn no_other_list(host: &Host) -> Result<(), TaskError> {
    let Some(option) = REVOCATION_OPTIONS.into_iter().find(|option| host.settings.contains_key(*option)) else {
        return Ok(());
    };
    Err(TaskError::refused(CertificateObstacle::OwnRevocationList {
        option: option.to_string(),
        host: host.name.clone(),
    }))
}

/// Refuses a CA that the member on the host does not trust.
///
/// Members that trust different CAs refuse each other. Activated one member at a time, another CA would cost the
/// cluster its quorum, and no health check would notice.
fn same_ca(host: &Host, facts: &HostFacts, ca_pem: &str, pki: &LocalPki) -> Result<(), TaskError> {
    let since = pki.since();
    let other_ca = |folder| {
        if pki.new_ca {
            let folder = Box::new(folder);
            return Err(RotationObstacle::MissingCa { host: host.name.clone(), since: since.clone(), folder }.into());
        }
        Err(RotationObstacle::OtherCa { host: host.name.clone(), since: since.clone(), folder }.into())
    };
    if pki.lacks_rotation_on(facts) && facts.data.is_some() {
        return other_ca(RightFolder::Rotating);
    }
    if pki.is_aborted_on(facts) {
        return Err(RotationObstacle::RotationWasAborted { since }.into());
    }
    if pki.later_ca.is_some() && facts.trusted_ca() == pki.later_ca.as_deref() {
        return Err(RotationObstacle::RotationWasFinished { host: host.name.clone(), since }.into());
    }
    // A renewal or a rotation leads from such a file to the present one.
    let is_former = facts.trusted_ca().is_some_and(|trusted| pki.former_cas.contains(trusted));
    if is_former && !pki.new_ca && (host.tls.files.is_none() || pki.is_rotating) {
        return Ok(());
    }
    // A file from elsewhere may have the same CA in another form, or with its successor.
    let source = facts.tls.sources.get("ca.pem");
    let active = facts.tls.certificates.get("ca").filter(|_| host.adopted.is_some() || source.is_some());
    if active.is_some_and(|active| pki::overlap(active, source.map_or(ca_pem, |source| &source.certificates))) {
        return Ok(());
    }
    if let Some(files) = &host.tls.files {
        if active.is_none() || source.is_none() || facts.data.is_none() {
            return Ok(());
        }
        return Err(TaskError::refused(CertificateObstacle::UntrustedCaFile {
            path: files.ca.clone(),
            host: host.name.clone(),
            since,
            is_folder_old: pki.lacks_ca_of(host, facts),
        }));
    }
    let Some(trusted) = facts.trusted_ca().filter(|trusted| *trusted != sha256(ca_pem)) else { return Ok(()) };
    if let Some(folder) = pki.other_cas.get(trusted) {
        return other_ca(RightFolder::At(folder.clone()));
    }
    if pki.last_change.is_some() && !pki.new_ca {
        return other_ca(RightFolder::Newer);
    }
    other_ca(RightFolder::Original)
}
