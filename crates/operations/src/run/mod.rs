//! Runs a request: the preview, the consent, the loop over passes, and the real hosts.

pub(crate) mod advice_check;
pub mod attempts;
pub(crate) mod checked;
pub(crate) mod consent;
pub mod existing;
mod head_start;
mod history;
pub(crate) mod outcome;
pub(crate) mod passes;
pub mod past_service;
pub(crate) mod probe;
pub(crate) mod remote;
pub(crate) mod secrets;
pub(crate) mod side_steps;
pub(crate) mod site;
