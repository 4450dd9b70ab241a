//! How etcd got onto a host. That decides what can be done there.

use super::facts::{HostFacts, digest_of};
use super::layout::{FOUND, LAYOUT1_MARK, USER};
use crate::inventory::Host;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Installation {
    /// The host has no member of the inventory's cluster, or only its data.
    None,
    Ours,
    /// The next start uses files that the first release wrote.
    Layout1,
    /// Something else starts the adopted member.
    Foreign {
        runs: bool,
    },
    /// The next start is by our unit, but the process is still the one that something else has started.
    TakingOver,
    /// The member was taken over, but something has written another unit since then.
    Rewritten,
}

impl Installation {
    #[must_use]
    pub fn is_foreign(self) -> bool {
        matches!(self, Self::Foreign { .. })
    }

    /// Whether the next start is by a unit that is not ours.
    #[must_use]
    pub fn has_other_unit(self) -> bool {
        matches!(self, Self::Foreign { .. } | Self::Rewritten)
    }

    /// Whether the member lacks its takeover, or the restart that completes it.
    #[must_use]
    pub fn awaits_takeover(self) -> bool {
        matches!(self, Self::Foreign { .. } | Self::TakingOver)
    }
}

impl HostFacts {
    /// The user who can work with the member's data now, by name or number. Before a takeover, that is the old unit's.
    #[must_use]
    pub fn data_user(&self, host: &Host) -> String {
        let owns_folder =
            self.files.get(&host.paths.data).is_some_and(|data| data.owner.starts_with(&format!("{USER}:")));
        if !self.installation().has_other_unit()
            || !(self.has_wal() || self.without_wal)
            || (owns_folder && self.not_owned.is_none())
        {
            return USER.to_owned();
        }
        self.started.as_ref().map_or(0, |started| started.owner.0).to_string()
    }

    #[must_use]
    pub fn installation(&self) -> Installation {
        let runs = self.running_generation() == Some(digest_of(FOUND));
        match self.environment.as_deref() {
            _ if self.has_foreign_unit => Installation::Foreign { runs },
            _ if self.has_rewritten_unit => Installation::Rewritten,
            _ if runs => Installation::TakingOver,
            Some(text) if text.starts_with(LAYOUT1_MARK) => Installation::Layout1,
            Some(_) => Installation::Ours,
            None => Installation::None,
        }
    }
}
