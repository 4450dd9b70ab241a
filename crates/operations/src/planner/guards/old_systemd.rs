//! Keeps a run from beginning on an adopted cluster whose hosts cannot finish it.

use crate::planner::evidence::{Halt, refused};
use crate::request::Intent;
use diagnosis::fitness::find_too_old_systemd;
use diagnosis::refusal::AdoptionObstacle;
use model::cluster::Cluster;

/// Refuses all that needs systemd, if the host of an adopted member has a version that is too old.
pub(crate) fn refuse_old_systemd(intent: &Intent, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let needs_systemd = match intent {
        Intent::Maintain | Intent::PutBack(_) => false,
        Intent::Playbook(playbook) => playbook.has_task(|_| true),
        _ => true,
    };
    if !needs_systemd {
        return Ok(());
    }
    for (host, facts) in cluster.observed() {
        if host.adopted.is_some()
            && let Some(version) = find_too_old_systemd(facts)
        {
            return Err(refused(AdoptionObstacle::OldSystemd { host: host.name.clone(), version }));
        }
    }
    Ok(())
}
