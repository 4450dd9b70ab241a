//! Tests that need neither a lab nor root, and use only the loopback network. One file per subject.

mod cli;
mod compat;
mod docs;
mod edits;
mod faults;
mod fuzz;
mod hostile;
mod inventory;
mod local_programs;
mod many_hosts;
mod pki;
mod playbook;
mod program;
mod proxy;
mod release;
mod report;
mod secrets;
mod served;
mod ssh;
mod stored;
