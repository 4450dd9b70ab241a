//! `keep_found`: keeps the unit and the program of an adopted member as its first generation, so that a rollback can return to them.
//!
//! `activate` does the same in the member's turn.

use crate::tasks::scripts::KeepFoundScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{MemberSection, Script, member_script};
use model::cluster::{Change, HostNode, Needs, member_version};
use model::desired::config::found_environment;
use model::desired::unit::{give_data, give_logs};
use model::host::{FOUND, MARK, OtherUnit, Supervisor, USER};
use serde::Deserialize;

/// Keep the unit and the program of an adopted member.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeepFound {}

pub(super) const SUMMARY: &str = "take the member over, and keep its unit and program for a rollback";

/// The options of a member as it was found, as an environment file.
pub(super) fn environment(node: &HostNode<'_>) -> Option<String> {
    if node.facts.supervisor() != Supervisor::OtherUnit(OtherUnit::Adopted) {
        return None;
    }
    match node.facts.process_variables() {
        Some(variables) if node.facts.runs_as_found() => {
            Some(found_environment(node.host, variables, &node.cluster.inventory.cluster))
        }
        _ => node.facts.config.environment.clone(),
    }
}

/// Returns the steps that keep the unit and the program of another tool for a rollback. The desired files have to be on the host.
pub(super) fn script(node: &HostNode<'_>) -> Result<MemberSection, TaskError> {
    let (host, facts, desired) = (node.host, node.facts, node.desired()?);
    let runs = member_version(&host.name, node.cluster.members.as_deref(), Some(facts));
    let process = facts.service.started.as_ref();
    let version = runs.map(|runs| runs.version).or_else(|| process?.version.clone());
    // A package upgrade may have replaced the file of a process.
    let program =
        process.and_then(|it| if it.pid == 0 { it.program.clone() } else { Some(format!("/proc/{}/exe", it.pid)) });
    // What an earlier run has read from the process is more exact than what the unit says.
    let is_kept = facts.config.active.as_deref() == Some(FOUND) && process.is_none_or(|process| process.pid == 0);
    // Root reads any data.
    let (user, group) = process.map(|process| process.owner).unwrap_or_default();
    let owner = (user != 0).then(|| {
        let owner = format!("{user}:{group}");
        format!("{MARK}\n[Service]\n{}{}", give_data(host, &owner), give_logs(host, &owner))
    });
    let packages =
        facts.programs.packages.iter().filter(|package| package.is_deb).map(|package| format!("{} ", package.name));
    let script = KeepFoundScript {
        account: &USER,
        old_user: &user,
        kept: &if is_kept { "yes" } else { "" },
        program: &program.unwrap_or_default(),
        version: version.as_ref().unwrap_or(&node.cluster.inventory.version),
        releases: &format!("{}/releases", host.paths.install),
        ours: &desired.release_folder(host, facts),
        staged: &desired.generation_on(host, facts),
        environment: &environment(node).unwrap_or_default(),
        owner: &owner.unwrap_or_default(),
        packages: &packages.collect::<String>(),
    };
    Ok(script.section())
}

impl HostTask for KeepFound {
    fn needs(&self) -> Needs {
        Needs { desired: true, ..Needs::default() }
    }

    /// The old unit may have changed since an earlier run.
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        node.desired()?;
        let facts = node.facts;
        // A process that is ending cannot be read.
        let has_readable_process = facts.runs_as_found() && !facts.unit.is_stopping();
        let is_due = match facts.supervisor() {
            Supervisor::OtherUnit(OtherUnit::Adopted) if has_readable_process => true,
            supervisor => supervisor.forbids_changes_to_files() && facts.config.active.as_deref() != Some(FOUND),
        };
        Ok(if is_due { Decision::one(Change::Stage, SUMMARY) } else { Decision::Nothing })
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.facts.config.active.as_deref() == Some(FOUND) { Ok(Decision::Nothing) } else { self.check(node) }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        context.run(Script::new("keep the unit that was found", &member_script(node.host, script(node)?))).await
    }
}
