//! Tests that go through many commands: a cluster's life, the manual, and prompts.

pub mod habits;
pub mod life;
pub mod manual;
pub mod questions;
