//! Tests with the files that users write.

#![allow(clippy::disallowed_methods, reason = "tests read their examples")]

mod expected;
mod inventory;
