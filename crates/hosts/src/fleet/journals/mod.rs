//! Reads what the members have logged.

pub mod excerpt;
pub mod why;
