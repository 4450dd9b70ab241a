//! The servers and archives from the tests of the library crates.

#![allow(dead_code, reason = "the tests of those crates use the rest")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests share these functions")]

#[path = "../../crates/release/tests/it/fake.rs"]
pub mod archives;
#[path = "../../crates/release/tests/it/server.rs"]
pub mod http;
#[path = "../../crates/ssh/tests/it/login_rules.rs"]
mod login_rules;
#[path = "../../crates/ssh/tests/it/server.rs"]
pub mod sshd;
