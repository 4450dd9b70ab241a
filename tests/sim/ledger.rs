//! The simulation's own account of the last deploy, by which it judges a rollback. It never reads the hosts' records of specs.

use crate::host_files::{HostFiles, name};
use crate::machine::Disk;
use crate::site::Site;
use etcd::identity::{ClusterId, MemberId};
use std::collections::{BTreeMap, BTreeSet};

/// What the inventory decides about a generation: its options, unit and release, but no certificates or checks of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup(BTreeSet<String>);

impl Setup {
    /// `None` for the rest that `destroy` leaves.
    pub fn of(files: &HostFiles) -> Option<Self> {
        let is_check = |option: &str| option.contains("_CRL_FILE=") || option.ends_with(pki::PEER_NAME);
        let options = files.environment.options.iter().filter(|option| !is_check(option));
        let others = [files.generation.release_folder()?.to_owned(), format!("unit {}", files.unit.sha256)];
        Some(Self(options.cloned().chain(others).collect()))
    }

    /// That of the active files, unless they come from a change that was never confirmed.
    fn confirmed(disk: &Disk) -> Option<Self> {
        Self::of(disk.generations.get(disk.fallback.as_ref().or(disk.active.as_ref())?)?)
    }
}

#[derive(Debug, Clone, Default)]
pub struct Ledger {
    /// The inventory of the current run, if that is a deploy.
    pub deploying: Option<String>,
    /// Whether a history has begun a deploy that is to fail, and no host has begun an activation since.
    pub failed_early: bool,
    /// The inventory of the last deploy, as long as another run can continue that deploy.
    unfinished: Option<String>,
    /// The hosts that the last deploy has changed, by place.
    changed: BTreeMap<usize, Changed>,
}

#[derive(Debug, Clone)]
struct Changed {
    /// A restore makes another cluster, which has no deploy to undo.
    cluster: ClusterId,
    before: Setup,
    /// One for each pass.
    after: Vec<Setup>,
}

impl Ledger {
    /// A host begins to activate this generation.
    pub fn note_activation(&mut self, place: usize, disk: &Disk, generation: &str) {
        if self.deploying.is_none() {
            return;
        }
        self.failed_early = false;
        if self.unfinished != self.deploying {
            self.unfinished.clone_from(&self.deploying);
            self.changed.clear();
        }
        if let Some((data, before)) = disk.data.as_ref().zip(Setup::confirmed(disk)) {
            let new = Changed { cluster: data.cluster, before, after: Vec::new() };
            self.changed.entry(place).or_insert(new).after.extend(disk.generations.get(generation).and_then(Setup::of));
        }
    }

    /// The next deploy that changes a host is a new one, even with the same inventory.
    pub fn end_deploy(&mut self) {
        self.unfinished = None;
    }

    pub fn forget_host(&mut self, place: usize) {
        self.changed.remove(&place);
    }

    /// What a host has to run after a rollback.
    fn target(&self, place: usize, disk: &Disk) -> Option<Setup> {
        let (active, cluster) = (Setup::of(disk.files()?)?, disk.data.as_ref()?.cluster);
        match self.changed.get(&place) {
            Some(changed) if changed.cluster == cluster && changed.after.contains(&active) => {
                Some(changed.before.clone())
            }
            _ => Setup::confirmed(disk),
        }
    }
}

fn member_ids(site: &Site) -> Vec<MemberId> {
    site.clusters.iter().flat_map(|cluster| &cluster.members).map(|member| member.id).collect()
}

/// Whether the member runs with this setup. The error has the difference.
pub fn runs_with(site: &Site, place: usize, expected: &Setup) -> Result<(), String> {
    let machine = &site.machines[place];
    let running = machine.disk.files().filter(|files| machine.runs() == files.environment.digest.as_deref());
    let actual = running.and_then(Setup::of).ok_or_else(|| format!("{} does not run its files", name(place)))?;
    if actual == *expected {
        return Ok(());
    }
    Err(format!("{} has {:?} instead of {:?}", name(place), &actual.0 - &expected.0, &expected.0 - &actual.0))
}

/// Whether the last deploy is undone on these hosts since `before`, and nothing else.
pub fn has_undone_last_deploy(site: &Site, before: &Site, hosts: &[usize], only_cleans_up: bool) -> Result<(), String> {
    if member_ids(site) != member_ids(before) {
        return Err("the cluster has other members".to_owned());
    }
    for &place in hosts {
        let (was, is) = (&before.machines[place], &site.machines[place]);
        let target = if only_cleans_up { Setup::confirmed(&was.disk) } else { before.ledger.target(place, &was.disk) };
        // A running timer may confirm a change, or roll it back, at any moment.
        if let Some(target) = target.filter(|_| was.timer.is_none()) {
            runs_with(site, place, &target)?;
        }
        let lets_back_in = |(old, new): (&HostFiles, &HostFiles)| {
            !old.revoked.is_subset(&new.revoked) || (old.trust.has_dropped_old() && !new.trust.has_dropped_old())
        };
        if !was.disk.unconfirmed() && was.disk.files().zip(is.disk.files()).is_some_and(lets_back_in) {
            return Err(format!("{} accepts certificates that it has refused before", name(place)));
        }
    }
    Ok(())
}
