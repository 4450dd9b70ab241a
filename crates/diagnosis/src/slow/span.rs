//! Spans of time, in seconds since 1970.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Span(pub f64, pub f64);

impl Span {
    pub fn seconds(self) -> f64 {
        self.1 - self.0
    }

    pub fn middle(self) -> f64 {
        self.0 + self.seconds() / 2.0
    }

    pub fn wider(self, before: f64, after: f64) -> Self {
        Self(self.0 - before, self.1 + after)
    }

    pub fn meets(self, other: Self) -> bool {
        self.0 <= other.1 && other.0 <= self.1
    }

    pub fn has(self, time: f64) -> bool {
        (self.0..=self.1).contains(&time)
    }
}

/// Groups items that are at most `gap` seconds apart, the oldest first.
pub fn chains<T>(items: impl IntoIterator<Item = T>, gap: f64, span: impl Fn(&T) -> Span) -> Vec<(Span, Vec<T>)> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort_by(|a, b| span(a).0.total_cmp(&span(b).0));
    let mut chains: Vec<(Span, Vec<T>)> = Vec::new();
    for item in items {
        let own = span(&item);
        match chains.last_mut().filter(|(all, _)| own.0 <= all.1 + gap) {
            Some((all, items)) => {
                all.1 = all.1.max(own.1);
                items.push(item);
            }
            None => chains.push((own, vec![item])),
        }
    }
    chains
}
