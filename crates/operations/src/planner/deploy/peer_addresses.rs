//! The pass before members move to other addresses of their hosts.
//!
//! A member calls a peer that has moved from its own address in the new network. etcd refuses the call unless the caller's
//! certificate has that address, so all certificates get it first. That restarts nothing.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::Decision;
use crate::planner::pass::{Pass, Step};
use crate::playbook::Playbook;
use model::desired::config::{peer_url, peer_url_in};
use model::desired::deployed::deployed_entry;
use model::host::HostFacts;
use model::inventory::{Host, PeerScheme};
use pki::Profile;
use std::sync::Arc;

/// Whether the member gets another address of its host, which its certificate lacks.
fn lacks_next_address(next: &Host, present: &Host, facts: &HostFacts) -> bool {
    let Ok(address) = next.peer_address().parse() else { return false };
    let keeps_present = !present.peer_address().parse().is_ok_and(|own| facts.lacks_address(own));
    let certificate = facts.tls.certificates.get("peer").and_then(|text| Profile::of(text));
    present.tls.is_issued()
        && present.tls.peers == PeerScheme::Https
        && keeps_present
        && facts.network.addresses.contains(&address)
        && certificate.is_some_and(|certificate| !certificate.covers(next.peer_address()))
}

impl Decision<'_> {
    /// `None` if no member needs it before the pass `next`, or if the members are in no state for it.
    fn peer_addresses(&self, next: &Pass) -> Result<Option<Pass>, Halt> {
        let is_moving = |(host, facts): (&Host, &HostFacts)| {
            let present = facts.config.environment.as_deref().and_then(peer_url_in);
            next.entry_for(host).is_some_and(|entry| present.is_some_and(|url| url != peer_url(entry)))
        };
        if self.evidence.done.contains(&Step::PeerAddresses) || !self.cluster.observed().any(is_moving) {
            return Ok(None);
        }
        let versions = self.cluster.versions();
        let Some(first) = versions.first().filter(|first| versions.iter().all(|one| one.version == first.version))
        else {
            return Ok(None);
        };
        let (mut hosts, mut limit) = (Vec::new(), Vec::new());
        for (host, facts) in self.cluster.observed().filter(|(_, facts)| facts.has_wal()) {
            let Some(mut present) = deployed_entry(host, facts) else { return Ok(None) };
            if let Some(entry) = next.entry_for(host).filter(|entry| lacks_next_address(entry, &present, facts)) {
                present.coming_names.push(entry.peer_address().to_owned());
                present.unproven_names.extend(entry.unproven_names.iter().cloned());
                present.kept_unit.clone_from(&facts.service.unit_text);
                limit.push(present.name.clone());
            }
            hosts.push(present);
        }
        if limit.is_empty() || hosts.len() < 2 {
            return Ok(None);
        }
        let mut inventory = self.request.inventory.at(first.version.clone());
        inventory.hosts = hosts;
        let playbook = Playbook::built_in("certs")?.preparation().without_backup_job();
        Ok(Some(Pass::new(Step::PeerAddresses, playbook, &Arc::new(inventory)).within(&limit)))
    }

    /// Puts that pass before the first of these that moves members. The checks of that one come first, since they may refuse it.
    pub(crate) fn prepare_moves(&self, passes: &mut Vec<Pass>) -> Result<(), Halt> {
        let Some(index) = passes.iter().position(|pass| pass.step.applies_specs()) else { return Ok(()) };
        if let Some(pass) = self.peer_addresses(&passes[index])? {
            let moving = &passes[index];
            let mut checks = Playbook::built_in("deploy")?;
            checks.plays.truncate(1);
            let checks = Pass::new(Step::Play, checks, &moving.scope.inventory).within(&moving.limit);
            passes.splice(index..index, [checks, pass]);
        }
        Ok(())
    }
}
