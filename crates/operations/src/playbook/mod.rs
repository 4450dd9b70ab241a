//! Playbooks: lists of tasks that users can read, copy and extend.

mod build;
mod embedded;
mod load;
mod model;
mod pods;
mod recipe;

pub use ::model::yaml::DocumentError;
pub use embedded::{embedded, names};
pub use model::{AdviceAfterFailure, Hooks, LEADER, NamedTask, Play, Playbook, Tasks};
pub(crate) use pods::{prepares_installation, stages_installation};
pub use recipe::{Closing, Excuses, Extent, Recipe, StartOrder, TaskSettings};
