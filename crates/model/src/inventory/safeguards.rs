//! What etcd-ha adds to the options of the inventory.

/// The options that etcd-ha sets by itself to protect a member. A change of these needs a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Safeguards {
    /// Whether it reads a revocation list, which may be empty.
    pub revocation_list: bool,
    /// The only common name that it accepts of peers.
    pub peer_name: Option<String>,
    /// Whether it compacts its history with etcd-ha's default retention.
    pub compaction: bool,
}

/// What a pass does about a member's [`Safeguards`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum SafeguardGoal {
    /// The member keeps those that it has.
    #[default]
    Keep,
    /// The member keeps those that it has, and its peer certificate gets the name that a later pass requires.
    Prepare,
    Exactly(Safeguards),
}
