//! The scripts that mark and close a member's client connections.

use crate::fleet::scripts::{CloseConnectionsScript, MarkConnectionsScript, UnmarkConnectionsScript};
use model::host::{ClosingStep, HostFacts, HostLayout, find_ports_for_clients, identify_process};
use model::inventory::Host;

/// Returns the script that notes that the member's client connections have to be closed.
#[must_use]
pub fn build_marking_script(host: &Host, has_unmarked_host: bool) -> String {
    let connection_mark = &HostLayout::of(host).connection_mark();
    MarkConnectionsScript { connection_mark, has_unmarked_host: &if has_unmarked_host { "yes" } else { "" } }.text()
}

/// Returns the script that closes the member's client connections, and removes their mark. If connections stay open, the script
/// succeeds, and the host's next step is [`ClosingStep::Restart`].
#[must_use]
pub fn build_closing_script(host: &Host, facts: &HostFacts, are_all_hosts_marked: bool) -> String {
    let connection_mark = &HostLayout::of(host).connection_mark();
    let are_all_hosts_marked = &if are_all_hosts_marked { "yes" } else { "" };
    if ClosingStep::of(facts) == Some(ClosingStep::RemoveMark) {
        return UnmarkConnectionsScript { connection_mark, are_all_hosts_marked }.text();
    }
    let ports = find_ports_for_clients(host, facts);
    let port_filters: Vec<String> = ports.iter().map(|port| format!("sport = :{port}")).collect();
    let filter = &port_filters.join(" or ");
    CloseConnectionsScript { connection_mark, filter, process: &identify_process(facts), are_all_hosts_marked }.text()
}
