//! The record of a new restore: what its members must serve, and which cluster it replaces.

use crate::planner::evidence::{Halt, Snapshot};
use crate::planner::next_pass::{Decision, Remark};
use crate::planner::restore::refused;
use crate::planner::restore::side_effects;
use backup::check_version;
use diagnosis::refusal::{ChangeObstacle, RestoreObstacle};
use etcd::api::{MemberUrl, Report};
use etcd::version::can_bump_revision;
use model::cluster::bootstrap::strays::live_cluster;
use model::cluster::left_out::{host_of, outside};
use model::cluster::restore::{Action, Restore};
use model::cluster::space::quota_in_settings;
use model::desired::Founding;
use model::host::{Former, OtherHost, RestoreRecord};
use model::inventory::{Host, Inventory};
use time::OffsetDateTime;

/// The revision of a restore at this time: above all that clients may have seen, given the highest one that is still `known`.
///
/// A fixed bump is not enough if the hosts are gone, and the backup is older than an earlier restore. So the revision follows the
/// clock, faster than any cluster writes. It stays below 2^53, up to which JSON's numbers are exact.
fn bumped(known: i64, now: OffsetDateTime) -> i64 {
    const PER_SECOND: i64 = 100_000;
    known.saturating_add(100 * PER_SECOND).max(now.unix_timestamp() * PER_SECOND)
}

/// The hosts of a backup's members. They get made-up names, and the inventory's client port.
fn hosts_in(inventory: &Inventory, peer_urls: &[String]) -> Vec<OtherHost> {
    let host = |(number, url): (usize, &String)| {
        let port = inventory.hosts.first()?.client_port;
        OtherHost::new(&format!("former{number}"), url.parse::<MemberUrl>().ok()?.host(), port)
    };
    (1..).zip(peer_urls).filter_map(host).collect()
}

impl Decision<'_> {
    /// The restore of a snapshot onto all hosts of the inventory. The user has left out those in `without`.
    pub(crate) fn restore_of(
        &mut self,
        file: &Snapshot,
        inventory: &Inventory,
        recovers: bool,
        without: &[Host],
    ) -> Result<Restore, Halt> {
        let (cluster, evidence, version) = (self.cluster, self.evidence, &inventory.version);
        if etcd::version::is_old(version) {
            return Err(refused(ChangeObstacle::VersionTooOld { version: version.clone() }));
        }
        check_version(&file.name, file.version.as_ref(), version)?;
        // An undo takes its data from a member that agrees with the others now.
        evidence.require_hashes(false)?;
        if inventory.hosts.iter().any(|host| quota_in_settings(&host.settings) <= file.size) {
            return Err(refused(RestoreObstacle::AboveQuota { size: file.size }));
        }
        if let Some(minor) = file.version.as_ref().map(|old| old.minor).filter(|minor| *minor < version.minor) {
            self.remarks.push(Remark::Warning(format!(
                "the data is of etcd 3.{minor}, and will run with {version}; to return to 3.{minor}, set `etcd.version`, and add `--as-inventory`"
            )));
        }
        let mut former = self.former(file, without)?;
        if recovers {
            let ends = evidence.logs()?.iter().map(|(host, wal)| (host.clone(), wal.end.last()));
            former.logs = ends.map(|(host, end)| (host, (end.term, end.index))).collect();
        }
        let mut changes = Vec::from_iter(file.warning.clone());
        // A recovery keeps the users, and has named its changes before its question.
        if !recovers {
            changes.extend(side_effects::of_inventory(cluster, inventory));
            let may_be_on = inventory.auth.is_some() || cluster.observed().any(|(_, facts)| facts.has_wal());
            changes.extend(side_effects::of_auth(evidence.auth()?, &file.auth, may_be_on));
        }
        self.remarks.extend(changes.into_iter().map(Remark::Warning));
        let last = cluster.last_restore();
        let known = last.as_ref().map_or(0, |last| last.record.revision).max(file.newest).max(evidence.revision()?);
        let bumped = can_bump_revision(version).then(|| bumped(known, cluster.local.begun));
        if bumped.is_none() {
            self.remarks.push(Remark::Warning(format!(
                "etcd {version} cannot bump the revision, so clients that watch keys miss changes until they are restarted"
            )));
        }
        let id_for = |token: &str| Founding::of(inventory, token.to_owned()).cluster_id().0;
        let token = format!("{}-{:016x}", inventory.cluster, self.request.nonce);
        let new = RestoreRecord {
            number: last.as_ref().map_or(1, |last| last.record.number.saturating_add(1)),
            begun: cluster.local.begun,
            source: file.name.clone(),
            recovers,
            sha256: file.sha256.clone(),
            size: file.size,
            version: version.clone(),
            members: inventory.hosts.len(),
            cluster_id: id_for(&token),
            token,
            bump: bumped.map_or(0, |revision| revision - file.revision),
            revision: bumped.unwrap_or(file.newest),
            hash: evidence.hash(bumped)?,
            keys: file.keys,
            compacted: bumped.unwrap_or(file.compacted),
            serving: cluster.members.as_ref().map_or(0, |members| members.serving()),
            former,
            undoes: false,
        };
        // Hosts keep what an interrupted run has staged.
        let staged = last.filter(|last| last.is_only_staged()).map(|last| last.record).filter(|old| {
            (&old.sha256, &old.version, old.recovers) == (&new.sha256, &new.version, recovers)
                && old.former.logs == new.former.logs
                && old.cluster_id == id_for(&old.token)
        });
        let (file, left_out) = (Some(file.path.clone()), new.former.left_out.clone());
        Ok(Restore { file, left_out, ..Restore::of(Action::Restore, staged.cloned().unwrap_or(new)) })
    }

    /// The cluster that a restore of this snapshot replaces. Fails if one of its members answers on a host that takes no part.
    fn former(&self, file: &Snapshot, without: &[Host]) -> Result<Former, Halt> {
        let cluster = self.cluster;
        let (inventory, health) = (cluster.inventory, cluster.members.as_deref());
        let list = health.map(|health| health.list()).unwrap_or_default();
        let mut known: Vec<OtherHost> = without.iter().map(OtherHost::of).collect();
        let mut members: Vec<OtherHost> = list.iter().filter(|member| !member.learner).filter_map(host_of).collect();
        // Without a member list, the inventory may be an old copy, or name only new hosts.
        if list.is_empty() {
            let has_data = |host: &&Host| cluster.node(host).facts().is_known_and(|facts| facts.has_wal());
            members = inventory.hosts.iter().filter(has_data).chain(without).map(OtherHost::of).collect();
            if file.foreign.is_none() {
                let retired = cluster
                    .observed()
                    .map(|(_, facts)| facts)
                    .filter(|facts| facts.is_retired() || facts.retirement.mark.is_some());
                known.extend(retired.flat_map(|facts| facts.retirement.successors.clone()));
                known.extend(hosts_in(inventory, &file.peer_urls));
            }
        }
        // A host of the inventory may have had another address.
        let unknown = health.into_iter().flat_map(|health| health.unknown_members()).filter_map(host_of);
        let left_out = outside(inventory, known.into_iter().chain(unknown));
        self.require_no_answer(&left_out, false)?;
        let found = cluster.found();
        let cluster_id = live_cluster(&found).or_else(|| found.iter().find_map(|host| host.recorded()));
        let served = health.into_iter().flat_map(|health| &health.members).filter(|member| member.serves());
        let served = served.map(|member| member.probe.host.clone()).collect();
        Ok(Former { cluster_id: cluster_id.map(|id| id.0), members, served, left_out, ..Former::default() })
    }

    /// Fails if a member answers on one of these hosts, by any route. `is_named` if the user has called them gone.
    pub(crate) fn require_no_answer(&self, left_out: &[OtherHost], is_named: bool) -> Result<(), Halt> {
        let health = self.cluster.members.as_deref();
        let is_own = |id| health.is_some_and(|health| health.reports().any(|(_, report)| report.status.member == id));
        let answering = self.evidence.answering(left_out)?;
        let is_other = |report: &Option<&Report>| report.is_none_or(|report| !is_own(report.status.member));
        if let Some((host, report)) = answering.into_iter().find(|(_, report)| is_other(report)) {
            let listed = report
                .and_then(|report| report.members.iter().flatten().find(|member| member.id == report.status.member));
            let host = listed.and_then(host_of).unwrap_or_else(|| host.clone());
            return Err(refused(RestoreObstacle::LeftOutAnswers { host: host.to_string(), is_named }));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_rises_even_if_the_last_one_is_unknown_or_the_clock_is_wrong() {
        let (now, hour) = (time::macros::datetime!(2026-12-24 12:00 UTC), time::Duration::HOUR);
        let seen = bumped(9, now) + 3600 * 50_000;
        assert!(bumped(9, now + hour) > seen && bumped(seen, now - hour) > seen);
    }
}
