//! How etcd got onto a host. That decides what can be done there.

use super::facts::{HostFacts, digest_of};
use super::layout::{FOUND, LAYOUT1_MARK};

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
}

impl Installation {
    #[must_use]
    pub fn is_foreign(self) -> bool {
        matches!(self, Self::Foreign { .. })
    }

    /// Whether the member lacks its takeover, or the restart that completes it.
    #[must_use]
    pub fn awaits_takeover(self) -> bool {
        matches!(self, Self::Foreign { .. } | Self::TakingOver)
    }
}

impl HostFacts {
    #[must_use]
    pub fn installation(&self) -> Installation {
        let runs = self.running_generation() == Some(digest_of(FOUND));
        match self.environment.as_deref() {
            _ if self.has_foreign_unit => Installation::Foreign { runs },
            _ if runs => Installation::TakingOver,
            Some(text) if text.starts_with(LAYOUT1_MARK) => Installation::Layout1,
            Some(_) => Installation::Ours,
            None => Installation::None,
        }
    }
}
