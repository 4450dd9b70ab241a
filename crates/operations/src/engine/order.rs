//! The order in which a rolling play takes members.

use crate::playbook::Playbook;
use crate::tasks::HostTaskKind;
use diagnosis::refusal::ChangeObstacle;
use hosts::fleet::TaskError;
use model::cluster::Change;
use model::cluster::Cluster;
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth};

/// Sorts the hosts in `due`: members that are down come first, since a change cannot hurt them. Members that run but are not
/// healthy come next: they may only wait for the ones that are down. Then come new members, which etcd adds only while the
/// others are healthy, the followers in the inventory's order, and the leader last, so that leadership moves at most once.
///
/// A learner that gets no vote in its turn helps no other member. It follows the followers, so that a refusal comes first. A new
/// member could not reach one that has yet to move, so it goes last then, unless two voters need a third to spare one.
#[must_use]
pub(super) fn order(due: &[(String, Change)], cluster: &ClusterHealth, down: impl Fn(&str) -> bool) -> Vec<String> {
    let leader = cluster.leader();
    let moves = |host: &str| {
        let listed = |own: &MemberHealth| cluster.list().iter().find(|listed| Some(listed.id) == own.id);
        cluster
            .member(host)
            .is_some_and(|own| listed(own).is_some_and(|it| !it.peer_urls.contains(&own.probe.peer_url)))
    };
    let joins_last = cluster.voters() != 2 && due.iter().any(|(host, _)| moves(host));
    // Two voters cannot spare one, so the only voter changes before the learner's turn gives it a vote.
    let becomes_pair = cluster.voters() == 1 && cluster.members.len() == 2;
    let rank = |(host, change): &&(String, Change)| {
        let Some(member) = cluster.members.iter().find(|member| &member.probe.host == host) else { return 0 };
        match member.serves() {
            false if joins_last && *change == Change::AddMember && !moves(host) => 6,
            false if member.id.is_none() && !cluster.list().is_empty() => 2,
            false if down(host) => 0,
            false if member.issue == Some(HealthIssue::Learner) && change.takes_down() => 4,
            false if becomes_pair && member.issue == Some(HealthIssue::Learner) && *change == Change::Activate => 6,
            false => 1,
            true if member.id.is_some() && member.id == leader => 5,
            true => 3,
        }
    };
    let mut sorted: Vec<_> = due.iter().collect();
    sorted.sort_by_key(rank);
    sorted.into_iter().map(|(host, _)| host.clone()).collect()
}

/// Moves the host on which etcd-ha runs to the end if it is to reboot, which it does after the run.
///
/// # Errors
/// The playbook has work for the time after that reboot. The error has the name of the host.
pub(super) fn reboot_controller_last(
    order: &mut [String],
    cluster: &Cluster<'_>,
    playbook: &Playbook,
) -> Result<(), (String, TaskError)> {
    let Some((own, _)) = cluster.observed().find(|(_, facts)| facts.system.is_controller) else { return Ok(()) };
    let reboots = playbook.has_task(|task| matches!(task, HostTaskKind::Reboot(_)));
    if !reboots || !order.contains(&own.name) {
        return Ok(());
    }
    if !playbook.ends_with_reboot() {
        return Err((own.name.clone(), TaskError::refused(ChangeObstacle::ControllerReboots)));
    }
    order.sort_by_key(|host| *host == own.name);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::State;
    use model::cluster::testing::State::*;
    use model::cluster::testing::{cluster, name};
    use proptest::prelude::*;

    fn order(hosts: &[String], cluster: &ClusterHealth, down: impl Fn(&str) -> bool) -> Vec<String> {
        super::order(&hosts.iter().map(|host| (host.clone(), Change::Activate)).collect::<Vec<_>>(), cluster, down)
    }

    #[test]
    fn a_learner_that_only_restarts_follows_the_followers() {
        let due = [1, 2, 3].map(|place| (name(place), Change::Reboot));
        assert_eq!(super::order(&due, &cluster(&[Leads, Learner, Follows]), |_| false), [3, 2, 1].map(name));
    }

    #[test]
    fn the_broken_first_and_the_leader_last() {
        for (states, want) in [
            (&[Follows, Follows, Leads][..], "123"),
            (&[Leads, Follows, Follows], "231"),
            (&[Follows, Leads, Follows], "132"),
            (&[Leads, Follows, Down], "321"),
            (&[Alarm("CORRUPT"), Leads, Follows], "132"),
            (&[Follows, Leads, Alarm("NOSPACE")], "132"),
            (&[Down, Down, NoLeader], "123"),
            (&[Leads, Learner, Follows], "231"),
            // The leader is unknown: keep the inventory's order.
            (&[Leads, FollowsOther(3), Follows], "123"),
            (&[Leads], "1"),
            (&[Learner, Leads], "21"),
        ] {
            let hosts: Vec<String> = (1..=states.len()).map(name).collect();
            let order: String = order(&hosts, &cluster(states), |_| false).iter().map(|host| &host[5..]).collect();
            assert_eq!(order, want, "{states:?}");
        }
    }

    #[test]
    fn members_move_before_a_new_one_joins_unless_they_need_it() {
        for (states, want) in [(&[Leads, Down][..], [1, 2]), (&[Leads, Down, Follows], [2, 1])] {
            let mut health = cluster(states);
            for probe in health.members.iter_mut().filter_map(|member| member.probe.report.as_mut().ok()) {
                probe.members.as_mut().unwrap().retain(|member| member.name != name(2));
            }
            let mut health = ClusterHealth::assess(health.members.into_iter().map(|member| member.probe).collect());
            health.members.iter_mut().filter(|it| it.probe.host == name(1)).for_each(|it| it.probe.peer_url.push('0'));
            let due = [(name(1), Change::Activate), (name(2), Change::AddMember)];
            assert_eq!(super::order(&due, &health, |_| true), want.map(name), "{states:?}");
        }
    }

    #[test]
    fn only_those_that_are_due() {
        let due = [name(3), name(1)];
        assert_eq!(order(&due, &cluster(&[Leads, Follows, Follows]), |_| false), due);
        assert_eq!(order(&[], &cluster(&[Leads]), |_| false), Vec::<String>::new());
    }

    #[test]
    fn one_that_runs_may_only_wait_for_those_that_are_down() {
        let hosts: Vec<String> = (1..=3).map(name).collect();
        let order = order(&hosts, &cluster(&[NoLeader, Down, Down]), |host| host != "node01");
        assert_eq!(order, [name(2), name(3), name(1)]);
    }

    proptest! {
        #[test]
        fn nobody_is_left_out_or_touched_twice(
            states in prop::collection::vec(prop_oneof![Just(Follows), Just(Leads), Just(Down), Just(State::NoLeader)], 1..8),
            due in prop::collection::vec(any::<bool>(), 8),
        ) {
            let hosts: Vec<String> = (1..=states.len()).filter(|place| due[place - 1]).map(name).collect();
            let mut ordered = order(&hosts, &cluster(&states), |_| false);
            ordered.sort();
            prop_assert_eq!(ordered, hosts);
        }
    }
}
