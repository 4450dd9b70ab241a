//! Marking and closing the connections of clients.

use super::{Case, case, changes, fails, not_yet, nothing};
use crate::tasks::{CloseConnections, HostTaskKind, MarkConnections, TaskKind};
use model::cluster::scene::{Scene, stop};
use model::cluster::testing::State::*;
use model::host::{HostFacts, identify_process};

const CLOSE: &str = "close the clients' connections, by a restart only if `ss -K` fails";
const MARK: &str = "note that the clients' connections have to be closed";
const UNMARK: &str = "note that a restart has closed the clients' connections";

fn mark(facts: &mut HostFacts) {
    facts.service.connection_marks.own = Some(String::new());
}

fn fail_to_close(facts: &mut HostFacts) {
    facts.service.connection_marks.own = Some(identify_process(facts));
}

pub(super) fn cases() -> Vec<Case> {
    let marked = || Scene::deployed().facts(mark);
    let failed = || Scene::deployed().facts(fail_to_close);
    let closing = |what, scene, want| case("close_connections", what, scene, want);
    let marking = |what, has_unmarked_host, scene, want| {
        let task = TaskKind::Host(HostTaskKind::MarkConnections(MarkConnections { has_unmarked_host }));
        Case { what, task, scene, want }
    };
    let limited = CloseConnections { restart_limit: vec!["other".to_owned()], ..CloseConnections::default() };
    vec![
        closing("no mark", Scene::deployed(), nothing()),
        closing("a mark", marked(), changes([CLOSE])),
        closing("beside a dead member", marked().members(&[Leads, Follows, Down]), changes([CLOSE])),
        closing(
            "a member that is cut off",
            marked().members(&[NoLeader, Follows, Leads]),
            not_yet("the member may not have the new rights yet: no leader"),
        ),
        closing("a stopped member", marked().facts(stop).members(&[Down, Follows, Leads]), changes([CLOSE])),
        closing(
            "`ss -K` has failed",
            failed(),
            changes(["restart etcd: the host cannot close the clients' connections"]),
        ),
        closing("restarted since", failed().facts(|facts| facts.unit.main_pid += 1), changes([UNMARK])),
        closing("rebooted since", failed().facts(|facts| facts.system.boot_id.push('0')), changes([UNMARK])),
        closing("stopped since", failed().facts(stop), changes([UNMARK])),
        Case {
            what: "a restart outside of the limit",
            task: TaskKind::Host(HostTaskKind::CloseConnections(limited)),
            scene: failed(),
            want: fails("only a restart ends the open watches on `node01`, which is outside of `--limit`"),
        },
        marking("no mark", false, Scene::deployed(), changes([MARK])),
        marking("no member", false, Scene::fresh(), nothing()),
        marking("a mark", false, marked(), nothing()),
        marking("a mark without the note", true, marked(), changes([MARK])),
        marking(
            "a restart before this change",
            false,
            failed().facts(|facts| facts.unit.main_pid += 1),
            changes([MARK]),
        ),
    ]
}
