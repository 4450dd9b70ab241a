//! Makes a change on a host, and verifies it with the facts that the change returns.

use super::step::Steps;
use super::world::World;
use crate::tasks::{Applied, Decision, HostTaskKind, STEADY, SaveOpenFiles, Summary};
use common::boxed;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::gate::RECENT;
use model::cluster::{Change, HostNode, Outdated};
use model::inventory::Host;
use tokio::time::Instant;

impl<W: World> Steps<'_, W> {
    /// The time since which the members' answers count for the gate before a risky change.
    pub fn recently(&self) -> Instant {
        Instant::now().checked_sub(RECENT).unwrap_or_else(Instant::now).max(self.last_change.get())
    }

    /// Tells the world what a change has made outdated, and what it has shown.
    pub async fn update(&self, host: &Host, outdated: Outdated, applied: Option<&Applied>) {
        self.last_change.set(Instant::now());
        self.engine.world.update(host, outdated, applied.and_then(|applied| applied.facts.clone())).await;
    }

    /// Writes back the deleted data files that the member has open, if there are any, and stops the member. They may be the last
    /// copy of the data. Playbooks do not list this step, so no copy of one can omit it.
    async fn save_open_files(&self, node: &HostNode<'_>) -> Result<(), TaskError> {
        let task = HostTaskKind::SaveOpenFiles(SaveOpenFiles);
        let Decision::Do(change, summaries) = task.check(node)? else { return Ok(()) };
        let begun = self.record.started(&node.host.name, task.name());
        let applied = self.engine.world.apply(&task, node).await;
        self.touched.set(true);
        self.update(node.host, Outdated::ALL, applied.as_ref().ok()).await;
        applied?;
        self.record.finished(&node.host.name, task.name(), begun, Ok(&summaries));
        self.record.changed(&node.host.name, task.name(), change, &summaries);
        Ok(())
    }

    pub async fn apply(&self, task: &HostTaskKind, change: Change, node: &HostNode<'_>) -> Result<(), TaskError> {
        let result = self.apply_and_verify(task, change, node).await;
        if result.is_err() && change != Change::Stage {
            self.record.partly_changed.borrow_mut().push(node.host.name.clone());
        }
        result
    }

    async fn apply_and_verify(
        &self,
        task: &HostTaskKind,
        change: Change,
        node: &HostNode<'_>,
    ) -> Result<(), TaskError> {
        let host = node.host;
        let saves_files_itself = change == Change::ForceRestart;
        let deletes_data = matches!(task, HostTaskKind::RemoveMemberFiles(removal) if removal.data);
        if change.takes_down() && !saves_files_itself && !deletes_data {
            self.save_open_files(node).await?;
        }
        let applied = self.engine.world.apply(task, node).await;
        let outdated = |applied: &Applied| Outdated::by(change, node.facts, applied.facts.as_deref());
        self.update(host, applied.as_ref().map_or(Outdated::ALL, outdated), applied.as_ref().ok()).await;
        if change == Change::Stage && applied.is_ok() {
            self.staged.borrow_mut().push((host.name.clone(), task.clone()));
            return Ok(());
        }
        self.touched.set(self.touched.get() || change != Change::Stage);
        let Applied { look_now, sample, .. } = applied?;
        if let (Some(mut member), Some((pid, restarts))) = (self.disrupted.get(), sample) {
            member.process = Instant::now().checked_sub(STEADY).map(|sampled| (pid, restarts, sampled));
            // The member is ready, so the answers show next whether the others still serve.
            member.others_seen = Instant::now();
            self.disrupted.set(Some(member));
        }
        if !task.comes_up_later() {
            return self.verify(host, task).await;
        }
        if look_now {
            // It is not waited for here, but a crash is reported at once.
            let observed = self.observe(host, task, None).await?;
            task.verify(&observed.node(host))?;
        }
        Ok(())
    }

    /// Verifies a task: the check must have nothing left to do.
    #[boxed(?Send)]
    pub async fn verify(&self, host: &Host, task: &HostTaskKind) -> Result<(), TaskError> {
        let observed = self.observe(host, task, None).await?;
        match self.engine.world.verify(task, &observed.node(host))? {
            Decision::Nothing | Decision::Probe => Ok(()),
            Decision::Do(_, left) => Err(did_not_take(&left)),
            Decision::Wait(waiting) => {
                let end = |task: &HostTaskKind, node: &HostNode<'_>| match task.verify(node)? {
                    Decision::Do(_, left) => Err(did_not_take(&left)),
                    decided => Ok(decided),
                };
                self.wait_on_host(host, task, waiting, end).await.map(drop)
            }
        }
    }
}

/// The error for a task after which there are still changes to make.
pub(super) fn did_not_take(left: &[Summary]) -> TaskError {
    TaskError::Turn(TurnError::DidNotTake(left.iter().map(|part| part.text.clone()).collect()))
}
