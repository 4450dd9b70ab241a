//! `repair`: finds what is wrong, runs the remedies that lose nothing one after the other, and names the rest.

mod credentials;
mod deployed;
mod findings;
mod members;
mod passes;
mod quorum;
mod suspects;

pub(super) use deployed::{deployed, is_pending, with_deployed_hosts};
pub(super) use findings::{findings, without_takeover};
pub(super) use suspects::{dispute, is_left_out, own_writes, suspicion};
