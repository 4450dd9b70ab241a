//! Finds members that serve apart from the cluster: on the inventory's hosts, and on those that a restore left out.

use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use etcd::api::{CallError, MemberAddress, Report};
use etcd::identity::ClusterId;
use futures::future::{FutureExt as _, join_all};
use futures::stream::{FuturesUnordered, StreamExt as _};
use model::cluster::bootstrap::strays::{live_cluster, strays};
use model::cluster::bootstrap::{Found, wal_head};
use model::cluster::left_out::left_out;
use model::host::{ENTER, HostFacts, OtherHost, with_parameters};
use model::inventory::Host;
use rpc::{Access, MemberClient};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// On this machine, such an address leads to something else than on a host.
fn is_loopback(address: &str) -> bool {
    address == "localhost" || address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

impl Fleet {
    /// The hosts that were observed, with their latest facts.
    pub(crate) async fn observed_hosts(&self) -> Vec<(&Host, Arc<HostFacts>)> {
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
    pub(crate) async fn strays(&self) -> BTreeMap<String, ClusterId> {
        let hosts = if self.options.restore.is_some() { Vec::new() } else { self.observed_hosts().await };
        strays(&hosts.iter().map(|(host, facts)| Found::on(host, facts)).collect::<Vec<_>>())
    }

    /// Whether the observed hosts have the data of more than one cluster. Never during a restore, when that is expected.
    pub(crate) async fn has_several_clusters(&self) -> bool {
        let hosts = self.observed_hosts().await;
        let clusters: BTreeSet<_> = hosts.iter().filter_map(|(_, facts)| Some(wal_head(facts)?.cluster)).collect();
        self.options.restore.is_none() && clusters.len() > 1
    }

    /// Those of the hosts on which a member of this cluster's CA answers. It has no report if it refuses this machine's credentials.
    pub async fn answering(&self, hosts: &[OtherHost]) -> Vec<(OtherHost, Option<Report>)> {
        let access = self.standing_access().await.ok();
        let answers = hosts.iter().map(async |host| Some((host.clone(), self.answer_of(host, access.as_ref()).await?)));
        join_all(answers).await.into_iter().flatten().collect()
    }

    /// Asks a member through the inventory's other hosts and from this machine. One that they cannot reach may still serve clients.
    async fn answer_of(&self, host: &OtherHost, access: Option<&Access>) -> Option<Option<Report>> {
        let member = MemberAddress::new(&host.name, &host.address, host.port);
        let is_plain = self.inventory.hosts.iter().any(|own| own.tls.serves_http());
        let member = if is_plain { member.plain() } else { member };
        let mut lacks_certificate = access.is_none();
        let mut is_denied = false;
        if let Some(access) = access {
            // A member that is cut off from the others still answers its own host.
            let others = self.inventory.hosts.iter().filter(|other| OtherHost::of(other) != *host);
            let others = others.filter(|other| !self.options.direct || self.connections.existing(other).is_some());
            let mut routes: FuturesUnordered<_> =
                others.map(|other| self.report_through(other, &member, access).left_future()).collect();
            if !is_loopback(&host.address) {
                routes.push(self.report_from_here(&member, access).right_future());
            }
            while let Some(answer) = routes.next().await {
                match answer {
                    Ok(report) if !report.denied => return Some(Some(report)),
                    // A route with the password may still bring a report.
                    Ok(_) => is_denied = true,
                    Err(error) if error.is_denied() => is_denied = true,
                    // The certificate may be revoked.
                    Err(CallError::Tls(_) | CallError::Broken { .. }) => lacks_certificate = true,
                    Err(_) => {}
                }
            }
        }
        (is_denied || lacks_certificate && self.is_in_quorum(&member.url()).await).then_some(None)
    }

    /// Unless the user has asked for direct calls, no password crosses this machine's network without TLS.
    async fn report_from_here(&self, member: &MemberAddress, access: &Access) -> Result<Report, CallError> {
        let may_log_in = member.server_name.is_some() || self.options.direct;
        let access = Access {
            ca: access.ca.clone(),
            certificate: access.certificate.clone(),
            key: access.key.clone(),
            login: if may_log_in { access.login.clone() } else { None },
        };
        MemberClient::direct(member, &access, self.options.call_limit).await?.report().await
    }

    /// The hosts that a restore left out and that serve another cluster. Those in `silent` are not asked again, since each attempt
    /// may wait for a timeout.
    pub(crate) async fn rivals(&self, silent: &mut BTreeSet<OtherHost>) -> Vec<(OtherHost, ClusterId)> {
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
    pub async fn write_left_out(&self, host: &Host, list: &[OtherHost]) -> Result<(), TaskError> {
        let text = with_parameters(
            &[("CONFIG", &host.paths.config), ("LIST", &OtherHost::lines(list))],
            &[ENTER, include_str!("left_out.sh")].concat(),
        );
        let connection = self.connection(host).await?;
        self.note_begin(host, &connection).await?;
        self.count_write();
        connection.run(Script::new("note the hosts that are left out", &text)).await?;
        self.forget(host).await;
        Ok(())
    }
}
