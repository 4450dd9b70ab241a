//! A rollback: the deploy of the specs from before the last deploy.
//!
//! A host that still has the files of its earlier spec activates those, so the controller needs no release and no CA key.

mod earlier_inventory;
mod remarks;

use self::earlier_inventory::build_earlier_inventory;
use self::remarks::{
    announce_clean_up, announce_undo, describe_kept_users, find_silent_hosts, offer_last_applied, warn_of_kept_edit,
    warn_of_silent_host,
};
use super::deploy::peer_addresses::insert_peer_address_passes;
use super::evidence::{Evidence, Halt, refused};
use super::guards::client_effects::{check_client_effects, check_client_effects_of_deploy, list_offer_changes};
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Recipe;
use diagnosis::refusal::ConnectionObstacle;
use model::cluster::Cluster;
use model::cluster::last_deploy::{HostRollback, RollbackScope};
use model::cluster::offer::{Offer, listeners};
use model::desired::config::values;
use model::desired::next_record::{Occasion, present_state, reaches_beyond_files};
use model::host::{Deployed, HostFacts, Undo};
use model::inventory::{Host, Inventory, KeyChange, MemberSpec};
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
fn list_key_changes(inventory: &Inventory, members: &[Member<'_>], pass: &Draft) -> Vec<(String, KeyChange)> {
    let targets: Vec<&Deployed> = members.iter().filter_map(|member| member.target).collect();
    let mut key_changes = Vec::new();
    for member in members.iter().filter(|member| pass.find_planned_host(member.host).is_some()) {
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

/// Plans the return to the members' settings from before the last deploy.
/// `last_applied` is the user's `--last-applied`, which skips deploys that failed before they changed a member.
pub(super) fn plan_rollback(planning: &mut Planning<'_>, last_applied: bool) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let scope = choose_rollback_scope(cluster, evidence, last_applied)?;
    let members = select_members(cluster, &request.limit, scope);
    // Refuses earlier files with which a member would listen on an address that its host has lost.
    members.iter().try_for_each(refuse_lost_listen_addresses)?;

    // A host normally still has its earlier files. If one cannot use them, they are written anew from its recorded settings.
    let needs_new_files = members.iter().any(|member| matches!(member.rollback, HostRollback::NewFiles(_)));
    let mut pass = if needs_new_files {
        plan_rollback_with_new_files(planning, &members, scope)?
    } else {
        plan_rollback_to_kept_files(planning, &members, scope)?
    };
    pass.playbook.settings.occasion = Some(Occasion::Rollback);
    pass.key_changes = list_key_changes(cluster.inventory, &members, &pass);
    announce_rollback(planning, &members, scope, &mut pass);

    let mut passes = vec![pass];
    // If members return to earlier peer addresses, their certificates need those addresses first.
    insert_peer_address_passes(&request.inventory, cluster, &evidence.done, &mut passes)?;
    Ok(passes)
}

/// Chooses what a rollback undoes. After a deploy that failed before it changed any member, it only cleans up.
/// With `last_applied`, the user asks to skip such a deploy.
fn choose_rollback_scope(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    last_applied: bool,
) -> Result<RollbackScope, Halt> {
    if !last_applied {
        let failed_deploys = evidence.ask_for_failed_deploys()?;
        if cluster.last_deploy_changed_no_member(failed_deploys) {
            return Ok(RollbackScope::CleanUp);
        }
    }
    Ok(find_scope_of_last_applied_change(cluster))
}

/// Returns what a rollback undoes: the last recorded deploy that has changed a member, or else each host's last change.
fn find_scope_of_last_applied_change(cluster: &Cluster<'_>) -> RollbackScope {
    match cluster.deploy_to_undo() {
        Some(deploy) => RollbackScope::Deploy(deploy.number),
        None => RollbackScope::LastChanges,
    }
}

/// Tells the user what the rollback `pass` will do, and warns of silent hosts: those that do not answer.
fn announce_rollback(planning: &mut Planning<'_>, members: &[Member<'_>], scope: RollbackScope, pass: &mut Draft) {
    let silent_hosts = find_silent_hosts(planning.cluster);
    planning.remarks.extend(silent_hosts.iter().map(|host| warn_of_silent_host(host)));
    if silent_hosts.iter().any(|host| pass.find_planned_host(host).is_some()) {
        // The pass fails on the silent host before any change, so there is nothing to announce.
        pass.key_changes.clear();
        return;
    }
    announce_what_is_undone(planning, members, scope, pass);
}

/// Tells the user which deploy the rollback undoes, and which members keep a changed value. If the rollback only cleans up after
/// a failed deploy, says so instead, and adds a closing note on how to undo the change before.
fn announce_what_is_undone(
    planning: &mut Planning<'_>,
    members: &[Member<'_>],
    scope: RollbackScope,
    pass: &mut Draft,
) {
    let Planning { request, cluster, .. } = *planning;
    let last_applied_deploy = cluster.deploy_to_undo();
    if scope == RollbackScope::CleanUp {
        planning.remarks.push(announce_clean_up());
        if can_undo_last_applied_change(cluster, &request.limit) {
            pass.closing_notes.push(offer_last_applied(request, last_applied_deploy));
        }
        return;
    }
    let note_on_users = describe_kept_users(&request.inventory, &pass.key_changes);
    pass.key_changes.retain(|(_, change)| !change.is_about_users());
    planning.remarks.extend(announce_undo(last_applied_deploy, members, &pass.key_changes, request.dry_run));
    planning.remarks.extend(note_on_users.into_iter().map(|line| Remark::Note(report::visible(&line) + "\n")));
    planning.remarks.extend(members.iter().filter_map(|member| warn_of_kept_edit(member, members)));
}

/// Whether a host within the user's `--limit` can return to its state from before the last change that was applied.
fn can_undo_last_applied_change(cluster: &Cluster<'_>, limit: &[String]) -> bool {
    let scope = find_scope_of_last_applied_change(cluster);
    select_members(cluster, limit, scope).iter().any(Member::has_change_to_undo)
}

/// Plans a rollback in which each host activates the earlier files that it has kept, and checks what clients lose by that.
fn plan_rollback_to_kept_files(
    planning: &mut Planning<'_>,
    members: &[Member<'_>],
    scope: RollbackScope,
) -> Result<Draft, Halt> {
    let request = planning.request;
    let inventory = Arc::new(build_earlier_inventory(planning, members, scope));
    let mut recipe = choose_recipe_for_kept_files(&inventory, members, scope)?;
    recipe.settings.rollback_scope = Some(scope);
    // A host may have had another name in the earlier inventory.
    let selected_hosts = request.limit.iter().filter_map(|name| request.inventory.host(name));
    let limit = list_host_names_in(&inventory, selected_hosts);
    let mut pass = Draft::new(Step::Play, recipe, &inventory).with_host_limit(&limit);

    let changes_for_clients = list_offer_changes(planning.cluster, &inventory, |host, present_facts| {
        predict_offer_after_rollback(&pass, members, host, present_facts)
    });
    pass.client_effects = check_client_effects(planning, &changes_for_clients)?;
    Ok(pass)
}

/// Returns what the host offers its clients (addresses, protocols and logins) once the rollback `pass` has activated its earlier
/// files. `None` if the pass skips the host, or if the offer is unknown.
fn predict_offer_after_rollback(
    pass: &Draft,
    members: &[Member<'_>],
    host: &Host,
    present_facts: &HostFacts,
) -> Option<Offer> {
    let member = members.iter().find(|member| member.host.name == host.name)?;
    let facts_after_rollback = member.with_kept_files();
    Offer::present(pass.find_planned_host(host)?, facts_after_rollback.as_ref().unwrap_or(present_facts))
}

/// Chooses the playbook for a rollback to files that the hosts have kept. `rollback` only activates those files. `earlier-spec` also
/// brings back the backup job, the firewall, and the host's record of its settings.
fn choose_recipe_for_kept_files(
    inventory: &Inventory,
    members: &[Member<'_>],
    scope: RollbackScope,
) -> Result<Recipe, Halt> {
    // The last deploy failed before it changed a member, so only its leftovers have to go.
    if scope == RollbackScope::CleanUp {
        return choose_recipe_for_clean_up(members, inventory);
    }
    if members.iter().any(Member::changes_more_than_files) {
        return Ok(Recipe::built_in("earlier-spec")?);
    }
    // A host whose active files are the earlier ones already still needs its record set back, but not its backup job.
    let changes_only_its_record = |member: &Member<'_>| {
        let activates_other_files = member.with_kept_files().is_some();
        matches!(member.rollback, HostRollback::KeptFiles(_)) && !activates_other_files
    };
    if members.iter().any(changes_only_its_record) {
        return Ok(Recipe::built_in("earlier-spec")?.without_backup_job());
    }
    Ok(Recipe::built_in("rollback")?)
}

/// Plans a rollback for which a host cannot use kept files. It is an ordinary deploy of the earlier settings, limited to the hosts
/// that the last deploy has changed.
fn plan_rollback_with_new_files(
    planning: &mut Planning<'_>,
    members: &[Member<'_>],
    scope: RollbackScope,
) -> Result<Draft, Halt> {
    planning.cluster.require_valid_ca()?;
    let inventory = Arc::new(build_inventory_for_new_files(planning, members, scope));

    let mut recipe = Recipe::built_in("deploy")?;
    // The backup job stays as it is if the deploy has changed only the members' own files.
    recipe.sets_up_backup_job = members.iter().any(Member::changes_more_than_files);
    let changed_hosts = members.iter().filter(|member| member.target.is_some()).map(|member| member.host);
    let limit = list_host_names_in(&inventory, changed_hosts);
    let mut pass = Draft::new(Step::Deploy, recipe, &inventory).with_host_limit(&limit);
    pass.client_effects = check_client_effects_of_deploy(planning, &pass)?;
    Ok(pass)
}

/// Builds the inventory from which a rollback writes the members' files anew. It has their earlier settings, and the highest
/// version of etcd that a changed member had before the last deploy.
fn build_inventory_for_new_files(
    planning: &mut Planning<'_>,
    members: &[Member<'_>],
    scope: RollbackScope,
) -> Inventory {
    let mut inventory = build_earlier_inventory(planning, members, scope);
    // With certificates from elsewhere, this machine need not have the CA's key.
    inventory.pki.key_is_optional = inventory.hosts.iter().any(|host| !host.tls.is_issued());
    // A member's `target` is its record from before the last deploy. Only hosts that the deploy has changed have one.
    let earlier_states = members.iter().filter_map(|member| member.target);
    let earlier_version = earlier_states.map(|state| &state.spec.version).max().unwrap_or(&inventory.version);
    inventory.at(earlier_version.clone())
}

/// The recipe that cleans up after a failed deploy. It restarts only members whose last change is not confirmed, since the reason
/// for any other restart is not that deploy.
fn choose_recipe_for_clean_up(members: &[Member<'_>], inventory: &Inventory) -> Result<Recipe, Halt> {
    let unconfirmed = members.iter().filter(|member| member.facts.kept().is_some());
    let unconfirmed_names = list_host_names_in(inventory, unconfirmed.map(|member| member.host));
    Ok(Recipe { restarted_hosts: Some(unconfirmed_names), ..Recipe::built_in("clean-up")? })
}

/// The names that these hosts have in another inventory.
fn list_host_names_in<'h>(inventory: &Inventory, hosts: impl Iterator<Item = &'h Host>) -> Vec<String> {
    let entries = hosts.filter_map(|host| inventory.hosts.iter().find(|entry| entry.is_at_place_of(host)));
    entries.map(|entry| entry.name.clone()).collect()
}

/// Refuses a rollback to files with which the member would listen on an IP address that its host no longer has.
fn refuse_lost_listen_addresses(member: &Member<'_>) -> Result<(), Halt> {
    let Some(facts_after_rollback) = member.with_kept_files() else { return Ok(()) };
    let Some(environment_file) = facts_after_rollback.config.environment else { return Ok(()) };
    let etcd_options = values(&environment_file);
    for option_name in ["listen-client-urls", "listen-peer-urls"] {
        for listener in listeners(&etcd_options, option_name) {
            let address = listener.socket.ip();
            if member.facts.lacks_address(address) {
                let host = member.host.name.clone();
                return Err(refused(ConnectionObstacle::AddressGone { host, address: address.to_string() }));
            }
        }
    }
    Ok(())
}
