//! The pass of `backup put-back`.

use super::evidence::Halt;
use super::next_pass::{Decision, Remark};
use super::pass::{Pass, Step};
use crate::playbook::Playbook;
use crate::tasks::{ControllerTaskKind, WriteKeys};
use backup::Wanted;

impl Decision<'_> {
    /// `None` if there is nothing to write.
    pub(crate) fn put_back(&mut self, wanted: &Wanted) -> Result<Option<Pass>, Halt> {
        if let Some(unfinished) = self.cluster.unfinished_restore() {
            return Err(unfinished.into());
        }
        let Some(planned) = self.evidence.put_back(wanted, self.request.dry_run)? else { return Ok(None) };
        let playbook =
            Playbook::of_task("Put keys back", ControllerTaskKind::WriteKeys(WriteKeys(planned.writes.clone())));
        let pass =
            (!planned.plan.transactions.is_empty()).then(|| Pass::new(Step::Play, playbook, &self.request.inventory));
        self.remarks.push(Remark::PutBack(planned));
        Ok(pass)
    }
}
