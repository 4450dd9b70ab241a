//! Checks the commands that findings and refusals print.

pub(crate) mod commands;
