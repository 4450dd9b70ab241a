//! Playbooks: lists of tasks that users can read, copy and extend.

mod embedded;
mod load;
mod model;

pub use ::model::yaml::DocumentError;
pub use embedded::{embedded, names};
pub use model::{AdviceAfterFailure, Hooks, LEADER, NamedTask, Play, Playbook, Tasks};
