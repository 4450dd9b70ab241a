//! What commands say if only the user can choose between the clusters on the hosts.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Observation;
use crate::refusal::{Joint, Refusal};
use model::cluster::bootstrap::split::{Side, Split};

/// The refusal of a command that would have to choose a side.
#[must_use]
pub fn refusal(split: Split) -> Refusal {
    Refusal::of(Cause::Split(split)).text(
        Joint::Also,
        "leave every data dir as it is; `etcd-ha explain` shows how to save each side, and to keep one",
    )
}

/// The finding with the steps by hand. The repair adds the recoveries, which depend on the members' logs.
pub(crate) fn finding(observation: &Observation<'_>) -> Option<Finding> {
    let cluster = observation.cluster;
    let split = Split::of(cluster)?;
    let mut finding = Finding::fault(Cause::Split(split.clone()));
    for host in &cluster.inventory.hosts {
        if !cluster.node(host).is_observed() {
            finding = finding.because([format!("the side of {} is unknown, since the host cannot be read", host.name)]);
        }
    }
    finding = finding.outside("stop the clients, and save each side; `etcd-ha backup diff` compares two backups:");
    for side in &split.sides {
        let host = side.representative(cluster.members.as_deref());
        finding = finding.next([observation.line("backup", &format!("--unconfirmed --from {host}"))]);
    }
    let is_read_only = cluster.inventory.adopted().is_some_and(|adopted| adopted.read_only);
    // A member that is taken over has the ID in its own files, which the inventory does not change.
    let inventory_has_the_id = cluster.observed().all(|(_, facts)| !facts.supervisor().uses_our_files());
    for side in &split.sides {
        if is_read_only {
            finding = finding.outside(steps_to_keep(side, &split));
        } else if side.is_majority && inventory_has_the_id {
            finding = finding.outside(format!(
                "to keep {side} without an outage: set `adopted.cluster_id` to \"{}\", and run `etcd-ha explain` again",
                side.cluster
            ));
        }
    }
    Some(finding)
}

/// How the user keeps a side of a cluster that etcd-ha only reads.
fn steps_to_keep(kept: &Side, split: &Split) -> String {
    let others = split.sides.iter().filter(|side| *side != kept);
    let hosts: Vec<String> = others.flat_map(|side| side.hosts.clone()).collect();
    let mut steps = format!("to keep {kept}: stop etcd on {}, and move its data aside there", hosts.join(", "));
    if !kept.has_expected_id {
        steps += &format!("; set `adopted.cluster_id` to \"{}\"", kept.cluster);
    }
    steps + "; then run `etcd-ha explain` again"
}
