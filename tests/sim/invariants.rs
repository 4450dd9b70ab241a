//! The invariants that must hold during all faults.
//!
//! 1. No member is taken down, and the member list is not changed, if that costs the quorum.
//! 2. No member is taken down while the one before it is not back.
//! 3. etcd never starts on foreign data, or as a new member in place of a lost one.
//! 4. A run ends, with a reason if it fails.
//! 5. Without further faults, the same command finishes the job, and no state is a dead end.
//! 6. No leader lacks an acknowledged write.
//! 7. A bad change leaves a quorum.
//! 8. Exit 0 means that the request is fulfilled.
//! 9. No acknowledged write is lost without the user's consent.
//! 10. At most one cluster serves, or `status` says so.
//! 11. The revision never falls for a client, unless the user was warned.
//! 12. A refusal has changed no member that served, and deleted no data.
//! 13. The advice of `repair` or `explain` leads to a healthy cluster, and no printed command is refused.
//! 14. All members trust each other's certificates, also while the CA is replaced.
//! 15. On an unchanged cluster, a preview and the run accept the same requests, and take the same steps.
//! 16. The exit code of `deploy` and `repair` agrees with `status` right afterwards.
//! 17. No choice that replaces the data is offered while a client can write, unless a member has writes of its own.
//! 18. No command gives a client access that it had lost, unless the user asked for that.
//! 19. No command changes the files of another tool's installation, unless the user allowed a takeover.
//! 20. Writes that only an outvoted member has are dropped only after a backup, and by the user's choice.
//! 21. At a terminal, a repair changes no member in a way that no confirmed plan has shown.
//! 22. After a successful command, a unit that etcd-ha stopped with a member runs again wherever that member is back.
//! 23. A client loses nothing, and nothing opens without credentials, unless the plan has announced that.
//! 24. An edit has the outcome that the table of edits states.
//! 25. After a deploy or a rollback, all members can call each other at the URLs in the member list.
//! 26. `status`, `explain` and `repair` report the same faults.
//! 27. No finding contradicts the simulated truth.
//! 28. The advice leads from each state of the table to a healthy cluster within three commands, plus one for each host to
//!     replace. No command is refused, no state repeats, and only a choice loses writes.
//! 29. Outside a rotation, all copies of the PKI folder with the same CA give the same plan.
//! 30. No API server beside a pod sees an empty or unverified member, and none stays stopped.
//! 31. A restore that stops a serving cluster and fails before the opening brings the old members back, and no others. If it cannot,
//!     it says that clients are locked out. No other run undoes a restore by itself.
//! 32. The data for which a restore stops the members begins at the same raft index on all hosts.

use crate::machine::Time;
use crate::site::Site;
use model::cluster::health::quorum;

/// The maximum age of the members' answers when a member is taken down, in milliseconds. The controller cannot know of
/// failures after the answers.
const MAX_AGE: Time = 2000;
/// The time from the last answers to a change of the member list, in milliseconds.
const REACTION: Time = 500;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub invariant: u8,
    pub what: String,
}

#[derive(Debug, Clone, Default)]
pub struct Invariants {
    /// The first violation.
    pub violation: Option<Violation>,
    /// Since when each member has been unhealthy.
    unhealthy_since: Vec<Option<Time>>,
    /// Whether etcd-ha took the member down, and it does not serve again yet.
    being_changed: Vec<bool>,
}

impl Invariants {
    pub fn add_hosts(&mut self, hosts: usize) {
        self.unhealthy_since.resize(hosts, Some(0));
        self.being_changed.resize(hosts, false);
    }

    pub fn report(&mut self, invariant: u8, what: String) {
        self.violation.get_or_insert(Violation { invariant, what });
    }

    pub fn record_health(&mut self, place: usize, healthy: bool, now: Time) {
        if healthy {
            self.unhealthy_since[place] = None;
            self.being_changed[place] = false;
        } else {
            self.unhealthy_since[place].get_or_insert(now);
        }
    }

    /// Whether the member has served after `time`, and has stopped serving since.
    pub fn has_stopped_serving_after(&self, place: usize, time: Time) -> bool {
        self.unhealthy_since[place].is_some_and(|since| since > time)
    }

    /// A member that an earlier command took down counts as one that has failed.
    pub fn forget_changes(&mut self) {
        self.being_changed.fill(false);
    }

    /// Checks a start by etcd-ha.
    pub fn check_start(&mut self, place: usize, foreign: bool) {
        if foreign {
            self.report(3, format!("etcd was started on the foreign data dir of node{:02}", place + 1));
        }
    }
}

impl Site {
    /// Checks that a member may be taken down now, by the controller or by the host's rollback timer.
    pub fn check_shutdown(&mut self, place: usize, by_controller: bool) {
        let cluster = self.cluster_of(place).filter(|_| self.is_healthy(place) && self.votes(place));
        let mut others = cluster.map(|cluster| self.clusters[cluster].voters()).unwrap_or_default();
        others.retain(|other| *other != place);
        if others.is_empty() || (by_controller && self.controller.outage) || self.clients.abandoned.contains(&place) {
            return;
        }
        let voters = others.len() + 1;
        self.record_all();
        let healthy = others.iter().filter(|other| self.seems_healthy(**other, by_controller)).count();
        let being_changed = others.iter().copied().find(|other| self.invariants.being_changed[*other]);
        if healthy < quorum(voters) {
            let what = format!("node{:02} was taken down, and only {healthy} of {voters} voters were left", place + 1);
            self.invariants.report(1, what);
        } else if let Some(being_changed) = being_changed {
            let what =
                format!("node{:02} was taken down while node{:02} was not back yet", place + 1, being_changed + 1);
            self.invariants.report(2, what);
        }
        // An etcd with another member's data is stopped permanently, so no run waits for its return.
        let member = self.machines[place].disk.data.as_ref().map(|data| data.member);
        let listed = cluster.zip(member).and_then(|(cluster, member)| self.clusters[cluster].with_id(member));
        let is_misplaced = self.plays_state && listed.is_some_and(|listed| listed.url.place() != place);
        self.invariants.being_changed[place] = !is_misplaced;
    }

    /// A member may have caught up without an event.
    fn record_all(&mut self) {
        for place in 0..self.machines.len() {
            let healthy = self.is_healthy(place);
            self.invariants.record_health(place, healthy, self.now);
        }
    }

    /// Whether a member is healthy, or became unhealthy after the controller last asked.
    fn seems_healthy(&self, place: usize, by_controller: bool) -> bool {
        let asked_at = self.controller.asked_at;
        let unnoticed = |since: Time| by_controller && since >= asked_at && self.now - asked_at <= MAX_AGE;
        self.is_healthy(place) || self.invariants.unhealthy_since[place].is_none_or(unnoticed)
    }

    /// Checks a change of the member list: the voters still have a quorum, and no member got a vote while it was down.
    pub fn check_votes(&mut self, cluster: usize, before: &[usize]) {
        self.record_all();
        let voters = self.clusters[cluster].voters();
        // The controller cannot know of a crash a moment ago.
        let crashed_just_now = |since: Time| self.now - since <= REACTION;
        let takes_part = |place: &usize| {
            self.leader_of(*place).is_some() || self.invariants.unhealthy_since[*place].is_none_or(crashed_just_now)
        };
        let healthy = voters.iter().filter(|place| takes_part(place)).count();
        let new = voters.iter().find(|place| !before.contains(place) && !takes_part(place));
        if voters != before && healthy < quorum(voters.len()) {
            let what = format!("the member list changed, and only {healthy} of {} voters serve", voters.len());
            self.invariants.report(1, what);
        } else if let Some(new) = new {
            self.invariants.report(1, format!("node{:02} got a vote while it was down", new + 1));
        }
    }
}
