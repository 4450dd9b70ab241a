//! The pass of `backup put-back`.

use super::evidence::Halt;
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::tasks::{ControllerTaskKind, WriteKeys};
use backup::Wanted;

/// Plans writing the wanted keys of a backup into the running cluster, and tells the user what becomes of each key. Returns no
/// pass if there is nothing to write. Refuses during an unfinished restore.
pub(super) fn plan_put_back(planning: &mut Planning<'_>, wanted_keys: &Wanted) -> Result<Vec<Draft>, Halt> {
    let request = planning.request;
    if let Some(unfinished_restore) = planning.cluster.unfinished_restore() {
        return Err(unfinished_restore.into());
    }
    // `None` means that the backup has none of the wanted keys.
    let Some(put_back) = planning.evidence.ask_for_keys_to_put_back(wanted_keys, request.dry_run)? else {
        return Ok(Vec::new());
    };
    planning.remarks.push(Remark::PutBack(put_back.clone()));
    if put_back.plan.transactions.is_empty() {
        return Ok(Vec::new());
    }
    let task = ControllerTaskKind::WriteKeys(WriteKeys(put_back.writes.clone()));
    let playbook = Playbook::of_task("Put keys back", task);
    Ok(vec![Draft::new(Step::Play, playbook, &request.inventory)])
}
