//! `repair`: applies the fixes of the diagnosis one after the other, and names the rest.

mod choices;
mod credentials;
mod deployed;
mod findings;
mod passes;
mod suspects;
mod takeover;

pub(crate) use deployed::{deployed, with_deployed_hosts};
pub(crate) use findings::findings;
pub(super) use passes::plan_repair;
pub(crate) use suspects::{dispute, is_left_out, own_writes, suspicion};
pub(crate) use takeover::without_takeover;
