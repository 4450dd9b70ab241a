//! The members that can give a backup.

use crate::live::source::{choose_source, describe_clusters, require_access};
use crate::workspace::Notifier;
use common::error::{ExitStatus, line};
use etcd::identity::ClusterId;
use futures::future::join_all;
use hosts::fleet::{FactsCache, Fleet, TaskError};
use model::cluster::bootstrap::split::Split;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::host::HostFacts;
use model::inventory::Inventory;
use std::sync::Arc;

/// The members from which a backup's source is chosen.
pub(super) struct BackupSources<'a> {
    members: Arc<ClusterHealth>,
    /// Set if the hosts form several clusters, and only the user can tell which one counts.
    split: Option<Split>,
    named_host: Option<&'a str>,
}

impl<'a> BackupSources<'a> {
    /// Asks the members for their health, and warns of those that cannot give a backup. Fails if this machine lacks certificates
    /// for the members, or they deny it access.
    pub async fn observe(
        fleet: &Fleet,
        notifier: Notifier<'_>,
        named_host: Option<&'a str>,
    ) -> Result<Self, TaskError> {
        let mut members = match fleet.health_cache.get().await {
            Err(TaskError::Pki(cause)) if matches!(*cause, pki::PkiError::NoCertificates(_)) => {
                return Err(
                    explain_missing_certificates(&fleet.inventory, &fleet.facts_cache, &TaskError::Pki(cause)).await
                );
            }
            result => result?,
        };
        require_access(&members)?;
        for warning in members.refusal_lines().into_iter().chain(fleet.credentials.describe_lost_pki().await) {
            notifier.warn(warning);
        }
        if named_host.is_none() {
            // Assess the members again without the strays: those with another cluster's data, which only the user may choose.
            members = fleet.health_cache.get_health_without_strays().await?;
            for member in members.with_wrong_data() {
                notifier.warn(member.line());
            }
        }
        Ok(Self { members, split: fleet.health_cache.find_split().await, named_host })
    }

    /// Chooses the best member that is on none of these hosts.
    pub fn choose_except(&self, excluded_hosts: &[String]) -> Result<&MemberHealth, TaskError> {
        let named_host = self.named_host.or(default_host(self.split.as_ref(), &self.members));
        choose_source(&self.members, named_host, excluded_hosts)
    }

    /// Warns if the members belong to several clusters, since a backup from `host` saves only its own `cluster`.
    pub fn warn_of_other_clusters(&self, notifier: Notifier<'_>, host: &str, cluster: ClusterId) {
        // If it is unclear which cluster is the right one (a split), the warning also says how to save the others.
        if let Some(warning) = side_warning(self.split.as_ref(), host, Some(&self.members)) {
            notifier.warn(warning);
        } else if self.members.reports().any(|(_, report)| report.status.cluster != cluster) {
            let clusters = describe_clusters(&self.members);
            notifier.warn(format!("the members belong to several clusters: {clusters}; this is the data of {host}"));
        }
    }
}

/// For a dry run: returns the host that a backup would ask first, and warns if the hosts are split into several clusters.
pub(super) async fn find_first_source(
    fleet: &Fleet,
    notifier: Notifier<'_>,
    named_host: Option<&str>,
) -> Result<String, TaskError> {
    let sources = BackupSources::observe(fleet, notifier, named_host).await?;
    let excluded_hosts: &[String] = &[];
    let host = &sources.choose_except(excluded_hosts)?.probe.host;
    if let Some(warning) = side_warning(sources.split.as_ref(), host, Some(&sources.members)) {
        notifier.warn(warning);
    }
    Ok(host.clone())
}

/// Improves the `error` that this machine has no certificates for the members, with advice that fits the state of the hosts.
async fn explain_missing_certificates(inventory: &Inventory, facts_cache: &FactsCache, error: &TaskError) -> TaskError {
    let hosts = &inventory.hosts;
    let facts = join_all(hosts.iter().map(async |host| facts_cache.get_or_observe(host).await.ok())).await;
    // No certificate helps while no host can be reached. The first host's facts are requested again only to get that error.
    if facts.iter().all(Option::is_none)
        && let Some(first_host) = hosts.first()
        && let Err(host_error) = facts_cache.get_or_observe(first_host).await
    {
        return host_error;
    }
    advise_on_missing_certificates(error, &inventory.cluster, &facts)
}

/// The host to take a backup from if the hosts are split, and the user names none.
fn default_host<'a>(split: Option<&'a Split>, members: &ClusterHealth) -> Option<&'a str> {
    split?.default_side(members)?.serving_host(members)
}

/// If the hosts are split: which side the data of `host` is, and how to save the other sides.
pub(super) fn side_warning(split: Option<&Split>, host: &str, members: Option<&ClusterHealth>) -> Option<String> {
    let split = split?;
    let saved = split.side_of(host)?;
    let mut warning = format!("{split}\n    this is the data of {saved}");
    for side in split.sides.iter().filter(|side| *side != saved) {
        let other = side.representative(members);
        warning += &format!("\n    `etcd-ha backup --unconfirmed --from {other}` saves cluster {}", side.cluster);
    }
    Some(warning)
}

/// Whether a host has no etcd service, no data, and no other etcd process.
fn is_host_empty(facts: &HostFacts) -> bool {
    let has_service = facts.service.unit_text.is_some() || facts.unit.runs();
    let runs_other_etcd = facts.neighbours.process.is_some();
    let has_etcd = has_service || facts.data.is_some() || runs_other_etcd;
    !has_etcd
}

/// Adds advice to the `error` about missing certificates. It advises a deploy only if all hosts are known to be empty,
/// since a deploy cannot make new certificates for running members. `hosts` has `None` for a host that did not answer.
fn advise_on_missing_certificates(error: &TaskError, cluster: &str, hosts: &[Option<Arc<HostFacts>>]) -> TaskError {
    let are_all_hosts_empty = hosts.iter().all(|facts| facts.as_deref().is_some_and(is_host_empty));
    if are_all_hosts_empty {
        let problem = format!("cluster {cluster} is not deployed yet");
        return TaskError::problem(ExitStatus::Failed, problem, "`etcd-ha deploy` creates it");
    }
    let hint = "no host has given its member's certificates either: put back the PKI folder, or let `etcd-ha adopt` read a cluster \
                that was set up otherwise";
    TaskError::problem(ExitStatus::Failed, line(error), hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hosts_that_are_known_to_be_empty_are_not_deployed() {
        let empty = Some(Arc::new(HostFacts::default()));
        let mut deployed = HostFacts::default();
        deployed.service.unit_text = Some(String::new());
        for (second, want) in [(empty.clone(), true), (None, false), (Some(Arc::new(deployed)), false)] {
            let error = advise_on_missing_certificates(&TaskError::Interrupted, "prod", &[empty.clone(), second]);
            assert_eq!(line(&error) == "cluster prod is not deployed yet", want, "{error}");
        }
    }
}
