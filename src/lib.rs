//! `etcd-ha` sets up, changes and rescues etcd clusters on plain Linux machines over SSH.
//!
//! The binary has the command line, and this library the configurations for clients.
//! `docs/contributors/architecture.md` says what each crate may touch.

pub mod clients;
