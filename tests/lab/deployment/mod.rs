//! Setting up and destroying clusters, and the inventories, releases and playbooks for that.

pub mod broken;
pub mod check;
pub mod defaults;
pub mod deploy;
pub mod destroy;
pub mod inventories;
pub mod packages;
pub mod playbooks;
pub mod refusals;
pub mod silent_loss;
pub mod sizes;
pub mod sources;
