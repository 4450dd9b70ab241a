//! The record of specs that a host gets with a change.

use super::former::former_names;
use super::sha256::sha256;
use super::without_spec::read_files;
use crate::host::{Deploy, Deployed, FormerNames, HostFacts, SpecRecord, SpecState, Undo};
use crate::inventory::{Host, Inventory, MemberSpec};

/// Why a host gets other files. That decides what a rollback undoes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Occasion {
    /// A repair, a replacement or new certificates, which apply no change of the inventory.
    #[default]
    Maintenance,
    Deploy(Deploy),
    Rollback,
    Restore,
}

/// A digest of the specs of all members, in any order.
#[must_use]
pub fn digest_of_specs(inventory: &Inventory) -> String {
    let text = |host: &Host| MemberSpec::of(inventory, host).to_text_for_digest();
    let mut specs: Vec<String> = inventory.hosts.iter().map(text).collect();
    specs.sort();
    sha256(specs.concat()).chars().take(16).collect()
}

fn is_open_to_all(facts: &HostFacts) -> bool {
    facts.firewall.open.iter().any(|rule| rule.source.is_none())
}

/// Builds a host's first record: its active files, with the inventory's settings. `None` if the host has a record already, or a
/// change that is not confirmed.
#[must_use]
pub fn first_state(
    inventory: &Inventory,
    host: &Host,
    facts: &HostFacts,
    has_deploy_changed_anything: bool,
) -> Option<SpecState> {
    if facts.spec_state().is_some() || facts.unconfirmed().is_some() {
        return None;
    }
    let mut state = present_state(inventory, host, facts)?;
    state.deployed.spec = MemberSpec::of(inventory, host);
    // After a deploy without changes, the active files may come from another command, such as `certs renew`. A rollback must undo that.
    let may_come_from_other_command = !has_deploy_changed_anything;
    state.is_changed_since = may_come_from_other_command;
    Some(state)
}

/// The host's recorded state or, without one, what its files show. The inventory has the keys that they do not show.
#[must_use]
pub fn present_state(inventory: &Inventory, host: &Host, facts: &HostFacts) -> Option<SpecState> {
    if let Some(state) = facts.spec_state() {
        return Some(state.clone());
    }
    let (generation, version) = (facts.config.active.clone()?, facts.active_version()?);
    let mut spec = MemberSpec::of(inventory, &read_files(host, facts)?);
    spec.version = version;
    spec.shared.backup.rewind = facts.backups.marks_unit.is_some();
    // The releases that stored no spec had no keys for users.
    spec.shared.clients.clear();
    spec.shared.auth_enabled = None;
    if facts.backups.timer.as_ref().is_none_or(|timer| timer.maintains_only) {
        spec.shared.backup.job = None;
    }
    if !spec.is_valid() {
        return None;
    }
    let deployed = Deployed { generation, spec, former: FormerNames::default(), is_open_to_all: is_open_to_all(facts) };
    Some(SpecState {
        deployed,
        deploy: Deploy::default(),
        undo: Undo::Nothing,
        is_changed_since: true,
        run_begun: None,
        planned_job: None,
    })
}

/// Whether the way from one spec to the other concerns the backup job or the firewall.
#[must_use]
pub fn reaches_beyond_files(from: &MemberSpec, to: &MemberSpec) -> bool {
    const ONLY_FILES: [&str; 6] = ["version", "settings", "unit", "hardening", "paths", "pki"];
    // The job's maintenance of the database depends on these.
    const SETTINGS_OF_JOB: [&str; 3] =
        ["settings.quota-backend-bytes", "settings.auto-compaction-retention", "settings.auto-compaction-mode"];
    from.changes_to(to).iter().any(|change| {
        let is_only_in_files =
            ONLY_FILES.contains(&change.section()) && !SETTINGS_OF_JOB.contains(&change.key.as_str());
        !is_only_in_files && !change.is_about_users()
    })
}

/// The spec that the host records for this entry.
#[must_use]
pub fn next_spec(occasion: &Occasion, inventory: &Inventory, host: &Host, present: Option<&SpecState>) -> MemberSpec {
    let mut spec = MemberSpec::of(inventory, host);
    match (occasion, present) {
        (Occasion::Rollback, Some(present)) => spec = present.previous().unwrap_or(&present.deployed).spec.clone(),
        (Occasion::Maintenance | Occasion::Restore, Some(present)) => {
            spec.shared = present.deployed.spec.shared.clone()
        }
        (Occasion::Deploy(_), _) | (_, None) => {}
    }
    spec
}

/// The record with which the host activates this generation. It keeps the states to which the host may return by itself.
#[must_use]
pub fn next_record(
    occasion: &Occasion,
    inventory: &Inventory,
    host: &Host,
    facts: &HostFacts,
    generation: &str,
) -> SpecRecord {
    let present = present_state(inventory, host, facts);
    let mut spec = next_spec(occasion, inventory, host, present.as_ref());
    if *occasion == Occasion::Maintenance && has_new_certificates(facts, generation) {
        // They were issued with the inventory's keys, which are therefore no longer pending.
        spec.shared.pki = MemberSpec::of(inventory, host).shared.pki;
    }
    let deployed = Deployed {
        generation: generation.to_owned(),
        spec,
        former: former_names(host, facts),
        is_open_to_all: is_open_to_all(facts),
    };
    let mut states = vec![next_state(occasion, facts, present.as_ref(), deployed)];
    let kept =
        facts.config.specs.as_ref().zip(facts.unconfirmed()).and_then(|(specs, kept)| specs.state_of(kept)).cloned();
    states.extend(present.into_iter().chain(kept).filter(|state| state.deployed.generation != generation));
    SpecRecord::new(states)
}

/// Whether the staged generation has other certificates than the active one.
fn has_new_certificates(facts: &HostFacts, generation: &str) -> bool {
    let Some((staged, active)) = facts.config.generations.get(generation).zip(facts.generation()) else { return false };
    ["ssl/ca.pem", "ssl/server.pem"].iter().any(|name| staged.sha256(name) != active.sha256(name))
}

fn next_state(occasion: &Occasion, facts: &HostFacts, present: Option<&SpecState>, deployed: Deployed) -> SpecState {
    let mut next = match present {
        Some(present) => SpecState { deployed, is_changed_since: false, ..present.clone() },
        None => {
            let undo = if facts.has_wal() { Undo::Files } else { Undo::Nothing };
            SpecState {
                deployed,
                deploy: Deploy::default(),
                undo,
                is_changed_since: false,
                run_begun: None,
                planned_job: None,
            }
        }
    };
    match (occasion, present) {
        (Occasion::Restore, _) => next.undo = Undo::Nothing,
        (Occasion::Deploy(deploy), Some(present)) if present.deploy != *deploy => {
            next.deploy = deploy.clone();
            next.undo = undo_of_deploy(facts, present);
        }
        (Occasion::Deploy(deploy), _) => next.deploy = deploy.clone(),
        (Occasion::Rollback, Some(present)) => {
            if let Some(previous) = present.previous() {
                next.undo = Undo::Done { beyond_files: reaches_beyond_files(&present.deployed.spec, &previous.spec) };
                if previous.generation == next.deployed.generation {
                    next.deployed = previous.clone();
                }
            }
        }
        (Occasion::Maintenance, Some(present)) => {
            next.is_changed_since = present.is_changed_since || present.deployed.generation != next.deployed.generation;
            // A rotation replaces certificates from elsewhere for good.
            if let Undo::To { previous, .. } = &mut next.undo
                && present.deployed.spec.certificates != next.deployed.spec.certificates
            {
                previous.spec.certificates.clone_from(&next.deployed.spec.certificates);
            }
        }
        (Occasion::Maintenance | Occasion::Rollback, None) => {}
    }
    next
}

/// The target of a rollback after a new deploy. It skips a change that was never confirmed.
fn undo_of_deploy(facts: &HostFacts, present: &SpecState) -> Undo {
    if !facts.has_wal() {
        return Undo::Nothing;
    }
    if facts.config.fallback.is_some() && facts.unconfirmed().is_some() && !matches!(present.undo, Undo::Done { .. }) {
        return present.undo.clone();
    }
    let certificate = facts.tls.certificates.get("server").map(|text| pki::only_certificates(text)).unwrap_or_default();
    let job = facts.backups.timer.as_ref().map(|timer| timer.digest.clone());
    Undo::To { previous: Box::new(present.deployed.clone()), certificate, job }
}
