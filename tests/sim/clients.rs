//! The clients: which writes were acknowledged to them, and which revisions they have seen.

use crate::addresses::listens_at_own_address;
use crate::machine::Data;
use crate::network::Url;
use crate::site::Site;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The writes of a cluster up to an entry of its log, and all writes in the snapshot that it was restored from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Content {
    pub cluster: usize,
    pub log: u64,
}

/// The name of a snapshot with this content, and its digest.
impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.cluster, self.log)
    }
}

impl Content {
    pub fn named(name: &str) -> Self {
        let (cluster, log) = name.split_once('-').expect("the name of a snapshot");
        Self { cluster: cluster.parse().unwrap(), log: log.parse().unwrap() }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Clients {
    /// All acknowledged writes that the user has not given up.
    pub written: Option<Content>,
    /// The writes from before clients first used a cluster, by that cluster.
    pub before: BTreeMap<usize, Content>,
    /// The hosts that the user has left out of a restore. Clients do not use them.
    pub abandoned: BTreeSet<usize>,
    pub consent: Consent,
    /// The endpoints of the client that stays connected during an edit.
    pub endpoints: Vec<Url>,
    /// Whether a backup has the writes that only an outvoted member has.
    pub has_saved_own_writes: bool,
}

/// What the user has agreed to, for the next time that clients get another cluster.
#[derive(Debug, Clone, Copy, Default)]
pub struct Consent {
    pub loses_writes: bool,
    pub lowers_revision: bool,
}

impl Site {
    pub fn content_of(&self, data: &Data) -> Option<Content> {
        Some(Content { cluster: self.cluster_with(data.cluster)?, log: data.log })
    }

    /// Whether `whole` has all writes of `part`.
    pub fn includes(&self, whole: Content, part: Content) -> bool {
        let mut history = std::iter::successors(Some(whole), |content| self.clusters[content.cluster].origin);
        history.any(|content| content.cluster == part.cluster && content.log >= part.log)
    }

    pub fn revision(&self, content: Content) -> i64 {
        self.clusters[content.cluster].first_revision + i64::try_from(content.log).unwrap()
    }

    /// The hosts on which clients can reach a member of the cluster that has a leader.
    pub fn endpoints(&self, cluster: usize) -> impl Iterator<Item = usize> {
        let is_open = |place: usize| self.machines[place].process.as_ref().is_some_and(|process| !process.fenced);
        (0..self.machines.len()).filter(move |place| {
            !self.clusters[cluster].is_unrelated
                && is_open(*place)
                && listens_at_own_address(&self.machines[*place])
                && self.cluster_of(*place) == Some(cluster)
                && self.leader_of(*place).is_some()
        })
    }

    pub fn serves_clients(&self, cluster: usize) -> bool {
        self.endpoints(cluster).any(|place| !self.clients.abandoned.contains(&place))
    }

    /// The cluster has committed writes. If clients used another one before, checks what they have lost.
    pub fn acknowledge(&mut self, cluster: usize) {
        if !self.serves_clients(cluster) {
            return;
        }
        let now = Content { cluster, log: self.clusters[cluster].committed };
        let Some(old) = self.clients.written.replace(now).filter(|old| old.cluster != cluster) else { return };
        self.record(|| format!("clients turn from the data {old} to {now}"));
        self.clients.before.entry(cluster).or_insert(old);
        let consent = std::mem::take(&mut self.clients.consent);
        if !self.includes(now, old) && !consent.loses_writes {
            self.invariants
                .report(9, format!("the data {now} lacks writes of {old}, and the user has not agreed to that"));
        }
        let (was, is) = (self.revision(old), self.revision(now));
        if is < was && !consent.lowers_revision {
            self.invariants.report(11, format!("the revision fell from {was} to {is} without a warning"));
        }
    }
}
