//! A rollback: the deploy of the specs from before the last deploy.
//!
//! A host that still has the files of its earlier spec activates those, so the controller needs no release and no CA key.

use super::evidence::Halt;
use super::next_pass::{Decision, Remark};
use super::pass::{Pass, Step};
use super::restore::refused;
use crate::playbook::Playbook;
use crate::tasks::HostTaskKind;
use diagnosis::refusal::ConnectionObstacle;
use model::cluster::last_deploy::HostRollback;
use model::cluster::offer::{Offer, listeners};
use model::desired::config::values;
use model::desired::deployed::deployed_entry;
use model::desired::next_record::{Occasion, present_state, reaches_beyond_files};
use model::host::{Deploy, Deployed, HostFacts, Undo};
use model::inventory::{ClientNetworks, Host, Inventory, MemberSpec};
use report::visible;
use std::sync::Arc;
use time::OffsetDateTime;

/// One observed host.
struct Member<'a> {
    host: &'a Host,
    facts: &'a HostFacts,
    rollback: HostRollback<'a>,
    /// Its recorded spec after the rollback, if the last deploy has changed the host. An interrupted rollback may have activated it.
    target: Option<&'a Deployed>,
}

impl<'a> Member<'a> {
    fn of(host: &'a Host, facts: &'a HostFacts, deploy: Option<u64>) -> Self {
        let rollback = HostRollback::of(facts, deploy);
        let target = match (rollback, facts.spec_state()) {
            (HostRollback::KeptFiles(previous) | HostRollback::NewFiles(previous), _) => Some(previous),
            (_, Some(state)) if Some(state.deploy.number) == deploy && matches!(state.undo, Undo::Done { .. }) => {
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

    fn changes_more_than_files(&self) -> bool {
        let Some((state, target)) = self.facts.spec_state().zip(self.target) else { return false };
        state.undo == Undo::Done { beyond_files: true } || reaches_beyond_files(&state.deployed.spec, &target.spec)
    }
}

impl Decision<'_> {
    pub(super) fn rollback(&mut self) -> Result<Vec<Pass>, Halt> {
        let (cluster, limit) = (self.cluster, &self.request.limit);
        let deploy = cluster.deploy_to_undo();
        let number = deploy.map(|deploy| deploy.number);
        let selected = cluster.observed().filter(|(host, _)| limit.is_empty() || limit.contains(&host.name));
        let members: Vec<Member<'_>> = selected.map(|(host, facts)| Member::of(host, facts, number)).collect();
        members.iter().try_for_each(require_addresses)?;
        let needs_new_files = members.iter().any(|member| matches!(member.rollback, HostRollback::NewFiles(_)));
        let mut pass =
            if needs_new_files { self.with_new_files(&members)? } else { self.with_kept_files(&members, number)? };
        pass.playbook.host_tasks_mut().for_each(|task| task.set_occasion(&Occasion::Rollback));
        for member in &members {
            let present = present_state(cluster.inventory, member.host, member.facts);
            if let Some((present, next)) = present.zip(member.next_spec(cluster.inventory))
                && pass.entry_for(member.host).is_some()
            {
                let changes = present.deployed.spec.changes_to(&next);
                pass.key_changes.extend(changes.into_iter().map(|change| (next.name.clone(), change)));
            }
        }
        self.announce(deploy, &members, &pass);
        let mut passes = vec![pass];
        self.prepare_moves(&mut passes)?;
        Ok(passes)
    }

    /// The inventory of the earlier specs. The other members stay as they were deployed, and no host joins.
    fn earlier_inventory(&mut self, members: &[Member<'_>]) -> Inventory {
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
        let targets: Vec<&Deployed> = members.iter().filter_map(|member| member.target).collect();
        let Some(first) = targets.first() else { return inventory };
        // No single host decides what the others get.
        if targets.iter().any(|other| other.spec.shared != first.spec.shared) {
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

    fn with_kept_files(&mut self, members: &[Member<'_>], deploy: Option<u64>) -> Result<Pass, Halt> {
        let inventory = Arc::new(self.earlier_inventory(members));
        let changes_more = members.iter().any(Member::changes_more_than_files);
        let stores_spec = |member: &Member<'_>| {
            matches!(member.rollback, HostRollback::KeptFiles(_)) && member.with_kept_files().is_none()
        };
        let mut playbook = if changes_more {
            Playbook::built_in("earlier-spec")?
        } else if members.iter().any(stores_spec) {
            Playbook::built_in("earlier-spec")?.without_backup_job()
        } else {
            Playbook::built_in("rollback")?
        };
        for task in playbook.host_tasks_mut() {
            match task {
                HostTaskKind::CheckPrevious(check) => check.activation.deploy = deploy,
                HostTaskKind::ActivatePrevious(activation) => activation.deploy = deploy,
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

    fn with_new_files(&mut self, members: &[Member<'_>]) -> Result<Pass, Halt> {
        self.cluster.require_valid_ca()?;
        let changed = || members.iter().filter(|member| member.target.is_some());
        let version = changed().filter_map(|member| Some(member.target?.spec.version.clone())).max();
        let mut inventory = self.earlier_inventory(members);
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

    /// Says which deploy is undone. A run that shows no plan names the keys, too.
    fn announce(&mut self, deploy: Option<&Deploy>, members: &[Member<'_>], pass: &Pass) {
        let is_recorded =
            |member: &Member<'_>| matches!(member.rollback, HostRollback::KeptFiles(_) | HostRollback::NewFiles(_));
        let mut text = match deploy.and_then(|deploy| OffsetDateTime::from_unix_timestamp(deploy.time).ok()) {
            Some(time) if members.iter().any(is_recorded) => {
                format!("This undoes the deploy of {}.\n", pki::format_time(time))
            }
            _ if pass.key_changes.is_empty() => return,
            _ => "This undoes the last change of each member's files.\n".to_owned(),
        };
        if !self.request.dry_run {
            for (host, change) in &pass.key_changes {
                text += &format!("  {host}  {}\n", visible(&change.to_string()));
            }
        }
        self.remarks.push(Remark::Note(text));
        if pass.key_changes.is_empty() && members.iter().all(|member| member.with_kept_files().is_none()) {
            let warning = "that deploy has changed only the backup job's credentials, which no spec has: take them back in the \
                           inventory, and deploy";
            self.remarks.push(Remark::Warning(warning.to_owned()));
        }
    }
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
