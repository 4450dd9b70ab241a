//! Every change of a cluster: a [`Request`] says what the user wants, [`next_pass`] decides how to get there, and [`run`] holds the
//! locks and has the engine run each pass.

#![recursion_limit = "256"]

mod advice;
pub mod engine;
pub mod files;
mod planner;
pub mod playbook;
mod request;
mod run;
pub mod tasks;
#[cfg(test)]
mod tests;

pub use advice::search::{advise, evidence_of, verify};
pub use model::cluster::Scope;
pub use planner::evidence::{Evidence, Halt, Need, Origin, Snapshot};
pub use planner::next_pass::{Next, NextPassFn, Remark, next_pass, require_known_version};
pub use planner::pass::{Edit, Pass, Step};
pub use planner::repair::RepairChoices;
pub use planner::restore::failure::{FailedRestore, RestoreEnd};
pub use request::{CertificateAction, Data, Intent, NamedHost, Request, TakeOver};
pub use run::checked::run;
pub use run::existing;
pub use run::outcome::{NotStarted, Outcome, Planned};
pub use run::passes::Settings;
pub use run::remote::Finished;
pub use run::remote::Remote;
pub use run::secrets::require_secrets;
pub use run::side_steps::SideStep;
pub use run::site::{Site, User};
pub use run::{attempts, past_service};
