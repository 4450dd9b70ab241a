//! Tests with the files that users write.

mod expected;
mod inventory;
