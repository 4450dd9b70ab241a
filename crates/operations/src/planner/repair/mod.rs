//! `repair`: applies the fixes of the diagnosis one after the other, and names the rest.

mod choices;
mod credentials;
mod deployed;
mod findings;
mod own_writes;
mod passes;
mod report;
mod sources;
mod start_order;
mod suspects;
mod takeover;
mod waits;

pub use self::report::RepairChoices;
pub(crate) use self::report::describe_findings;
pub(crate) use deployed::{build_deployed_inventory, with_deployed_hosts};
pub(crate) use findings::findings;
pub(crate) use own_writes::diagnose_own_writes;
pub(super) use passes::plan_repair;
pub(crate) use suspects::{find_own_writes, find_reason_to_compare_data, is_left_out};
pub(crate) use takeover::leave_takeover_fixes_to_user;
