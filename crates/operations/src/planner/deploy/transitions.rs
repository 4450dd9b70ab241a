//! The passes before the versions of a deploy: the takeover of adopted members, and the first step from HTTP to TLS.
//!
//! Each is decided by what the members run, so an interrupted run goes on where it was.

use super::DeployOptions;
use crate::planner::evidence::{Halt, refused};
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::planner::take_over::any_member_awaits_takeover;
use diagnosis::refusal::ConnectionObstacle;
use etcd::version;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::desired::served::{present_options, served};
use model::desired::stopovers::at_version;
use model::host::HostFacts;
use model::inventory::{ClientSchemes, Host, Inventory, PeerScheme, Tls};
use semver::Version;
use std::sync::Arc;

/// A host of the inventory whose member exists.
struct MemberProtocols<'a> {
    /// Has the desired TLS settings.
    host: &'a Host,
    /// The TLS settings with which the member runs now.
    served: Tls,
}

/// A state that all members have to reach before they get the inventory's version and protocols.
#[derive(Clone, Copy)]
enum Transition {
    /// They have etcd-ha's unit, and keep their protocols.
    TakeOver,
    /// They have a peer certificate, and keep their protocol for peers.
    PeerCertificates,
}

impl Transition {
    fn step(self) -> Step {
        match self {
            Self::TakeOver => Step::TakeOver,
            Self::PeerCertificates => Step::PeerCertificates,
        }
    }

    /// Returns the refusal for a transition that is still due after its pass has run.
    fn refuse_as_incomplete(self) -> Halt {
        let why = match self {
            Self::TakeOver => "not all members are taken over yet",
            Self::PeerCertificates => "not all members have a peer certificate yet",
        };
        refused(ConnectionObstacle::TransitionIncomplete { why: why.to_owned() })
    }
}

/// Plans the transitions: passes that prepare the members for a deploy, at the version that they run now. One gives members of
/// another tool etcd-ha's systemd unit, and one hands out peer certificates before the peers change to TLS. Most deploys need
/// neither. In any case, this first refuses changes of protocol that would break connections.
pub(super) fn plan_transitions(planning: &Planning<'_>, options: &DeployOptions<'_>) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let desired = &request.inventory;
    let members = list_member_protocols(desired, cluster);
    members.iter().try_for_each(require_compatible_protocols)?;
    let version = choose_version_before_upgrade(&desired.version, &options.upgrade.via, cluster);
    require_reliable_mixed_port(desired, &members, &version)?;

    let mut passes = Vec::new();
    for transition in list_due_transitions(desired, cluster, &members) {
        let (inventory_at_version, warnings) = at_version(desired, &version).map_err(TaskError::from)?;
        let inventory = Arc::new(keep_served_protocols(&inventory_at_version, &members, transition));
        if inventory == *desired {
            // The deploy itself does exactly this.
            continue;
        }
        // A transition that is still due after its pass has run would repeat forever.
        if planning.evidence.done.contains(&transition.step()) {
            return Err(transition.refuse_as_incomplete());
        }
        let mut pass =
            Draft::new(transition.step(), options.playbook.clone(), &inventory).with_host_limit(&request.limit);
        pass.decides_again = true;
        pass.warnings = warnings;
        passes.push(pass);
    }
    Ok(passes)
}

/// Returns the inventory's hosts that have a member, each with the TLS settings that the member runs with now.
fn list_member_protocols<'a>(inventory: &'a Inventory, cluster: &Cluster<'_>) -> Vec<MemberProtocols<'a>> {
    let mut members = Vec::new();
    for host in &inventory.hosts {
        if let Some(served) = find_served_tls(cluster, host) {
            members.push(MemberProtocols { host, served });
        }
    }
    members
}

/// Returns the TLS settings in the present options of the host's member. `None` if the host is silent, has no configured member,
/// or is fenced (a restore keeps its clients out).
fn find_served_tls(cluster: &Cluster<'_>, host: &Host) -> Option<Tls> {
    let facts = cluster.node(host).facts().required().ok()?;
    if facts.restores.fenced {
        return None;
    }
    if !has_configured_member(facts) {
        return None;
    }
    let etcd_options = present_options(facts)?;
    served(&etcd_options, &host.tls)
}

/// Whether the host has a member's data, and a configuration for that member.
fn has_configured_member(facts: &HostFacts) -> bool {
    let has_environment_file = facts.config.environment.is_some();
    let is_set_up_by_other_tool = !facts.supervisor().uses_our_files();
    facts.has_wal() && (has_environment_file || is_set_up_by_other_tool)
}

/// Refuses a change of a member's protocols that would break connections. Clients must keep HTTP or HTTPS, and peers may only go
/// from HTTP to HTTPS.
fn require_compatible_protocols(member: &MemberProtocols<'_>) -> Result<(), Halt> {
    let present = &member.served;
    let desired = &member.host.tls;
    let host = member.host.name.clone();
    if !have_common_client_protocol(present, desired) {
        let serves_only_https = !present.serves_http();
        return Err(refused(ConnectionObstacle::OtherClientProtocol { host, has_tls: serves_only_https }));
    }
    if !can_peers_switch(present.peers, desired.peers) {
        return Err(refused(ConnectionObstacle::OtherPeerProtocol { host }));
    }
    Ok(())
}

/// Whether clients can use one protocol, HTTP or HTTPS, with both the present and the desired settings.
fn have_common_client_protocol(present: &Tls, desired: &Tls) -> bool {
    let keeps_http = present.serves_http() && desired.serves_http();
    let keeps_https = present.serves_https() && desired.serves_https();
    keeps_http || keeps_https
}

/// Whether the peers can go from the `present` protocol to the `desired` one. The only possible change is from HTTP to HTTPS.
fn can_peers_switch(present: PeerScheme, desired: PeerScheme) -> bool {
    if present == desired {
        return true;
    }
    present == PeerScheme::Http && desired == PeerScheme::Https
}

/// Refuses to begin serving both HTTP and HTTPS on the client port with a release that does so unreliably. In a race at its start,
/// such a release may hand gRPC connections without TLS to the server with TLS.
fn require_reliable_mixed_port(
    desired: &Inventory,
    members: &[MemberProtocols<'_>],
    version: &Version,
) -> Result<(), Halt> {
    let wants_both = desired.hosts.iter().any(|host| host.tls.clients == ClientSchemes::Both);
    let serves_both_already = members.iter().any(|member| member.served.clients == ClientSchemes::Both);
    let begins_serving_both = wants_both && !serves_both_already;
    if begins_serving_both && let Some(fixed) = find_missing_mixed_port_fix(version) {
        return Err(refused(ConnectionObstacle::BothProtocolsUnreliable { version: version.clone(), fixed }));
    }
    Ok(())
}

/// Returns the later patch release of `version` that first serves HTTP and HTTPS reliably on one port.
/// `None` if `version` has that fix already, or no fix is listed for its minor version.
fn find_missing_mixed_port_fix(version: &Version) -> Option<Version> {
    const FIRST_FIXED_RELEASES: [Version; 2] = [Version::new(3, 4, 25), Version::new(3, 5, 8)];
    let first_fixed = FIRST_FIXED_RELEASES.into_iter().find(|release| release.minor == version.minor)?;
    if *version < first_fixed { Some(first_fixed) } else { None }
}

/// Returns the version that the members run or, if etcd-ha does not install that, the nearest one that it does. The result is
/// never later than `desired`.
fn choose_version_before_upgrade(desired: &Version, via: &[Version], cluster: &Cluster<'_>) -> Version {
    let adopted_version = cluster.found_version();
    let newest_member_version = cluster.versions().into_iter().map(|member| member.version).max();
    // A new cluster has no members yet.
    let Some(running) = adopted_version.or(newest_member_version) else { return desired.clone() };
    if version::supported(&running).is_ok() {
        return running.min(desired.clone());
    }
    choose_substitute_version(&running, desired, via)
}

/// Chooses a substitute for the `running` version, which etcd-ha cannot install: the newest patch of the same minor version, or
/// else the oldest supported version. `via` may name another patch release. Returns `desired` instead if the substitute is no step on
/// the way to it.
fn choose_substitute_version(running: &Version, desired: &Version, via: &[Version]) -> Version {
    let substitute = match version::series(running) {
        Some(minor_series) => minor_series.newest.clone(),
        None => version::oldest(),
    };
    if substitute.minor >= desired.minor {
        return desired.clone();
    }
    via.iter().find(|named| named.minor == substitute.minor).cloned().unwrap_or(substitute)
}

/// Returns the preparations that the members need before a deploy, in their order: the takeover of adopted members, and peer
/// certificates for all before the first member serves its peers with TLS.
fn list_due_transitions(
    desired: &Inventory,
    cluster: &Cluster<'_>,
    members: &[MemberProtocols<'_>],
) -> Vec<Transition> {
    let mut transitions = Vec::new();
    if any_member_awaits_takeover(cluster) {
        transitions.push(Transition::TakeOver);
    }
    if needs_peer_certificates_first(desired, cluster, members) {
        transitions.push(Transition::PeerCertificates);
    }
    transitions
}

/// Whether the peers are to change their protocol while some member may still lack its peer certificate.
fn needs_peer_certificates_first(desired: &Inventory, cluster: &Cluster<'_>, members: &[MemberProtocols<'_>]) -> bool {
    let changes_peer_protocol = members.iter().any(|member| member.served.peers != member.host.tls.peers);
    if !changes_peer_protocol {
        return false;
    }
    let lacks_peer_certificate = members.iter().any(|member| !member.served.has_peer_certificate());
    // A silent host may lack its peer certificate, too.
    let has_silent_host = desired.hosts.iter().any(|host| !cluster.node(host).is_observed());
    lacks_peer_certificate || has_silent_host
}

/// Returns a copy of the inventory in which each host keeps the peer protocol that it serves now. For a takeover, it also keeps
/// its client protocols; otherwise it gets a peer certificate in advance.
fn keep_served_protocols(inventory: &Inventory, members: &[MemberProtocols<'_>], transition: Transition) -> Inventory {
    let mut inventory = inventory.clone();
    for host in &mut inventory.hosts {
        let own_member = members.iter().find(|member| member.host.name == host.name);
        // A host without a member has to use the protocols of the others.
        let Some(member) = own_member.or(members.first()) else { continue };
        host.tls.peers = member.served.peers;
        match transition {
            Transition::TakeOver => host.tls.clients = member.served.clients,
            Transition::PeerCertificates => host.tls.prepares_peers = true,
        }
    }
    inventory
}
