//! The passes in which members leave, join, or move to another host.

use super::evidence::Halt;
use super::guards::found_certificates::can_issue;
use super::next_pass::Decision;
use super::pass::{Edit, Pass, Step};
use super::repair::{dispute, suspicion};
use super::take_over::found;
use crate::playbook::Playbook;
use crate::request::NamedHost;
use common::error::ExitStatus;
use diagnosis::refusal::RestoreObstacle;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::Found;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::left_out::left_out;
use model::cluster::own_writes::Suspicion;
use model::cluster::replacement::{Order, Refused, Replacement};
use model::host::OtherHost;
use model::inventory::{Host, Inventory, NoSuchHost, with_address, with_host, without_certificates, without_host};
use std::slice;
use std::sync::Arc;

/// The pass in which a member leaves. A host that the inventory lacks gets the settings that all hosts have.
pub(crate) fn leave(inventory: &Arc<Inventory>, host: &NamedHost, playbook: Playbook) -> Result<Pass, Halt> {
    let name = &host.name;
    let inventory = match (inventory.host(name), &host.address) {
        (Some(known), Some(address)) if known.address != *address => {
            let problem = format!("`{name}` has the address {} in the inventory", known.address);
            let hint = "to remove another member with that name, use its ID as the name: `etcd-ha etcdctl member list` shows it";
            return Err(TaskError::problem(ExitStatus::Usage, problem, hint).into());
        }
        (Some(_), _) => inventory.clone(),
        (None, address) => {
            let text = address.as_ref().and_then(|address| with_host(inventory.written(), name, address));
            Arc::new(inventory.edited(&text.ok_or_else(|| NoSuchHost::among(inventory, name))?)?)
        }
    };
    let mut pass = Pass::new(Step::Leave(name.clone()), playbook, &inventory).on(name);
    pass.scope.leaving = Some(name.clone());
    Ok(pass)
}

/// The part of a join that checks the host and gives it its files.
fn preparation(join: &Pass, host: &str) -> Pass {
    Pass { step: Step::Prepare(host.to_owned()), playbook: join.playbook.clone().preparation(), ..join.clone() }
}

/// The change of the inventory after a member has left.
fn after_leaving(inventory: &Inventory, name: &str, new: String) -> Edit {
    let done = match without_host(&new, name) {
        Some(_) => format!("changed the address of {name} in"),
        None => format!("removed {name} from"),
    };
    Edit {
        old: inventory.written().to_owned(),
        new,
        by_hand: format!("remove `{name}` from its `hosts` by hand"),
        notes: vec![format!("{done} {}", inventory.path.display())],
    }
}

impl Decision<'_> {
    /// The version of the members that stay when the host `anew` gets a new one, if the inventory's is too old to join them.
    pub(crate) fn joinable_version(&self, inventory: &Inventory, anew: Option<&str>) -> Option<semver::Version> {
        let reports = self.cluster.members.iter().flat_map(|members| members.reports());
        let staying = reports.filter(|(probe, _)| Some(probe.host.as_str()) != anew);
        staying
            .filter_map(|(_, report)| report.status.version.parse::<semver::Version>().ok())
            .min()
            .filter(|oldest| oldest.minor > inventory.version.minor)
    }

    /// The passes that `change` decides on, and then the takeover of the other members, if the user wants that.
    pub(crate) fn change_members(
        &mut self,
        change: impl FnOnce(&Self) -> Result<Vec<Pass>, Halt>,
    ) -> Result<Vec<Pass>, Halt> {
        let Some(last) = self.evidence.done.last() else {
            let mut passes = change(self)?;
            if passes.iter().any(|pass| pass.playbook.stages_config()) {
                self.require_rolling()?;
            }
            self.require_takeover_for(&passes)?;
            let others =
                found(self.cluster).iter().any(|(host, _)| passes.iter().all(|pass| !pass.limit.contains(&host.name)));
            if let Some(last) = passes.last_mut().filter(|_| self.takes_over() && others) {
                last.decides_again = true;
            }
            return Ok(passes);
        };
        Ok(if *last == Step::TakeOver { Vec::new() } else { Vec::from_iter(self.take_over_rest()?) })
    }

    /// The pass in which a host gets a new member. It may have data of one that was removed.
    fn join(&self, inventory: &Inventory, name: &str) -> Result<Pass, Halt> {
        let (inventory, warning) = self.as_running(inventory, Some(name));
        let pass = Pass::new(Step::Join(name.to_owned()), Playbook::built_in("replace")?, &Arc::new(inventory));
        Ok(Pass { warnings: Vec::from_iter(warning), ..pass.on(name) })
    }

    pub(crate) fn remove(&self, host: &NamedHost, forget: bool) -> Result<Pass, Halt> {
        let (inventory, name) = (&self.request.inventory, &host.name);
        let is_meant = |other: &OtherHost| {
            let named = host.address.as_ref().map_or(other.name == *name, |address| other.address == *address);
            named && inventory.host(name).is_none()
        };
        let left_out = left_out(inventory, self.cluster.observed().map(|(_, facts)| facts)).into_iter().find(is_meant);
        if forget {
            let Some(other) = &left_out else {
                let problem = format!("no restore has left out `{name}`");
                return Err(TaskError::problem(ExitStatus::Usage, problem, "run the command without `--forget`").into());
            };
            if !self.evidence.answering(slice::from_ref(other))?.is_empty() {
                return Err(TaskError::refused(RestoreObstacle::ForgottenAnswers { host: name.clone() }).into());
            }
        }
        let host =
            NamedHost { name: name.clone(), address: left_out.map(|other| other.address).or(host.address.clone()) };
        // A similar name would be that of a member that the user wants to keep.
        if host.address.is_none() && inventory.host(name).is_none() {
            let hint =
                format!("for a host that has left the inventory, add its address: `etcd-ha remove {name}=ADDRESS`");
            return Err(
                TaskError::problem(ExitStatus::Usage, NoSuchHost::among(inventory, name).to_string(), hint).into()
            );
        }
        let pass = leave(inventory, &host, Playbook::built_in(if forget { "remove-forget" } else { "remove" })?)?;
        Ok(Pass {
            edit: without_host(inventory.written(), name).map(|new| after_leaving(inventory, name, new)),
            ..pass
        })
    }

    /// Whether the host's member looks intact, but must not start: it may have writes that the others lack.
    fn must_not_start(&self, name: &str) -> Result<bool, Halt> {
        let Some(host) = self.request.inventory.host(name) else { return Ok(false) };
        Ok(suspicion(self.cluster, host) != Some(Suspicion::Differs)
            && dispute(self.cluster, self.evidence, host)?.is_some())
    }

    fn replace_in_place(&self, name: &str) -> Result<Vec<Pass>, Halt> {
        let inventory = &self.request.inventory;
        let join = self.join(inventory, name)?;
        if !self.must_not_start(name)? {
            return Ok(vec![join]);
        }
        // The join refuses a host with intact data, so the member leaves first.
        let mut prepare = preparation(&join, name);
        prepare.playbook = prepare.playbook.accepting_intact_data();
        let host = NamedHost { name: name.to_owned(), address: None };
        Ok(vec![prepare, leave(inventory, &host, Playbook::built_in("remove")?.without_health())?, join])
    }

    /// If the old member serves, it leaves last, so that the cluster can spare a member all the time.
    pub(crate) fn replace(&self, old: &str, with: Option<&NamedHost>) -> Result<Vec<Pass>, Halt> {
        let inventory = &self.request.inventory;
        let Some(new) = with else { return self.replace_in_place(old) };
        let (text, is_known) = (inventory.written(), inventory.host(&new.name).is_some());
        if !is_known && new.address.is_none() {
            return Err(Refused::NoAddress(new.name.clone()).into());
        }
        self.evidence.require_hashes(true)?;
        let members = self.cluster.members.as_deref().ok_or_else(|| Refused::NoHost(old.to_owned()))?;
        let order = self.replacement(old, new, members)?.order(inventory, members)?;
        let with_new = match &new.address {
            _ if order == Order::JoinOnly => return Ok(vec![self.join(inventory, &new.name)?]),
            Some(address) if !is_known => with_host(text, &new.name, address),
            Some(address) if new.name == old => with_address(text, old, address).map(|moved| {
                // The old host's certificates are gone with it, and name its address.
                let is_issued = inventory.host(old).is_some_and(|host| can_issue(self.cluster, host));
                without_certificates(&moved, |name| is_issued && name == old).unwrap_or(moved)
            }),
            _ => Some(text.to_owned()),
        };
        let with_new = with_new.ok_or(Refused::NoPlace)?;
        let has_both = inventory.host(old).is_some() && new.name != old;
        let moved = if has_both { without_host(&with_new, old).ok_or(Refused::NoPlace)? } else { with_new.clone() };
        let after = Arc::new(inventory.edited(&moved)?);
        self.require_other_data(old, after.host(&new.name).ok_or(Refused::NoPlace)?, members)?;
        // The user may have taken the old host out of the inventory already.
        let address = members.unknown_hosts().into_iter().find(|host| host.name == old).map(|host| host.address);
        let leave_from = |inventory: &Arc<Inventory>, playbook| -> Result<Pass, Halt> {
            let pass = leave(inventory, &NamedHost { name: old.to_owned(), address: address.clone() }, playbook)?;
            Ok(Pass { edit: Some(after_leaving(inventory, old, moved.clone())), ..pass })
        };
        if order == Order::JoinFirst {
            let both = Arc::new(inventory.edited(&with_new)?);
            let by_hand = format!("add `{}` to its `hosts` by hand", new.name);
            let edit =
                (with_new != text).then(|| Edit { old: text.to_owned(), new: with_new, by_hand, notes: Vec::new() });
            return Ok(vec![
                Pass { edit, ..self.join(&both, &new.name)? },
                leave_from(&both, Playbook::built_in("remove")?)?,
            ]);
        }
        let join = self.join(&after, &new.name)?;
        let prepare = preparation(&join, &new.name);
        Ok(vec![prepare, leave_from(inventory, Playbook::built_in("remove")?.without_health())?, join])
    }

    /// What is known of the old member.
    fn replacement<'r>(
        &self,
        old: &'r str,
        new: &'r NamedHost,
        members: &ClusterHealth,
    ) -> Result<Replacement<'r>, Halt> {
        let is_wrong = members.has_wrong_data(old);
        let host = self.request.inventory.host(old).filter(|_| !is_wrong);
        let serves = match host {
            Some(_) if members.member(old).is_some_and(MemberHealth::serves) => true,
            // This machine may be the only one that cannot reach it, or the only one that can.
            Some(host) => self
                .evidence
                .answering(&[OtherHost::of(host)])?
                .iter()
                .any(|(_, report)| report.is_none_or(|report| report.status.leader.is_some())),
            None => members.unknown_hosts().iter().any(|host| host.name == old && host.serves),
        };
        let stopped = host
            .zip(self.cluster.facts.of(old).required().ok())
            .is_some_and(|(host, facts)| facts.has_wal() && facts.unit.stopped() && !Found::on(host, facts).is_lost());
        let stopped = stopped && !self.must_not_start(old)?;
        Ok(Replacement { old, name: &new.name, address: new.address.as_deref(), serves, stopped })
    }

    /// Fails if the new host is the old one under another address, or a clone of it.
    fn require_other_data(&self, old: &str, new: &Host, members: &ClusterHealth) -> Result<(), Halt> {
        let reached = self.evidence.reached(slice::from_ref(new))?;
        let there = reached.first().and_then(|(host, facts)| Found::on(host, facts).wal).map(|wal| wal.member);
        if members.list().iter().any(|member| member.name == old && Some(member.id) == there) {
            return Err(Refused::SameData(old.to_owned()).into());
        }
        Ok(())
    }
}
