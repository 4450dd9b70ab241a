//! The controller's side of work with backups: a folder for files, and the messages for the user.

mod folder;
mod notifier;

pub(crate) use folder::HOW_TO_MAKE_ROOM;
pub use folder::StateFolder;
pub(crate) use notifier::ByteProgress;
pub use notifier::{Notice, Notifier};

use common::error::{Explain as _, line};
use hosts::fleet::TaskError;
use std::fmt::Display;

/// What a long step on local files needs. It reaches no host.
pub struct Workspace<'a> {
    pub folder: StateFolder,
    pub notifier: Notifier<'a>,
}

impl<'a> Workspace<'a> {
    #[cfg(test)]
    pub(crate) fn in_folder(path: &std::path::Path) -> Self {
        Self { folder: StateFolder { path: path.to_owned() }, notifier: Notifier { tell: &drop } }
    }

    /// For work that only lists the names of backups, and so needs no state folder.
    #[must_use]
    pub fn for_listings() -> Self {
        Self { folder: StateFolder { path: std::path::PathBuf::new() }, notifier: Notifier { tell: &drop } }
    }

    /// The workspace of the cluster with this name. `None` if the environment names no state folder and no home.
    pub fn from_environment(cluster: &str, tell: &'a dyn Fn(Notice)) -> Option<Self> {
        let root = report::state_folder(|name| std::env::var_os(name))?;
        Some(Self { folder: StateFolder { path: report::cluster_folder(&root, cluster) }, notifier: Notifier { tell } })
    }
}

/// Says what was being done when an error happened.
pub(crate) fn during(what: impl Display, error: &TaskError) -> TaskError {
    TaskError::Problems { problems: vec![format!("{what}: {}", line(error))], hint: error.hint(), exit: error.exit() }
}
