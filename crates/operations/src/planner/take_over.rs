//! What may be done to members that others have set up, and the passes that make them ours.
//!
//! A rescue takes over only the hosts whose files it has to change. The others follow one at a time, once the cluster is healthy.

use super::evidence::Halt;
use super::next_pass::{Decision, Remark};
use super::pass::{Pass, Step};
use super::repair::deployed;
use super::restore::refused;
use crate::playbook::{Playbook, Tasks};
use crate::request::{Data, Intent, TakeOver};
use crate::tasks::HostTaskKind;
use common::words::quoted;
use diagnosis::cause::{Cause, Obstacle};
use diagnosis::certificates::expired_source;
use diagnosis::command::adopt_again;
use diagnosis::refusal::{AdoptionObstacle, Joint, Refusal};
use etcd::version;
use hosts::fleet::TaskError;
use model::cluster::adopted::is_guessed;
use model::cluster::bootstrap::wal_head;
use model::cluster::{Change, Cluster, Restriction};
use model::host::{HostFacts, HostLayout, Installation};
use model::inventory::Host;
use std::sync::Arc;

const TURN_OFF: &str = "turn off the tool that set the members up, for these hosts. If it writes its unit again, the next restart may fail";
const FOLLOWS: &str =
    "The takeover follows these steps: each member that lacks etcd-ha's unit gets it, and restarts once.\n";

/// The hosts whose members are not taken over.
pub(crate) fn found<'c>(cluster: &'c Cluster<'_>) -> Vec<(&'c Host, &'c HostFacts)> {
    cluster.observed().filter(|(_, facts)| facts.installation().is_foreign()).collect()
}

/// What limits the changes of the cluster, if something else manages its members.
pub(crate) fn restriction(cluster: &Cluster<'_>) -> Option<Restriction> {
    if cluster.inventory.adopted().is_some_and(|adopted| adopted.read_only) {
        return Some(Restriction::ReadOnly);
    }
    let with = |is: fn(Installation) -> bool| {
        let hosts = cluster.observed().filter(|(_, facts)| is(facts.installation()));
        Some(hosts.map(|(host, _)| host.name.clone()).collect::<Vec<_>>()).filter(|hosts| !hosts.is_empty())
    };
    let file = cluster.inventory.shell_path();
    match with(|installation| installation == Installation::Rewritten) {
        Some(hosts) => Some(Restriction::Rewritten { hosts, file }),
        None => with(Installation::is_foreign).map(|hosts| Restriction::NotTakenOver { hosts, file }),
    }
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
    /// Refuses the requests that members of something else never allow. If only the tasks know the changes, it returns the restriction
    /// by which the engine judges each of them.
    pub(crate) fn require_managed(&mut self) -> Result<Option<Restriction>, Halt> {
        let (request, found) = (self.request, found(self.cluster));
        let Some(restriction) = restriction(self.cluster) else { return Ok(None) };
        self.require_adopted_data()?;
        match &request.intent {
            Intent::Playbook(playbook) if purposes(playbook).any(|change| !restriction.allows(change, None)) => {
                return Err(restriction.into());
            }
            Intent::Playbook(_) | Intent::Maintain | Intent::PutBack(_) => return Ok(Some(restriction)),
            _ if restriction == Restriction::ReadOnly => return Err(restriction.into()),
            Intent::Rollback { .. } if restriction.allows(Change::RollBack, None) => return Ok(Some(restriction)),
            // These finish or undo a restore, whose user has agreed to the takeover.
            Intent::Restore { data: Data::Before { .. } | Data::Backup { name: None, .. }, .. } => {}
            Intent::Restore { data: Data::Backup { .. } | Data::Survivor { .. }, .. } => {
                self.require_takeover(&found)?
            }
            // Their passes show which hosts they change.
            Intent::Repair | Intent::Replace { .. } | Intent::Remove { .. } => {}
            Intent::Certificates { .. } if matches!(restriction, Restriction::NotTakenOver { .. }) => {
                found.iter().try_for_each(|(host, facts)| require_read(self.cluster, host, facts))?;
                self.require_consent()?
            }
            Intent::Deploy { upgrade, .. } if request.take_over != TakeOver::No || request.dry_run => {
                if !upgrade.is_requested {
                    self.refuse_stray_version()?;
                }
                if request.take_over == TakeOver::No {
                    let file = request.inventory.shell_path();
                    self.remarks
                        .push(Remark::Note(format!("This is the plan of `etcd-ha deploy -i {file} --take-over`.\n")));
                }
                self.require_replaceable(&found)?;
                if self.too_old().is_none() || request.take_over != TakeOver::WithOutage {
                    self.takeover_is_outage()?;
                }
            }
            _ => return Err(restriction.into()),
        }
        Ok(None)
    }

    /// Refuses an upgrade that the user may not have asked for. Earlier releases of `adopt` wrote the version of the newest program on any host.
    fn refuse_stray_version(&self) -> Result<(), Halt> {
        let written = &self.request.inventory.version;
        let Some(kept) = self.cluster.found_version().filter(|kept| kept < written) else { return Ok(()) };
        let has_written = |host: &Host| self.cluster.program_version(host).is_some_and(|runs| runs.version == *written);
        let Some((host, _)) = found(self.cluster).into_iter().find(|(host, _)| has_written(host)) else {
            return Ok(());
        };
        Err(Obstacle::StrayVersion { host: host.name.clone(), kept, written: written.clone() }.into())
    }

    /// Names what differs from the version that a rescue keeps: the inventory, and the programs of the old units.
    fn warn_of_other_versions(&mut self) {
        let Some(kept) = self.cluster.found_version() else { return };
        if let Some(later) = self.cluster.answering().min().filter(|runs| runs.minor > kept.minor) {
            self.remarks.push(Remark::Warning(format!(
                "all members that answer run etcd {later}: if the last one with {kept} is replaced, the cluster goes to {later}"
            )));
            return;
        }
        for (host, _) in found(self.cluster) {
            if let Some(own) = self.cluster.program_version(host).filter(|own| own.version != kept) {
                self.remarks.push(Remark::Warning(format!(
                    "`{}` has etcd {}, but the takeover keeps the cluster at {kept}",
                    host.name, own.version
                )));
            }
        }
        let written = &self.request.inventory.version;
        if *written > kept {
            self.remarks.push(Remark::Warning(format!(
                "the cluster keeps etcd {kept}. Set `etcd.version` to that, or the next `deploy` upgrades it to {written}"
            )));
        }
    }

    /// Refuses members that were set up anew since the adoption, in the same place.
    fn require_adopted_data(&self) -> Result<(), Halt> {
        let cluster = self.cluster;
        let mut ids = cluster
            .observed()
            .filter_map(|(host, facts)| Some((wal_head(facts)?.cluster, host.adopted?.cluster_id)))
            .peekable();
        let is_taken_over = cluster.observed().any(|(_, facts)| facts.config.active.is_some());
        match ids.peek().copied() {
            Some((other, adopted))
                if !is_taken_over
                    && ids.all(|(own, _)| own == other)
                    && other != adopted
                    && cluster.members.as_ref().is_some_and(|members| members.has_quorum()) =>
            {
                Err(refused(AdoptionObstacle::OtherClusterAdopted { other, adopted }))
            }
            _ => Ok(()),
        }
    }

    /// Whether the user has agreed to a takeover so far.
    pub(crate) fn takes_over(&self) -> bool {
        self.request.take_over != TakeOver::No || self.evidence.takes_over == Some(true)
    }

    /// The same after the user was asked.
    pub(crate) fn may_take_over(&self) -> Result<bool, Halt> {
        Ok(self.takes_over() || self.evidence.takes_over()?)
    }

    fn require_consent(&self) -> Result<(), Halt> {
        if self.may_take_over()? {
            return Ok(());
        }
        let hint = "add `--take-over`: etcd-ha then replaces their units with its own, too, and keeps the old ones; `--dry-run` shows the steps";
        Err(self.not_taken_over(hint))
    }

    pub(crate) fn not_taken_over(&self, hint: impl Into<String>) -> Halt {
        let hosts = found(self.cluster).iter().map(|(host, _)| host.name.clone()).collect();
        Refusal::of(Cause::Restricted(Restriction::NotTakenOver { hosts, file: String::new() }))
            .text(Joint::Also, hint)
            .into()
    }

    /// Requires that our unit may and can take the place of the one on these hosts.
    pub(crate) fn require_takeover(&mut self, hosts: &[(&Host, &HostFacts)]) -> Result<(), Halt> {
        if !hosts.is_empty() {
            self.require_consent()?;
            // `replace` and `restore` have warnings of their own.
            if matches!(self.request.intent, Intent::Repair) {
                self.warn_of_other_versions();
            }
        }
        self.require_replaceable(hosts)
    }

    fn require_replaceable(&mut self, hosts: &[(&Host, &HostFacts)]) -> Result<(), Halt> {
        for (host, facts) in hosts {
            require_read(self.cluster, host, facts)?;
            if let Some(path) = expired_source(host, facts, self.cluster.local.begun) {
                return Err(refused(AdoptionObstacle::ExpiredCertificate {
                    path: path.to_string(),
                    host: host.name.clone(),
                }));
            }
            self.require_same_unit(host, facts)?;
        }
        Ok(())
    }

    /// Fails unless our unit can take the place of the member's, and the host can bring that back. Announces what the user has to know.
    pub(crate) fn require_same_unit(&mut self, host: &Host, facts: &HostFacts) -> Result<(), Halt> {
        require_read(self.cluster, host, facts)?;
        if let Some(other) = &facts.path_problems.beside_log {
            return Err(refused(AdoptionObstacle::SharedLogFolder {
                host: host.name.clone(),
                other_file: quoted(other),
            }));
        }
        require_own_drop_ins(host, facts)?;
        self.remarks.push(Remark::Warning(TURN_OFF.to_owned()));
        let had_v2 =
            facts.service.started.as_ref().and_then(|started| started.version.as_ref()).is_some_and(version::is_old);
        if had_v2 && !host.settings.contains_key("enable-v2") {
            self.remarks.push(Remark::Warning(
                "the v2 API ends: health checks and clients that call `/v2/…` get 404".to_owned(),
            ));
        }
        Ok(())
    }

    /// Checks the hosts on which these passes change the files of the old installation.
    pub(crate) fn require_takeover_for(&mut self, passes: &[Pass]) -> Result<(), Halt> {
        let mut hosts = found(self.cluster);
        let changes = |pass: &Pass, host: &Host| match &pass.step {
            Step::Leave(name) | Step::Join(name) | Step::Prepare(name) => *name == host.name,
            _ => false,
        };
        hosts.retain(|(host, _)| passes.iter().any(|pass| changes(pass, host)));
        self.require_takeover(&hosts)
    }

    /// Whether the restarts of a takeover interrupt the service. Refuses that unless the user allows it.
    pub(crate) fn takeover_is_outage(&self) -> Result<bool, Halt> {
        let awaits = self.cluster.observed().any(|(_, facts)| facts.installation().awaits_takeover());
        let are_two = awaits && self.cluster.members.as_ref().is_some_and(|members| members.voters() == 2);
        if are_two && self.request.take_over != TakeOver::WithOutage {
            return Err(refused(AdoptionObstacle::TwoMembers));
        }
        Ok(are_two)
    }

    /// The pass that takes over the members that a rescue has left as they were, if the user wants that. After a remedy, an obstacle is
    /// only a warning.
    pub(crate) fn take_over_rest(&mut self) -> Result<Option<Pass>, Halt> {
        let awaits = self.cluster.observed().any(|(_, facts)| facts.installation().awaits_takeover());
        if !awaits || !self.takes_over() || self.evidence.done.contains(&Step::TakeOver) {
            return Ok(None);
        }
        let is_optional = !self.evidence.done.is_empty() && !matches!(self.request.intent, Intent::Certificates { .. });
        match self.rest() {
            Err(Halt::Refused(error)) if is_optional => {
                self.remarks
                    .push(Remark::Warning(format!("the other members are not taken over: {}", with_hint(&error))));
                Ok(None)
            }
            pass => pass.map(Some),
        }
    }

    /// Says that a takeover follows, since no plan shows that before these passes are done.
    pub(crate) fn announce_takeover(&mut self, passes: &[Pass]) {
        let comes_first =
            |pass: &Pass| matches!(pass.step, Step::Repair(..) | Step::ChangePki(_) | Step::Join(_) | Step::Leave(_));
        let is_ahead = passes.last().is_some_and(|last| last.decides_again && comes_first(last));
        if is_ahead && self.takes_over() && !found(self.cluster).is_empty() {
            self.remarks.push(Remark::Note(FOLLOWS.to_owned()));
        }
    }

    fn rest(&mut self) -> Result<Pass, Halt> {
        self.require_replaceable(&found(self.cluster))?;
        self.require_rolling()?;
        self.warn_of_other_versions();
        let (playbook, inventory) =
            (Playbook::built_in("deploy")?.without_backup_job(), Arc::new(deployed(self.cluster, None)));
        Ok(Pass {
            outage: self.takeover_is_outage()?,
            decides_again: true,
            ..Pass::new(Step::TakeOver, playbook, &inventory)
        })
    }

    /// Refuses members that cannot run beside one of ours.
    pub(crate) fn require_rolling(&self) -> Result<(), Halt> {
        self.too_old().map_or(Ok(()), |old| self.require_outage(&old, TakeOver::Rolling))
    }
}

fn require_read(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Result<(), Halt> {
    if !is_guessed(host, facts) {
        return Ok(());
    }
    Err(refused(AdoptionObstacle::NotRead {
        host: host.name.clone(),
        adopt_command: adopt_again(cluster.inventory, ""),
    }))
}

/// An error and its hint in one line.
pub(crate) fn with_hint(error: &TaskError) -> String {
    use common::error::{Explain as _, line};
    [line(error)].into_iter().chain(error.hint()).collect::<Vec<_>>().join("; ")
}

/// Fails if a drop-in would stay in effect that a rollback cannot bring back.
fn require_own_drop_ins(host: &Host, facts: &HostFacts) -> Result<(), Halt> {
    let (layout, name) = (HostLayout::of(host), &host.name);
    let own = format!("{}.d/", layout.unit_file());
    let template = host.service.split_once('@').map(|(stem, _)| format!("/{stem}@.service.d/"));
    let is_of_unit = |path: &str| {
        path.contains(&format!("/{}.d/", layout.unit)) || template.as_ref().is_some_and(|folder| path.contains(folder))
    };
    match facts.unit.drop_ins.split(' ').find(|path| is_of_unit(path) && !path.starts_with(&own)) {
        Some(path) => Err(refused(AdoptionObstacle::SharedDropIn {
            path: path.to_string(),
            name: name.to_string(),
            own: own.to_string(),
        })),
        None => Ok(()),
    }
}
