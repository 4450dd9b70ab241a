//! Measurements on a fleet: open ports, round trips, and a client that writes.

mod latency;
mod names;
mod peer_certificates;
mod ports;
mod reach;
mod writer;

pub use names::misresolved;
pub use peer_certificates::rejected_peers;
pub use ports::{listen_address, narrow_paths, probe_and_measure, probe_ports, socket};
pub use reach::{Reach, probe_peers};
pub use writer::{Tally, Writer};
