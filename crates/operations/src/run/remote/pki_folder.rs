//! Brings this machine's copy of the PKI folder up to date after a run. Copies differ, so that is no part of a plan.

use crate::planner::pass::Pass;
use crate::run::outcome::Outcome;
use common::error::line;
use hosts::fleet::{Fleet, TaskError};
use time::OffsetDateTime;

/// Updates the folder if a pass of the successful run has confirmed that it has the members' CA. A failure is only a warning.
/// Returns a line for each change.
pub(super) async fn update_folder_after(fleet: &Fleet, outcome: &Outcome) -> Vec<String> {
    let is_ca_confirmed = outcome.passes.iter().any(|planned| compares_ca_with_members(&planned.pass));
    if fleet.options.frozen_pki || !is_ca_confirmed {
        return Vec::new();
    }
    update_folder(fleet).await.unwrap_or_else(|error| {
        fleet.warn("controller", format!("the PKI folder was not brought up to date: {}", line(&error)));
        Vec::new()
    })
}

fn compares_ca_with_members(pass: &Pass) -> bool {
    let ignores_folder = pass.scope.inventory.hosts.iter().any(|host| host.kept_certificates.is_some());
    pass.playbook.issues_certificates() && !ignores_folder
}

/// Writes what the folder lacks. The CA key is not fetched merely for an admin certificate that the folder has never had.
async fn update_folder(fleet: &Fleet) -> Result<Vec<String>, TaskError> {
    let mut done = Vec::new();
    let settings = &fleet.inventory.pki;
    // The files of an earlier release get their times, so that a later deletion of one is noticed.
    pki::note_endpoint_times(settings, &[], OffsetDateTime::now_utc())?;
    let pki = fleet.controller.pki().await?;
    let needs_upkeep = pki.changes().iter().any(pki::Change::is_upkeep);
    let works_without_folder = settings.key_command.is_some() && !pki.has_admin_file();
    if !needs_upkeep || works_without_folder {
        return Ok(done);
    }
    fleet.controller.update_pki_folder().await?;
    for change in pki.changes().iter().filter(|change| change.is_upkeep()) {
        done.push(format!("in the PKI folder: {change}"));
    }
    fleet.controller.forget_pki().await;
    Ok(done)
}
