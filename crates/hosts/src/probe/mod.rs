//! Measurements on a fleet: open ports, round trips, and a client that writes.

mod attempts;
mod client_ports;
mod credentials;
mod early;
mod latency;
mod names;
mod peer_certificates;
mod ports;
mod reach;
mod writer;

pub use client_ports::{ClientPortProbes, probe_client_ports};
pub(crate) use early::{EarlyProbes, probe_ports_early};
pub use names::misresolved;
pub use peer_certificates::rejected_peers;
pub use ports::{LinkFaults, find_link_faults, listen_address, probe_and_measure, probe_ports, socket};
pub use reach::{Reach, find_unresolved_names, probe_peers};
pub use writer::{Tally, Writer};
