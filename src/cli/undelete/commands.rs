//! The commands that `undelete` advises.

use crate::cli::backup::events::time;
use backup::undelete::{Category, Found, Pick};
use clap::ValueEnum;
use report::one_line;

/// A [`Category`] on the command line.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum CategoryArgument {
    Ordinary,
    Routine,
    Expired,
}

impl From<CategoryArgument> for Category {
    fn from(argument: CategoryArgument) -> Self {
        match argument {
            CategoryArgument::Ordinary => Self::Ordinary,
            CategoryArgument::Routine => Self::Routine,
            CategoryArgument::Expired => Self::Expired,
        }
    }
}

/// The name in commands and in JSON.
pub(super) fn category_name(category: Category) -> &'static str {
    match category {
        Category::Ordinary => "ordinary",
        Category::Routine => "routine",
        Category::Expired => "expired",
    }
}

pub(super) struct Commands {
    /// The flags for the keys, the sources and the inventory, each after a space.
    pub common_flags: String,
    pub other_encryption: bool,
    /// Whether a user is there to confirm. Otherwise a command that would ask needs `--yes`.
    pub can_confirm: bool,
}

impl Commands {
    /// The flags that lead to the same keys in the same history, each after a space.
    pub fn flags(&self, found: &Found) -> String {
        let cluster = found.earlier_cluster.map(|id| format!(" --cluster-id {id}")).unwrap_or_default();
        let encryption = if self.other_encryption { " --other-encryption" } else { "" };
        format!("{cluster}{encryption}{}", self.common_flags)
    }

    /// The command line that brings back the picked deletions. `extra_flags` has a space before each flag.
    pub fn format_undelete(&self, found: &Found, pick: Pick, extra_flags: &str) -> String {
        let which = match pick {
            // By the time of the next command, another deletion may be the newest.
            Pick::List | Pick::Newest => {
                let newest_revision = found.deletions.first().map(|newest| newest.last);
                newest_revision.map(|revision| format!(" --revision {revision}")).unwrap_or_default()
            }
            Pick::At(revision) => format!(" --revision {revision}"),
            Pick::From(revision) => format!(" --from-revision {revision}"),
            Pick::Since(seconds) => format!(" --since {}", time(Some(seconds)).unwrap_or_default()),
            Pick::AbsentFrom(revision, category) => {
                format!(" --from-revision {revision} --only-absent {}", category_name(category))
            }
        };
        one_line(&format!("etcd-ha undelete{which}{extra_flags}{}", self.flags(found)))
    }

    pub fn timeline(&self) -> String {
        one_line(&format!("etcd-ha backup timeline{}", self.common_flags))
    }
}
