//! Detects whether a member that is starting makes progress. With a large database a start takes minutes.

use crate::tasks::BUSY;
use diagnosis::why::Why;
use model::host::HostFacts;
use std::time::Duration;
use tokio::time::Instant;

/// The minimum time between two observations that are compared.
const APART: Duration = Duration::from_secs(1);

/// The age in seconds up to which a failed handshake is not from before the start. Peers retry many times a second.
const RECENT: f64 = 5.0;

/// Whether the member's handshakes fail right now. That takes CPU time, but is no progress.
pub(super) fn fails_handshakes(why: &Why) -> bool {
    why.told.signature.message.is_of_certificate() && why.age <= RECENT
}

/// The last observation of a process that is starting.
#[derive(Debug, Default)]
pub(super) struct Progress {
    last: Option<(Instant, u32, u64)>,
}

impl Progress {
    /// Whether the member is starting and its process has worked since the last observation.
    pub fn goes_on(&mut self, facts: &HostFacts, now: Instant) -> bool {
        let Some(work) = facts.service.work.filter(|_| facts.unit.runs() && !facts.unit.ready()) else {
            self.last = None;
            return false;
        };
        match self.last {
            Some((at, pid, before)) if pid == facts.unit.main_pid => {
                let passed = now.duration_since(at);
                if passed < APART {
                    return false;
                }
                self.last = Some((now, pid, work));
                u128::from(work.saturating_sub(before)) * 1000 >= u128::from(BUSY) * passed.as_millis()
            }
            _ => {
                self.last = Some((now, facts.unit.main_pid, work));
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::UnitState;
    use model::host::facts::Service;

    #[test]
    fn a_start_makes_progress_as_long_as_its_process_works() {
        let begun = Instant::now();
        let facts = |active: &str, main_pid, work| HostFacts {
            unit: UnitState { active: active.into(), main_pid, ..UnitState::default() },
            service: Service { work, ..Service::default() },
            ..HostFacts::default()
        };
        let mut progress = Progress::default();
        for (what, at, facts, want) in [
            ("the first look", 0, facts("activating", 7, Some(50)), false),
            ("too soon", 500, facts("activating", 7, Some(100)), false),
            ("it works", 2000, facts("activating", 7, Some(200)), true),
            ("it only waits", 4000, facts("activating", 7, Some(204)), false),
            ("another process", 6000, facts("activating", 8, Some(900)), false),
            ("that one works", 8000, facts("activating", 8, Some(920)), true),
            ("it is ready", 10_000, facts("active", 8, Some(2000)), false),
            ("it was not told", 12_000, facts("activating", 8, None), false),
        ] {
            assert_eq!(progress.goes_on(&facts, begun + Duration::from_millis(at)), want, "{what}");
        }
    }
}
