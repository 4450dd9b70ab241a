//! Replaces and rebuilds members while other hosts are dead, or have no SSH.

use super::{
    SETTLING_TIME, deploy_cluster, find_advised_step, play_on_copies, read_command, require, run_expecting,
    start_lasting_faults,
};
use crate::breakage::index_of_fault;
use crate::command::Command;
use crate::fault::{Fault, LoginFault};
use crate::previews::find_fresh_host;
use crate::runner::Runner;
use crate::sequence::Sequence;
use common::error::ExitStatus::{Done, Failed, Refused, Unhealthy};
use diagnosis::command::Command as Printed;
use model::cluster::Cluster;
use operations::{Evidence, Next, Request, next_pass};

/// The first release of its series that adds a member while a voter is down.
const LENIENT_ETCD: &str = "3.5.30";
const STRICT_ETCD: &str = "3.5.29";
const REBUILT_HOST: usize = 2;
const REBUILD: Command = Command::Replace { host: REBUILT_HOST, with: None };

/// Plays the history with `--yes`, at a terminal, and after a dry run.
fn play_in_all_styles(size: usize, version: &str, play: impl AsyncFn(&Sequence<'_>)) {
    let runner = Runner::new();
    let site = deploy_cluster(&runner, size, version);
    play_on_copies(&runner, &site, play).unwrap_or_else(|failure| panic!("{size} hosts, {version}, {failure}"));
}

fn require_serving_voters(sequence: &Sequence<'_>, expected: usize) {
    let mut voters = sequence.site.borrow().clusters[0].voters();
    voters.retain(|place| sequence.site.borrow().is_healthy(*place));
    require(sequence, voters.len() == expected, &format!("the serving voters are {voters:?}"));
}

async fn lose_data_beside(sequence: &Sequence<'_>, fault_of_other_host: Fault) {
    sequence.site.borrow_mut().lose_disk(REBUILT_HOST);
    start_lasting_faults(sequence, [fault_of_other_host]).await;
}

#[test]
fn two_dead_hosts_of_five_are_replaced_in_turn() {
    for (version, first_exit) in [(LENIENT_ETCD, Done), (STRICT_ETCD, Unhealthy)] {
        play_in_all_styles(5, version, async |sequence| {
            start_lasting_faults(sequence, [Fault::PowerOff(0), Fault::PowerOff(1)]).await;
            run_expecting(sequence, &read_command(sequence, "replace node01 --with NAME=ADDRESS"), first_exit).await;
            sequence.pause(SETTLING_TIME).await;
            run_expecting(sequence, &read_command(sequence, "replace node02 --with NAME=ADDRESS"), Done).await;
            if version == STRICT_ETCD {
                run_expecting(sequence, &Command::Repair, Done).await;
            }
            require_serving_voters(sequence, 5);
        });
    }
}

#[test]
fn a_member_is_rebuilt_beside_a_dead_host() {
    for (command, exit) in [(REBUILD, Done), (Command::Repair, Unhealthy)] {
        play_in_all_styles(5, LENIENT_ETCD, async |sequence| {
            lose_data_beside(sequence, Fault::PowerOff(0)).await;
            run_expecting(sequence, &command, exit).await;
            require_serving_voters(sequence, 4);
        });
    }
}

#[test]
fn with_a_strict_etcd_both_broken_members_leave_before_one_joins() {
    play_in_all_styles(5, STRICT_ETCD, async |sequence| {
        lose_data_beside(sequence, Fault::PowerOff(0)).await;
        run_expecting(sequence, &REBUILD, Refused).await;
        assert_eq!(find_advised_step(sequence, &REBUILD).await, Some(Printed::Repair));
        run_expecting(sequence, &Command::Repair, Unhealthy).await;
        run_expecting(sequence, &read_command(sequence, "replace node01 --with NAME=ADDRESS"), Done).await;
        run_expecting(sequence, &Command::Repair, Done).await;
        require_serving_voters(sequence, 5);
    });
}

#[test]
fn a_member_is_rebuilt_beside_a_host_without_ssh() {
    for size in [3, 5] {
        for (command, exit) in [(REBUILD, Done), (Command::Repair, Unhealthy)] {
            play_in_all_styles(size, STRICT_ETCD, async |sequence| {
                lose_data_beside(sequence, Fault::Login(0, LoginFault::SshIsDown)).await;
                run_expecting(sequence, &command, exit).await;
                require_serving_voters(sequence, size);
            });
        }
    }
}

#[test]
fn a_member_is_rebuilt_once_ssh_reaches_a_host_with_data() {
    for size in [3, 5] {
        for loss in ["host-wiped", "data-gone"] {
            play_in_all_styles(size, LENIENT_ETCD, async |sequence| {
                let mut faults = vec![(index_of_fault(loss), REBUILT_HOST)];
                faults.extend(
                    (0..size).filter(|host| *host != REBUILT_HOST).map(|host| (index_of_fault("ssh-cut"), host)),
                );
                let cuts = sequence.break_cluster(&faults).await;
                let exit = sequence.run(&REBUILD, true).await;
                require(sequence, matches!(exit, Some(Failed | Refused)), &format!("`replace` ends with {exit:?}"));
                sequence.follow_advice(cuts).await;
                require_serving_voters(sequence, size);
            });
        }
    }
}

#[test]
fn a_broken_member_moves_only_if_ssh_reaches_another_host_with_data() {
    play_in_all_styles(3, LENIENT_ETCD, async |sequence| {
        let ssh_cut = index_of_fault("ssh-cut");
        let faults = [(index_of_fault("database-damaged"), REBUILT_HOST), (ssh_cut, 0), (ssh_cut, 1)];
        let cuts = sequence.break_cluster(&faults).await;
        let exit = sequence.run(&Command::Replace { host: REBUILT_HOST, with: find_fresh_host(sequence) }, true).await;
        require(sequence, matches!(exit, Some(Failed | Refused)), &format!("`replace` ends with {exit:?}"));
        sequence.follow_advice(cuts).await;
        require_serving_voters(sequence, 3);
    });
}

#[test]
fn a_healthy_member_does_not_leave_first_during_an_election() {
    for (size, leader_breaks, exit) in [(3, false, Done), (5, false, Done), (3, true, Refused), (5, true, Refused)] {
        play_in_all_styles(size, LENIENT_ETCD, async |sequence| {
            let leader = sequence.site.borrow().clusters[0].leader.unwrap();
            let follower = (leader + 1) % size;
            let replace = Command::Replace { host: follower, with: find_fresh_host(sequence) };
            sequence.site.borrow_mut().start_fault(if leader_breaks { Fault::Breaks(leader) } else { Fault::NoLeader });
            sequence.site.borrow_mut().no_more_faults();
            run_expecting(sequence, &replace, exit).await;
            sequence.pause(SETTLING_TIME).await;
            require_serving_voters(sequence, size - usize::from(leader_breaks));
        });
    }
}

#[test]
fn a_member_that_restarts_during_the_planning_does_not_leave_beside_a_broken_one() {
    play_in_all_styles(5, LENIENT_ETCD, async |sequence| {
        let leader = sequence.site.borrow().clusters[0].leader.unwrap();
        let (broken, restarting) = ((leader + 1) % 5, (leader + 2) % 5);
        start_lasting_faults(sequence, [Fault::Breaks(broken)]).await;
        let replace = Command::Replace { host: restarting, with: find_fresh_host(sequence) };
        sequence.site.borrow_mut().start_fault(Fault::Crash(restarting));
        sequence.site.borrow_mut().no_more_faults();
        // systemd starts the member again after 2 s: later than the planning, and in time to serve before its removal.
        sequence.pause(1900).await;
        run_expecting(sequence, &replace, Refused).await;
        sequence.pause(SETTLING_TIME).await;
        require_serving_voters(sequence, 4);
    });
}

#[test]
fn the_leader_leaves_beside_a_broken_member() {
    play_in_all_styles(5, LENIENT_ETCD, async |sequence| {
        let leader = sequence.site.borrow().clusters[0].leader.unwrap();
        start_lasting_faults(sequence, [Fault::Breaks((leader + 1) % 5)]).await;
        sequence.run(&Command::Remove { host: leader, forget: false }, true).await;
        require_serving_voters(sequence, 3);
    });
}

/// Plans as if `node03` had not answered, although the engine then reaches it.
fn plan_without_third_host(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let other_hosts = cluster.observed().filter(|(host, _)| host.name != "node03");
    let facts = other_hosts.map(|(host, facts)| (host.name.as_str(), facts.clone().into())).collect();
    next_pass(request, &Cluster { facts, ..cluster.clone() }, evidence)
}

#[test]
fn a_host_that_answers_only_after_the_planning_is_left_alone() {
    let mut runner = Runner::new();
    // The runner keeps this cluster, which the real planner has to deploy.
    runner.deployed(3);
    runner.next_pass = plan_without_third_host;
    for line in ["remove node03", "replace node03", "start", "deploy"] {
        let (violation, trace) = runner.on_cluster(3, 1, true, async |sequence| {
            sequence.site.borrow_mut().stop(REBUILT_HOST);
            sequence.pause(SETTLING_TIME).await;
            run_expecting(sequence, &read_command(sequence, line), Failed).await;
            let site = sequence.site.borrow();
            assert_eq!((site.controller.steps, site.clusters[0].members.len()), (0, 3), "{line}");
        });
        assert!(violation.is_none(), "{line}: {trace}");
    }
}
