//! The journals of the members.

mod follow;
mod read;

pub use read::{LogPrinter, Position};
