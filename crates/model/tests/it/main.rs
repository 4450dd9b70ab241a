//! Tests with the files that users write.

#![allow(clippy::disallowed_methods, reason = "tests read their examples")]

mod boot_check;
mod editor_schema;
mod expected;
mod inventory;
mod schema_validator;
