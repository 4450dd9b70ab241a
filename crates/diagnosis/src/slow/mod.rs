//! Why members were slow, and why the leader changed.
//!
//! [`gather`] collects the [`Evidence`], and all else is pure. The logs name suspects, each with its time. Each slow request and each
//! election goes to a suspect that covers it and began before it.
//! For the rest, only counters are left, which have no times: a cause is probable
//! if it alone stands out, and otherwise the finding says that the evidence does not decide.

pub mod bursts;
mod campaigns;
mod cause;
mod clocks;
pub mod counters;
pub mod evidence;
mod findings;
mod incidents;
mod membership;
mod order;
mod outages;
mod quorum;
mod strains;
mod suspects;
mod timeline;

#[cfg(test)]
mod tests;

pub use evidence::Evidence;
pub use findings::{findings, list_past_crashes, ongoing};
pub use timeline::Timeline;
pub(crate) use timeline::rfc3339;
