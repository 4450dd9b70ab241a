//! Lets a member pause only while it does not lead. The leader renews the leases of all clients.

use super::step::Steps;
use super::world::World;
use crate::tasks::{ObservedIn, Waiting};
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use model::cluster::gate::why_not_pause;
use model::cluster::{Change, Needs};
use model::inventory::Host;
use std::time::Duration;

/// The pause before leadership is moved again.
const PAUSE: Duration = Duration::from_millis(500);

impl<W: World> Steps<'_, W> {
    /// Waits until the gate allows the change, and the member does not lead. It may be elected again while the gate waits.
    pub async fn pass_gate_as_follower(&self, host: &Host, change: Change) -> Result<(), TaskError> {
        let (limit, needs) = (self.limit(), Needs { members: true, ..Needs::default() });
        loop {
            self.move_leadership(host, change).await?;
            self.pass_gate(host, change).await?;
            // These are the answers that the gate has just seen.
            let members = self.engine.world.observe(None, needs, None).await?.members;
            let members = members.ok_or_else(|| TaskError::unobserved(host))?;
            let Some(reason) = why_not_pause(&members, &host.name) else { return Ok(()) };
            if self.skip_wait().await {
                return Ok(());
            }
            let waiting = Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Refused };
            self.pause(PAUSE, limit, &waiting).await?;
        }
    }
}
