//! What a deploy does with the difference of two specs: it refuses some keys, and names the others.

use crate::planner::evidence::Halt;
use crate::planner::next_pass::Decision;
use crate::planner::pass::Pass;
use crate::planner::restore::refused;
use crate::tasks::HostTaskKind;
use diagnosis::refusal::ChangeObstacle;
use model::cluster::bootstrap::{Found, has_member};
use model::desired::next_record::{Occasion, next_spec, present_state};
use model::host::{HostFacts, HostLayout};
use model::inventory::{Host, KeyChange, MemberSpec, Treatment};

/// Whether the task gives a member the files of the pass's inventory.
fn applies_spec(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::Activate(_))
}

fn refusal(host: &Host, change: &KeyChange) -> Halt {
    let (key, old) = (&change.key, change.old.as_deref().unwrap_or_default());
    let why = if key == "cluster" {
        "its backups and its history go by that name"
    } else {
        "it would leave the member behind"
    };
    refused(ChangeObstacle::FixedKey {
        host: host.name.clone(),
        key: key.to_string(),
        change: change.to_string(),
        why: why.to_string(),
        old: old.to_string(),
    })
}

impl Decision<'_> {
    /// The changed key because of which the inventory does not lead to the member that the host has.
    fn hiding_key(&self, host: &Host, facts: &HostFacts) -> Option<KeyChange> {
        if facts.config.environment.is_some() && facts.service.unit_text.is_some() {
            return None;
        }
        let change = |key: &str, old: &str, new: &str| KeyChange {
            key: key.to_owned(),
            old: Some(old.to_owned()),
            new: Some(new.to_owned()),
        };
        if let Some(config) = facts.service.unit_text.as_deref().and_then(HostLayout::config_folder_in)
            && config != host.paths.config
            && facts.neighbours.never_started.is_none()
            && facts.has_wal()
        {
            return Some(change("paths.config", config, &host.paths.config));
        }
        let is_same_member = |spec: &&MemberSpec| {
            let is_in_use = facts.neighbours.units.contains_key(&format!("{}.service", spec.service));
            let shares_a_place = spec.peer_port == host.peer_port
                || spec.client_port == host.client_port
                || spec.paths.data == host.paths.data;
            spec.cluster == self.request.inventory.cluster && is_in_use && shares_a_place
        };
        let states = facts.neighbours.specs.iter().filter_map(|record| record.states.first());
        let other = states.map(|state| &state.deployed.spec).find(is_same_member)?;
        Some(change("service", &other.service, &host.service))
    }

    /// Refuses an inventory that would take its own member for a foreign one.
    pub(crate) fn require_own_members(&self) -> Result<(), Halt> {
        for (host, facts) in self.cluster.observed() {
            if let Some(change) = self.hiding_key(host, facts) {
                return Err(refusal(host, &change));
            }
        }
        Ok(())
    }

    /// Refuses passes that would give the cluster another name, unless some members have it already.
    pub(crate) fn require_same_cluster(&self, passes: &[Pass]) -> Result<(), Halt> {
        if !passes.iter().any(|pass| pass.playbook.has_task(applies_spec) && pass.scope.restore.is_none()) {
            return Ok(());
        }
        let written = &self.request.inventory.cluster;
        let members = self.cluster.observed().filter(|(_, facts)| has_member(facts));
        let names: Vec<(&Host, String)> = members
            .filter_map(|(host, facts)| Some((host, Found::on(host, facts).cluster_name()?.to_owned())))
            .collect();
        match names.first() {
            Some((host, old)) if names.iter().all(|(_, name)| name != written) => {
                let key = "cluster".to_owned();
                Err(refusal(host, &KeyChange { key, old: Some(old.clone()), new: Some(written.clone()) }))
            }
            _ => Ok(()),
        }
    }

    /// Completes the passes of a deploy, or of a playbook that applies the inventory.
    pub(crate) fn plan_deploy(&mut self, passes: &mut [Pass]) -> Result<(), Halt> {
        let mut applying: Vec<&mut Pass> =
            passes.iter_mut().filter(|pass| pass.playbook.has_task(applies_spec)).collect();
        applying.retain(|pass| pass.scope.restore.is_none());
        let Some(last) = applying.last() else { return Ok(()) };
        let effects = self.spare_clients_of_deploy(last)?;
        applying[0].client_effects = effects;
        self.name_changes(&mut applying, &Occasion::Deploy(self.cluster.next_deploy()));
        Ok(())
    }

    /// Gives each pass the keys that it changes, and tells its tasks why they run.
    fn name_changes(&self, passes: &mut [&mut Pass], occasion: &Occasion) {
        for pass in passes.iter_mut() {
            pass.playbook.host_tasks_mut().for_each(|task| task.set_occasion(occasion));
        }
        for (host, facts) in self.cluster.observed().filter(|(_, facts)| facts.has_wal()) {
            let Some(present) = present_state(self.cluster.inventory, host, facts) else { continue };
            let mut spec = present.deployed.spec.clone();
            for pass in passes.iter_mut() {
                let Some(entry) = pass.entry_for(host) else { continue };
                let (name, next) =
                    (entry.name.clone(), next_spec(occasion, &pass.scope.inventory, entry, Some(&present)));
                // The checks of the data refuse other folders for it.
                let changes =
                    spec.changes_to(&next).into_iter().filter(|change| change.treatment() != Treatment::Refused);
                pass.key_changes.extend(changes.map(|change| (name.clone(), change)));
                spec = next;
            }
        }
    }
}
