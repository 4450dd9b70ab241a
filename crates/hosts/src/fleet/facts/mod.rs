//! What the observations of the hosts have shown.

pub mod cache;
pub mod membership;
