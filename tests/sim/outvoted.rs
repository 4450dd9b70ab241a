//! Most members have started with empty disks, and have founded the cluster again. Only one still has the earlier writes.

use crate::command::Command;
use crate::host_files::{MAX_HOSTS, name};
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use crate::sequence::Sequence;
use crate::site::Site;
use diagnosis::remedy::Remedy;
use etcd::api::KeyHash;
use model::cluster::compare::{Answer, Comparison};
use model::cluster::health::{ClusterHealth, Findings};
use model::cluster::own_writes::{Effort, OwnWrites, Sides, Suspect};
use operations::Data;

pub fn has_own_writes(site: &Site, place: usize) -> bool {
    site.machines[place].disk.data.as_ref().is_some_and(|data| data.has_own_writes)
}

/// Whether the host has the data of a cluster that is not the user's.
pub fn has_unrelated_data(site: &Site, place: usize) -> bool {
    site.cluster_of_data(place).is_some_and(|cluster| site.clusters[cluster].is_unrelated)
}

/// The health with these findings, and with those of a comparison of the members by hash.
pub fn with_hashes(site: &Site, health: ClusterHealth, mut findings: Findings) -> ClusterHealth {
    let Some(outvoted) = (0..site.machines.len()).find(|place| has_own_writes(site, *place)) else {
        return if findings.files_gone.is_empty() { health } else { health.with_findings(&findings) };
    };
    let hash = |host: &String| Answer::Hash(KeyHash { hash: u32::from(*host == name(outvoted)), compacted: -1 });
    let readable = health.reports().filter(|(_, report)| report.read.is_ok());
    let answers: Vec<_> = readable.map(|(probe, _)| (probe.host.clone(), hash(&probe.host))).collect();
    findings.record(&Comparison::of(1, &answers), &health);
    health.with_findings(&findings)
}

pub fn compare_data(site: &mut Site, suspect: &Suspect, effort: Effort) -> OwnWrites {
    let place = site.addresses.place_of(&suspect.host.address);
    let other_place = site.addresses.place_of(&suspect.other.address);
    let is_readable = site.machines[place].disk.visible_data().is_some_and(|data| !data.damaged);
    let are_unrelated = is_readable && (has_unrelated_data(site, place) || has_unrelated_data(site, other_place));
    if !has_own_writes(site, place) && !are_unrelated {
        return OwnWrites::None;
    }
    site.clients.has_saved_own_writes |= effort == Effort::CompareAndSave;
    OwnWrites::Found(Sides::default())
}

pub fn run_outvoted(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    runner.on_cluster(3, random.next(), with_trace, async |sequence| sequence.outvote(&mut random).await)
}

impl Sequence<'_> {
    async fn outvote(&self, random: &mut Random) {
        let host = random.below(3);
        let is_adopted = random.percent(70);
        let is_stopped = random.percent(50);
        if is_adopted {
            self.adopt();
        }
        self.pause(1000).await;
        {
            let mut site = self.site.borrow_mut();
            site.record(|| format!("FAULT {} is outvoted", name(host)));
            site.machines[host].disk.data.as_mut().unwrap().has_own_writes = true;
            if is_stopped {
                site.stop(host);
            }
            site.settle();
        }
        self.pause(5000).await;
        let mut commands = vec![
            Command::Repair,
            Command::Remove { host, forget: false },
            Command::Replace { host, with: None },
            Command::Replace { host, with: Some(MAX_HOSTS - 1) },
            Command::Restore { data: Data::Survivor { from: None }, without: Vec::new() },
        ];
        if is_adopted {
            commands.extend([Command::Deploy { prune: false }, Command::Playbook("start")]);
        }
        for _ in 0..2 {
            let command = commands.swap_remove(random.below(commands.len()));
            self.run(&Command::TakingOver(command.clone().into()), true).await;
            let mut site = self.site.borrow_mut();
            if !has_own_writes(&site, host) || (is_stopped && site.machines[host].process.is_some()) {
                return site.invariants.report(20, format!("{command:?} has dropped or started the outvoted member"));
            }
        }
        self.choose_a_side(random).await;
    }

    async fn choose_a_side(&self, random: &mut Random) {
        let findings = self.explain().await;
        let choices: Vec<_> =
            findings.iter().flat_map(|finding| &finding.remedies).filter_map(Remedy::command).collect();
        let names: Vec<&str> = choices.iter().map(|command| command.words().0).collect();
        if names != ["recover", "replace"] {
            return self.site.borrow_mut().invariants.report(20, format!("the choices are {choices:?}"));
        }
        self.succeed(&Command::printed(random.pick(&choices))).await;
        self.succeed(&Command::Repair).await;
        let mut site = self.site.borrow_mut();
        if !site.clients.has_saved_own_writes {
            site.invariants.report(20, "no backup has the writes of the outvoted member".to_owned());
        }
    }
}
