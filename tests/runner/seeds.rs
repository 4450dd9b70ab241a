//! The full tier runs its random tests twice: with their fixed seeds, and with a new one.

use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// The beginnings of the names of random tests, each with the variable that takes its seed.
pub const RANDOM_TESTS: [(&str, &str); 7] = [
    ("backup::retention::year_tests::", "PROPTEST_RNG_SEED"),
    ("edits::random_pairs", "ETCD_HA_EDITS_SEED"),
    ("hashes::our_hash", "ETCD_HA_SEED"),
    ("no_history_", "ETCD_HA_SIM_SEED"),
    ("random_changes::", "ETCD_HA_TEAM_SEED"),
    ("rewind::random::", "ETCD_HA_REWIND_SEED"),
    ("users::random::", "ETCD_HA_USERS_SEED"),
];

/// The variable for the seed of this test, if the test is random.
pub fn seed_variable(test: &str) -> Option<&'static str> {
    RANDOM_TESTS.iter().find(|(beginning, _)| test.starts_with(beginning)).map(|(_, variable)| *variable)
}

/// Takes a new seed from the clock, and stores it in `file`. With `keep`, a stored seed is used again.
pub fn choose_seed(file: &Path, keep: bool) -> u64 {
    if keep && file.exists() {
        return fs::read_to_string(file).unwrap().trim().parse().expect("the file has a seed");
    }
    let seed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    fs::write(file, format!("{seed}\n")).unwrap();
    seed
}
