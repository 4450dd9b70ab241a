//! Clusters for tests, described by one state for each member.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "only tests use this module")]

use super::health::{ClusterHealth, MemberProbe};
use crate::inventory::Inventory;
use etcd::api::{Alarm, CallError, Listed, Report, Status};
use etcd::identity::{ClusterId, MemberId};
use std::path::Path;
use std::time::Duration;

/// The state of a member. The others follow the first one that leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    Leads,
    Follows,
    /// It follows the member at this position (from 1) instead of the leader.
    FollowsOther(usize),
    /// It does not answer.
    Down,
    /// It answers, but has no leader.
    NoLeader,
    /// It raised this alarm.
    Alarm(&'static str),
    Learner,
    /// It lags behind the others by this number of raft entries.
    Behind(u64),
    /// Its linearizable read fails.
    Stuck,
    /// It belongs to another cluster.
    Elsewhere,
}

/// The raft index of members that are not behind.
pub const FRONT: u64 = 5000;

pub fn inventory(text: &str) -> Inventory {
    Inventory::parse(Path::new("prod.yaml"), text, None)
        .unwrap_or_else(|error| panic!("{}", common::error::Error::from(error).render()))
}

/// The name of the member at this position (from 1).
pub fn name(place: usize) -> String {
    format!("node{place:02}")
}

/// The ID of the member at this position (from 1).
pub fn id(place: usize) -> MemberId {
    MemberId(0xa0 + place as u64)
}

/// The member list that all members report.
pub fn list(states: &[State]) -> Vec<Listed> {
    (1..)
        .zip(states)
        .map(|(place, state)| Listed {
            id: id(place),
            name: name(place),
            peer_urls: vec![format!("https://10.19.0.{}:2380", 54 + place)],
            client_urls: vec![format!("https://10.19.0.{}:2379", 54 + place)],
            learner: *state == State::Learner,
        })
        .collect()
}

/// The answers of all members.
pub fn probes(states: &[State]) -> Vec<MemberProbe> {
    let leads = |of: fn(&State) -> bool| states.iter().position(of).map(|index| id(index + 1));
    // Members with an alarm elect a leader as others do.
    let leader = leads(|state| *state == State::Leads).or_else(|| leads(|state| matches!(state, State::Alarm(_))));
    let list = list(states);
    let probe = |(place, state): (usize, &State)| {
        let own = id(place);
        let status = Status {
            member: own,
            cluster: ClusterId(if *state == State::Elsewhere { 0xbad } else { 0xc1 }),
            version: "3.5.16".into(),
            storage: None,
            downgrade: None,
            leader: match state {
                State::NoLeader => None,
                State::Elsewhere => Some(own),
                State::FollowsOther(place) => Some(id(*place)),
                _ => leader,
            },
            term: 2,
            raft_index: FRONT,
            applied_index: if let State::Behind(entries) = state { FRONT - entries } else { FRONT },
            learner: *state == State::Learner,
            db_size: 25_000,
            db_in_use: 20_000,
            db_quota: None,
            errors: Vec::new(),
        };
        let alarm = |kind: &str| Alarm { member: own, kind: kind.to_owned() };
        let own_list = vec![list[place - 1].clone()];
        let report = Report {
            members: Ok(if *state == State::Elsewhere { own_list } else { list.clone() }),
            alarms: Ok(if let State::Alarm(kind) = state { vec![alarm(kind)] } else { Vec::new() }),
            read: match state {
                State::Stuck => Err(CallError::Timeout { call: "linearizable read", limit: Duration::from_secs(5) }),
                _ => Ok(()),
            },
            round_trip: Duration::from_millis(3),
            wrong_password: false,
            denied: false,
            status,
        };
        let refused = CallError::Tcp(format!("`10.19.0.{}:2379` refused the connection", 54 + place));
        MemberProbe {
            host: name(place),
            endpoint: format!("https://10.19.0.{}:2379", 54 + place),
            peer_url: format!("https://10.19.0.{}:2380", 54 + place),
            report: if *state == State::Down { Err(refused) } else { Ok(report) },
        }
    };
    (1..).zip(states).map(probe).collect()
}

/// The health that follows from `probes` after `change` to every member list.
pub fn listing(mut probes: Vec<MemberProbe>, change: impl Fn(&mut Vec<Listed>)) -> ClusterHealth {
    let reports = probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok());
    for list in reports.filter_map(|report| report.members.as_mut().ok()) {
        change(list);
    }
    ClusterHealth::assess(probes)
}

pub fn cluster(states: &[State]) -> ClusterHealth {
    ClusterHealth::assess(probes(states))
}
