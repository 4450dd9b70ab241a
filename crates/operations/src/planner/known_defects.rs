//! Names the known defects of a release once: in the run that installs it first.

use super::next_pass::Remark;
use super::pass::Pass;
use crate::request::Request;
use crate::tasks::HostTaskKind;
use model::cluster::Cluster;
use model::host::HostFacts;

/// Warns of each release with known defects that the passes install, and that no host has yet. `plan` warns in any case.
pub(super) fn warn_of_new_release_with_defects(
    request: &Request,
    cluster: &Cluster<'_>,
    passes: &[Pass],
    remarks: &mut Vec<Remark>,
) {
    if request.dry_run {
        return;
    }
    for pass in passes {
        let version = &pass.scope.inventory.version;
        let installs_release = pass.playbook.has_task(|task| matches!(task, HostTaskKind::StageRelease(_)));
        let runs_release = |facts: &HostFacts| facts.active_version().as_ref() == Some(version);
        if installs_release && !cluster.observed().any(|(_, facts)| runs_release(facts)) {
            remarks.extend(etcd::version::short_warning(version).map(Remark::Warning));
        }
    }
}
