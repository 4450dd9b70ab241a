//! Which hosts are members, and who manages those members.

pub mod adopted;
pub mod left_out;
pub(super) mod member_state;
pub(super) mod node;
pub mod pods;
pub mod replacement;
pub(super) mod restriction;
pub mod start_hazard;
