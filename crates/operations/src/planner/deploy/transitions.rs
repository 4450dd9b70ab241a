//! The passes before the versions of a deploy: the takeover of adopted members, and the first step from HTTP to TLS.
//!
//! Each is decided by what the members run, so an interrupted run goes on where it was.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::Decision;
use crate::planner::pass::{Pass, Step};
use crate::planner::restore::refused;
use crate::playbook::Playbook;
use diagnosis::refusal::ConnectionObstacle;
use etcd::version;
use hosts::fleet::TaskError;
use model::desired::served::{present_options, served};
use model::desired::stopovers::at_version;
use model::desired::upgrade::Candidates;
use model::inventory::{ClientSchemes, Host, Inventory, PeerScheme, Tls};
use semver::Version;
use std::sync::Arc;

/// Why a member that serves `now` must not get the TLS of its host.
fn obstacle(now: &Tls, host: &Host) -> Option<ConnectionObstacle> {
    let (desired, host) = (&host.tls, host.name.clone());
    let keeps_clients = (now.serves_http() && desired.serves_http()) || (now.serves_https() && desired.serves_https());
    if !keeps_clients {
        return Some(ConnectionObstacle::OtherClientProtocol { host, has_tls: !now.serves_http() });
    }
    match (now.peers, desired.peers) {
        (now, desired) if now == desired => None,
        (PeerScheme::Http, PeerScheme::Https) => None,
        _ => Some(ConnectionObstacle::OtherPeerProtocol { host }),
    }
}

/// The first release that serves both protocols on one port reliably, if `version` is before it.
/// Earlier ones may, in a race at their start, hand the gRPC connections without TLS to the server with TLS.
fn first_with_both(version: &Version) -> Option<Version> {
    let fixed = [Version::new(3, 4, 25), Version::new(3, 5, 8)];
    fixed.into_iter().find(|fixed| fixed.minor == version.minor && version < fixed)
}

impl Decision<'_> {
    /// What the host's member serves. `None` if it has none.
    fn serves(&self, host: &Host) -> Option<Tls> {
        let facts = self
            .cluster
            .node(host)
            .facts()
            .required()
            .ok()
            .filter(|facts| facts.has_wal() && !facts.restores.fenced)?;
        served(
            &present_options(facts)
                .filter(|_| facts.config.environment.is_some() || facts.installation().is_foreign())?,
            &host.tls,
        )
    }

    /// The version of the members or, if etcd-ha does not install that, the nearest one that it does.
    fn present_version(&self) -> Version {
        let desired = &self.request.inventory.version;
        let newest = || self.cluster.versions().into_iter().map(|runs| runs.version).max();
        let Some(runs) = self.cluster.found_version().or_else(newest) else {
            return desired.clone();
        };
        let next = version::series(&runs).map_or_else(version::oldest, |series| series.newest.clone());
        match version::supported(&runs) {
            Ok(()) if runs < *desired => runs,
            Err(_) if next.minor < desired.minor => next,
            _ => desired.clone(),
        }
    }

    /// The releases for the passes before an upgrade. There is a choice only if the members run one that etcd-ha does not install.
    fn present_candidates(&self) -> Candidates {
        let desired = &self.request.inventory;
        let preferred = self.present_version();
        if preferred == desired.version {
            return Candidates { preferred, fallbacks: Vec::new() };
        }
        let members: Vec<_> = desired.hosts.iter().filter_map(|host| self.cluster.program_version(host)).collect();
        Candidates::new(preferred, &members)
    }

    pub(crate) fn transitions(&self, playbook: &Playbook) -> Result<Vec<Pass>, Halt> {
        let desired = &self.request.inventory;
        let present: Vec<Option<Tls>> = desired.hosts.iter().map(|host| self.serves(host)).collect();
        let members = || desired.hosts.iter().zip(&present).filter_map(|(host, now)| Some((host, now.as_ref()?)));
        if let Some(obstacle) = members().find_map(|(host, now)| obstacle(now, host)) {
            return Err(refused(obstacle));
        }
        let candidates = self.present_candidates();
        let version = self.evidence.release(&candidates)?;
        if desired.hosts.iter().any(|host| host.tls.clients == ClientSchemes::Both)
            && !members().any(|(_, now)| now.clients == ClientSchemes::Both)
            && let Some(fixed) = first_with_both(&version)
        {
            return Err(refused(ConnectionObstacle::BothProtocolsUnreliable { version: version.clone(), fixed }));
        }
        let with_tls = |tls: &dyn Fn(&Host, &Tls) -> Tls| -> Result<_, Halt> {
            let (inventory, mut warnings) = at_version(desired, &version).map_err(TaskError::from)?;
            warnings.extend(candidates.warning(&version));
            let mut inventory = Inventory::clone(&inventory);
            for (host, now) in inventory.hosts.iter_mut().zip(&present) {
                // A new member has to speak like the others.
                if let Some(now) = now.as_ref().or(present.iter().flatten().next()) {
                    host.tls = tls(host, now);
                }
            }
            Ok((Arc::new(inventory), warnings))
        };
        let mut passes = Vec::new();
        if self.cluster.observed().any(|(_, facts)| facts.installation().awaits_takeover()) {
            let as_found = |host: &Host, now: &Tls| Tls { clients: now.clients, peers: now.peers, ..host.tls.clone() };
            passes.push((Step::TakeOver, with_tls(&as_found)?, "not all members are taken over yet"));
        }
        // A member that is silent may lack its peer certificate.
        let is_unknown = |host: &Host| !self.cluster.node(host).is_observed();
        let moves = members().any(|(host, now)| now.peers != host.tls.peers);
        if moves && (members().any(|(_, now)| !now.has_peer_certificate()) || desired.hosts.iter().any(is_unknown)) {
            let prepared = |host: &Host, now: &Tls| Tls { peers: now.peers, prepares_peers: true, ..host.tls.clone() };
            passes.push((Step::PeerCertificates, with_tls(&prepared)?, "not all members have a peer certificate yet"));
        }
        passes.retain(|(_, (inventory, _), _)| inventory != desired);
        let pass = |(step, (inventory, warnings), problem): (Step, (Arc<Inventory>, Vec<String>), &str)| {
            if self.evidence.done.contains(&step) {
                return Err(refused(ConnectionObstacle::TransitionIncomplete { why: problem.to_string() }));
            }
            Ok(Pass {
                decides_again: true,
                warnings,
                ..Pass::new(step, playbook.clone(), &inventory).within(&self.request.limit)
            })
        };
        passes.into_iter().map(pass).collect()
    }
}
