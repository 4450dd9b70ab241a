//! When members knew no leader. Such a member starts one election after the other.

use super::evidence::Evidence;
use crate::slow::evidence::{Span, chains};
use etcd::symptom::Symptom;
use std::collections::BTreeMap;

/// The most seconds between two attempts of a member. It allows for an election timeout of five seconds.
const RETRY: f64 = 11.0;
/// An ordinary election takes fewer seconds.
pub(super) const MIN_LEADERLESS: f64 = 5.0;

/// A series of elections that one member started, and during which no member won.
pub(super) struct Campaign {
    pub host: usize,
    pub span: Span,
    /// Whether it ended because any member won an election.
    pub ends_with_leader: bool,
}

pub(super) fn campaigns(evidence: &Evidence) -> Vec<Campaign> {
    let mut wins: Vec<f64> = evidence
        .bursts()
        .filter(|(_, burst)| burst.symptom == Symptom::Elected)
        .map(|(_, burst)| burst.first)
        .collect();
    wins.sort_by(f64::total_cmp);
    let mut attempts: BTreeMap<(usize, usize), Vec<Span>> = BTreeMap::new();
    for (host, burst) in evidence.bursts().filter(|(_, burst)| burst.symptom == Symptom::Campaign) {
        let next_win = wins.partition_point(|win| *win < burst.first);
        attempts.entry((host, next_win)).or_default().push(burst.span());
    }
    let mut campaigns = Vec::new();
    for ((host, next_win), spans) in attempts {
        for (span, _) in chains(spans, RETRY, |span| *span) {
            if span.seconds() >= MIN_LEADERLESS {
                let win = wins.get(next_win).copied().filter(|win| *win - span.1 <= RETRY);
                campaigns.push(Campaign {
                    host,
                    span: Span(span.0, win.unwrap_or(span.1)),
                    ends_with_leader: win.is_some(),
                });
            }
        }
    }
    campaigns
}
