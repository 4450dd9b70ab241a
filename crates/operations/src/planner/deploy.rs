//! The passes of a deploy: lost members leave, stopovers lead to the inventory's version, and members that serve leave last.

pub(crate) mod move_old;
pub(crate) mod peer_addresses;
pub(crate) mod transitions;

use super::evidence::Halt;
use super::membership::leave;
use super::next_pass::Decision;
use super::pass::{Pass, Step};
use crate::playbook::Playbook;
use crate::request::NamedHost;
use common::words::ValueProblem;
use hosts::fleet::TaskError;
use model::cluster::health::UnknownHost;
use model::desired::stopovers::{Stopover, stopovers};
use model::desired::upgrade::{Choice, stopover_candidates};

impl Decision<'_> {
    /// Lost members leave first, since etcd adds none while a voter is down. Those that serve leave last, so that the cluster can
    /// spare a member all the time.
    pub(crate) fn deploy(&self, playbook: &Playbook, upgrade: &Choice, prune: bool) -> Result<Vec<Pass>, Halt> {
        let (inventory, done) = (&self.request.inventory, &self.evidence.done);
        let members = self.cluster.members.as_deref().filter(|_| prune);
        let mut unknown = members.map(|members| members.unknown_hosts()).unwrap_or_default();
        unknown.retain(|host| !done.contains(&Step::Leave(host.name.clone())));
        let is_deployed = done.contains(&Step::Deploy);
        let (last, first): (Vec<_>, Vec<_>) = unknown.into_iter().partition(|host| host.serves || is_deployed);
        let leaving = |hosts: Vec<UnknownHost>| -> Result<Vec<Pass>, Halt> {
            let pass = |UnknownHost { name, address, serves }| {
                // The deploy repairs the others, and checks their health.
                let playbook =
                    if serves { Playbook::built_in("remove")? } else { Playbook::built_in("remove")?.without_health() };
                leave(inventory, &NamedHost { name, address: Some(address) }, playbook)
            };
            hosts.into_iter().map(pass).collect()
        };
        let mut passes = leaving(first)?;
        // Whether a takeover is an outage depends on the number of members that stay.
        if self.takes_over()
            && let Some(last) = passes.last_mut()
        {
            last.decides_again = true;
        }
        if !is_deployed {
            passes.extend(self.transitions(playbook)?);
            passes.extend(self.versions(playbook, upgrade, prune)?);
        }
        // The first of them is the takeover.
        if let Some(first) = passes.iter_mut().find(|pass| pass.version().is_some()).filter(|_| self.takes_over()) {
            first.outage |= self.takeover_is_outage()?;
        }
        passes.extend(leaving(last)?);
        Ok(passes)
    }

    /// A pass for each version on the way to the inventory's.
    fn versions(&self, playbook: &Playbook, upgrade: &Choice, prune: bool) -> Result<Vec<Pass>, Halt> {
        let (desired, limit) = (&self.request.inventory, &self.request.limit);
        let members = self.cluster.versions();
        let unnamed = stopover_candidates(&members, &desired.version, upgrade);
        let mut upgrade = upgrade.clone();
        for candidates in &unnamed {
            upgrade.via.push(self.evidence.release(candidates)?);
        }
        let route = stopovers(desired, limit, &upgrade, &members).map_err(TaskError::refused)?;
        let pass = |(inventory, mut warnings): Stopover| {
            let version = &inventory.version;
            if let Some(candidates) = unnamed.iter().find(|candidates| candidates.fallbacks.contains(version)) {
                warnings.extend(candidates.warning(version));
            }
            let step = if *version == desired.version { Step::Deploy } else { Step::Stopover(version.clone()) };
            if self.evidence.done.contains(&step) {
                return Err(ValueProblem::new(format!("not all members run etcd {version} yet")).into());
            }
            let decides_again = prune || step != Step::Deploy;
            Ok(Pass { decides_again, warnings, ..Pass::new(step, playbook.clone(), &inventory).within(limit) })
        };
        Ok(route.into_iter().map(pass).collect::<Result<_, TaskError>>()?)
    }
}
