//! Tests that need neither a lab nor root, and use only the loopback network. One file per subject.

mod cli;
mod compat;
mod docs;
mod edits;
mod faults;
mod fuzz;
mod hostile;
mod layers;
mod local_programs;
mod many_hosts;
mod program;
mod proxy;
mod pure_crates;
mod recipients;
mod release_table;
mod runner;
mod secrets;
mod servers;
mod sources;
mod stored;
mod text_commands;
mod type_sizes;
