//! Plays a list of states to its end, and groups the failures.

use super::play_state;
use crate::invariants::Violation;
use crate::runner::Runner;
use crate::states::{State, covering_sample, one_host_states, two_host_pairs, two_host_states};
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Mutex;
use std::time::Instant;

/// How many random states with two affected hosts the full tier plays, beyond those that cover all pairs of values.
const RANDOM_TWO_HOST_STATES: usize = 2000;
/// How many states of each group of failures are printed.
const EXAMPLES: usize = 4;

struct Failure {
    state: State,
    violation: Violation,
    trace: String,
}

/// The states that a value of `ETCD_HA_SIM_STATES` stands for.
fn select_states(selection: &str) -> Vec<State> {
    match selection {
        "sample" => covering_sample(),
        "one-host" => one_host_states(),
        "two-hosts" => {
            let for_pairs = two_host_pairs();
            let mut others = two_host_states();
            others.retain(|state| !for_pairs.contains(state));
            let [with_units, with_pods] = crate::states::split_units_from_pods(others);
            [&for_pairs, &with_units[..RANDOM_TWO_HOST_STATES], &with_pods[..RANDOM_TWO_HOST_STATES / 4]].concat()
        }
        "pods" => select_states("full").into_iter().filter(|state| state.units == crate::states::Units::Pods).collect(),
        "full" => [select_states("one-host"), select_states("two-hosts")].concat(),
        texts => texts.split_whitespace().map(|text| text.parse().unwrap()).collect(),
    }
}

/// Plays one state, and treats a panic as a failure. Saves the trace of a failure if the environment asks for that.
fn find_failure(runner: &Runner, state: &State) -> Option<Failure> {
    let played = std::panic::catch_unwind(AssertUnwindSafe(|| play_state(runner, state)));
    let (violation, trace) = played.unwrap_or_else(|panic| {
        let what = panic.downcast_ref::<String>().map_or("panicked", String::as_str).to_owned();
        (Some(Violation { invariant: 0, what }), String::new())
    });
    let violation = violation?;
    if let Some(folder) = std::env::var_os("ETCD_HA_SIM_TRACES") {
        let file = Path::new(&folder).join(state.to_string().replace('/', "+"));
        std::fs::write(file, format!("{trace}invariant {}: {}\n", violation.invariant, violation.what)).unwrap();
    }
    Some(Failure { state: state.clone(), violation, trace })
}

/// Plays the states on all cores. Returns the failures, the simplest states first.
fn collect_failures(states: &[State]) -> Vec<Failure> {
    let queue = Mutex::new(states.iter());
    let take_next = || queue.lock().unwrap().next();
    let play_queue = || {
        let runner = Runner::new();
        std::iter::from_fn(take_next).filter_map(|state| find_failure(&runner, state)).collect::<Vec<_>>()
    };
    let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    let mut failures: Vec<Failure> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(play_queue)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    failures.sort_by_cached_key(|failure| (failure.state.to_string().len(), failure.state.clone()));
    failures
}

/// Lists the kinds of failures, with examples. Messages that differ only in their numbers are of one kind.
fn describe_groups(failures: &[Failure]) -> String {
    let mut groups: BTreeMap<String, Vec<&Failure>> = BTreeMap::new();
    for failure in failures {
        groups.entry(failure.violation.what.replace(char::is_numeric, "")).or_default().push(failure);
    }
    let mut text = String::new();
    for group in groups.values() {
        let Violation { invariant, what } = &group[0].violation;
        text += &format!("{} states break invariant {invariant}: {what}\n", group.len());
        for failure in group.iter().take(EXAMPLES) {
            text += &format!("    {}\n", failure.state);
        }
    }
    text
}

/// Plays the selected states, and panics with a report if any of them breaks an invariant.
pub fn check_states(selection: &str) {
    let states = select_states(selection);
    let begun = Instant::now();
    let failures = collect_failures(&states);
    eprintln!("{} states in {:.1} s; {} failed", states.len(), begun.elapsed().as_secs_f64(), failures.len());
    if let Some(Failure { state, trace, .. }) = failures.first() {
        let groups = describe_groups(&failures);
        panic!("{state}\n{trace}\n{groups}\nreplay: ETCD_HA_SIM_STATES={state} cargo test --test sim every_state");
    }
}
