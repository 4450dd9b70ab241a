//! The fault catalogue on real hosts. Each case creates a fault, runs a command, and checks its output and its changes.
//! `make faults` writes the results into `target/faults.md`.

mod data;
mod results;
mod table;
mod walk;

use data::Scene;
pub use results::publish;

const CATALOGUE_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/faults");

pub fn before_the_first_deploy<const PART: usize>() {
    walk::walk(Scene::Fresh, PART);
}

pub fn of_a_running_cluster<const PART: usize>() {
    walk::walk(Scene::Cluster, PART);
}

pub fn of_an_outdated_cluster<const PART: usize>() {
    walk::walk(Scene::Outdated, PART);
}
