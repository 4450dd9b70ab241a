//! What may be done to members that others have set up, and the passes that make them ours.

use super::evidence::{Halt, Origin};
use super::next_pass::{Decision, Remark};
use super::pass::{Pass, Step};
use super::request::{Data, Intent, TakeOver};
use super::restore::{pass_for, refused};
use crate::cluster::restore::{Action, Restore};
use crate::cluster::{Change, Cluster, Restriction, member_version};
use crate::diagnosis::certificates::expired_source;
use crate::diagnosis::survivors::survivors;
use crate::host::{HostFacts, HostLayout, Installation, USER};
use crate::inventory::Host;
use crate::playbook::{Playbook, Tasks};
use crate::tasks::HostTaskKind;
use common::words::quoted;
use etcd::version;
use semver::Version;
use time::OffsetDateTime;

const OUTAGE: &str = "This stops all members until their data is moved.";

/// The hosts whose members are not taken over.
pub(super) fn found<'c>(cluster: &'c Cluster<'_>) -> Vec<(&'c Host, &'c HostFacts)> {
    cluster.observed().filter(|(_, facts)| facts.installation().is_foreign()).collect()
}

/// What limits the changes of the cluster, if something else manages its members.
pub(super) fn restriction(cluster: &Cluster<'_>) -> Option<Restriction> {
    if cluster.inventory.adopted().is_some_and(|adopted| adopted.read_only) {
        return Some(Restriction::ReadOnly);
    }
    let hosts: Vec<String> = found(cluster).iter().map(|(host, _)| host.name.clone()).collect();
    (!hosts.is_empty()).then(|| Restriction::NotTakenOver { hosts, file: cluster.inventory.shell_path() })
}

/// Whether a version lacks the calls that a rolling change needs: for a hash, and to move the leadership.
fn needs_outage(version: &Version) -> bool {
    version::is_old(version) && version.minor < 3
}

/// The changes that a playbook is for. They are refused even if none is due, so that its exit code does not suggest that it works.
fn purposes(playbook: &Playbook) -> impl Iterator<Item = Change> {
    let tasks = playbook.plays.iter().flat_map(|play| match &play.tasks {
        Tasks::Hosts { tasks, .. } => tasks.as_slice(),
        Tasks::Controller(_) => &[],
    });
    tasks.filter_map(|named| match named.task {
        HostTaskKind::Start(_) => Some(Change::Start),
        HostTaskKind::ActivatePrevious(_) => Some(Change::RollBack),
        HostTaskKind::Reboot(_) => Some(Change::Reboot),
        _ => None,
    })
}

impl Decision<'_> {
    /// Refuses to change members that something else manages, or that the user has not handed over. If only the tasks know the
    /// changes, it returns the restriction by which the engine judges each of them.
    pub(super) fn require_managed(&mut self) -> Result<Option<Restriction>, Halt> {
        let (request, found) = (self.request, found(self.cluster));
        let file = request.inventory.shell_path();
        let Some(restriction) = restriction(self.cluster) else { return Ok(None) };
        match &request.intent {
            Intent::Playbook(playbook) if purposes(playbook).any(|change| !restriction.allows(change, None)) => {
                Err(restriction.into())
            }
            Intent::Playbook(_) | Intent::Maintain | Intent::PutBack(_) => Ok(Some(restriction)),
            _ if restriction == Restriction::ReadOnly => Err(restriction.into()),
            // These finish or undo the move of an old cluster's data.
            Intent::Restore { data: Data::Before { .. } | Data::Backup { name: None, .. }, .. } => Ok(None),
            Intent::Deploy { take_over, .. } if *take_over != TakeOver::No || request.dry_run => {
                if *take_over == TakeOver::No {
                    self.remarks
                        .push(Remark::Note(format!("This is the plan of `etcd-ha deploy -i {file} --take-over`.\n")));
                }
                let is_rolling = *take_over != TakeOver::WithOutage || self.too_old().is_none();
                if is_rolling && self.cluster.members.as_ref().is_some_and(|members| members.voters() == 2) {
                    let hint = "add a third member with what set them up, or remove one, and adopt the cluster again";
                    return Err(refused("a takeover restarts the members, and two members cannot spare one", hint));
                }
                found
                    .into_iter()
                    .try_for_each(|(host, facts)| require_replaceable(host, facts, self.cluster.local.begun))?;
                Ok(None)
            }
            _ => Err(restriction.into()),
        }
    }

    /// The version of a member that cannot be taken over without an outage, if there is one.
    fn too_old(&self) -> Option<Version> {
        let runs = |(host, facts): (&Host, &HostFacts)| {
            member_version(&host.name, self.cluster.members.as_deref(), Some(facts))
        };
        found(self.cluster).into_iter().filter_map(runs).map(|runs| runs.version).find(needs_outage)
    }

    /// The passes that move the data of 3.1 or 3.2 into new members: all stop, and the newest log is restored. `None` for other versions.
    pub(super) fn move_old(&mut self, allowed: TakeOver) -> Result<Option<Vec<Pass>>, Halt> {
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
                let hint = format!("set `etcd.version` to {} or later", version::oldest());
                return Err(refused(format!("etcd-ha does not install etcd {}", inventory.version), hint));
            }
            return Ok(None);
        };
        self.require_outage(&old, allowed)?;
        let found = found(cluster);
        let is_stopped = |(_, facts): &(&Host, &HostFacts)| facts.unit.stopped() && facts.not_owned.is_none();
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
            return Err(refused(
                "not all members are stopped with a log that can be read",
                "`etcd-ha start` starts the old members again",
            ));
        };
        let file = self.evidence.snapshot(Origin::Survivor(newest.host.clone().into()))?;
        let mut restore = self.restore_of(file, inventory, true, &[])?;
        // An undo brings them all back.
        restore.record.serving = inventory.hosts.len();
        then_deploy(restore)
    }

    fn require_outage(&self, old: &Version, allowed: TakeOver) -> Result<(), Halt> {
        let (inventory, cluster) = (&self.request.inventory, self.cluster);
        if allowed != TakeOver::WithOutage || version::is_old(&inventory.version) || !self.request.limit.is_empty() {
            let to =
                if version::is_old(&inventory.version) { version::recommended() } else { inventory.version.clone() };
            return Err(refused(
                format!("etcd {old} is too old to be taken over one member at a time"),
                format!(
                    "`etcd-ha upgrade {to} -i {} --allow-outage` stops all members and moves the data; `etcd-ha restore --undo` leads \
                     back. Without an outage, upgrade it to 3.3 by hand first",
                    inventory.shell_path()
                ),
            ));
        }
        let is_missing =
            |host: &&Host| !cluster.node(host).facts().is_known_and(|facts| facts.installation().is_foreign());
        let outside = cluster.nodes().find(|node| node.host().is_none()).map(|node| node.to_string());
        if let Some(name) = inventory.hosts.iter().find(is_missing).map(|host| host.name.clone()).or(outside) {
            let hint = "the inventory has to have exactly the members of the cluster, and each host has to answer";
            return Err(refused(format!("the member {name} cannot be stopped"), hint));
        }
        if inventory.hosts.iter().any(|host| host.settings.get("enable-v2").is_some_and(|value| value == "true"))
            && let Some(keys) = self.evidence.v2_keys()?
        {
            let hint = "move their clients to the v3 API and delete `enable-v2` from the inventory; or upgrade to 3.3 by hand, which keeps them";
            return Err(refused(format!("a snapshot cannot move {keys}"), hint));
        }
        Ok(())
    }
}

/// Fails unless our unit can take the place of the member's, and the host can bring that back.
fn require_replaceable(host: &Host, facts: &HostFacts, now: OffsetDateTime) -> Result<(), Halt> {
    let (layout, name) = (HostLayout::of(host), &host.name);
    if facts.installation() == (Installation::Foreign { runs: false }) && facts.active.is_none() {
        let hint = format!(
            "a takeover reads its options from its process: `etcd-ha exec {name} -- systemctl start {}`",
            layout.unit
        );
        return Err(refused(format!("the member on `{name}` does not run"), hint));
    }
    if let Some(path) = expired_source(host, facts, now) {
        let hint = "the members live on their open connections, so restart none. Take a backup, and renew it first; a CA that is \
                    signed again with its key keeps all other certificates valid";
        return Err(refused(format!("`{path}` on `{name}` has expired, so its member could not join again"), hint));
    }
    if let Some(folder) = &facts.closed_parent {
        return Err(refused(
            format!(
                "the user `{USER}` could not reach the data on `{name}`, since it may not enter {}",
                quoted(folder)
            ),
            format!("`etcd-ha exec {name} -- chmod o+x {}` lets others pass, but not list it", ssh::quote(folder)),
        ));
    }
    let own = format!("{}.d/", layout.unit_file());
    let template = host.service.split_once('@').map(|(stem, _)| format!("/{stem}@.service.d/"));
    let is_of_unit = |path: &str| {
        path.contains(&format!("/{}.d/", layout.unit)) || template.as_ref().is_some_and(|folder| path.contains(folder))
    };
    match facts.unit.drop_ins.split(' ').find(|path| is_of_unit(path) && !path.starts_with(&own)) {
        Some(path) => Err(refused(
            format!("the drop-in `{path}` on `{name}` would change our unit, too"),
            format!(
                "move it to `{own}` and run `systemctl daemon-reload` there; the takeover then keeps it for a rollback"
            ),
        )),
        None => Ok(()),
    }
}
