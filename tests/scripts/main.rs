//! Lints the shell scripts as Rust assembles them. A single `.sh` file does not show whether its variables are set.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "the helpers of tests may do what tests do")]

mod access_tests;
mod catalog;
mod coverage;
mod here_documents;
mod scanner;
mod shellcheck;
mod variables;
