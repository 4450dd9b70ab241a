//! Brings this machine's copy of the PKI folder up to date after a run. Copies differ, so that is no part of a plan.

use diagnosis::clock::require_right_clock;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::Needs;
use time::OffsetDateTime;

/// Writes what the folder lacks, and returns a line for each change. The CA key is not fetched merely for an admin certificate
/// that the folder has never had.
pub(super) async fn update_pki_folder(fleet: &Fleet) -> Result<Vec<String>, TaskError> {
    if fleet.options.frozen_pki {
        return Ok(Vec::new());
    }
    let mut done = Vec::new();
    let settings = &fleet.inventory.pki;
    // The files of an earlier release get their times, so that a later deletion of one is noticed.
    pki::note_endpoint_times(settings, &[], OffsetDateTime::now_utc())?;
    let pki = fleet.controller.pki().await?;
    let needs_upkeep = pki.changes().iter().any(pki::Change::is_upkeep);
    let works_without_folder = settings.defers_ca_key() && !pki.has_admin_file();
    if !needs_upkeep || works_without_folder {
        return Ok(done);
    }
    let cluster = fleet.read_cached_and_local_state(Needs::default()).await?;
    require_right_clock(cluster.observed().map(|(_, facts)| facts)).map_err(TaskError::Refused)?;
    fleet.controller.update_pki_folder().await?;
    for change in pki.changes().iter().filter(|change| change.is_upkeep()) {
        done.push(format!("in the PKI folder: {change}"));
    }
    fleet.controller.forget_pki().await;
    Ok(done)
}
