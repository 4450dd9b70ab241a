//! `activate`: activates the staged files.
//!
//! On a host with a member, this happens only in the member's turn in a rolling play, even if the member is down: a
//! restart by systemd or a reboot would use the new files.

use super::keep_found;
use super::rollback::{GRACE, timer_rollback_script};
use crate::tasks::check::preflight::refuse;
use crate::tasks::scripts::ActivateScript;
use crate::tasks::{Decision, HostTask, ShortForm, Summary, TaskContext, TextDiff, Topic};
use common::error::ExitStatus;
use diagnosis::fitness::{overrides, quota_below_database};
use hosts::fleet::TaskError;
use hosts::fleet::users::build_marking_script;
use hosts::host::{MemberSection, Script, member_script};
use model::cluster::bootstrap::{find_lost_address, has_member};
use model::cluster::health::HealthIssue;
use model::cluster::{Change, HostNode, MemberState, Needs};
use model::desired::next_record::{Occasion, next_spec, present_state};
use model::desired::{Desired, Founding, Membership, sha256};
use model::host::{BINARIES, Generation, Installation, LAYOUT, OtherUnit, SpecRecord, Supervisor};
use serde::Deserialize;

/// The folder for a unit that has taken the place of ours, and for its drop-ins.
const REWRITTEN: &str = "rewritten";

/// Activate the staged files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Activate {
    /// The command sets it.
    #[serde(skip)]
    pub occasion: Occasion,
    /// Whether the host records the deploy even if its spec stays the same.
    #[serde(skip)]
    pub always_records_deploy: bool,
    /// Whether the host also records the backup job that a later task of the deploy installs.
    #[serde(skip)]
    pub records_backup_job: bool,
}

impl Activate {
    /// Whether a repair replaces files with an address that the host has lost. They are replaced outside of a turn, without a
    /// rollback: the member cannot run with them, and that failure would hide any other one.
    fn repairs_lost_address(&self, node: &HostNode<'_>) -> bool {
        self.occasion == Occasion::Maintenance
            && node.facts.has_data()
            && find_lost_address(node.host, node.facts).is_some()
    }

    /// The record with which the host activates this generation.
    #[must_use]
    pub fn record(&self, node: &HostNode<'_>, generation: &str) -> SpecRecord {
        if self.always_records_deploy {
            return node.next_record_counting_deploy(&self.occasion, generation);
        }
        node.next_record(&self.occasion, generation)
    }

    /// Whether the member's files stay as they are, and only its spec is new.
    #[must_use]
    pub fn only_stores_spec(&self, node: &HostNode<'_>) -> bool {
        let (inventory, facts) = (node.cluster.inventory, node.facts);
        let Ok(desired) = node.desired() else { return false };
        if self.occasion == Occasion::Maintenance || !is_active(node, desired) {
            return false;
        }
        let Some(present) = present_state(inventory, node.host, facts) else { return false };
        let (now, next) = (&present.deployed.spec, next_spec(&self.occasion, inventory, node.host, Some(&present)));
        // A spec that was read from the same files differs only by guesses, except in the backup job.
        let differs = if facts.spec_state().is_some() { *now != next } else { now.shared != next.shared };
        let lacks_record = self.always_records_deploy && self.occasion != Occasion::Deploy(present.deploy.clone());
        (differs || lacks_record) && changes(node, desired).is_empty()
    }
}

fn is_active(node: &HostNode<'_>, desired: &Desired) -> bool {
    node.facts.supervisor().uses_our_files()
        && node.facts.config.active.as_ref() == Some(&desired.generation_on(node.host, node.facts))
}

/// Whether the member is unreachable and needs only new certificates of the same CA, for example because the old ones have
/// expired. They are activated outside of a turn: the gate would never open, and etcd reads certificates at each handshake,
/// so it does not need a restart.
fn heals(node: &HostNode<'_>, desired: &Desired, active: Option<&Generation>) -> bool {
    let unreachable =
        matches!(node.member().and_then(|member| member.issue.as_ref()), Some(HealthIssue::Unreachable(_)));
    unreachable && active.is_some_and(|active| differs_only_in_leaves(node, desired, active))
}

/// Whether the generation has all that a process depends on. Only the member's own certificates may be others.
pub(super) fn differs_only_in_leaves(node: &HostNode<'_>, desired: &Desired, active: &Generation) -> bool {
    let folder = desired.release_folder(node.host, node.facts);
    desired.has_ca(active) && active.release_folder() == Some(&folder) && has_texts(node, desired, active)
}

/// Whether the active environment file and the unit are the desired ones.
fn has_texts(node: &HostNode<'_>, desired: &Desired, active: &Generation) -> bool {
    active.sha256("etcd.conf") == Some(&sha256(&desired.environment))
        && node.facts.sha256(&node.layout().unit_file()) == Some(&sha256(&desired.unit))
}

/// Whether the host has a file that allows the first start. If the host is slow, the other members may have formed the new cluster
/// since the file was written, which makes no difference. A member that was replaced since then has another ID.
fn may_start(node: &HostNode<'_>, desired: &Desired) -> bool {
    let written = node.facts.config.join.as_deref();
    let membership = node.cluster.membership.as_ref().and_then(|membership| membership.as_ref().ok());
    let founds = |founding: &Founding| {
        let replaced =
            matches!(node.member_state(), MemberState::Added(id) if founding.member_id(&node.host.name) != Some(id));
        Some(founding.cluster_id()) == membership.map(Membership::cluster_id) && !replaced
    };
    written == Some(&desired.join) || written.and_then(Founding::read).as_ref().is_some_and(founds)
}

/// The changes that the activation makes.
fn changes(node: &HostNode<'_>, desired: &Desired) -> Vec<Summary> {
    let (facts, layout) = (node.facts, node.layout());
    let active = facts.generation();
    let mut changes = match facts.installation() {
        Installation::OfOtherTool if facts.supervisor() == Supervisor::OtherUnit(OtherUnit::Adopted) => {
            vec![Summary::new(keep_found::SUMMARY)]
        }
        Installation::Rewritten => {
            vec![Summary::new(format!(
                "move the unit that something else has written to {}/{REWRITTEN}",
                layout.paths.config
            ))]
        }
        Installation::Layout1 => {
            vec![Summary::new(format!("move to host layout {}, and keep the old files for a rollback", LAYOUT.version))]
        }
        _ => Vec::new(),
    };
    let release = desired.release_folder(node.host, facts);
    if active.and_then(Generation::release_folder) != Some(&release) {
        changes.push(Summary::new(format!("use the release in {release}")));
    }
    if !desired.certificates.iter().all(|file| active.is_some_and(|active| file.is_in(active))) {
        let ca = !active.is_some_and(|active| desired.has_ca(active));
        let text = if ca { "activate CA and certificates" } else { "activate certificates" };
        changes.push(Summary::new(text).about(Topic::Certificates));
    }
    if node.starts_first() && (facts.retirement.mark.is_some() || !may_start(node, desired)) {
        changes.push(Summary::new(format!("allow the first start ({})", layout.join_file())));
    }
    let mut text = |path: String, old: &Option<String>, new: &str| {
        if old.as_deref() != Some(new) {
            let diff = TextDiff { path: path.clone(), old: old.clone().unwrap_or_default(), new: new.to_owned() };
            // A plan names the changed settings instead. That the file has gone from a deployed host is news, though.
            let is_lost = active.is_some() && old.is_none();
            let is_routine = path == layout.environment_file() && !is_lost;
            let short_form = if is_routine { ShortForm::Omitted } else { ShortForm::Same };
            changes.push(Summary { text: format!("write {path}"), diff: Some(diff), short_form, topic: Topic::Other });
        }
    };
    text(
        layout.environment_file(),
        &keep_found::environment(node).or_else(|| facts.config.environment.clone()),
        &desired.environment,
    );
    text(layout.unit_file(), &facts.service.unit_text, &desired.unit);
    let linked = |name: &str| {
        facts.link(&format!("{}/{name}", node.host.paths.bin)) == Some(&format!("{}/bin/{name}", layout.active()))
    };
    if changes.is_empty() && !linked("etcd") {
        changes.push(Summary::new(format!("link {}/etcd to it", node.host.paths.bin)));
    }
    if changes.is_empty() && facts.has_leftovers() {
        changes.push(Summary::new("delete files that an interrupted run left staged"));
    }
    changes
}

/// Whether the member gets a client's revocation, and keeps running. etcd checks a certificate only when a connection begins, so
/// the connections have to be closed afterwards. The revocation of a member that has left disturbs no client.
fn revokes_clients_in_place(node: &HostNode<'_>, desired: &Desired) -> bool {
    if node.facts.running_generation() != Some(desired.digest.as_str()) {
        return false;
    }
    let mut new_serials = &desired.revoked() - &node.facts.tls.revoked;
    for certificate in node.facts.tls.pki_record.list_leaving_certificates() {
        new_serials.retain(|serial| certificate.serial.as_ref() != Some(serial));
    }
    !new_serials.is_empty()
}

/// Repeats the checks whose failure no rollback of the turn would undo. A user's playbook may lack `preflight`, and the database
/// may have grown since that task.
fn require_usable_options(node: &HostNode<'_>, occasion: &Occasion) -> Result<(), TaskError> {
    let mut objections = overrides::object_to_activation(node, occasion);
    objections.extend(quota_below_database(node));
    refuse(objections, ExitStatus::Refused)
}

impl HostTask for Activate {
    fn needs(&self) -> Needs {
        Needs { desired: true, backup_job: self.records_backup_job, backup_job_is_optional: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let (facts, desired) = (node.facts, node.desired()?);
        if self.only_stores_spec(node) {
            return Ok(Decision::routine(Change::Harmless, "record the deployed settings"));
        }
        let member = has_member(facts) || facts.unit.ready();
        // With the same generation there is nothing to roll back.
        let same = is_active(node, desired);
        // The member has run with these files, and must not start with the other unit.
        let is_urgent =
            (same && facts.installation() == Installation::Rewritten) || heals(node, desired, facts.generation());
        if node.turn.is_none() && (member || node.is_to_be_added()) && !is_urgent && !self.repairs_lost_address(node) {
            return Ok(Decision::Nothing);
        }
        if !same {
            require_usable_options(node, &self.occasion)?;
        }
        Ok(Decision::all(if same { Change::Harmless } else { Change::Activate }, changes(node, desired)))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let desired = node.desired()?;
        let generation = desired.generation_on(node.host, node.facts);
        let record = self.record(node, &generation);
        if self.only_stores_spec(node) {
            return context.run(Script::new("record the deployed settings", &record.script(&node.layout()))).await;
        }
        let join = node.starts_first().then_some(desired.join.as_str());
        let keep_found = if !node.facts.supervisor().uses_our_files() { Some(keep_found::script(node)?) } else { None };
        let text = build_activation_script(keep_found, node, &generation, "fallback", join, Some(&record));
        context.run(Script::new("activate the staged files", &text).extend_limit(super::rollback::LIMIT)).await
    }
}

/// The script that activates a generation. In a member's turn, if another generation is active, it first starts the rollback timer
/// and links the active generation as `fallback`.
pub(crate) fn activation(
    node: &HostNode<'_>,
    generation: &str,
    fallback: &str,
    join: Option<&str>,
    record: Option<&SpecRecord>,
) -> String {
    build_activation_script(None, node, generation, fallback, join, record)
}

/// Returns the script that stores `record` on the host, and activates `generation`, a staged set of the member's files.
///
/// In a takeover, `keep_found` runs first, and makes the files of the other tool the active generation. `fallback` names the link
/// that keeps the replaced generation for a rollback. `join` has the options for the first start of a new member.
fn build_activation_script(
    keep_found: Option<MemberSection>,
    node: &HostNode<'_>,
    generation: &str,
    fallback: &str,
    join: Option<&str>,
    record: Option<&SpecRecord>,
) -> String {
    let is_other_active = node.facts.config.active.as_deref().is_some_and(|active| active != generation);
    let replaces_generation = is_other_active || keep_found.is_some();
    // Only a member's turn in a rolling change gets a rollback timer. Empty values start none.
    let mut rollback_timeout = String::new();
    let mut rollback_script = String::new();
    if replaces_generation && let Some(turn) = node.turn {
        rollback_timeout = (turn.patience + GRACE).as_secs().to_string();
        rollback_script = timer_rollback_script(node.host, turn.patience);
    }

    let mut steps = keep_found.unwrap_or_else(MemberSection::empty);
    if node.desired().is_ok_and(|desired| revokes_clients_in_place(node, desired)) {
        let has_unmarked_host = false;
        steps = steps.followed_by(MemberSection::from_code(build_marking_script(node.host, has_unmarked_host)));
    }
    if let Some(record) = record {
        let store_record = MemberSection::from_code(record.script(&node.layout()));
        steps = steps.followed_by(store_record);
    }
    let yes = |is: bool| if is { "yes" } else { "" };
    let script = ActivateScript {
        rewritten: &if node.facts.installation() == Installation::Rewritten { REWRITTEN } else { "" },
        generation: &generation,
        fallback: &fallback,
        join: &join.unwrap_or_default(),
        timeout: &rollback_timeout,
        rollback: &rollback_script,
        unconfirmed: &yes(node.facts.kept().is_some()),
        enabled: &yes(node.facts.unit.is_enabled()),
        layout: &LAYOUT.version,
        binaries: &BINARIES.join(" "),
    };
    member_script(node.host, steps.followed_by(script.section()))
}
