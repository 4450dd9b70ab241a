//! Announces what a change takes away from clients, and refuses it if a known client would have nothing left.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::pass::Pass;
use crate::planner::restore::refused;
use diagnosis::refusal::ConnectionObstacle;
use model::cluster::offer::{ClientEffect, Clients, Effect, Feature, MemberChange, Offer, compare};
use model::desired::deployed::deployed_entry;
use model::host::HostFacts;
use model::inventory::{Host, Inventory};

impl Decision<'_> {
    /// The effects of the passes up to this one.
    pub(crate) fn spare_clients_of_deploy(&mut self, last: &Pass) -> Result<Vec<ClientEffect>, Halt> {
        let inventory = &last.scope.inventory;
        self.spare_clients_from(inventory, |host, facts| Some(Offer::desired(inventory, last.entry_for(host)?, facts)))
    }

    /// `next` is what a host's member will offer, or `None` if the member stays as it is. The firewall of `inventory` applies to all.
    pub(crate) fn spare_clients_from(
        &mut self,
        inventory: &Inventory,
        next: impl Fn(&Host, &HostFacts) -> Option<Offer>,
    ) -> Result<Vec<ClientEffect>, Halt> {
        let mut members = Vec::new();
        for (host, facts) in self.cluster.observed().filter(|(_, facts)| !facts.restores.fenced) {
            let entry = deployed_entry(host, facts);
            let before = if facts.has_wal() { Offer::present(entry.as_ref().unwrap_or(host), facts) } else { None };
            let before = before.unwrap_or_default();
            let after = next(host, facts).unwrap_or_else(|| before.clone()).behind_firewall_of(inventory);
            members.push(MemberChange { host: host.name.clone(), before, after });
        }
        let clients = self.clients_concerned_by(&compare(&members, &Clients::default()))?;
        let mut effects = compare(&members, &clients);
        // A rotation has its own steps for the CAs of clients.
        if self.cluster.local.rotation.is_some() {
            effects.retain(|one| !matches!(one.effect, Effect::Loss(Feature::ClientCas | Feature::Issuer(_))));
        }
        // The effects of later passes were announced with the first.
        if self.evidence.done.iter().all(|step| !step.applies_specs()) {
            self.remarks.extend(effects.iter().cloned().map(Remark::Clients));
        }
        self.require_own_login(&effects, &clients)?;
        self.require_consent_to_cut_off(&effects)?;
        Ok(effects)
    }

    /// Finds out only what these effects depend on, since most changes have none.
    fn clients_concerned_by(&self, effects: &[ClientEffect]) -> Result<Clients, Halt> {
        let mut clients = Clients::default();
        if effects.iter().any(|one| matches!(one.effect, Effect::Loss(_))) {
            clients.recorded = self.evidence.clients()?.to_vec();
            clients.connections = self.evidence.connections(&[])?.clone();
        }
        if effects.iter().any(|one| one.effect.depends_on_auth()) {
            clients.auth = self.evidence.auth()?.cloned();
        }
        Ok(clients)
    }

    /// etcd-ha is a client, too. Without its login, it would stop after the first member.
    fn require_own_login(&self, effects: &[ClientEffect], clients: &Clients) -> Result<(), Halt> {
        let ends_login = effects.iter().any(|one| one.effect == Effect::Loss(Feature::UserByCertificate));
        if ends_login && self.request.inventory.auth.is_none() && clients.auth.is_some() {
            return Err(refused(ConnectionObstacle::LosesLogin));
        }
        Ok(())
    }

    fn require_consent_to_cut_off(&self, effects: &[ClientEffect]) -> Result<(), Halt> {
        let cutting = effects.iter().filter(|effect| effect.cuts_off);
        let lines: String = cutting.map(|effect| format!("\n    {}: {effect}", effect.hosts.join(", "))).collect();
        if lines.is_empty() || self.request.cuts_off_clients {
            return Ok(());
        }
        Err(refused(ConnectionObstacle::CutsOffClients { lines }))
    }
}
