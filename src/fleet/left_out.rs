//! Finds members that serve apart from the cluster: on the inventory's hosts, and on those that a restore left out.

use super::{Fleet, TaskError};
use crate::cluster::bootstrap::Found;
use crate::cluster::bootstrap::strays::{live_cluster, strays};
use crate::cluster::left_out::left_out;
use crate::host::{ENTER, HostFacts, OtherHost, Script, with_parameters};
use crate::inventory::Host;
use etcd::client::{CallError, MemberAddress, Report};
use etcd::identity::ClusterId;
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Fleet {
    /// The hosts that were observed, with their latest facts.
    pub(super) async fn observed_hosts(&self) -> Vec<(&Host, Arc<HostFacts>)> {
        // Each host's observation asks for this list, and the facts are at hand: a task per host would cost more than the rest.
        let mut hosts = Vec::new();
        for host in &self.inventory.hosts {
            if let Some(facts) = self.last_facts(host).await {
                hosts.push((host, facts));
            }
        }
        hosts
    }

    /// The hosts with data of another cluster. None during a restore, when that is expected.
    pub(super) async fn strays(&self) -> BTreeMap<String, ClusterId> {
        let hosts = if self.options.restore.is_some() { Vec::new() } else { self.observed_hosts().await };
        strays(&hosts.iter().map(|(host, facts)| Found::on(host, facts)).collect::<Vec<_>>())
    }

    /// Those of the hosts on which a member of this cluster's CA answers. It has no report if it refuses this machine's credentials.
    pub async fn answering(&self, hosts: &[OtherHost]) -> Vec<(OtherHost, Option<Report>)> {
        let access = self.standing_access().await.ok();
        let reports = hosts.iter().map(async |host| {
            let member = MemberAddress::new(&host.name, &host.address, host.port);
            let is_plain = self.inventory.hosts.iter().any(|own| own.tls.serves_http());
            let member = if is_plain { member.plain() } else { member };
            // A member that is cut off from the others still answers its own host.
            let mut others = self.inventory.hosts.iter().filter(|other| OtherHost::of(other) != *host).peekable();
            others.peek()?;
            if let Some(access) = &access {
                match self.report_to(others, &member, access).await {
                    Ok(report) => return Some((host.clone(), Some(report).filter(|report| !report.denied))),
                    Err(error) if error.is_denied() => return Some((host.clone(), None)),
                    // The certificate may be revoked.
                    Err(CallError::Tls(_) | CallError::Broken { .. }) => {}
                    Err(_) => return None,
                }
            }
            self.is_in_quorum(&member.url()).await.then(|| (host.clone(), None))
        });
        join_all(reports).await.into_iter().flatten().collect()
    }

    /// The hosts that a restore left out and that serve another cluster. Those in `silent` are not asked again, since each attempt
    /// may wait for a timeout.
    pub(super) async fn rivals(&self, silent: &mut BTreeSet<OtherHost>) -> Vec<(OtherHost, ClusterId)> {
        let observed = self.observed_hosts().await;
        let mut hosts = left_out(&self.inventory, observed.iter().map(|(_, facts)| &**facts));
        hosts.retain(|host| !silent.contains(host));
        let answering = self.answering(&hosts).await;
        silent.extend(hosts.into_iter().filter(|host| answering.iter().all(|(other, _)| other != host)));
        let live = live_cluster(&observed.iter().map(|(host, facts)| Found::on(host, facts)).collect::<Vec<_>>());
        let clusters = answering.into_iter().filter_map(|(host, report)| Some((host, report?.status.cluster)));
        clusters.filter(|(_, cluster)| Some(*cluster) != live).collect()
    }

    /// Replaces a host's list of the hosts that were left out.
    pub(crate) async fn write_left_out(&self, host: &Host, list: &[OtherHost]) -> Result<(), TaskError> {
        let text = with_parameters(
            &[("CONFIG", &host.paths.config), ("LIST", &OtherHost::lines(list))],
            &[ENTER, include_str!("left_out.sh")].concat(),
        );
        let connection = self.connection(host).await?;
        self.note_begin(host, &connection).await?;
        connection.run(Script::new("note the hosts that are left out", &text)).await?;
        self.forget(host).await;
        Ok(())
    }
}
