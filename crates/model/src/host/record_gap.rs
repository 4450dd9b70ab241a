//! Decides whether the members may accept client certificates that no record has. No revocation by name reaches those.

use super::{HostFacts, has_lost_certificates};
use crate::inventory::Inventory;
use time::OffsetDateTime;

/// Why the record of issued certificates may be incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordGap {
    #[error("the hosts from before a restore may have known certificates that no backup has")]
    LostHosts,
    #[error("another tool has issued certificates with this CA before the cluster was adopted")]
    OtherTool,
}

/// Finds the gap in the records of the `members`. A rotation of the CA ends it. The hosts record a rotation as finished just before
/// their members drop the old CA, so the caller says whether that step is under way.
#[must_use]
pub fn find_record_gap(inventory: &Inventory, members: &[&HostFacts], is_dropping_old_ca: bool) -> Option<RecordGap> {
    // The word of a single host must not make a revocation look complete.
    let rotated_count = members.iter().filter(|facts| facts.tls.pki_record.has_finished_rotation()).count();
    if 2 * rotated_count > members.len() && !is_dropping_old_ca {
        return None;
    }
    if members.iter().any(|facts| has_lost_certificates(facts)) {
        return Some(RecordGap::LostHosts);
    }
    let is_adopted = inventory.hosts.iter().any(|host| host.adopted.is_some());
    if is_adopted && members.iter().any(|facts| trusts_ca_of_other_tool(facts, &inventory.cluster)) {
        return Some(RecordGap::OtherTool);
    }
    None
}

/// A cluster that was adopted without TLS has got its first CA from etcd-ha, which names it after the cluster.
fn trusts_ca_of_other_tool(facts: &HostFacts, cluster: &str) -> bool {
    let Some(ca) = facts.tls.certificates.get("ca") else { return false };
    let own_name = format!("CN={cluster} etcd CA");
    pki::details(ca, OffsetDateTime::UNIX_EPOCH).is_some_and(|ca| !ca.subject.contains(&own_name))
}
