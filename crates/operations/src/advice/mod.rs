//! Advice that runs. A command is printed only if its dry run succeeds on the observation at hand.

mod answers;
pub(crate) mod commands;
mod observed_site;
mod preview;
pub(crate) mod repair_findings;
mod repair_sentences;
mod requests;
mod rescope;
pub(crate) mod search;
mod stand_ins;
