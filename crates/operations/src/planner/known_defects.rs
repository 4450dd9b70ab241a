//! Names the known defects of a release once: in the run that installs it first.

use super::next_pass::Remark;
use super::pass::Draft;
use crate::planner::planning::Planning;
use crate::tasks::HostTaskKind;
use model::host::HostFacts;

/// Warns of each release with known defects that the passes install, and that no host has yet. `plan` warns in any case.
pub(super) fn warn_of_new_release_with_defects(planning: &mut Planning<'_>, passes: &[Draft]) {
    if planning.request.dry_run {
        return;
    }
    for pass in passes {
        let version = &pass.scope.inventory.version;
        let installs_release = pass.playbook.build().has_task(|task| matches!(task, HostTaskKind::StageRelease(_)));
        let runs_release = |facts: &HostFacts| facts.active_version().as_ref() == Some(version);
        if installs_release && !planning.cluster.observed().any(|(_, facts)| runs_release(facts)) {
            planning.remarks.extend(etcd::version::short_warning(version).map(Remark::Warning));
        }
    }
}
