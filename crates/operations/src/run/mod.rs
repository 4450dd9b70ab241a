//! Runs a request: the preview, the consent, the loop over passes, and the real hosts.

pub mod attempts;
pub(crate) mod consent;
pub mod existing;
pub(crate) mod outcome;
pub(crate) mod passes;
pub(crate) mod probe;
pub(crate) mod remote;
pub(crate) mod side_steps;
pub(crate) mod site;
