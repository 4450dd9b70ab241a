//! The scripts that roll a member back and swap its data, as the product assembles them, in a real shell and a temporary folder.
//!
//! Each program that changes something is a stand-in, which asks the test before it acts. So the test checks its invariants
//! between any two steps, and can kill the script there. Snapshots pin the order of the steps. No test needs root.
//!
//! `cgroups` runs the scripts that observe and stop a member on recordings of real hosts.
#![cfg(test)]
#![cfg(target_os = "linux")]

mod cgroups;
mod disk;
mod host;
mod programs;
mod recorded_host;
mod restore;
mod restore_invariants;
mod restore_steps;
mod rollback;
mod sandbox;
mod systemd;
