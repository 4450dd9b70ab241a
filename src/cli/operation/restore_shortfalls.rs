//! What a restore has not achieved, although its members serve. The run then exits with 3.

use model::cluster::restore::{Action, Restore};
use model::host::Logins;
use operations::{Finished, Outcome};

/// Returns the clients whose requests hang after this run.
pub(super) fn find_hanging_logins<'a>(outcome: &'a Outcome, finished: &Finished) -> Option<&'a Logins> {
    let restore: &Restore = outcome.passes.iter().rev().find_map(|planned| planned.pass.scope.restore.as_ref())?;
    let record = &restore.record;
    match restore.action {
        Action::Restore if record.raft_index.is_none() || finished.has_low_raft_index => {
            record.former.remembered.logins.as_ref()
        }
        Action::Undo => restore.hanging_logins.as_ref(),
        Action::Restore | Action::Cancel => None,
    }
}
