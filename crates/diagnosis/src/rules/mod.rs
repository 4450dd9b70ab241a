//! The rules of the diagnosis, one file for each subject. All are pure functions of an observation.

mod access;
mod addresses;
mod admission;
mod adopted_certificates;
mod adopted_units;
mod alarms;
mod clients;
mod credentials;
mod data;
mod diagnose;
mod host;
mod journals;
mod limits;
mod links;
mod lockouts;
mod logged;
mod member_list;
mod misplaced;
mod moved_data;
mod names;
mod notices;
mod pods;
mod ports;
mod process;
mod quorum;
mod root_causes;
mod running_process;
#[cfg(test)]
mod tests;
mod upkeep;
mod versions;

pub use adopted_certificates::{expired_certificates_hide_quorum, is_renewable, key_on_host};
pub use data::needs_new_member;
pub use diagnose::diagnose;
