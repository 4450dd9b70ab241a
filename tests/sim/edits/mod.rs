//! Histories that play the table of edits under a client.
//!
//! Only their sites have a [`Workplace`]. It brings details that would slow all other histories down: certificates with the
//! inventory's names, listeners, folders and backup jobs.

mod certificates;
mod client;
mod controller;
mod copies;
mod host;
mod peers;
mod play;
#[path = "../../edits/table.rs"]
mod table;
mod workplace;

pub use certificates::{Certificates, Issued};
pub use client::{accepts_handshake, connections_to};
pub use host::{Extra, Extras, extra_steps};
pub use peers::has_peer_connection;
pub use workplace::Workplace;

use crate::dependent::install_dependents;
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use std::sync::LazyLock;
use table::Edit;

static EDITS: LazyLock<Vec<Edit>> =
    LazyLock::new(|| table::edits().into_iter().filter(|edit| edit.lab_only.is_none()).collect());

/// The number of histories that play each edit with and without authentication.
pub fn round() -> u64 {
    2 * EDITS.len() as u64
}

/// The first seed that plays this edit.
pub fn seed_of(name: &str) -> u64 {
    2 * EDITS.iter().position(|edit| edit.name == name).expect("an edit of the table") as u64 + 1
}

/// The contents of one history.
struct Case {
    edits: Vec<&'static Edit>,
    has_auth: bool,
    /// Whether the deploy and the rollback are killed, and run again.
    has_kills: bool,
    /// The step at which those runs are killed. `None` for a random one.
    killed_at_step: Option<usize>,
    /// The host on which `ss -K` closes nothing.
    host_that_cannot_close: Option<usize>,
}

impl Case {
    /// Of four rounds, the first has each edit alone, the second adds kills, and the others add another edit.
    fn of(seed: u64, random: &mut Random) -> Self {
        let number = seed.wrapping_sub(1);
        let (kind, index) = (number / round() % 4, usize::try_from(number % round()).unwrap());
        let (first, has_auth) = (&EDITS[index / 2], index % 2 == 1);
        let others: Vec<&Edit> = EDITS.iter().filter(|other| kind >= 2 && first.pairs_with(other, has_auth)).collect();
        let second = others.get(random.below(others.len())).copied();
        Self {
            edits: [first].into_iter().chain(second).collect(),
            has_auth,
            has_kills: kind % 2 == 1,
            killed_at_step: None,
            host_that_cannot_close: (kind == 3).then_some(index % workplace::HOSTS),
        }
    }
}

pub fn run_edits(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let case = Case::of(seed, &mut random);
    run_case(runner, &case, random, with_trace)
}

fn run_case(runner: &Runner, case: &Case, mut random: Random, with_trace: bool) -> (Option<Violation>, String) {
    let names: Vec<&str> = case.edits.iter().map(|edit| edit.name.as_str()).collect();
    let mut site = runner.before_edits.get_or_init(|| play::deployed(runner)).clone();
    site.trace = with_trace.then(|| format!("edits {names:?}, authentication {}\n", case.has_auth));
    site.clusters[0].leader = Some(random.below(workplace::HOSTS));
    (site.has_users, site.random) = (case.has_auth, random);
    if let Some(place) = case.host_that_cannot_close {
        site.machines[place].cannot_close_connections = true;
    }
    install_dependents(&mut site);
    let site = play::play(runner, site, case);
    (site.invariants.violation, site.trace.unwrap_or_default())
}

/// The backup job comes last in a deploy, so the second run may find that nothing else is left.
#[test]
fn a_rollback_undoes_a_deploy_with_new_backup_credentials_wherever_that_was_killed() {
    let runner = Runner::new();
    let find_edit = |name: &str| EDITS.iter().find(|edit| edit.name == name).expect("an edit of the table");
    let edits = vec![find_edit("job-certificate"), find_edit("address-to-name")];
    for step in 1.. {
        let case = Case {
            edits: edits.clone(),
            has_auth: false,
            has_kills: true,
            killed_at_step: Some(step),
            host_that_cannot_close: None,
        };
        let (violation, trace) = run_case(&runner, &case, Random::new(0), true);
        assert_eq!(violation, None, "killed at step {step}:\n{trace}");
        if !trace.contains("FAULT Killed") {
            assert!(step > 1, "no run was killed");
            break;
        }
    }
}

#[test]
fn no_watch_outlasts_its_right_wherever_the_deploy_was_killed() {
    let runner = Runner::new();
    let edit = EDITS.iter().find(|edit| edit.name == "fewer-rights").expect("an edit of the table");
    for host_that_cannot_close in [None, Some(0), Some(2)] {
        for step in 1.. {
            let killed_at_step = Some(step);
            let case =
                Case { edits: vec![edit], has_auth: true, has_kills: true, killed_at_step, host_that_cannot_close };
            let (violation, trace) = run_case(&runner, &case, Random::new(0), true);
            assert_eq!(violation, None, "killed at step {step}:\n{trace}");
            assert!(trace.contains("Connections(Mark)"), "{trace}");
            if !trace.contains("FAULT Killed") {
                assert!(step > 6, "no run was killed while it closed connections");
                break;
            }
        }
    }
}
