//! Measurements on a fleet: open ports, round trips, and a client that writes.

mod latency;
mod names;
mod ports;
mod writer;

pub use latency::Latency;
pub use names::{MISRESOLVED_HINT, misresolved};
pub use ports::{
    NARROW_HINT, Port, PortProbe, PortState, Reach, firewall_commands, narrow_paths, probe_and_measure, probe_peers,
    probe_ports,
};
pub(crate) use ports::{listen_address, socket};
pub use writer::{Tally, Writer};
