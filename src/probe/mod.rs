//! Measurements on a fleet: open ports, round trips, and a client that writes.

mod latency;
mod names;
mod ports;
mod reach;
mod writer;

pub use names::misresolved;
pub(crate) use ports::{listen_address, socket};
pub use ports::{narrow_paths, probe_and_measure, probe_ports};
pub use reach::{Reach, probe_peers};
pub use writer::{Tally, Writer};
