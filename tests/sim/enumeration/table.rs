//! Tests the table of states itself.

use crate::states::{HostState, State, covering_sample, one_host_states, two_host_states};
use std::collections::{BTreeSet, HashSet};

/// Names each pair of values that occurs in the states: on one host, or on two. The cluster's values are left out.
fn name_pairs(states: &[State]) -> BTreeSet<[&'static str; 3]> {
    let mut pairs = BTreeSet::new();
    let all_affected: HashSet<&Vec<HostState>> = states.iter().map(|state| &state.affected).collect();
    for affected in all_affected {
        for (position, host) in affected.iter().enumerate() {
            for (other_position, other_host) in affected.iter().enumerate() {
                let relation = if position == other_position { "with" } else { "beside" };
                for word in host.words() {
                    pairs.extend(other_host.words().into_iter().map(|other_word| [word, relation, other_word]));
                }
            }
        }
    }
    pairs
}

#[test]
fn the_sample_has_every_pair_of_values() {
    assert_eq!(name_pairs(&covering_sample()), name_pairs(&two_host_states()));
}

/// `docs/contributors/testing.md` has these numbers. A rule that excludes more states shows here.
#[test]
fn the_table_has_as_many_states_as_the_manual_says() {
    assert_eq!(one_host_states().len(), 2_239);
    assert_eq!(two_host_states().len(), 220_932);
}

#[test]
fn a_state_is_read_back_from_its_text() {
    for state in one_host_states() {
        assert_eq!(state.to_string().parse(), Ok(state));
    }
    for wrong in ["3,ours", "3,ours,free/asleep", "1,ours,free/copied", "3,ours,free/moved", "3,ours,free/dead,older"] {
        assert!(wrong.parse::<State>().is_err(), "{wrong}");
    }
}
