//! The test of a year: the members' backup job, left alone for hundreds of rounds while the cluster and the disks change.

mod judge;
mod world;

use judge::Judge;
use proptest::prelude::*;
use world::{HOSTS, World};

const HOUR: i64 = 3600;
const YEAR: i64 = 365 * 24 * HOUR;
/// Each event is followed by one to three scheduled rounds.
const EVENTS: usize = 80;

/// The keys of the section `backup` that a deploy may bring.
const SCHEDULES: [&str; 5] =
    ["", "", "schedule: hourly", "schedule: daily", "schedule: hourly, keep: { last: 2, weekly: 3, monthly: 4 }"];

#[derive(Debug, Clone)]
enum Event {
    Nothing,
    /// So many revocations within one hour.
    ExtraRounds(i64),
    /// A queue fills to so many keys, and drains after the next round.
    Queue(u64),
    CleanUp,
    Growth,
    /// Other files leave the hosts so many MiB, beyond their present database and backups.
    OtherFiles([i64; HOSTS]),
    DeadHost(Option<usize>),
    Restore,
    Schedule(&'static str),
    /// No timer fires for a while, which spreads the rounds over the year.
    Pause,
}

fn generate_event() -> impl Strategy<Value = Event> {
    let free_space = prop::sample::select(&[100, 700, 1500, 6000, 9300, 100_000, 100_000][..]);
    prop_oneof![
        3 => Just(Event::Nothing),
        2 => (1..=6_i64).prop_map(Event::ExtraRounds),
        6 => (3..40_u64).prop_map(Event::Queue),
        1 => Just(Event::CleanUp),
        2 => Just(Event::Growth),
        1 => free_space.clone().prop_map(|on_each_host| Event::OtherFiles([on_each_host; HOSTS])),
        1 => Just(Event::OtherFiles([6000; HOSTS])),
        2 => [free_space.clone(), free_space.clone(), free_space].prop_map(Event::OtherFiles),
        2 => Just(Event::OtherFiles([100_000; HOSTS])),
        2 => prop::option::of(0..HOSTS).prop_map(Event::DeadHost),
        1 => Just(Event::Restore),
        1 => prop::sample::select(&SCHEDULES[..]).prop_map(Event::Schedule),
        5 => Just(Event::Pause),
    ]
}

fn play_scheduled_round(world: &mut World, judge: &mut Judge) {
    let period = if world.inventory.backup.schedule.as_deref() == Some("daily") { 24 * HOUR } else { HOUR };
    world.now += period - world.now % period;
    world.revision += 10;
    judge.play_round(world, true);
}

fn play_event(world: &mut World, judge: &mut Judge, event: &Event, pause: i64) {
    match event {
        Event::Nothing => {}
        Event::ExtraRounds(count) => {
            for _ in 0..*count {
                world.now += 120;
                world.revision += 1;
                judge.play_round(world, false);
            }
        }
        Event::Queue(factor) => {
            world.keys *= factor;
            play_scheduled_round(world, judge);
            world.keys /= factor;
            judge.keys_fell_at = world.now + 61;
        }
        Event::CleanUp => {
            world.keys = world.keys / 3 + 1;
            judge.keys_fell_at = world.now + 61;
        }
        Event::Growth => {
            world.keys += world.keys / 2;
            world.database += 60;
        }
        Event::OtherFiles(free_spaces) => {
            for (host, free_space) in free_spaces.iter().enumerate() {
                world.capacities[host] += free_space - world.free_space(host, &world.list_backups(host));
            }
        }
        Event::DeadHost(host) => world.dead_host = *host,
        Event::Restore => {
            judge.note_restore(world);
            world.cluster_id += 1;
            world.revision += 1_000_000_000;
        }
        Event::Schedule(keys) => world.deploy(keys),
        Event::Pause => world.now += pause,
    }
}

proptest! {
    // A smaller history would take as long to find as dozens of years. The message has the round of each violation.
    #![proptest_config(ProptestConfig { cases: 1, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_job_keeps_its_rules_for_a_year(events in prop::collection::vec((generate_event(), 1..=3), EVENTS)) {
        let (mut world, mut judge) = (World::new(), Judge::default());
        let pauses = events.iter().filter(|(event, _)| matches!(event, Event::Pause)).count();
        let pause = YEAR / i64::try_from(pauses.max(1)).unwrap();
        for (event, rounds) in &events {
            play_event(&mut world, &mut judge, event, pause);
            for _ in 0..*rounds {
                play_scheduled_round(&mut world, &mut judge);
            }
        }
        prop_assert!(judge.violations.is_empty(), "{:#?}", judge.violations);
    }
}
