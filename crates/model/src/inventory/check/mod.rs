//! Checks an inventory as written, and fills in the defaults.

mod backup;
mod checker;
mod clients;
mod controller;
mod existing;
mod host;
mod inventory;
mod members;
mod networks;

pub(super) use inventory::check;
