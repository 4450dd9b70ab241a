//! The checks before a task starts or restarts a unit that another tool has written.

use crate::tasks::TaskContext;
use common::shell::quote;
use diagnosis::certificates::expired_source;
use diagnosis::command::Command;
use diagnosis::refusal::{AdoptionObstacle, Joint, Refusal};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::HostNode;
use model::cluster::adopted::recognized;
use model::cluster::start_hazard::{
    StartHazard, find_hazard_in_unit, find_start_hazard, find_unconfirmed_data_folder, is_run_by_adopted_unit,
    may_have_forced_others_out,
};

/// Builds a shell command that fails if an adopted unit's `data-dir` does not lead to the member's data. `None` if there is no doubt.
pub(crate) fn build_data_folder_probe(node: &HostNode<'_>) -> Option<String> {
    let folder_in_unit = find_unconfirmed_data_folder(node)?;
    Some(format!("test {} -ef {}", quote(&folder_in_unit), quote(&node.host.paths.data)))
}

/// Refuses to start or restart an adopted unit if that would harm the cluster, or if the member would not come back.
pub(crate) fn require_safe_start(node: &HostNode<'_>) -> Result<(), TaskError> {
    if let Some(hazard) = find_start_hazard(node) {
        return Err(refuse_unsafe_start(node, hazard));
    }
    require_safe_unit(node)?;
    refuse_restart_with_expired_certificate(node)
}

/// Refuses to start an adopted unit with harmful options or a harmful program. The caller has to ensure that the member has data.
/// `node.probe` is the exit status of [`build_data_folder_probe`], if that has run.
pub(crate) fn require_safe_unit(node: &HostNode<'_>) -> Result<(), TaskError> {
    super::pod::require_startable_pod(node)?;
    if let Some(hazard) = find_hazard_in_unit(node) {
        return Err(refuse_unsafe_start(node, hazard));
    }
    let has_probe_failed = node.probe.is_some_and(|exit_status| exit_status != 0);
    if has_probe_failed && let Some(folder) = find_unconfirmed_data_folder(node) {
        return Err(refuse_unsafe_start(node, StartHazard::OtherDataFolder { folder }));
    }
    Ok(())
}

/// Refuses to restart an adopted member whose certificate has expired. It works only through the connections that it has open.
fn refuse_restart_with_expired_certificate(node: &HostNode<'_>) -> Result<(), TaskError> {
    if !node.facts.runs_as_found() {
        return Ok(());
    }
    let now = node.cluster.local.begun;
    let Some(path) = expired_source(node.host, node.facts, now) else { return Ok(()) };
    Err(TaskError::refused(AdoptionObstacle::ExpiredCertificate {
        path: path.to_owned(),
        host: node.host.name.clone(),
    }))
}

/// Builds the refusal to start an adopted unit. Its hint has the correction by hand, and a way that needs none.
fn refuse_unsafe_start(node: &HostNode<'_>, hazard: StartHazard) -> TaskError {
    let is_data_in_doubt = hazard == StartHazard::NoData || may_have_forced_others_out(node);
    let refusal = Refusal::from(AdoptionObstacle::UnsafeStart { hazard });
    if is_data_in_doubt || !node.host.supervisor().uses_systemd() {
        // Another unit would not help, and the remedy depends on the other members.
        return refusal
            .text(Joint::Also, "otherwise `etcd-ha explain` says how the member gets the cluster's data")
            .into();
    }
    refusal.run(Joint::Or, "", Command::TakeOver, " starts the members with etcd-ha's unit and program").into()
}

/// Has systemd read an adopted unit that was edited, and checks again that it is safe to start.
///
/// Until that reload, systemd shows the unit as it was, so the task's check has not seen the edit.
pub(crate) async fn reload_and_check_edited_unit(
    node: &HostNode<'_>,
    context: &TaskContext<'_>,
) -> Result<(), TaskError> {
    if !is_run_by_adopted_unit(node.facts) || !node.facts.unit.needs_reload {
        return Ok(());
    }
    context.run(Script::new("read the edited unit", "systemctl daemon-reload\n")).await?;
    let Some(raw_facts) = context.facts.take() else { return Err(TaskError::unobserved(node.host)) };
    let new_facts = recognized(node.host, &node.cluster.inventory.cluster, raw_facts);
    let mut reloaded_node = HostNode { facts: &new_facts, probe: None, ..*node };
    if let Some(probe) = build_data_folder_probe(&reloaded_node) {
        let print_status = format!("if {probe}; then echo 0; else echo 1; fi\n");
        let exit_status = context.output(Script::new("compare the data folders", &print_status)).await?;
        reloaded_node.probe = exit_status.trim().parse().ok();
    }
    require_safe_unit(&reloaded_node)
}
