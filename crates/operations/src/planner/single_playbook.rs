//! The intents that run one playbook, whatever state the cluster is in.

use super::evidence::Halt;
use super::guards::clients::describe_clients;
use super::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::request::Request;

/// Plans one run of `playbook` on the hosts within the user's `--limit`.
pub(super) fn plan_playbook(request: &Request, playbook: Playbook) -> Draft {
    let mut pass = Draft::new(Step::Play, playbook, &request.inventory).with_host_limit(&request.limit);
    pass.playbook.settings.skips_boot_check = !request.limit.is_empty();
    pass
}

/// Plans the stop of all members, or of those within the user's `--limit`.
pub(super) fn plan_stop(request: &Request) -> Result<Draft, Halt> {
    let playbook_name = if request.limit.is_empty() { "stop" } else { "stop-some" };
    Ok(plan_playbook(request, Playbook::built_in(playbook_name)?))
}

/// Plans the removal of etcd from the hosts, which is always an outage.
pub(super) fn plan_destroy(planning: &Planning<'_>, deletes_data: bool) -> Result<Draft, Halt> {
    let playbook_name = if deletes_data { "destroy-data" } else { "destroy" };
    let mut pass = plan_playbook(planning.request, Playbook::built_in(playbook_name)?);
    pass.outage = true;
    pass.loss = describe_clients(planning.cluster, planning.evidence)?;
    Ok(pass)
}
