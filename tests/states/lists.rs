//! Lists and samples of the possible states.

use super::{Address, Data, HostState, Process, Reach, SIZES, Space, State, Units};

/// Every combination of a host's values but the healthy one, possible or not.
fn list_broken_hosts() -> Vec<HostState> {
    let mut hosts = vec![HostState::DEAD];
    for reach in [Reach::Answers, Reach::NoSsh] {
        for &process in Process::ALL {
            for &data in Data::ALL {
                hosts.extend(Address::ALL.iter().map(|&address| HostState { reach, process, data, address }));
            }
        }
    }
    hosts.retain(|host| *host != HostState::HEALTHY);
    hosts
}

/// The states of all kinds of clusters that can have these affected hosts.
fn list_states_with(affected: &[HostState]) -> Vec<State> {
    let mut states = Vec::new();
    for members in SIZES {
        for &units in Units::ALL {
            states.extend(Space::ALL.iter().map(|&space| State { members, units, space, affected: affected.to_vec() }));
        }
    }
    states.retain(|state| state.why_impossible().is_none());
    states
}

/// Every state with one affected host, and those in which a full database is the only fault.
pub fn one_host_states() -> Vec<State> {
    let mut states = list_states_with(&[]);
    states.retain(|state| state.space == Space::Full);
    for host in list_broken_hosts() {
        states.extend(list_states_with(&[host]));
    }
    states
}

/// Every state with two affected hosts, in a fixed random order.
pub fn two_host_states() -> Vec<State> {
    let hosts = list_broken_hosts();
    let mut states = Vec::new();
    for (index, &first) in hosts.iter().enumerate() {
        for &second in &hosts[index..] {
            states.extend(list_states_with(&[first, second]));
        }
    }
    let mut kinds = split_units_from_pods(states);
    kinds.iter_mut().for_each(|states| shuffle(states, 0));
    kinds.concat()
}

/// Separates the states with units from those with pods. Each kind gets a sample of its own, since only the simulation plays pods.
pub fn split_units_from_pods(states: Vec<State>) -> [Vec<State>; 2] {
    let (with_units, with_pods) = states.into_iter().partition(|state| state.units != Units::Pods);
    [with_units, with_pods]
}

/// A few states with two affected hosts, in which every possible pair of values occurs.
pub fn two_host_pairs() -> Vec<State> {
    split_units_from_pods(two_host_states()).map(|states| cover_pairs(&states)).concat()
}

/// The states of CI: every possible pair of values occurs with one affected host, and with two.
pub fn covering_sample() -> Vec<State> {
    let mut sample = two_host_pairs();
    for mut with_one_host in split_units_from_pods(one_host_states()) {
        shuffle(&mut with_one_host, 0);
        sample.extend(cover_pairs(&with_one_host));
    }
    sample
}

/// Draws different states with units at random. They have one and two affected hosts in turn.
pub fn draw(seed: u64, count: usize) -> Vec<State> {
    let [mut with_one_host, _] = split_units_from_pods(one_host_states());
    let [mut with_two_hosts, _] = split_units_from_pods(two_host_states());
    shuffle(&mut with_one_host, seed);
    shuffle(&mut with_two_hosts, seed);
    with_one_host.into_iter().zip(with_two_hosts).flat_map(<[State; 2]>::from).take(count).collect()
}

/// Shuffles with a linear congruential generator, so that a seed gives the same order on every machine.
fn shuffle(states: &mut [State], seed: u64) {
    const MULTIPLIER: u64 = 6_364_136_223_846_793_005;
    let mut random = seed;
    for last in (1..states.len()).rev() {
        random = random.wrapping_add(1).wrapping_mul(MULTIPLIER);
        let high_bits = usize::try_from(random >> u32::BITS).unwrap_or_default();
        states.swap(last, high_bits % (last + 1));
    }
}

/// No dimension has more values.
const VALUES_PER_DIMENSION: usize = 8;
/// Three dimensions describe the cluster, and four a host.
const VALUE_NUMBERS: usize = 7 * VALUES_PER_DIMENSION;
/// Two values are either on one host, or on two.
const PAIR_NUMBERS: usize = 2 * VALUE_NUMBERS * VALUE_NUMBERS;

/// Gives each value of the cluster and of one of its hosts a number below [`VALUE_NUMBERS`].
fn number_values(state: &State, host: HostState) -> Vec<usize> {
    let mut values = vec![state.members, state.units as usize, state.space as usize, host.reach as usize];
    if host.reach != Reach::Dead {
        values.extend([host.process as usize, host.data as usize, host.address as usize]);
    }
    values.iter().enumerate().map(|(dimension, value)| dimension * VALUES_PER_DIMENSION + value).collect()
}

/// Gives each pair of values in the state a number below [`PAIR_NUMBERS`], which ignores the order of the hosts.
fn number_pairs(state: &State) -> Vec<usize> {
    let hosts: Vec<Vec<usize>> = state.affected.iter().map(|host| number_values(state, *host)).collect();
    let number_pair = |one: usize, other: usize| one.min(other) * VALUE_NUMBERS + one.max(other);
    let mut pairs = Vec::new();
    for values in &hosts {
        for (index, &one) in values.iter().enumerate() {
            pairs.extend(values[..index].iter().map(|&other| number_pair(one, other)));
        }
    }
    if let [first, second] = &hosts[..] {
        for &one in first {
            pairs.extend(second.iter().map(|&other| PAIR_NUMBERS / 2 + number_pair(one, other)));
        }
    }
    pairs
}

/// Chooses a few of the states, which have all pairs of values that any of them has. States that add many pairs are
/// chosen first, which keeps the list short.
fn cover_pairs(states: &[State]) -> Vec<State> {
    let pairs_by_state: Vec<Vec<usize>> = states.iter().map(number_pairs).collect();
    let mut is_covered = vec![false; PAIR_NUMBERS];
    let mut chosen = Vec::new();
    for min_new_pairs in [4, 1] {
        for (state, pairs) in states.iter().zip(&pairs_by_state) {
            let new_pairs = pairs.iter().filter(|pair| !is_covered[**pair]).count();
            if new_pairs >= min_new_pairs {
                pairs.iter().for_each(|pair| is_covered[*pair] = true);
                chosen.push(state.clone());
            }
        }
    }
    chosen
}
