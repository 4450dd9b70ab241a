//! Members whose versions cannot form one cluster.

use crate::cause::Cause;
use crate::command::adopt_again;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::{Observation, Quorum};
use crate::remedy::Remedy;
use common::text::some_of;
use etcd::journal::exit_reason;
use model::cluster::HostNode;
use semver::Version;
use std::collections::BTreeMap;

/// Returns the finding if the quorum is lost because an adopted host has skipped a minor version. Its member has written a log
/// entry that the older version does not know, so each older member crashes on that entry at every start.
pub(super) fn diagnose_skipped_version(observation: &Observation<'_>) -> Option<Finding> {
    if observation.quorum() == Quorum::Present {
        return None;
    }
    let mut nodes_by_version: BTreeMap<&Version, Vec<HostNode<'_>>> = BTreeMap::new();
    for node in observation.nodes() {
        if let Some(version) = node.facts.service.started.as_ref().and_then(|started| started.version.as_ref()) {
            nodes_by_version.entry(version).or_default().push(node);
        }
    }
    let (oldest, old_nodes) = nodes_by_version.first_key_value()?;
    let (newest, new_nodes) = nodes_by_version.last_key_value()?;
    let has_skipped_one_minor = newest.minor == oldest.minor + 2;
    if !has_skipped_one_minor {
        return None;
    }
    let skipped_minor = oldest.minor + 1;
    let mut panics = old_nodes.iter().filter_map(|node| Some((node.host, find_panic_without_rule(node)?)));
    let (crashed_host, panic) = panics.next()?;

    let names = |nodes: &[HostNode<'_>]| nodes.iter().map(|node| node.host.name.clone()).collect::<Vec<_>>();
    let evidence = [
        format!("etcd {newest} is on {}, and {oldest} on {}", some_of(&names(new_nodes)), some_of(&names(old_nodes))),
        format!("the last message of {}: {panic}", crashed_host.name),
    ];
    let step = format!(
        "leave every data dir as it is. Install etcd 3.{skipped_minor} on all hosts, in the way that set them up, and restart the members"
    );
    let finding = Finding::fault(Cause::SkippedVersion { hosts: names(new_nodes), skipped_minor }).because(evidence);
    let no_flags = "";
    let update = Remedy::Shell(adopt_again(observation.cluster.inventory, no_flags));
    Some(finding.by_hand(ManualStep::RemoveObstacle, step).outside("then this updates the inventory:").next([update]))
}

/// The panic with which the member's last process has ended, unless a rule knows that message.
fn find_panic_without_rule(node: &HostNode<'_>) -> Option<String> {
    if !node.facts.unit.keeps_crashing() || crate::why::crash_cause(node.facts).is_some() {
        return None;
    }
    exit_reason(node.facts.service.journal.lines()).filter(|message| etcd::journal::is_panic(message))
}
