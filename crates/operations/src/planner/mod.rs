//! The planner: pure functions that decide which passes lead from the observed cluster to a request.

pub(crate) mod as_running;
pub(crate) mod certificates;
pub(crate) mod deploy;
pub(crate) mod evidence;
pub(crate) mod guards;
pub(crate) mod maintain;
pub(crate) mod membership;
pub(crate) mod next_pass;
pub(crate) mod pass;
pub(crate) mod put_back;
pub(crate) mod repair;
pub(crate) mod restore;
pub(crate) mod rollback;
pub(crate) mod take_over;
