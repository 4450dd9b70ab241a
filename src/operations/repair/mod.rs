//! `repair`: finds what is wrong, runs the remedies that lose nothing one after the other, and names the rest.

mod deployed;
mod findings;
mod members;
mod passes;
mod quorum;

pub(super) use deployed::{deployed, is_pending};
pub(super) use findings::findings;
