//! A rollback: the deploy of the specs from before the last deploy.
//!
//! A host that still has the files of its earlier spec activates those, so the controller needs no release and no CA key.

mod remarks;

use super::evidence::Halt;
use super::next_pass::{Decision, Remark};
use super::pass::{Pass, Step};
use super::restore::refused;
use crate::playbook::{Playbook, Tasks};
use crate::tasks::HostTaskKind;
use diagnosis::refusal::ConnectionObstacle;
use model::cluster::Cluster;
use model::cluster::last_deploy::{HostRollback, RollbackScope};
use model::cluster::offer::{Offer, listeners};
use model::desired::config::values;
use model::desired::deployed::deployed_entry;
use model::desired::next_record::{Occasion, present_state, reaches_beyond_files};
use model::host::{Deployed, HostFacts, Undo};
use model::inventory::{ClientNetworks, Host, Inventory, KeyChange, MemberSpec};
use std::sync::Arc;

/// One observed host.
struct Member<'a> {
    host: &'a Host,
    facts: &'a HostFacts,
    rollback: HostRollback<'a>,
    /// Its recorded spec after the rollback, if the last deploy has changed the host. An interrupted rollback may have activated it.
    target: Option<&'a Deployed>,
}

impl<'a> Member<'a> {
    fn of(host: &'a Host, facts: &'a HostFacts, scope: RollbackScope) -> Self {
        let rollback = HostRollback::of(facts, scope);
        let target = match (rollback, facts.spec_state()) {
            (HostRollback::KeptFiles(previous) | HostRollback::NewFiles(previous), _) => Some(previous),
            (_, Some(state))
                if scope == RollbackScope::Deploy(state.deploy.number) && matches!(state.undo, Undo::Done { .. }) =>
            {
                Some(&state.deployed)
            }
            _ => None,
        };
        Self { host, facts, rollback, target }
    }

    /// The host with the files that it has kept and returns to.
    fn with_kept_files(&self) -> Option<HostFacts> {
        match self.rollback {
            HostRollback::KeptFiles(previous) if Some(&previous.generation) == self.facts.config.active.as_ref() => {
                None
            }
            HostRollback::KeptFiles(_) | HostRollback::LastChange => self.facts.before_last_change(),
            HostRollback::Nothing | HostRollback::NewFiles(_) => None,
        }
    }

    fn next_spec(&self, inventory: &Inventory) -> Option<MemberSpec> {
        match self.target {
            Some(target) => Some(target.spec.clone()),
            None => Some(present_state(inventory, self.host, &self.with_kept_files()?)?.deployed.spec),
        }
    }

    fn returns_to_recorded_spec(&self) -> bool {
        matches!(self.rollback, HostRollback::KeptFiles(_) | HostRollback::NewFiles(_))
    }

    /// Whether the host has an earlier spec or earlier files to return to.
    fn has_change_to_undo(&self) -> bool {
        match self.rollback {
            HostRollback::Nothing => false,
            HostRollback::LastChange => self.facts.config.previous.is_some(),
            HostRollback::KeptFiles(_) | HostRollback::NewFiles(_) => true,
        }
    }

    fn changes_more_than_files(&self) -> bool {
        let Some((state, target)) = self.facts.spec_state().zip(self.target) else { return false };
        state.undo == Undo::Done { beyond_files: true } || reaches_beyond_files(&state.deployed.spec, &target.spec)
    }
}

/// The observed hosts within the limit, each with what a rollback of this scope does there.
fn select_members<'a>(cluster: &'a Cluster<'_>, limit: &[String], scope: RollbackScope) -> Vec<Member<'a>> {
    let selected = cluster.observed().filter(|(host, _)| limit.is_empty() || limit.contains(&host.name));
    selected.map(|(host, facts)| Member::of(host, facts, scope)).collect()
}

/// Whether the specs have different keys for the whole cluster, such as `backup` and `firewall`.
fn differ_in_shared_keys(specs: &[&Deployed]) -> bool {
    specs.windows(2).any(|pair| pair[0].spec.shared != pair[1].spec.shared)
}

/// The keys to which the pass gives their earlier values, each with its host.
fn list_key_changes(inventory: &Inventory, members: &[Member<'_>], pass: &Pass) -> Vec<(String, KeyChange)> {
    let targets: Vec<&Deployed> = members.iter().filter_map(|member| member.target).collect();
    let mut key_changes = Vec::new();
    for member in members.iter().filter(|member| pass.entry_for(member.host).is_some()) {
        let Some(present) = present_state(inventory, member.host, member.facts) else { continue };
        let Some(mut next) = member.next_spec(inventory) else { continue };
        if differ_in_shared_keys(&targets) {
            // The pass applies none of the earlier values then.
            next.shared = present.deployed.spec.shared.clone();
        }
        let changes = present.deployed.spec.changes_to(&next);
        key_changes.extend(changes.into_iter().map(|change| (next.name.clone(), change)));
    }
    key_changes
}

impl Decision<'_> {
    /// With `last_applied`, a later deploy that has changed no member does not count.
    pub(crate) fn rollback(&mut self, last_applied: bool) -> Result<Vec<Pass>, Halt> {
        let cluster = self.cluster;
        let limit = &self.request.limit;
        let applied_deploy = cluster.deploy_to_undo();
        let applied_scope =
            applied_deploy.map_or(RollbackScope::LastChanges, |deploy| RollbackScope::Deploy(deploy.number));
        let only_cleans_up = !last_applied && cluster.last_deploy_changed_no_member(self.evidence.failed_deploys()?);
        let scope = if only_cleans_up { RollbackScope::CleanUp } else { applied_scope };

        let members = select_members(cluster, limit, scope);
        members.iter().try_for_each(require_addresses)?;
        let needs_new_files = members.iter().any(|member| matches!(member.rollback, HostRollback::NewFiles(_)));
        let mut pass = if needs_new_files {
            self.with_new_files(&members, scope)?
        } else {
            self.with_kept_files(&members, scope)?
        };
        pass.playbook.host_tasks_mut().for_each(|task| task.set_occasion(&Occasion::Rollback));
        pass.key_changes = list_key_changes(cluster.inventory, &members, &pass);

        let silent_hosts = remarks::find_silent_hosts(cluster);
        self.remarks.extend(silent_hosts.iter().map(|host| remarks::warn_of_silent_host(host)));
        if silent_hosts.iter().any(|host| pass.entry_for(host).is_some()) {
            // The pass fails on that host before any change, so there is nothing to announce.
            pass.key_changes.clear();
        } else if only_cleans_up {
            self.remarks.push(remarks::announce_clean_up());
            if select_members(cluster, limit, applied_scope).iter().any(Member::has_change_to_undo) {
                pass.closing_notes.push(remarks::offer_last_applied(self.request, applied_deploy));
            }
        } else {
            self.remarks.extend(remarks::announce_undo(
                applied_deploy,
                &members,
                &pass.key_changes,
                self.request.dry_run,
            ));
            self.remarks.extend(members.iter().filter_map(|member| remarks::warn_of_kept_edit(member, &members)));
        }
        let mut passes = vec![pass];
        self.prepare_moves(&mut passes)?;
        Ok(passes)
    }

    /// The inventory of the earlier specs. The other members stay as they were deployed, and no host joins.
    fn earlier_inventory(&mut self, members: &[Member<'_>], scope: RollbackScope) -> Inventory {
        let mut inventory = Inventory::clone(&self.request.inventory);
        inventory.hosts.retain(|host| !self.cluster.is_pending(host) || self.request.limit.contains(&host.name));
        for host in &mut inventory.hosts {
            let Ok(facts) = self.cluster.facts.of(&host.name).required() else { continue };
            let member = members.iter().find(|member| member.host.name == host.name);
            let entry = match member.and_then(|member| member.next_spec(self.cluster.inventory)) {
                Some(spec) => Some(spec.applied_to(host)),
                None => deployed_entry(host, facts),
            };
            *host = entry.unwrap_or_else(|| host.clone());
        }
        let mut targets: Vec<&Deployed> = members.iter().filter_map(|member| member.target).collect();
        if scope == RollbackScope::CleanUp {
            // The inventory may have the firewall rules of the deploy that has failed.
            targets = members.iter().filter_map(|member| Some(&member.facts.spec_state()?.deployed)).collect();
        }
        let Some(first) = targets.first() else { return inventory };
        // No single host decides what the others get.
        if differ_in_shared_keys(&targets) {
            let warning = "the hosts had different `backup` or `firewall` keys, so those of the inventory stay";
            self.remarks.push(Remark::Warning(warning.to_owned()));
            return inventory;
        }
        let has_networks = inventory.client_networks.is_some();
        let missing = first.spec.shared.apply_to(&mut inventory);
        if has_networks && inventory.client_networks.is_none() && targets.iter().all(|target| target.is_open_to_all) {
            inventory.client_networks = Some(ClientNetworks::All);
        }
        if !missing.is_empty() && members.iter().any(Member::changes_more_than_files) {
            self.remarks.push(Remark::Warning(format!(
                "the backup job keeps the inventory's targets, since no spec has credentials: to return to {}, write that into \
                 `backup.targets`, and deploy",
                missing.join(", ")
            )));
        }
        inventory
    }

    fn with_kept_files(&mut self, members: &[Member<'_>], scope: RollbackScope) -> Result<Pass, Halt> {
        let inventory = Arc::new(self.earlier_inventory(members, scope));
        let changes_more = members.iter().any(Member::changes_more_than_files);
        let stores_spec = |member: &Member<'_>| {
            matches!(member.rollback, HostRollback::KeptFiles(_)) && member.with_kept_files().is_none()
        };
        let mut playbook = if scope == RollbackScope::CleanUp {
            clean_up_playbook(members, &inventory)?
        } else if changes_more {
            Playbook::built_in("earlier-spec")?
        } else if members.iter().any(stores_spec) {
            Playbook::built_in("earlier-spec")?.without_backup_job()
        } else {
            Playbook::built_in("rollback")?
        };
        for task in playbook.host_tasks_mut() {
            match task {
                HostTaskKind::CheckPrevious(check) => check.activation.scope = scope,
                HostTaskKind::ActivatePrevious(activation) => activation.scope = scope,
                _ => {}
            }
        }
        let selected = self.request.limit.iter().filter_map(|name| self.request.inventory.host(name));
        let mut pass = Pass::new(Step::Play, playbook, &inventory).within(&names_in(&inventory, selected));
        pass.client_effects = self.spare_clients_from(&inventory, |host, facts| {
            let kept = members.iter().find(|member| member.host.name == host.name)?.with_kept_files();
            Offer::present(pass.entry_for(host)?, kept.as_ref().unwrap_or(facts))
        })?;
        Ok(pass)
    }

    fn with_new_files(&mut self, members: &[Member<'_>], scope: RollbackScope) -> Result<Pass, Halt> {
        self.cluster.require_valid_ca()?;
        let changed = || members.iter().filter(|member| member.target.is_some());
        let version = changed().filter_map(|member| Some(member.target?.spec.version.clone())).max();
        let mut inventory = self.earlier_inventory(members, scope);
        inventory.pki.key_is_optional = inventory.hosts.iter().any(|host| !host.tls.is_issued());
        let inventory = Arc::new(inventory.at(version.unwrap_or_else(|| inventory.version.clone())));
        let mut playbook = Playbook::built_in("deploy")?;
        if !members.iter().any(Member::changes_more_than_files) {
            playbook = playbook.without_backup_job();
        }
        let limit = names_in(&inventory, changed().map(|member| member.host));
        let mut pass = Pass::new(Step::Deploy, playbook, &inventory).within(&limit);
        pass.client_effects = self.spare_clients_of_deploy(&pass)?;
        Ok(pass)
    }
}

/// The playbook that cleans up after a failed deploy. It restarts only members whose last change is not confirmed, since the reason
/// for any other restart is not that deploy.
fn clean_up_playbook(members: &[Member<'_>], inventory: &Inventory) -> Result<Playbook, Halt> {
    let unconfirmed = members.iter().filter(|member| member.facts.kept().is_some());
    let unconfirmed_names = names_in(inventory, unconfirmed.map(|member| member.host));
    let mut playbook = Playbook::built_in("clean-up")?;
    for play in &mut playbook.plays {
        let Tasks::Hosts { hosts, tasks, .. } = &mut play.tasks else { continue };
        if tasks.iter().any(|named| matches!(named.task, HostTaskKind::Restart(_))) {
            *hosts = Some(unconfirmed_names.clone());
        }
    }
    Ok(playbook)
}

/// The names that these hosts have in another inventory.
fn names_in<'h>(inventory: &Inventory, hosts: impl Iterator<Item = &'h Host>) -> Vec<String> {
    let entries = hosts.filter_map(|host| inventory.hosts.iter().find(|entry| entry.is_at_place_of(host)));
    entries.map(|entry| entry.name.clone()).collect()
}

/// Refuses files with which the member would listen on an address that its host has lost.
fn require_addresses(member: &Member<'_>) -> Result<(), Halt> {
    let Some(kept) = member.with_kept_files().and_then(|facts| facts.config.environment) else { return Ok(()) };
    let options = values(&kept);
    let all = ["listen-client-urls", "listen-peer-urls"].into_iter().flat_map(|name| listeners(&options, name));
    match all.map(|listener| listener.socket.ip()).find(|address| member.facts.lacks_address(*address)) {
        Some(address) => Err(refused(ConnectionObstacle::AddressGone {
            host: member.host.name.clone(),
            address: address.to_string(),
        })),
        None => Ok(()),
    }
}
