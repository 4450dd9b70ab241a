//! All members stop, and each host loses its data, or has it in another place. The first advice must lose no write.

use crate::command::Command;
use crate::controller::Sim;
use crate::host_files::name;
use crate::machine::Disk;
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use common::error::ExitStatus;
use etcd::api::Listed;
use etcd::snapshot::StoredCluster;
use model::cluster::{UnusedData, UnusedDatabase, UnusedLog};
use std::collections::BTreeMap;

const MOVED_FOLDER: &str = "/srv/member";
/// Data goes back, a recovery follows, and a repair finds nothing left.
const MAX_ROUNDS: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Stopped,
    DataMoved,
    NewSystem,
    DataGone,
}

const FATES: [Fate; 4] = [Fate::Stopped, Fate::DataMoved, Fate::NewSystem, Fate::DataGone];

impl Sim<'_> {
    pub fn list_unused_data(&self) -> UnusedData {
        let site = self.site.borrow();
        let mut unused = UnusedData::default();
        for (place, host) in self.places() {
            let Some(data) = &site.machines[place].disk.moved_data else { continue };
            let Some(content) = site.content_of(data) else { continue };
            unused.logs.push(UnusedLog {
                host: host.name.clone(),
                folder: format!("{MOVED_FOLDER}/wal"),
                last_write: 0,
                cluster: data.cluster,
                last_entry: data.log,
            });
            unused.databases.push(UnusedDatabase {
                host: host.name.clone(),
                path: format!("{MOVED_FOLDER}/snap/db"),
                last_write: 0,
                cluster: Some(data.cluster),
                revision: site.revision(content),
                index: data.log,
            });
        }
        unused
    }

    /// What the intact databases say about their clusters.
    pub fn read_databases(&self) -> BTreeMap<String, StoredCluster> {
        let site = self.site.borrow();
        let mut databases = BTreeMap::new();
        for (place, host) in self.places() {
            let Some(data) = site.machines[place].disk.visible_data().filter(|data| !data.damaged) else { continue };
            let Some(content) = site.content_of(data) else { continue };
            let members = site.clusters[content.cluster].members.iter().map(|member| Listed {
                id: member.id,
                name: name(member.place),
                peer_urls: vec![member.peer_url()],
                client_urls: Vec::new(),
                learner: member.learner,
            });
            let stored = StoredCluster {
                members: members.collect(),
                version: None,
                index: data.log,
                index_offset: None,
                is_auth_enabled: false,
            };
            databases.insert(host.name.clone(), stored);
        }
        databases
    }
}

fn meet_fate(site: &mut Site, place: usize, fate: Fate) {
    let machine = &mut site.machines[place];
    match fate {
        Fate::Stopped => {}
        Fate::DataMoved => machine.disk.moved_data = machine.disk.data.take(),
        Fate::NewSystem => {
            machine.disk = Disk { data: machine.disk.data.take(), is_under_new_system: true, ..Disk::default() };
            machine.unit.enabled = false;
            machine.reload();
        }
        Fate::DataGone => site.lose_disk(place),
    }
    site.clear_facts(place);
}

/// Moves data back on the hosts for which the advice has that command. Returns whether there were any.
fn return_moved_data(site: &mut Site, advice: &str) -> bool {
    let mut has_acted = false;
    for place in 0..site.machines.len() {
        if advice.contains(&format!("{} -- mv -T {MOVED_FOLDER} ", name(place))) {
            site.record(|| format!("BY HAND: the data of {} goes back", name(place)));
            let disk = &mut site.machines[place].disk;
            disk.data = disk.moved_data.take();
            site.clear_facts(place);
            has_acted = true;
        }
    }
    has_acted
}

/// Returns whether a repair has ended with success.
async fn follow_first_advice(sequence: &Sequence<'_>) -> bool {
    for _ in 0..MAX_ROUNDS {
        if sequence.run(&Command::Repair, true).await == Some(ExitStatus::Done) {
            return true;
        }
        let advice = sequence.site.borrow().controller.advice.clone();
        if return_moved_data(&mut sequence.site.borrow_mut(), &advice) {
            continue;
        }
        let Some(choice) = advice.split("choice: `etcd-ha ").nth(1).and_then(|rest| rest.split('`').next()) else {
            return false;
        };
        if choice.starts_with("restore") {
            return false;
        }
        sequence.run(&Command::read(choice), true).await;
        sequence.pause(10_000).await;
    }
    false
}

fn play(runner: &Runner, fates: &[Fate]) -> Result<(), String> {
    let is_repaired = std::cell::Cell::new(false);
    let (violation, trace) = runner.on_cluster(fates.len(), 1, true, async |sequence| {
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
        sequence.pause(1000).await;
        {
            let site = &mut *sequence.site.borrow_mut();
            hosts.iter().for_each(|place| site.stop(*place));
            hosts.iter().zip(fates).for_each(|(place, fate)| meet_fate(site, *place, *fate));
            site.settle();
        }
        sequence.pause(5000).await;
        is_repaired.set(follow_first_advice(sequence).await);
    });
    if violation.is_none() && is_repaired.get() { Ok(()) } else { Err(format!("{fates:?}: {violation:?}\n{trace}")) }
}

#[test]
fn data_that_is_still_on_a_host_comes_back_without_a_backup() {
    let mut histories = vec![vec![Fate::DataMoved], vec![Fate::NewSystem]];
    for first in FATES {
        for second in FATES {
            histories.extend(FATES.map(|third| vec![first, second, third]));
        }
    }
    histories.retain(|fates| fates.iter().any(|fate| *fate != Fate::DataGone));
    let runner = Runner::new();
    let failures: Vec<String> = histories.iter().filter_map(|fates| play(&runner, fates).err()).collect();
    assert!(failures.is_empty(), "{} of {} failed:\n{}", failures.len(), histories.len(), failures.join("\n"));
}
