//! Closes the clients' connections after `connect` has taken a right away. It restarts no member; a deploy does that.

use diagnosis::refusal::ConnectionObstacle;
use hosts::fleet::users::{build_closing_script, build_marking_script};
use hosts::fleet::{Fleet, TaskError};
use hosts::host::Script;
use model::cluster::Needs;
use model::host::ClosingStep;
use model::inventory::Host;
use model::users::{ClosingPlan, find_sign_of_outdated_rights};

/// Has the hosts note that their members' client connections have to be closed. Returns `None` if no connection has to be.
pub(crate) async fn mark_connections(fleet: &Fleet, takes_access: bool) -> Result<Option<ClosingPlan>, TaskError> {
    let cluster = fleet.observe(None, Needs { members: true, ..Needs::default() }, None).await?;
    let Some(closing) = ClosingPlan::of(&cluster, takes_access, &[]) else { return Ok(None) };
    let has_unmarked_host = !closing.unreached_hosts.is_empty();
    for (host, facts) in cluster.observed() {
        if closing.sets_marks && closing.reached_hosts.contains(&host.name) && facts.has_wal() {
            let text = build_marking_script(host, has_unmarked_host);
            fleet.connection(host).await?.run(Script::new("mark the clients' connections", &text)).await?;
            fleet.observe_again(host).await;
        }
    }
    Ok(Some(closing))
}

/// Closes the marked connections, one member at a time. Fails at the end if any may still be open.
pub(crate) async fn close_connections(fleet: &Fleet, closing: &ClosingPlan) -> Result<(), TaskError> {
    let cluster = fleet.observe(None, Needs { members: true, ..Needs::default() }, None).await?;
    let mut open_hosts = if closing.sets_marks { closing.unreached_hosts.clone() } else { Vec::new() };
    for host in fleet.inventory.hosts.iter().filter(|host| closing.reached_hosts.contains(&host.name)) {
        let facts = fleet.facts(host).await?;
        if ClosingStep::of(&facts).is_none() {
            continue;
        }
        if find_sign_of_outdated_rights(&cluster, host, &facts).is_none() {
            run_closing_script(fleet, host, &build_closing_script(host, &facts, closing.marks_all_hosts())).await?;
        }
        if ClosingStep::of(&*fleet.facts(host).await?).is_some() {
            open_hosts.push(host.name.clone());
        }
    }
    if open_hosts.is_empty() {
        return Ok(());
    }
    let file = fleet.inventory.shell_path();
    Err(TaskError::refused(ConnectionObstacle::WatchesStayOpen { hosts: open_hosts, file }))
}

async fn run_closing_script(fleet: &Fleet, host: &Host, text: &str) -> Result<(), TaskError> {
    fleet.connection(host).await?.run(Script::new("close the clients' connections", text)).await?;
    // The script has closed this run's own connection, too.
    fleet.forget(host).await;
    Ok(())
}
