//! What all runs of a history share: its time, and the functions that a mutant replaces.

use crate::machine::Time;
use model::cluster::bootstrap::{BootstrapError, Found};
use model::desired::{Founding, Membership};
use model::host::HostFacts;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::time::Instant;

/// Decides which cluster the members form, like [`model::cluster::bootstrap::membership`].
pub type DecideMembership = fn(&[Found], Founding) -> Decided;
pub type Decided = Result<Membership, Vec<BootstrapError>>;
/// Changes the facts about a host before tasks see them.
pub type ShowFacts = fn(Arc<HostFacts>) -> Arc<HostFacts>;

/// The settings that all runs of a history share.
pub struct Shared {
    pub decide: DecideMembership,
    pub show: ShowFacts,
    pub patience: Duration,
    pub clock: Clock,
}

/// The time of the history, based on the runtime's paused clock.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    began: Instant,
    /// The time of the history at `began`.
    at: Time,
}

impl Clock {
    pub fn new(at: Time) -> Self {
        Self { began: Instant::now(), at }
    }

    /// The controller's calendar.
    pub fn date(self) -> OffsetDateTime {
        time::macros::datetime!(2026-12-24 12:00 UTC) + Duration::from_millis(self.now())
    }

    pub fn now(self) -> Time {
        self.at + Time::try_from(self.began.elapsed().as_millis()).unwrap_or(Time::MAX)
    }
}
