//! Several people and CI jobs that share only the inventory and the CA.

mod application;
pub mod audit;
pub mod ci_jobs;
mod colleague;
pub mod lying_host;
pub mod missing_secrets;
pub mod only_ca;
pub mod random_changes;
pub mod team_rotation;
pub mod worst_day;
