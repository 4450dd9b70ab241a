//! Members that something else has set up.
//!
//! The old installation is the generation `found-0` from the beginning. Until a takeover keeps it, the facts show only its unit.

use crate::act::Step;
use crate::machine::Machine;
use crate::site::Site;
use model::cluster::adopted::recognized;
use model::host::{FOUND, HostFacts, Started, digest_of, is_ours};
use model::inventory::Host;

impl Machine {
    /// Whether the member is a pod whose temporary manifest lets it start without data.
    pub fn is_joining_pod(&self) -> bool {
        self.disk.join.is_some() && self.pod.as_ref().is_some_and(|pod| pod.is_temporary)
    }

    /// Whether the next start is by the old unit.
    pub fn has_old_unit(&self) -> bool {
        self.disk.unit.as_ref().is_some_and(|unit| !is_ours(&unit.text))
    }

    /// Whether the old installation starts the member, or has started it.
    pub fn is_of_others(&self) -> bool {
        self.has_old_unit() || self.runs() == Some(digest_of(FOUND)) || self.disk.hides_found
    }
}

/// Replaces the member's files and its process by those of another tool.
pub fn give_old_installation(site: &mut Site, place: usize) {
    site.has_had_other_units = true;
    let machine = &mut site.machines[place];
    let files = machine.disk.files().expect("it is deployed").of_others();
    machine.process.iter_mut().for_each(|process| process.environment = files.environment.clone());
    let disk = &mut machine.disk;
    (disk.active, disk.generations) = (Some(FOUND.to_owned()), [(FOUND.to_owned(), files)].into());
    (disk.prepared, disk.hides_found, disk.specs) = (false, true, None);
    machine.install_unit();
    site.clear_facts(place);
}

/// Notes that the user allows a takeover in this run.
pub fn agree_to_takeover(site: &mut Site) -> bool {
    site.may_take_over = true;
    true
}

/// Reports a step that changes the old installation without the user's consent.
pub fn check_takeover(site: &mut Site, place: usize, step: &Step) {
    let changes = matches!(
        step,
        Step::KeepFound | Step::InstallUnit | Step::PutAside | Step::Enable | Step::Disable | Step::Restore(_)
    );
    if changes && site.machines[place].disk.hides_found && !site.may_take_over && site.machines[place].pod.is_none() {
        site.invariants.report(19, format!("{step:?} changes the old installation on node{:02}", place + 1));
    }
}

/// The old tool writes its unit again.
pub fn rewrite_unit(site: &mut Site, place: usize) {
    site.record(|| format!("node{:02}: the old unit is back", place + 1));
    let machine = &mut site.machines[place];
    machine.disk.unit = machine.disk.generations.get(FOUND).map(|files| files.unit.clone());
    machine.reload();
    site.clear_facts(place);
}

/// The facts of a host as a script finds them, and as the program then recognizes them.
pub fn as_found(machine: &Machine, host: &Host, mut facts: HostFacts) -> HostFacts {
    let (disk, runs) = (&machine.disk, machine.runs() == Some(digest_of(FOUND)));
    if let Some(found) =
        disk.generations.get(FOUND).filter(|_| runs || (machine.has_old_unit() && machine.process.is_none()))
    {
        let has_program = runs || disk.releases.contains_key(&found.release.version);
        facts.service.started = Some(Started {
            pid: facts.unit.main_pid,
            variables: found.environment.options.iter().cloned().collect(),
            program: has_program.then(|| "/usr/bin/etcd".to_owned()),
            version: found.release.version.parse().ok().filter(|_| has_program),
            ..Started::default()
        });
    }
    if disk.hides_found {
        facts.config.generations.remove(FOUND);
        (facts.config.active, facts.config.environment) = (None, None);
        facts.files.retain(|path, _| !path.starts_with(&host.paths.bin));
        facts.releases.retain(|_, _| disk.prepared);
    }
    crate::pods::add_facts_of_pod(machine, host, &mut facts);
    recognized(host, "prod", facts)
}
