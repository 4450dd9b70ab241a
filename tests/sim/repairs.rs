//! Breaks a cluster in one to three ways, and then does only what `repair` says.

use crate::act::REBOOT_TIME;
use crate::breakage::{BREAKAGES, Breakage, all_faults, index_of_fault};
use crate::command::Command;
use crate::copies::get_files_by_hand;
use crate::enumeration::take_manual_step;
use crate::fault::Fault;
use crate::host_files::name;
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use common::error::ExitStatus;
use diagnosis::manual_step::ManualStep;

const SIZES: [usize; 3] = [1, 3, 5];
/// The seeds up to this one are all ordered pairs, on one host and on two. Later seeds have three faults.
pub const PAIRS: u64 = (SIZES.len() * 2 * BREAKAGES.len() * BREAKAGES.len()) as u64;
pub const MAX_COMMANDS: usize = 3;

/// The number of members, and the faults with their hosts.
fn choose(seed: u64, random: &mut Random) -> (usize, Vec<(usize, usize)>) {
    let (number, all) = (usize::try_from(seed - 1).unwrap(), BREAKAGES.len());
    let size = SIZES[number % SIZES.len()];
    if seed > PAIRS {
        return (size, (0..3).map(|_| (random.below(all), random.below(size))).collect());
    }
    let (first, number) = (random.below(size), number / SIZES.len());
    (size, vec![(number / 2 % all, first), (number / 2 / all, (first + number % 2) % size)])
}

pub fn run_repair(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let (size, faults) = choose(seed, &mut random);
    runner.on_cluster(size, random.next(), with_trace, async |sequence| {
        sequence.pause(1000).await;
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
        let outside = sequence.break_cluster(&faults).await;
        sequence.follow_advice(outside).await;
    })
}

impl Sequence<'_> {
    /// Returns the faults that only a person can end, with their hosts.
    pub async fn break_cluster(&self, faults: &[(usize, usize)]) -> Vec<(usize, Fault)> {
        let mut outside = Vec::new();
        for &(number, host) in faults {
            let (what, breakage) = all_faults()[number];
            self.pause(1000).await;
            self.site.borrow_mut().record(|| format!("FAULT {what} on {}", name(host)));
            match breakage {
                Breakage::Damage(damage) => {
                    let mut site = self.site.borrow_mut();
                    damage(&mut site, host);
                    site.clear_facts(host);
                    site.settle();
                }
                Breakage::Outside(fault) => {
                    let mut site = self.site.borrow_mut();
                    site.start_fault(fault(host));
                    site.no_more_faults();
                    outside.push((host, fault(host)));
                }
                Breakage::Killed(command, trigger) => {
                    self.site.borrow_mut().faults = vec![(trigger, Fault::Killed)];
                    self.run(&command(host), true).await;
                    self.pause(REBOOT_TIME).await;
                }
            }
        }
        self.pause(5000).await;
        outside
    }

    pub async fn follow_advice(&self, mut outside: Vec<(usize, Fault)>) {
        let (mut command, mut commands, mut had_extra_round) = (Command::Repair, 0, false);
        let had_outside = !outside.is_empty();
        while commands < MAX_COMMANDS {
            let Some(exit) = self.run(&command, true).await else { return };
            let is_choice = !matches!(command, Command::Repair);
            if is_choice && matches!(exit, ExitStatus::Refused | ExitStatus::Usage) {
                return self.site.borrow_mut().invariants.report(13, format!("the printed {command:?} is refused"));
            } else if !is_choice && exit == ExitStatus::Done {
                return;
            }
            let advice = self.site.borrow().controller.advice.clone();
            let choice = advice.split("choice: `etcd-ha ").nth(1).and_then(|rest| rest.split('`').next());
            let by_hand = do_by_hand(&mut self.site.borrow_mut(), &advice, &mut outside)
                || end_hanging_starts(&mut self.site.borrow_mut(), &advice)
                || (choice.is_none() && get_files_by_hand(&mut self.site.borrow_mut(), &advice));
            command = choice.filter(|_| !by_hand && !is_choice).map_or(Command::Repair, Command::read);
            // A run that only names a fault which a person then ends does not count.
            commands += usize::from(!by_hand);
            // A fault that shows only once a restore begins costs another round.
            if is_choice && exit != ExitStatus::Done && had_outside && !std::mem::replace(&mut had_extra_round, true) {
                commands = 0;
            }
            self.pause(10_000).await;
        }
        self.site.borrow_mut().invariants.report(13, "the advice does not lead to a healthy cluster".to_owned());
    }
}

/// Kills each process that hangs in its start, if the finding of its host has that step. Returns whether there were any.
pub fn end_hanging_starts(site: &mut Site, advice: &str) -> bool {
    let mut has_acted = false;
    for place in 0..site.machines.len() {
        let headline = format!("{}: ", name(place));
        let after_headline = advice.lines().skip_while(|line| !line.starts_with(&headline)).skip(1);
        let mut steps = after_headline.take_while(|line| line.starts_with(' '));
        if steps.any(|step| step.contains("its start hangs: kill its process")) {
            has_acted |= take_manual_step(site, ManualStep::RemoveObstacle, place);
        }
    }
    has_acted
}

#[test]
fn a_start_that_hangs_after_a_crash_has_a_way_out() {
    // The second fault only lets the time pass until systemd starts the member again.
    let faults = ["crashed", "disabled", "frozen"].map(|what| (index_of_fault(what), 1));
    let (violation, trace) = Runner::new().on_cluster(3, 1, true, async |sequence| {
        let outside = sequence.break_cluster(&faults).await;
        sequence.follow_advice(outside).await;
    });
    assert_eq!(violation, None, "{trace}");
    assert!(trace.contains("BY HAND"), "{trace}");
}

/// The seed selects how the user runs the repair: with `--yes`, at a terminal, or after a dry run.
#[test]
fn one_repair_gives_members_their_files_back_beside_an_alarm() {
    for lost_files in [&["unit-deleted"][..], &["unit-deleted", "unit-deleted"], &["release-deleted", "unit-deleted"]] {
        let mut faults = vec![(index_of_fault("corrupt-alarm"), 4)];
        for (host, what) in lost_files.iter().enumerate() {
            faults.push((index_of_fault(what), host));
        }
        for seed in 1..=8 {
            let (violation, trace) = Runner::new().on_cluster(5, seed, true, async |sequence| {
                sequence.break_cluster(&faults).await;
                let exit = sequence.run(&Command::Repair, true).await;
                assert_eq!(exit, Some(ExitStatus::Done), "{lost_files:?}: {:?}", sequence.site.borrow().trace);
            });
            assert_eq!(violation, None, "{trace}");
        }
    }
}

/// Ends the faults on the hosts that the advice names. Returns whether there were any.
pub fn do_by_hand(site: &mut Site, advice: &str, outside: &mut Vec<(usize, Fault)>) -> bool {
    let is_named = |(host, _): &mut (usize, Fault)| {
        let host = name(*host);
        let blocks_a_fix = advice.contains(&format!("`{host}` cannot be reached over SSH"));
        let means_all_hosts = advice.contains("hosts can be reached over SSH");
        blocks_a_fix
            || means_all_hosts
            || advice.lines().any(|line| line.starts_with(&host) || line.contains(&format!("does not reach `{host}`")))
    };
    let named: Vec<_> = outside.extract_if(.., is_named).collect();
    named.iter().for_each(|(_, fault)| site.end_fault(*fault));
    !named.is_empty()
}
