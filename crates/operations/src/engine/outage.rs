//! Changes members while there is no quorum. No single member can become healthy then. The engine therefore changes the
//! members that are down one after the other, each with its rollback timer running, until they can form a quorum. It then
//! waits for all of them. If one of them does not become healthy, all of them are rolled back.

use super::run::Run;
use super::step::{Disrupted, Steps};
use super::world::World;
use crate::engine::step::RollingPlay;
use model::inventory::Host;

impl<W: World> Steps<'_, W> {
    /// Changes a member that is down, and does not wait for it.
    pub(super) async fn turn_without_quorum<'h>(
        &self,
        play: &RollingPlay<'_, 'h>,
        host: &'h Host,
        together: &mut Vec<&'h Host>,
        run: &mut Run,
    ) {
        self.without_quorum.set(true);
        // The member was down when its turn began, even if systemd tries to start it again meanwhile.
        self.stuck.borrow_mut().insert(host.name.clone());
        together.push(host);
        self.record.turn_begins(&host.name);
        if let Some(failure) = self.change(play, host).await {
            let hosts = std::mem::take(together);
            run.failures.extend(self.roll_all_back(&hosts, play.hosts, failure).await);
        }
        self.disrupted.set(None);
        self.armed.set(false);
    }

    /// Ends the turns: waits for all members, then confirms their changes.
    pub(super) async fn end_together(&self, play: &RollingPlay<'_, '_>, together: &mut Vec<&Host>, run: &mut Run) {
        if together.is_empty() {
            return;
        }
        let hosts = std::mem::take(together);
        let since = Disrupted::now();
        for confirms in [false, true] {
            for host in &hosts {
                self.disrupted.set(Some(since));
                let ended = if confirms { self.confirm(host).await } else { self.wait_until_up(host).await };
                if let Err(failure) = ended {
                    self.disrupted.set(None);
                    return run.failures.extend(self.roll_all_back(&hosts, play.hosts, failure).await);
                }
            }
        }
        self.disrupted.set(None);
        self.without_quorum.set(false);
        for host in hosts {
            self.stuck.borrow_mut().remove(&host.name);
            self.record.turn_ends(&host.name);
            run.turns.through.push(host.name.clone());
            run.failures.extend(self.host(host, &play.hooks.after).await);
        }
    }
}
