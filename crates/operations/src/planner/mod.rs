//! The planner: pure functions that decide which passes lead from the observed cluster to a request.
//!
//! `next_pass.rs` lists the steps. Each intent has a file, with a folder for its parts, and `guards/` has what several intents require.
//! A function that takes the `Planning` or its `Evidence` may end the planning with a question. One that takes it as `&mut` may tell
//! the user something, so the order of such calls is visible to the user.
//!
//! The commands in findings and refusals are proposals. The run checks them, so nothing here uses `advice` or `run`.

mod absent_hosts;
mod as_running;
mod certificates;
pub(crate) mod copies;
mod deploy;
pub(crate) mod evidence;
mod found_certificates;
pub(crate) mod guards;
mod kept_credentials;
pub(crate) mod kept_disks;
mod known_defects;
mod kubeadm_reset;
mod maintain;
mod membership;
pub(crate) mod next_pass;
pub(crate) mod pass;
mod planning;
mod pods;
mod put_back;
pub(crate) mod repair;
pub(crate) mod restore;
mod rollback;
mod safeguards;
mod single_playbook;
mod start_order;
pub(crate) mod take_over;
mod users;
