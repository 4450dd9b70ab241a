//! What has to hold after each round of the job.

use super::world::{HOSTS, QUOTA, World};
use crate::catalog::Stored;
use crate::choose::doubt::{Doubt, find_doubt_about_newest};
use crate::retention::rules;
use etcd::snapshot::history::{Break, Condition, Entry, Step, breaks};
use std::collections::{BTreeMap, BTreeSet};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// What the test knows without the job's own notes.
#[derive(Default)]
pub struct Judge {
    scheduled: BTreeSet<String>,
    /// On each host, the last backup before each restore.
    before_restores: BTreeSet<String>,
    /// The hosts that have taken the last backups, while two or more had room.
    takers: Vec<usize>,
    pub keys_fell_at: i64,
    /// For each rule, its first violation.
    pub violations: BTreeMap<&'static str, String>,
}

/// One host's folder in one round. The lists have the newest first.
struct Folder {
    host: usize,
    /// The backups from before the round, and any new one.
    all: Vec<Stored>,
    deleted: BTreeSet<String>,
    has_taken: bool,
    free_before: i64,
    free_after: i64,
}

fn list_names<'a>(backups: impl IntoIterator<Item = &'a Stored>) -> BTreeSet<String> {
    backups.into_iter().map(|backup| backup.file.clone()).collect()
}

fn seconds(backup: &Stored) -> i64 {
    backup.taken().unwrap().unix_timestamp()
}

fn least_free(world: &World) -> i64 {
    2 * world.database + 1024
}

/// The backups that the controller would delete if it knew these `entries` of them.
fn expire_as_controller(world: &World, backups: &[Stored], mut entries: Vec<Entry>) -> BTreeSet<String> {
    let keep = Some(world.inventory.backup.keep_on_members());
    loop {
        match rules::next(backups, &entries, keep, Some(world.cluster_id)) {
            Step::Read(position) => entries[position].condition = Condition::Intact,
            Step::Delete(expired) => return list_names(expired.iter().map(|position| &backups[*position])),
        }
    }
}

impl Judge {
    pub fn note_restore(&mut self, world: &World) {
        for host in 0..HOSTS {
            self.before_restores.extend(list_names(world.list_backups(host).first()));
        }
    }

    fn require(&mut self, holds: bool, rule: &'static str, evidence: impl FnOnce() -> String) {
        if !holds {
            self.violations.entry(rule).or_insert_with(evidence);
        }
    }

    /// Runs a round, and checks all rules.
    pub fn play_round(&mut self, world: &mut World, is_scheduled: bool) {
        let before: Vec<Vec<Stored>> = (0..HOSTS).map(|host| world.list_backups(host)).collect();
        // A deleted backup loses its marks.
        let is_of_default_job = |host: usize, backup: &Stored| world.has_mark(host, &backup.file, "by-default-job");
        let mut left_alone = BTreeSet::new();
        for (host, backups) in before.iter().enumerate().filter(|_| world.inventory.backup.is_default_job) {
            left_alone.extend(list_names(backups.iter().filter(|backup| !is_of_default_job(host, backup))));
        }
        if is_scheduled {
            world.trigger = world.round + 1;
        }
        let output = world.run_round();
        let mut folders = Vec::new();
        for host in world.live_hosts() {
            let after = world.list_backups(host);
            let old_names = list_names(&before[host]);
            let new: Vec<Stored> = after.iter().filter(|backup| !old_names.contains(&backup.file)).cloned().collect();
            if is_scheduled {
                self.scheduled.extend(list_names(&new));
            }
            let mut folder = Folder {
                host,
                all: [&new[..], &before[host]].concat(),
                deleted: &old_names - &list_names(&after),
                has_taken: !new.is_empty(),
                free_before: world.free_space(host, &before[host]),
                free_after: world.free_space(host, &after),
            };
            self.require(folder.deleted.is_disjoint(&left_alone), "backups of an earlier schedule stay", || {
                output.clone()
            });
            folder.all.retain(|backup| !left_alone.contains(&backup.file));
            folders.push(folder);
        }
        for folder in &folders {
            let evidence =
                format!("round {}, host {}, deleted {:?}: {output}", world.round, folder.host, folder.deleted);
            self.check_folder(world, folder, &evidence);
        }
        self.check_takers(world, &folders, &output);
        self.check_latest(world);
    }

    fn check_folder(&mut self, world: &World, folder: &Folder, evidence: &str) {
        let Folder { all, deleted, .. } = folder;
        let entries: Vec<Entry> = all.iter().map(Stored::entry).collect();
        let mut without_falls = entries.clone();
        for (entry, backup) in without_falls.iter_mut().zip(all) {
            entry.point.keys = Some(1);
            entry.mark = self.before_restores.contains(&backup.file).then_some(Break::Cluster);
        }
        let expired = expire_as_controller(world, all, entries.clone());
        let expired_without_falls = expire_as_controller(world, all, without_falls);
        let mut require = |holds: bool, rule: &'static str| self.require(holds, rule, || evidence.to_owned());
        if folder.has_taken {
            require(expired.is_subset(deleted), "the job deletes what the controller would");
            require((&expired_without_falls - deleted).len() <= 3, "3: protected backups are bounded");
        }
        let has_ample_room = folder.free_before >= QUOTA + 1024 + 2 * world.database;
        if !deleted.is_subset(&expired_without_falls) {
            let has_made_room = folder.has_taken || folder.free_after >= least_free(world);
            let is_nearly_full = folder.free_before < world.database + 256;
            require(!has_ample_room, "the job keeps what the controller would");
            require(has_made_room || is_nearly_full, "5: every deletion achieves something");
        }
        if has_ample_room && world.inventory.backup.keep.is_none() {
            let is_whole = self.list_scheduled_of_last_periods(all).is_disjoint(deleted);
            self.require(is_whole, "1: extra rounds displace no scheduled backup", || evidence.to_owned());
        }
        let is_protected = self.list_protected(all, &entries).is_disjoint(deleted);
        self.require(is_protected, "3: the last backups before losses stay", || evidence.to_owned());
    }

    fn list_scheduled_of_last_periods(&self, backups: &[Stored]) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for period in [HOUR, DAY] {
            let mut scheduled: Vec<&Stored> =
                backups.iter().filter(|backup| self.scheduled.contains(&backup.file)).collect();
            scheduled.dedup_by_key(|backup| seconds(backup) / period);
            names.extend(list_names(scheduled.into_iter().take(5)));
        }
        names
    }

    /// The last backups before restores and before the newest two falls, and the one with the most keys before a fall.
    fn list_protected(&self, backups: &[Stored], entries: &[Entry]) -> BTreeSet<String> {
        let mut before_falls = Vec::new();
        for (backup, kind) in backups.iter().zip(breaks(entries)) {
            if kind == Some(Break::Keys) && !self.before_restores.contains(&backup.file) {
                before_falls.push(backup);
            }
        }
        let largest = before_falls.iter().rev().max_by_key(|backup| backup.entry().point.keys);
        &list_names(before_falls.iter().take(2).chain(largest).copied()) | &self.before_restores
    }

    fn check_takers(&mut self, world: &World, folders: &[Folder], output: &str) {
        let evidence = || format!("round {}: {output}", world.round);
        let takers: Vec<usize> = folders.iter().filter(|folder| folder.has_taken).map(|folder| folder.host).collect();
        let hosts_with_room = folders.iter().filter(|folder| folder.free_before >= least_free(world)).count();
        self.require(hosts_with_room == 0 || !takers.is_empty(), "5: a small disk gets a backup", evidence);
        self.require(takers.len() <= 1, "one member takes the backup", evidence);
        if hosts_with_room < 2 {
            self.takers.clear();
            return;
        }
        self.takers.extend(takers);
        let has_three_in_a_row =
            self.takers.last_chunk().is_some_and(|[first, second, third]| first == second && second == third);
        self.require(!has_three_in_a_row, "2: losing one host costs at most two rounds", evidence);
    }

    /// The clients write before each round, so each backup has new writes.
    fn check_latest(&mut self, world: &World) {
        let mut backups: Vec<Stored> = (0..HOSTS).flat_map(|host| world.list_backups(host)).collect();
        backups.retain(|backup| backup.entry().point.cluster == Some(world.cluster_id));
        backups.sort_by_key(|backup| -seconds(backup));
        let since_fall: Vec<i64> = backups.iter().map(seconds).filter(|taken| *taken > self.keys_fell_at).collect();
        let [newest, _, .., oldest] = since_fall[..] else { return };
        let doubt = find_doubt_about_newest(&backups, None);
        let is_refused = matches!(doubt, Some((Doubt::Lost(_), _)));
        let holds = newest - oldest < DAY || !is_refused;
        self.require(holds, "4: an old clean-up is no accident", || format!("round {}: {doubt:?}", world.round));
    }
}
