//! The step between the commands that the planner or a task proposes, and those that the user reads.
//!
//! The real check previews each command with the loop over passes. That loop therefore knows only this trait, and such a preview
//! gets [`Unchecked`].

use super::site::Site;
use crate::planner::evidence::Evidence;
use crate::planner::next_pass::Next;
use diagnosis::refusal::Refusal;
use model::cluster::{Cluster, Scope};

pub(crate) trait AdviceCheck {
    /// Returns the planner's result with the advice that its findings may give. Like the planner, this may halt with a question.
    fn check_findings(&self, proposal: Next, cluster: &Cluster<'_>, evidence: &Evidence) -> Next;

    /// Leaves in `refusals` the commands that they may advise. The user's next command will begin in `users_scope`. The site is in
    /// `present_scope` before and afterwards.
    async fn check_refusals(
        &self,
        site: &mut impl Site,
        refusals: Vec<&mut Refusal>,
        users_scope: &Scope,
        present_scope: &Scope,
    );
}

/// Leaves all advice as it was proposed.
pub(crate) struct Unchecked;

impl AdviceCheck for Unchecked {
    fn check_findings(&self, proposal: Next, _cluster: &Cluster<'_>, _evidence: &Evidence) -> Next {
        proposal
    }

    async fn check_refusals(
        &self,
        _site: &mut impl Site,
        _refusals: Vec<&mut Refusal>,
        _users: &Scope,
        _present: &Scope,
    ) {
    }
}
