//! Counts the symptoms of a log in limited memory.

use crate::slow::evidence::Span;
use etcd::symptom::{Event, Symptom, Work};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most bursts of a host, and the most different prefixes, clients and peers in them.
const MAX_BURSTS: usize = 4000;
const MAX_NAMES: usize = 500;

/// Messages with the same symptom, close in time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Burst {
    pub symptom: Symptom,
    pub first: f64,
    pub last: f64,
    pub count: usize,
    /// The longest duration, and the sum of all.
    pub longest: f64,
    pub total: f64,
    /// The largest request.
    pub bytes: u64,
    pub keys: u64,
}

impl Burst {
    /// Includes the time that something took before its message.
    pub fn span(&self) -> Span {
        Span(self.first - self.longest, self.last)
    }

    /// Whether the member was slow by itself, without waiting for others.
    pub fn is_local(&self) -> bool {
        matches!(
            self.symptom,
            Symptom::SlowSync | Symptom::LateHeartbeat | Symptom::SlowApply | Symptom::Blocked | Symptom::Lockup
        )
    }

    pub fn is_slow(&self) -> bool {
        self.is_local() || matches!(self.symptom, Symptom::SlowRequest | Symptom::Expensive { .. })
    }

    /// The ID of the member that these messages report as not answering.
    pub fn missed_peer(&self) -> Option<&str> {
        match &self.symptom {
            Symptom::PeerTimeout(peer) | Symptom::PeerRefused(peer) if !peer.is_empty() => Some(peer.as_str()),
            _ => None,
        }
    }

    pub fn add(&mut self, other: &Self) {
        (self.first, self.last) = (self.first.min(other.first), self.last.max(other.last));
        (self.count, self.total) = (self.count + other.count, self.total + other.total);
        (self.longest, self.bytes, self.keys) =
            (self.longest.max(other.longest), self.bytes.max(other.bytes), self.keys.max(other.keys));
    }
}

/// A burst has the messages of one second. If there are too many bursts, that time doubles for the most frequent symptoms.
#[derive(Debug, Default)]
pub struct Bursts {
    /// For each symptom, how often its time has doubled, and its bursts by their slots.
    symptoms: BTreeMap<Symptom, (u32, BTreeMap<u64, Burst>)>,
    count: usize,
    /// Work that has begun. Not all versions log a duration at its end.
    begun: BTreeMap<Work, f64>,
}

impl Bursts {
    pub fn add(&mut self, time: f64, event: Event) {
        let Event { mut symptom, mut seconds, bytes, keys } = event;
        let is_surplus = self.symptoms.len() >= MAX_NAMES && !self.symptoms.contains_key(&symptom);
        match &mut symptom {
            Symptom::Began(work) => {
                self.begun.insert(*work, time);
                return;
            }
            Symptom::Finished(work) => {
                seconds =
                    self.begun.remove(work).filter(|_| seconds == 0.0).map_or(seconds, |begun| (time - begun).max(0.0));
            }
            Symptom::Starting | Symptom::Stopping | Symptom::Crashed | Symptom::Killed => self.begun.clear(),
            Symptom::Expensive { prefix, client, .. } if is_surplus => (*prefix, *client) = (String::new(), None),
            Symptom::PeerTimeout(peer) | Symptom::PeerRefused(peer) | Symptom::Drift(peer) if is_surplus => {
                peer.clear()
            }
            _ => {}
        }
        self.insert(Burst {
            symptom,
            first: time,
            last: time,
            count: 1,
            longest: seconds,
            total: seconds,
            bytes,
            keys,
        });
        while self.count > MAX_BURSTS {
            let Some((doubled, slots)) = self.symptoms.values_mut().max_by_key(|(_, slots)| slots.len()) else {
                return;
            };
            *doubled += 1;
            self.count -= slots.len();
            std::mem::take(slots).into_values().for_each(|burst| self.insert(burst));
        }
    }

    fn insert(&mut self, burst: Burst) {
        let (doubled, slots) = self.symptoms.entry(burst.symptom.clone()).or_default();
        let (slot, before) = ((burst.first as u64).checked_shr(*doubled).unwrap_or_default(), slots.len());
        slots.entry(slot).and_modify(|known| known.add(&burst)).or_insert(burst);
        self.count += slots.len() - before;
    }

    /// The oldest first. A defragmentation that has not finished lasts until `end`.
    pub fn finish(mut self, end: f64) -> Vec<Burst> {
        if self.begun.contains_key(&Work::Defragmentation) {
            self.add(end, Event { symptom: Symptom::Finished(Work::Defragmentation), seconds: 0.0, bytes: 0, keys: 0 });
        }
        let mut all: Vec<Burst> = self.symptoms.into_values().flat_map(|(_, slots)| slots.into_values()).collect();
        all.sort_by(|a, b| a.first.total_cmp(&b.first));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_in_few_bursts_and_leaves_rare_symptoms_exact() {
        let (mut bursts, event) = (Bursts::default(), |symptom| Event { symptom, seconds: 0.0, bytes: 0, keys: 0 });
        for number in 0..50_000 {
            let time = f64::from(number);
            bursts.add(time, event(Symptom::Expensive { prefix: number.to_string(), client: None, is_write: false }));
            match number {
                40_000 => bursts.add(time, event(Symptom::Began(Work::Snapshot))),
                40_002 | 40_003 => bursts.add(time, event(Symptom::Finished(Work::Snapshot))),
                _ => {}
            }
        }
        let all = bursts.finish(50_000.0);
        assert!(all.len() <= MAX_BURSTS);
        assert_eq!(all.iter().map(|burst| burst.count).sum::<usize>(), 50_002);
        let rare: Vec<_> = all.iter().filter(|burst| !burst.is_slow()).map(Burst::span).collect();
        assert_eq!(rare, [Span(40_000.0, 40_002.0), Span(40_003.0, 40_003.0)]);
    }
}
