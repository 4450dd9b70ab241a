//! Shortens the calls to a member that waits for its quorum. Such a member accepts connections, but answers none, and a recovery
//! calls it a dozen times while the cluster is down.

use crate::fleet::FleetOptions;
use crate::fleet::scripts::ReadUnitPhaseScript;
use crate::host::{Connection, Script};
use etcd::api::CallError;
use model::host::HostLayout;
use model::inventory::Host;
use std::future::pending;
use std::time::Duration;

/// How long the member has for its answer before systemd is asked.
const HEAD_START: Duration = Duration::from_millis(100);

/// Returns a timeout once the last call has had one, or another host has turned out to be silent, and systemd confirms that the
/// member is still not ready. In all other cases, this function never returns, so the caller's own time limit applies.
pub(super) async fn give_up_if_still_starting(
    options: &FleetOptions,
    ssh: Option<&Connection>,
    host: &Host,
    last_timeout: Option<CallError>,
) -> CallError {
    let Some(ssh) = ssh else { return pending().await };
    tokio::time::sleep(HEAD_START).await;
    while last_timeout.is_none() && !options.silence.has_silent_host() {
        tokio::time::sleep(HEAD_START).await;
    }
    if !is_unit_starting(ssh, host).await {
        return pending().await;
    }
    last_timeout.unwrap_or(CallError::Timeout { call: "connect", limit: options.call_limit })
}

async fn is_unit_starting(ssh: &Connection, host: &Host) -> bool {
    let script = ReadUnitPhaseScript { unit: &HostLayout::of(host).unit }.text();
    match ssh.run(Script::read_only("read the unit's state", &script)).await {
        Ok(phase) => phase.trim_ascii() == b"start",
        // The call to the member goes on, and reports its own failure.
        Err(_) => false,
    }
}
