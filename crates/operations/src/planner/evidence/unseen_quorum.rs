//! Tells a lost quorum from one that only this machine cannot see.

use super::{Evidence, Halt};
use model::cluster::Cluster;
use model::inventory::Host;

impl Evidence {
    /// Returns a message if the members have a quorum, but refuse this machine's login or do not answer it.
    pub(crate) fn describe_unseen_quorum(&self, cluster: &Cluster<'_>) -> Result<Option<String>, Halt> {
        if let Some(health) = cluster.members.as_deref() {
            if health.has_undisputed_quorum()
                && let Some(refusal) = health.refused_login()
            {
                return Ok(Some(format!("the members have a quorum, but {refusal}")));
            }
            let members_contradict_each_other = health.undecided().is_some();
            if health.has_quorum() || members_contradict_each_other {
                // This machine sees the cluster's real state.
                return Ok(None);
            }
        }
        if !has_running_member_without_answer(cluster) {
            return Ok(None);
        }
        // This check runs on the hosts, so it works even if this machine cannot call etcd.
        let names_in_quorum = self.ask_for_hosts_in_quorum()?;
        for host in names_in_quorum.iter().filter_map(|name| cluster.inventory.host(name)) {
            if let Some(why) = explain_missing_answer(cluster, host) {
                return Ok(Some(format!("the members have a quorum, but do not answer this machine: {why}")));
            }
        }
        Ok(None)
    }
}

/// Whether systemd reports some member as ready, although this machine gets no answer from that member.
fn has_running_member_without_answer(cluster: &Cluster<'_>) -> bool {
    cluster.observed().any(|(host, facts)| facts.unit.ready() && explain_missing_answer(cluster, host).is_some())
}

/// Returns why this machine has no answer from the host's member: it could not call any member, or this call has failed.
fn explain_missing_answer(cluster: &Cluster<'_>, host: &Host) -> Option<String> {
    let Some(health) = cluster.members.as_deref() else { return Some("it has no valid certificates".to_owned()) };
    let issue = health.member(&host.name)?.issue.as_ref()?;
    issue.error().map(ToString::to_string)
}
