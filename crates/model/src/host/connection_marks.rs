//! The marks by which a host remembers that its member's client connections have to be closed.
//!
//! etcd checks a certificate only when a connection begins, and a right only when a watch begins. So a run sets the mark before it
//! takes access away, and removes the mark once the connections from before that change are gone.

use super::HostFacts;
use crate::desired::served::{present_options, urls};
use crate::inventory::Host;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectionMarks {
    /// The text of the host's own mark. It is empty at first. After an attempt that has left connections open, it names the process.
    pub own: Option<String>,
    /// Whether another host could not get its mark, because that host could not be reached.
    pub has_unmarked_host: bool,
}

/// What a host's mark asks for next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClosingStep {
    Close,
    /// The host has failed to close the connections of the running process.
    Restart,
    /// The process that had the connections has ended.
    RemoveMark,
}

impl ClosingStep {
    /// `None` if the host has no mark.
    #[must_use]
    pub fn of(facts: &HostFacts) -> Option<Self> {
        let mark = facts.service.connection_marks.own.as_ref()?;
        if mark.is_empty() {
            return Some(Self::Close);
        }
        if facts.process.is_some() && *mark == identify_process(facts) {
            return Some(Self::Restart);
        }
        Some(Self::RemoveMark)
    }
}

/// Returns a line that differs for each process of the member, also across reboots.
#[must_use]
pub fn identify_process(facts: &HostFacts) -> String {
    format!("{}/{}/{}", facts.system.boot_id, facts.unit.main_pid, facts.unit.started_at)
}

/// Returns the ports on which the member serves clients and metrics. If its options do not tell, the inventory's client port.
#[must_use]
pub fn find_ports_for_clients(host: &Host, facts: &HostFacts) -> BTreeSet<u16> {
    let etcd_options = present_options(facts).unwrap_or_default();
    let mut ports = BTreeSet::new();
    for option_name in ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"] {
        ports.extend(urls(&etcd_options, option_name).iter().map(|url| url.port()));
    }
    if ports.is_empty() {
        ports.insert(host.client_port);
    }
    ports
}
