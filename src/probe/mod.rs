//! Measurements on a fleet: open ports, round trips, and a client that writes.

mod latency;
mod names;
mod ports;
mod reach;
mod writer;

pub use latency::Latency;
pub use names::{MISRESOLVED_HINT, misresolved};
pub use ports::{Port, PortProbe, PortState, narrow_paths, probe_and_measure, probe_ports};
pub(crate) use ports::{listen_address, socket};
pub use reach::{LIMITED_HINT, NARROW_HINT, Reach, firewall_commands, probe_peers};
pub use writer::{Tally, Writer};
