//! The takeover of etcd 3.1 and 3.2, whose data has to be moved by a snapshot.

use crate::planner::evidence::{Halt, Origin};
use crate::planner::next_pass::Decision;
use crate::planner::pass::{Pass, Step};
use crate::planner::restore::{pass_for, refused};
use crate::planner::take_over::found;
use crate::playbook::Playbook;
use crate::request::TakeOver;
use diagnosis::cause::Obstacle;
use diagnosis::refusal::{AdoptionObstacle, ChangeObstacle};
use etcd::version;
use hosts::fleet::survivors;
use model::cluster::member_version;
use model::cluster::restore::{Action, Restore};
use model::desired::upgrade::Candidates;
use model::host::HostFacts;
use model::inventory::Host;
use semver::Version;

const OUTAGE: &str = "This stops all members until their data is moved.";

/// Whether a version lacks the calls that a rolling change needs: for a hash, and to move the leadership.
fn needs_outage(version: &Version) -> bool {
    version::is_old(version) && version.minor < 3
}

impl Decision<'_> {
    /// The version of a member that cannot be taken over without an outage, if there is one.
    pub(crate) fn too_old(&self) -> Option<Version> {
        let runs = |(host, facts): (&Host, &HostFacts)| {
            member_version(&host.name, self.cluster.members.as_deref(), Some(facts))
        };
        found(self.cluster).into_iter().filter_map(runs).map(|runs| runs.version).find(needs_outage)
    }

    /// The passes that move the data of 3.1 or 3.2 into new members: all stop, and the newest log is restored. `None` for other versions.
    pub(crate) fn move_old(&mut self) -> Result<Option<Vec<Pass>>, Halt> {
        let allowed = self.request.take_over;
        let (cluster, inventory, done) = (self.cluster, &self.request.inventory, &self.evidence.done);
        if done.iter().any(|step| matches!(step, Step::Restore { .. })) {
            return Ok(None);
        }
        let then_deploy =
            |restore| Ok(Some(vec![Pass { decides_again: true, ..pass_for(restore, inventory, OUTAGE)? }]));
        if allowed == TakeOver::WithOutage
            && let Some(last) =
                cluster.last_restore().filter(|last| last.record.recovers && inventory.adopted().is_some())
            && last.unfinished().is_some_and(|unfinished| !unfinished.undoing)
        {
            return then_deploy(Restore::of(Action::Restore, last.record.clone()));
        }
        let Some(old) = self.too_old() else {
            if version::is_old(&inventory.version) {
                return Err(refused(ChangeObstacle::VersionTooOld { version: inventory.version.clone() }));
            }
            return Ok(None);
        };
        self.require_outage(&old, allowed)?;
        let found = found(cluster);
        let is_stopped =
            |(_, facts): &(&Host, &HostFacts)| facts.unit.stopped() && facts.path_problems.not_owned.is_none();
        if !done.contains(&Step::StopOld) && !found.iter().all(is_stopped) {
            let pass = Pass::new(Step::StopOld, Playbook::built_in("stop-old")?, inventory);
            let mut warnings = vec![format!(
                "the members are down until the data of etcd {old} is restored into {}",
                inventory.version
            )];
            warnings.extend(self.evidence.v2_keys()?.map(|keys| format!("the new members will lack {keys}")));
            return Ok(Some(vec![Pass { outage: true, decides_again: true, warnings, ..pass }]));
        }
        // Raft would elect this member, since it has every entry that a quorum had.
        let survivors = survivors(cluster, self.evidence.logs()?);
        let is_known =
            survivors.len() == inventory.hosts.len() && survivors.iter().all(|survivor| survivor.last.is_some());
        let Some(newest) = survivors.first().filter(|_| is_known && found.iter().all(is_stopped)) else {
            return Err(Obstacle::OldMembersNotStopped.into());
        };
        let file = self.evidence.snapshot(Origin::Survivor(newest.host.clone().into()))?;
        let mut restore = self.restore_of(file, inventory, true, &[])?;
        // An undo brings them all back.
        restore.record.serving = inventory.hosts.len();
        then_deploy(restore)
    }

    pub(crate) fn require_outage(&self, old: &Version, allowed: TakeOver) -> Result<(), Halt> {
        let (inventory, cluster) = (&self.request.inventory, self.cluster);
        if allowed != TakeOver::WithOutage || version::is_old(&inventory.version) || !self.request.limit.is_empty() {
            let to = if version::is_old(&inventory.version) {
                self.evidence.release(&Candidates::new(version::recommended(), &[]))?
            } else {
                inventory.version.clone()
            };
            return Err(Obstacle::TooOldToRoll { old: old.clone(), target: to, file: inventory.shell_path() }.into());
        }
        let is_missing =
            |host: &&Host| !cluster.node(host).facts().is_known_and(|facts| facts.installation().is_foreign());
        let outside = cluster.nodes().find(|node| node.host().is_none()).map(|node| node.to_string());
        if let Some(name) = inventory.hosts.iter().find(is_missing).map(|host| host.name.clone()).or(outside) {
            return Err(refused(AdoptionObstacle::OldMemberOutOfReach { name: name.to_string() }));
        }
        if inventory.hosts.iter().any(|host| host.settings.get("enable-v2").is_some_and(|value| value == "true"))
            && let Some(keys) = self.evidence.v2_keys()?
        {
            return Err(refused(AdoptionObstacle::V2KeysWouldStay { keys: keys.to_string() }));
        }
        Ok(())
    }
}
