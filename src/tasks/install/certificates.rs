//! `certificates`: issues the CA and the certificates on the controller.

use crate::cluster::{Change, Cluster, Fact, Needs};
use crate::desired::sha256;
use crate::fleet::{Fleet, TaskError, blocking};
use crate::host::HostFacts;
use crate::inventory::Host;
use crate::tasks::{ControllerTask, Decision, Summary};
use common::error::ExitStatus;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Issue the certificates.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Certificates {}

impl ControllerTask for Certificates {
    fn needs(&self) -> Needs {
        Needs { pki: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let pki = cluster.local.pki.as_ref().required()?;
        let hosts = &cluster.inventory.hosts;
        if let Some(host) = hosts.iter().find(|host| host.tls.is_issued())
            && hosts.iter().any(|other| other.tls.has_peer_ca())
        {
            let problem = format!("the peers have a CA of their own, and `{}` has no `certificates` of it", host.name);
            return Err(TaskError::problem(
                ExitStatus::Refused,
                problem,
                "put them on the host, and name them in the inventory",
            ));
        }
        for host in &cluster.inventory.hosts {
            match cluster.node(host).facts() {
                Fact::Known(facts) => same_ca(host, facts, &pki.ca, &pki.other_cas)?,
                // Its member may trust another CA.
                Fact::Unknown(reason) if pki.new_ca => return Err(reason.into()),
                Fact::Unknown(_) => {}
            }
        }
        Ok(Decision::all(Change::Harmless, pki.issue.iter().map(Summary::new).collect()))
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        cluster.local.pki.as_ref().required().map(|pki| pki.warnings.clone()).unwrap_or_default()
    }

    async fn apply(&self, _cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let pki = fleet.controller.issued_pki().await?;
        blocking(move || pki.persist()).await??;
        // From now on, the new files are used, also for calls to the members.
        fleet.controller.forget_pki().await;
        fleet.forget_answers().await;
        Ok(())
    }
}

/// Refuses a CA that the member on the host does not trust.
///
/// Members that trust different CAs refuse each other. Activated one member at a time, another CA would cost the
/// cluster its quorum, and no health check would notice.
pub(crate) fn same_ca(
    host: &Host,
    facts: &HostFacts,
    ca_pem: &str,
    others: &BTreeMap<String, PathBuf>,
) -> Result<(), TaskError> {
    if !host.tls.has_certificates() {
        return Ok(());
    }
    // A file from elsewhere may have the same CA in another form, or with its successor.
    let source = facts.sources_of_certificates.get("ca.pem");
    let active = facts.certificates.get("ca").filter(|_| host.adopted.is_some() || source.is_some());
    if active.is_some_and(|active| pki::overlap(active, source.map_or(ca_pem, |source| &source.certificates))) {
        return Ok(());
    }
    if let Some(files) = &host.tls.files {
        if active.is_none() || source.is_none() || facts.data.is_none() {
            return Ok(());
        }
        let problem = format!("`{}` on `{}` has none of the CAs that its member trusts", files.ca, host.name);
        let hint =
            "put the old and the new CA into that file and deploy; then the new certificates; then the new CA alone";
        return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
    }
    let Some(trusted) = facts.trusted_ca().filter(|trusted| *trusted != sha256(ca_pem)) else { return Ok(()) };
    let problem = format!("the member on `{}` trusts another CA than the one in the PKI folder", host.name);
    if let Some(folder) = others.get(trusted) {
        let folder = folder.display();
        let hint = format!("`{folder}` has that CA: write `pki: {{ dir: {folder} }}` into the inventory");
        return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
    }
    let hint = "put back the PKI folder with which the cluster was created (`pki.dir`, `pki.ca_cert`); a deploy cannot replace the CA of a \
                running cluster. If the folder is lost, `etcd-ha destroy --no-snapshot` and then `etcd-ha deploy` make a new CA and keep \
                the data, with an outage";
    Err(TaskError::problem(ExitStatus::Refused, problem, hint))
}
