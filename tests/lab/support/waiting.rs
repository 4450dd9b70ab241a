//! Waits for conditions.

use std::time::{Duration, Instant};

/// Waits until a condition is true. Panics after the time limit.
#[track_caller]
pub fn eventually(what: &str, limit: Duration, holds: impl FnMut() -> bool) {
    assert!(within(limit, holds), "not true after {limit:?}: {what}");
}

/// Whether a condition becomes true before the time limit.
fn within(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let begun = Instant::now();
    while !holds() {
        if begun.elapsed() >= limit {
            return false;
        }
        // Most conditions start programs, so a long wait would keep a core busy.
        std::thread::sleep((begun.elapsed() / 8).clamp(Duration::from_millis(100), Duration::from_secs(2)));
    }
    true
}

/// Waits until nothing is found any more. Panics with what is left after the time limit.
#[track_caller]
pub fn nothing_left(what: &str, limit: Duration, mut found: impl FnMut() -> String) {
    let mut left = String::new();
    let gone = within(limit, || {
        left = found();
        left.is_empty()
    });
    assert!(gone, "{what} after {limit:?}: {left}");
}
