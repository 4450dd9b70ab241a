//! A model of raft: leaders, logs, and members that serve.

use crate::addresses::exchange_messages;
use crate::edits::has_peer_connection;
use crate::host_files::address;
use crate::machine::{Data, Stage, Time};
use crate::member_list::{Cluster, Member, founders, listed};
use crate::misplaced::{
    count_member_where_it_runs, find_cluster_of_duplicate, find_leader_of_duplicate, is_duplicate_behind,
};
use crate::quota::{measure_file, measure_pages_in_use, raise_alarm_if_full};
use crate::site::{Event, Site};
use etcd::api::{Alarm, CallError, NOSPACE, Report, Status};
use etcd::identity::{ClusterId, MemberId};
use model::cluster::gate::MAX_LAG;
use model::desired::Founding;
use model::desired::config::{CLUSTER_ID, value_of};
use std::cell::OnceCell;
use std::time::Duration;

/// The number of entries after which a member takes a raft snapshot.
pub const SNAPSHOT_COUNT: u64 = 100_000;

impl Site {
    /// The cluster of the member at this position, if its process takes part in it.
    pub fn cluster_of(&self, place: usize) -> Option<usize> {
        self.machines[place].stage().filter(|stage| *stage >= Stage::Peers && !self.machines[place].is_frozen())?;
        self.cluster_of_data(place)
    }

    pub fn cluster_with(&self, id: ClusterId) -> Option<usize> {
        self.clusters.iter().position(|cluster| cluster.id == id)
    }

    /// The cluster to whose member the data at this position belongs.
    pub fn cluster_of_data(&self, place: usize) -> Option<usize> {
        let data = self.machines[place].disk.data.as_ref().filter(|data| !data.foreign)?;
        self.clusters.iter().position(|cluster| {
            cluster.id == data.cluster && cluster.at(place).is_some_and(|own| own.id == data.member)
        })
    }

    /// Whether `from` can reach `to`.
    pub fn reaches(&self, from: usize, to: usize) -> bool {
        from == to || (self.reaches_peer_port(from, to) && has_peer_connection(self, from, to))
    }

    /// The same for a test of the ports, which does not use the URLs in the member list.
    pub fn reaches_peer_port(&self, from: usize, to: usize) -> bool {
        let is_linked = || self.peers[from][to] && self.machines[from].up && self.machines[to].up;
        let is_open = || {
            let of_peers = self.machines[to].disk.open_ports.iter().filter(|rule| rule.port == 2380);
            let mut sources = of_peers.filter_map(|rule| rule.source.as_deref());
            !self.machines[to].has_firewall || sources.any(|source| crate::host_files::place(source) == from)
        };
        from == to || (is_linked() && is_open() && self.trust_each_other(from, to))
    }

    /// The number of voters that can reach this member, including itself.
    fn reachable_voters(&self, cluster: usize, place: usize) -> usize {
        let reaches =
            |other: &usize| self.cluster_of(*other) == Some(cluster) && exchange_messages(self, place, *other);
        self.clusters[cluster].voters().into_iter().filter(reaches).count()
    }

    /// The leader that the member follows.
    pub fn leader_of(&self, place: usize) -> Option<usize> {
        let leader = self.clusters[self.cluster_of(place)?].leader?;
        exchange_messages(self, place, leader).then_some(leader)
    }

    /// The cluster of the process on this host, even if that process is a duplicate of a member.
    fn cluster_known_to(&self, place: usize) -> Option<usize> {
        self.cluster_of(place).or_else(|| find_cluster_of_duplicate(self, place))
    }

    /// The leader of the process on this host, even if that process is a duplicate of a member.
    fn leader_known_to(&self, place: usize) -> Option<usize> {
        self.leader_of(place).or_else(|| find_leader_of_duplicate(self, place))
    }

    /// Whether the member has less of the log than it confirmed to the leader. After an election, the leader asks for
    /// confirmation again.
    pub fn has_forgotten(&self, place: usize) -> bool {
        let Some(cluster) = self.cluster_of_data(place).map(|cluster| &self.clusters[cluster]) else { return false };
        let (term, log) = cluster.at(place).map_or((0, 0), |member| member.confirmed);
        cluster.leader.is_some() && term == cluster.term && self.log(place) < log
    }

    /// etcd panics (`tocommit is out of range`) when the leader tells it what it has confirmed.
    fn would_panic(&self, place: usize) -> bool {
        self.leader_of(place).is_some() && self.has_forgotten(place)
    }

    /// The end of the log on this host.
    pub fn log(&self, place: usize) -> u64 {
        self.machines[place].disk.data.as_ref().map_or(0, |data| data.log)
    }

    /// Whether the member is healthy by the rules of `health`.
    pub fn is_healthy(&self, place: usize) -> bool {
        let machine = &self.machines[place];
        machine.stage().is_some_and(|stage| stage >= Stage::Serves)
            && !machine.alarm
            && self.leader_of(place).is_some()
            && self
                .cluster_of(place)
                .is_some_and(|cluster| self.clusters[cluster].committed.saturating_sub(self.log(place)) <= MAX_LAG)
    }

    /// Simulates the writes of clients until `to`.
    pub fn write_until(&mut self, to: Time) {
        let passed = to.saturating_sub(self.now);
        self.now = to.max(self.now);
        if passed == 0 {
            return;
        }
        for cluster in 0..self.clusters.len() {
            let is_open = self.clusters[cluster].leader.is_some() && self.endpoints(cluster).next().is_some();
            if is_open && self.plays_state {
                raise_alarm_if_full(self, cluster);
            }
            let accepts_writes = is_open && self.clusters[cluster].no_space_alarm.is_none();
            if self.replicate(cluster, if accepts_writes { passed * self.writes } else { 0 }) && is_open {
                self.acknowledge(cluster);
            }
        }
    }

    /// The leader writes entries to the members that follow. Returns false if a quorum does not have them.
    pub fn replicate(&mut self, cluster: usize, entries: u64) -> bool {
        if self.clusters[cluster].leader.is_none() {
            return false;
        }
        let follows = |place: &usize| {
            self.cluster_of(*place) == Some(cluster)
                && self.leader_of(*place).is_some()
                && !self.would_panic(*place)
                && !self.machines[*place].slow
        };
        let follow: Vec<usize> = (0..self.machines.len()).filter(follows).collect();
        if follow.iter().filter(|place| self.votes(**place)).count() < self.clusters[cluster].quorum() {
            return false;
        }
        self.clusters[cluster].committed += entries;
        let (term, committed) = (self.clusters[cluster].term, self.clusters[cluster].committed);
        let minors = self.minors(cluster);
        for place in follow {
            if let Some(member) = self.clusters[cluster].at_mut(place) {
                member.confirmed = (term, committed);
            }
            if let Some(data) = &mut self.machines[place].disk.data {
                data.log = committed;
                data.has_large_file |= self.clusters[cluster].filled_at.is_some();
                let snapshot = committed - data.raft_snapshot > SNAPSHOT_COUNT;
                if snapshot {
                    data.raft_snapshot = committed;
                }
                if snapshot || !data.had_leader {
                    data.had_leader = true;
                    self.machines[place].facts = None;
                }
            }
        }
        if let Some(minor) = minors {
            self.clusters[cluster].minor = minor.max(self.clusters[cluster].minor);
        }
        true
    }

    /// The lowest minor version, if all members serve.
    fn minors(&self, cluster: usize) -> Option<u64> {
        let minors: Vec<u64> = (0..self.machines.len())
            .filter(|place| self.cluster_of(*place) == Some(cluster) && self.is_healthy(*place))
            .filter_map(|place| Some(self.machines[place].process.as_ref()?.release.minor))
            .collect();
        if minors.len() == self.clusters[cluster].members.len() { minors.into_iter().min() } else { None }
    }

    /// Applies the immediate consequences of a change.
    pub fn settle(&mut self) {
        self.check_trust();
        let all = self.machines.len();
        (0..all).for_each(|place| count_member_where_it_runs(self, place));
        for cluster in 0..self.clusters.len() {
            if let Some(leader) = self.clusters[cluster].leader
                && (self.cluster_of(leader) != Some(cluster)
                    || self.reachable_voters(cluster, leader) < self.clusters[cluster].quorum())
            {
                self.record(|| format!("node{:02} is no longer the leader", leader + 1));
                self.clusters[cluster].leader = None;
            }
            if self.clusters[cluster].leader.is_none()
                && !self.clusters[cluster].voting
                && self.candidate(cluster).is_some()
            {
                let delay = self.random.between(1000, 2000);
                self.schedule_election(cluster, delay);
            }
        }
        for place in 0..all {
            let panics = self.would_panic(place) || is_duplicate_behind(self, place);
            let follows = self.leader_known_to(place).is_some() && !panics;
            let (near, far) = (self.random.between(30, 200), self.cluster_known_to(place));
            if let Some(process) = &mut self.machines[place].process
                && process.stage == Stage::Peers
                && !process.coming
                && !process.hangs
                && follows
                && far.is_some()
            {
                process.coming = true;
                let pid = process.pid;
                self.after(near, Event::Serves(place, pid));
            }
            if panics {
                self.crash(place, "panic: tocommit(10) is out of range [lastIndex(0)]");
            }
            if self.is_expelled(place) {
                self.crash(place, "the member has been permanently removed from the cluster");
            }
            let healthy = self.is_healthy(place);
            let now = self.now;
            self.invariants.record_health(place, healthy, now);
        }
    }

    /// The member that would win an election. Members do not vote for one that has less of the log.
    fn candidate(&self, cluster: usize) -> Option<usize> {
        let (voters, quorum) = (self.clusters[cluster].voters(), self.clusters[cluster].quorum());
        let runs = |place: &usize| self.cluster_of(*place) == Some(cluster);
        let votes_for = |place: usize, other: usize| {
            runs(&other) && exchange_messages(self, place, other) && self.log(other) <= self.log(place)
        };
        let can = |place: &usize| voters.iter().filter(|other| votes_for(*place, **other)).count() >= quorum;
        let running = voters.iter().copied().filter(runs);
        running.filter(can).max_by_key(|place| (self.log(*place), std::cmp::Reverse(*place)))
    }

    fn schedule_election(&mut self, cluster: usize, delay: Time) {
        self.clusters[cluster].voting = true;
        self.after(delay, Event::Election(cluster));
    }

    pub fn elect_leader(&mut self, cluster: usize) {
        self.clusters[cluster].voting = false;
        if self.clusters[cluster].leader.is_some() {
            return;
        }
        let Some(winner) = self.candidate(cluster) else { return };
        self.record(|| format!("node{:02} is elected", winner + 1));
        let log = self.log(winner);
        let state = &mut self.clusters[cluster];
        state.leader = Some(winner);
        state.term += 1;
        if log < state.committed {
            let lost = state.committed - log;
            state.committed = log;
            self.invariants.report(6, format!("node{:02} was elected without {lost} acknowledged writes", winner + 1));
        }
    }

    /// Hands leadership over before the leader stops.
    pub fn hand_over_leadership(&mut self, place: usize) {
        let Some(cluster) = self.cluster_of(place).filter(|cluster| self.clusters[*cluster].leader == Some(place))
        else {
            return;
        };
        self.clusters[cluster].leader = None;
        if !self.clusters[cluster].voting {
            self.schedule_election(cluster, 20);
        }
    }

    /// Moves leadership on request. Returns false if `from` does not lead, or `to` cannot lead.
    pub fn move_leader(&mut self, from: usize, to: MemberId) -> bool {
        let Some(cluster) = self.cluster_of(from).filter(|cluster| self.clusters[*cluster].leader == Some(from)) else {
            return false;
        };
        let to = self.clusters[cluster].members.iter().find(|member| member.id == to && !member.learner);
        let Some(to) = to.map(|member| member.place) else { return false };
        if self.cluster_of(to) != Some(cluster)
            || !exchange_messages(self, from, to)
            || self.log(to) < self.clusters[cluster].committed
        {
            return false;
        }
        if self.reachable_voters(cluster, to) < self.clusters[cluster].quorum() {
            return false;
        }
        self.record(|| format!("node{:02} becomes the leader on request", to + 1));
        self.clusters[cluster].leader = Some(to);
        self.clusters[cluster].term += 1;
        true
    }

    /// Whether the member would read old entries with this minor version, which does not understand them.
    fn lacks_raft_snapshot(&self, place: usize, minor: u64) -> bool {
        let covered = self.machines[place].disk.data.as_ref().map_or(0, |data| data.raft_snapshot);
        minor > 5 && self.cluster_of_data(place).is_some_and(|cluster| covered < self.clusters[cluster].old)
    }

    /// The process listens for peers. It has created its data directory by now.
    pub fn start_listening(&mut self, place: usize) {
        let Some(process) = &self.machines[place].process else { return };
        let (hangs, minor) = (process.hangs, process.release.minor);
        let founding = process.join.as_deref().and_then(Founding::read);
        let joins = process.join.is_some();
        let peers = process.join.as_deref().and_then(|join| value_of(join, "ETCD_INITIAL_CLUSTER"));
        let peers = peers.map(|peers| peers.split(',').count());
        let recorded = value_of(&process.environment.text, CLUSTER_ID).and_then(|id| id.parse().ok());
        self.clear_facts(place);
        if self.machines[place].disk.data.is_none() {
            let Some(id) = founding.as_ref().map(Founding::cluster_id).or(recorded) else { return };
            let members: Vec<Member> = match &founding {
                Some(founding) => founders(founding, &self.addresses),
                // The others tell the member its ID.
                None => {
                    let cluster = self.clusters.iter().find(|cluster| cluster.id == id);
                    cluster.map(|cluster| cluster.members.clone()).unwrap_or_default()
                }
            };
            let knows = |other: &usize| {
                let cluster =
                    self.cluster_of(*other).filter(|_| exchange_messages(self, place, *other) && *other != place);
                cluster.filter(|cluster| self.clusters[*cluster].id == id)
            };
            let known = (0..self.machines.len()).find_map(|other| knows(&other));
            match known {
                None if founding.is_none() => return self.crash(place, "cannot fetch cluster info from peer urls"),
                Some(cluster)
                    if founding.is_some() && self.clusters[cluster].at(place).is_none_or(|own| own.published) =>
                {
                    return self.crash(place, "member has already been bootstrapped");
                }
                _ => {}
            }
            if founding.is_none() && peers.is_some_and(|peers| peers != members.len()) {
                return self.crash(place, "error validating peerURLs: member count is unequal");
            }
            let interface = self.machines[place].interface.as_ref();
            let is_own =
                |member: &&Member| interface.map_or(member.place == place, |own| own.address == member.url.address);
            let Some(member) = members.iter().find(is_own).map(|member| member.id) else {
                return self.crash(place, "couldn't find local name in the initial cluster configuration");
            };
            let others = self.machines.iter().filter_map(|machine| machine.disk.data.as_ref());
            let lives = others.clone().any(|data| data.had_leader && !data.foreign);
            if joins && lives && self.machines[place].served && self.machines[place].started_by_us {
                self.invariants
                    .report(3, format!("node{:02} lost its disk, and was started as a new member", place + 1));
            }
            if !self.clusters.iter().any(|cluster| cluster.id == id) {
                self.clusters.push(Cluster::new(id, members));
            }
            let old = self.clusters.iter().find(|cluster| cluster.id == id).map_or(0, |cluster| cluster.old);
            let machine = &mut self.machines[place];
            // The leader sends its own raft snapshot.
            machine.disk.data = Some(Data { raft_snapshot: old, ..Data::empty(member, id) });
        }
        if let Some(process) = &mut self.machines[place].process
            && !hangs
        {
            process.stage = Stage::Peers;
        }
        // A process that has got this far logs lines of its own, after which the last crash no longer counts.
        if self.plays_state {
            self.machines[place].unit.journal = "";
        }
        if self.lacks_raft_snapshot(place, minor) {
            return self.crash(place, "panic: detected disallowed v2 WAL for stage --v2-deprecation=write-only");
        }
        if self.cluster_of(place).is_some_and(|cluster| self.clusters[cluster].minor > minor) {
            self.crash(place, "invalid downgrade; server version is lower than determined cluster version");
        }
    }

    /// The process serves, if it still has a leader.
    pub fn start_serving(&mut self, place: usize) {
        let Some(cluster) = self.cluster_known_to(place) else { return };
        let follows = self.leader_known_to(place).is_some();
        let id = self.machines[place].disk.data.as_ref().map(|data| data.member);
        let delay = if self.random.percent(5) { 1500 } else { self.random.between(10, 100) };
        self.clear_facts(place);
        let Some(process) = &mut self.machines[place].process else { return };
        process.coming = false;
        if follows {
            process.stage = Stage::Serves;
            let pid = process.pid;
            let own = self.clusters[cluster].members.iter_mut().find(|member| Some(member.id) == id);
            if own.is_some_and(|own| own.publish(&process.environment.text)) {
                self.clusters[cluster].listed = OnceCell::new();
            }
            self.machines[place].served = true;
            self.after(delay, Event::Ready(place, pid));
        }
    }

    /// The member's answer to a client that reaches its host, and may know the address behind the fence.
    pub fn report(&self, place: usize, behind_fence: bool) -> Result<Report, CallError> {
        let machine = &self.machines[place];
        if machine.is_frozen() {
            return Err(CallError::Timeout { call: "status", limit: Duration::from_secs(5) });
        }
        let is_hidden = machine.process.as_ref().is_some_and(|process| process.fenced && !behind_fence);
        let serves = machine.stage().is_some_and(|stage| stage >= Stage::Serves) && !is_hidden;
        let index = self.cluster_known_to(place).filter(|_| serves);
        let (Some(index), Some(data), Some(process)) = (index, &machine.disk.data, &machine.process) else {
            return Err(CallError::Tcp(format!("`{}:2379` refused the connection", address(place))));
        };
        if !self.accepts_controller(place) {
            return Err(CallError::Tls("unknown certificate authority".to_owned()));
        }
        let cluster = &self.clusters[index];
        let id = |place: usize| cluster.at(place).map(|member| member.id);
        let leader = self.leader_known_to(place).and_then(id);
        let no_space = cluster.no_space_alarm.map(|member| Alarm { member, kind: NOSPACE.into() });
        let alarms = (0..self.machines.len()).filter(|other| self.machines[*other].alarm).filter_map(id);
        Ok(Report {
            status: Status {
                member: data.member,
                cluster: data.cluster,
                version: process.release.version.clone(),
                storage: None,
                downgrade: None,
                leader,
                term: cluster.term,
                raft_index: data.log,
                applied_index: data.log,
                learner: cluster.with_id(data.member).is_none_or(|member| member.learner),
                db_size: measure_file(self, place),
                db_in_use: measure_pages_in_use(self, index).min(measure_file(self, place)),
                db_quota: None,
                errors: Vec::new(),
            },
            members: Ok(cluster.listed.get_or_init(|| listed(cluster)).clone()),
            alarms: Ok(alarms.map(|member| Alarm { member, kind: "CORRUPT".into() }).chain(no_space).collect()),
            read: match leader {
                Some(_) => Ok(()),
                None => Err(CallError::Timeout { call: "linearizable read", limit: Duration::from_secs(5) }),
            },
            round_trip: Duration::from_millis(3),
            wrong_password: false,
            denied: false,
        })
    }
}
