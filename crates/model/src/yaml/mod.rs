//! Reads the YAML files that users write: inventories and playbooks.
//!
//! `tree` parses the text and keeps the place of each value. `reader` turns the tree into typed values with serde. Every
//! step adds to one list of problems, which the user sees as a whole.

mod document;
mod invisible;
mod problem;
mod reader;
mod tree;
mod values;

pub use document::{DocumentError, Format, MAX_SIZE};
pub use problem::Problem;
pub use tree::{At, Entry, Node, folded, parse};
pub use values::{Entries, Field, Texts};
