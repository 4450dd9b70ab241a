//! Tests with the files that users write.

#[path = "../../../model/tests/it/expected.rs"]
mod expected;
mod inventory_file;
mod playbook;
