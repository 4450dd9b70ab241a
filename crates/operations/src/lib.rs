//! Every change of a cluster: a [`Request`] says what the user wants, [`next_pass`] decides how to get there, and [`run`] holds the
//! locks and has the engine run each pass.

#![recursion_limit = "256"]

pub mod adopt;
mod advice;
mod as_running;
pub mod attempts;
mod certificates;
mod client_effects;
mod clients;
mod consent;
mod credentials;
mod deploy;
mod edits;
pub mod engine;
mod evidence;
pub(crate) mod existing;
pub mod files;
mod found_certificates;
mod maintain;
mod membership;
mod move_old;
mod next_pass;
mod outcome;
mod own_writes;
mod pass;
mod peer_addresses;
pub mod playbook;
mod probe;
mod put_back;
pub mod query;
mod record;
mod recover;
mod remote;
mod repair;
mod request;
mod restore;
mod rollback;
mod run;
mod side_effects;
mod site;
mod take_over;
pub mod tasks;
#[cfg(test)]
mod tests;
mod transitions;
mod unretired;

pub(crate) use advice::verify;
pub use advice::{advise, evidence_of};
pub use evidence::{Evidence, Halt, Need, Origin, Snapshot};
pub use next_pass::{Next, NextPassFn, Remark, next_pass, require_known_version};
pub use outcome::{NotStarted, Outcome, Planned};
pub use pass::{Edit, Pass, Scope, Step};
pub use remote::Finished;
pub(crate) use remote::Remote;
pub use request::{CertificateAction, Data, Intent, NamedHost, Request, TakeOver};
pub use run::{Settings, run};
pub use site::{Site, User};
