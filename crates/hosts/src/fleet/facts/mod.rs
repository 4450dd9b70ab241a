//! What the observations of the hosts have shown.

pub mod as_served;
pub mod membership;
