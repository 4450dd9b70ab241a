//! The plays that close the clients' connections, so that no open watch outlasts its right.

use super::pass::Pass;
use crate::playbook::{Hooks, NamedTask, Play, Tasks};
use crate::tasks::{CloseConnections, HostTaskKind, MarkConnections, Mode};
use model::users::ClosingPlan;

/// Has the hosts set their marks before the plays of the pass, and close the connections after those plays.
///
/// Rights are the same on all members, so this also concerns the hosts outside of `limit`. Only their members are not restarted.
pub(super) fn close_connections_after(pass: &mut Pass, closing: &ClosingPlan, limit: &[String]) {
    let plays = &mut pass.playbook.plays;
    if closing.sets_marks {
        let task = MarkConnections { has_unmarked_host: !closing.unreached_hosts.is_empty() };
        plays.insert(0, build_play("Mark the clients' connections", HostTaskKind::MarkConnections(task), closing));
    }
    let task = CloseConnections { are_all_hosts_marked: closing.marks_all_hosts(), restart_limit: limit.to_vec() };
    plays.push(build_play("Close the clients' connections", HostTaskKind::CloseConnections(task), closing));
    for host in &closing.unreached_hosts {
        pass.warnings.push(format!(
            "`{host}` does not answer, or is not in the inventory; if its member runs, open watches there keep their old rights until a deploy reaches it"
        ));
    }
}

/// Takes the play that acts on the hosts' marks out of passes that another one with such a play follows. A member whose connections
/// cannot be closed must not hold up the rights that are taken in that last pass.
pub(super) fn leave_closing_to_last_pass(earlier_passes: &mut [Pass]) {
    for pass in earlier_passes {
        pass.playbook.plays.retain(|play| !play.has_task(|task| matches!(task, HostTaskKind::CloseConnections(_))));
    }
}

/// The play is parallel so that a failure on one host does not stop the others. The engine still disturbs one member at a time.
fn build_play(name: &str, task: HostTaskKind, closing: &ClosingPlan) -> Play {
    let tasks = Tasks::Hosts {
        hosts: Some(closing.reached_hosts.clone()),
        mode: Mode::Parallel,
        tasks: vec![NamedTask { title: None, task }],
        hooks: Hooks::default(),
    };
    Play { name: name.to_owned(), tasks }
}
