//! The fixed list of what a person may have to do on the way out of a broken state.

/// A step that no command can take. It concerns the subject of its finding. The generators of states perform these steps, and no
/// other advice in words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ManualStep {
    /// Make SSH work again on a host that still exists.
    RestoreAccess,
    /// Write the host's present address into the inventory.
    EnterAddress,
    /// Give the host the address back that its member is registered with.
    RestoreAddress,
    /// Move the data back to the host of its member.
    ReturnData,
    /// Move data out of the way that does not belong on this host.
    PutDataAside,
    /// Remove what keeps etcd from working on the host, such as a read-only disk or a limit.
    RemoveObstacle,
    /// Delete keys, or write a higher quota into the inventory.
    MakeRoom,
    /// Write a higher quota into the inventory, since no key can be deleted without a quorum.
    RaiseQuota,
}

impl ManualStep {
    /// The name in JSON. Scripts read it, so it never changes.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::RestoreAccess => "restore-access",
            Self::EnterAddress => "enter-address",
            Self::RestoreAddress => "restore-address",
            Self::ReturnData => "return-data",
            Self::PutDataAside => "put-data-aside",
            Self::RemoveObstacle => "remove-obstacle",
            Self::MakeRoom => "make-room",
            Self::RaiseQuota => "raise-quota",
        }
    }
}
