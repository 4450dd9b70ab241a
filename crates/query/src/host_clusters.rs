//! Which hosts a client may use together. A client spreads its requests over its endpoints, whatever cluster answers there.

use etcd::api::{CallError, Report};
use etcd::identity::ClusterId;
use hosts::fleet::Fleet;
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::strays::live_cluster;
use model::cluster::health::ClusterHealth;
use std::collections::{BTreeMap, BTreeSet};

/// What tells one cluster from another.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Identity {
    cluster: ClusterId,
    /// The host of a member that was started with `--force-new-cluster`, which keeps the cluster ID.
    split_off: Option<String>,
}

/// The cluster of each host, as far as its member or its data shows that.
#[derive(Debug, Default)]
pub(super) struct HostClusters {
    by_host: BTreeMap<String, Identity>,
    /// The cluster that the inventory means. `None` if that is unknown.
    main: Option<Identity>,
}

/// Whether the member serves as a cluster of one, while another member serves with the same cluster ID.
fn serves_apart(own: &Report, members: &ClusterHealth) -> bool {
    let is_alone = !own.denied && own.members.as_ref().is_ok_and(|list| list.len() == 1);
    let serving =
        members.reports().filter(|(_, other)| other.status.cluster == own.status.cluster && other.read.is_ok());
    is_alone && own.read.is_ok() && serving.count() > 1
}

impl HostClusters {
    pub async fn observe(fleet: &Fleet) -> Self {
        // Without an answer of its member, a host is judged by its data.
        let members = fleet.health_cache.get_health_without_strays().await.ok();
        Self::of(&fleet.health_cache.look_for_second_cluster().await, members.as_deref())
    }

    fn of(found: &[Found], members: Option<&ClusterHealth>) -> Self {
        let live = live_cluster(found);
        let mut by_host = BTreeMap::new();
        for host in found {
            if let Some(wal) = host.wal {
                by_host.insert(host.host.clone(), Identity { cluster: wal.cluster, split_off: None });
            }
        }
        if let Some(members) = members {
            for probe in members.members.iter().map(|member| &member.probe) {
                let (cluster, has_split_off) = match &probe.report {
                    Ok(_) if members.proven_cluster(&probe.host).is_none() => continue,
                    Ok(report) => (report.status.cluster, serves_apart(report, members)),
                    Err(CallError::Stray(cluster)) => (*cluster, live.is_none_or(|live| live == *cluster)),
                    Err(_) => continue,
                };
                let split_off = has_split_off.then(|| probe.host.clone());
                by_host.insert(probe.host.clone(), Identity { cluster, split_off });
            }
        }
        let identities: BTreeSet<&Identity> = by_host.values().collect();
        let is_live = |identity: &Identity| Some(identity.cluster) == live && identity.split_off.is_none();
        let main = by_host.values().find(|identity| identities.len() == 1 || is_live(identity)).cloned();
        Self { by_host, main }
    }

    /// The cluster that a client on the host `on` uses: that of the host or, if it has none, the main one.
    fn chosen(&self, on: Option<&str>) -> Option<&Identity> {
        on.and_then(|host| self.by_host.get(host)).or(self.main.as_ref())
    }

    /// The hosts that are known to have another cluster than that. `None` if the user has to choose a cluster.
    pub fn other_hosts(&self, on: Option<&str>) -> Option<Vec<&str>> {
        let mut others = Vec::new();
        for (host, identity) in &self.by_host {
            if identity != self.chosen(on)? {
                others.push(host.as_str());
            }
        }
        Some(others)
    }

    pub fn is_known(&self, host: &str) -> bool {
        self.by_host.contains_key(host)
    }

    /// A sentence with the hosts of each cluster.
    pub fn describe(&self) -> String {
        let mut groups: BTreeMap<&Identity, Vec<&str>> = BTreeMap::new();
        for (host, identity) in &self.by_host {
            groups.entry(identity).or_default().push(host);
        }
        let groups: Vec<String> = groups
            .iter()
            .map(|(identity, hosts)| format!("cluster {} on {}", identity.cluster, hosts.join(", ")))
            .collect();
        format!("the hosts have separate clusters: {}", groups.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::identity::{MemberId, WalHead};
    use model::cluster::bootstrap::strays::set_apart;
    use model::cluster::testing::State::{Elsewhere, Follows, Leads, NoLeader};
    use model::cluster::testing::{name, probes};

    const ADOPTED: u64 = 0xc1;
    const OTHER: u64 = 0xc2;

    fn adopted_hosts(clusters: &[u64]) -> Vec<Found> {
        let host = |(place, cluster): (usize, &u64)| Found {
            host: name(place),
            wal: Some(WalHead { member: MemberId(1), cluster: ClusterId(*cluster), had_leader: true }),
            adopted: Some(ClusterId(ADOPTED)),
            ..Found::default()
        };
        (1..).zip(clusters).map(host).collect()
    }

    #[test]
    fn a_client_gets_the_hosts_of_one_cluster() {
        for (clusters, on, others) in [
            (&[][..], None, Some("")),
            (&[ADOPTED, ADOPTED, ADOPTED], None, Some("")),
            (&[OTHER, OTHER, OTHER], None, Some("")),
            (&[OTHER, ADOPTED, ADOPTED], None, Some("node01")),
            (&[OTHER, ADOPTED, ADOPTED], Some("node01"), Some("node02 node03")),
            (&[OTHER, ADOPTED, ADOPTED], Some("node04"), Some("node01")),
            (&[ADOPTED, OTHER, OTHER], None, None),
            (&[ADOPTED, OTHER, OTHER], Some("node03"), Some("node01")),
            (&[ADOPTED, OTHER], Some("node03"), None),
        ] {
            let hosts = HostClusters::of(&adopted_hosts(clusters), None);
            assert_eq!(hosts.other_hosts(on).map(|hosts| hosts.join(" ")).as_deref(), others, "{clusters:?} {on:?}");
        }
    }

    #[test]
    fn the_data_counts_if_a_member_does_not_tell_its_cluster() {
        let mut probes = probes(&[NoLeader, Leads, Follows]);
        let report = probes[0].report.as_mut().unwrap();
        report.status.cluster = ClusterId(0);
        report.read = Err(CallError::Refused { call: "read", message: "user name is empty".into() });
        let members = ClusterHealth::assess(probes);
        assert!(!members.all_answer_for_one_cluster());
        let hosts = HostClusters::of(&adopted_hosts(&[OTHER, ADOPTED, ADOPTED]), Some(&members));
        assert_eq!(hosts.other_hosts(None), Some(vec!["node01"]));
    }

    #[test]
    fn a_forced_cluster_is_separate_despite_its_id() {
        for (states, others) in
            [(&[Elsewhere, Leads, Follows][..], Some(vec!["node01"])), (&[Elsewhere, Elsewhere], None)]
        {
            let mut probes = probes(states);
            for probe in &mut probes {
                probe.report.as_mut().unwrap().status.cluster = ClusterId(ADOPTED);
            }
            let members = ClusterHealth::assess(set_apart(probes, &BTreeMap::new()));
            let hosts = HostClusters::of(&adopted_hosts(&vec![ADOPTED; states.len()]), Some(&members));
            assert_eq!(hosts.other_hosts(None), others);
        }
    }
}
