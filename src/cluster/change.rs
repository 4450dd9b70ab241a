//! The kinds of changes that tasks make.

/// The effect of a change, on which the gate and the engine base their decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    /// Downloads something to the controller's cache. A plan does this as well, since it needs the content.
    Fetch,
    /// Affects no member.
    Harmless,
    /// Writes files beside the active ones. Can be repeated if the connection breaks.
    Stage,
    /// Activates other files. The member uses them after its next start.
    Activate,
    /// Activates the files from before an earlier change.
    RollBack,
    MoveLeadership,
    /// Removes a member that cannot serve any more.
    RemoveMember,
    /// Stops a removed member for good, and puts its data aside.
    Retire,
    /// Adds a member without a vote.
    AddMember,
    /// Tells the other members a new address.
    MoveMember,
    /// Gives a member a vote.
    Promote,
    /// Starts a member that is down.
    Start,
    Restart,
    /// Reboots the host with its member.
    Reboot,
    /// Kills a member, as a test, and starts it again.
    Crash,
    Stop,
}

impl Change {
    /// The change to a member in the past tense, for reports.
    #[must_use]
    pub fn done(self) -> Option<&'static str> {
        Some(match self {
            Self::Activate => "updated",
            Self::RollBack => "returned to its previous files",
            Self::MoveLeadership => "leadership moved",
            Self::RemoveMember => "removed from the cluster",
            Self::AddMember => "added to the cluster",
            Self::MoveMember => "moved",
            Self::Promote => "given a vote",
            Self::Start => "started",
            Self::Restart => "restarted",
            Self::Reboot => "rebooted",
            Self::Crash => "killed and started again",
            Self::Stop => "stopped",
            Self::Fetch | Self::Harmless | Self::Stage | Self::Retire => return None,
        })
    }

    /// Whether the member is taken down.
    #[must_use]
    pub fn takes_down(self) -> bool {
        matches!(self, Self::Restart | Self::Reboot | Self::Crash | Self::Stop)
    }

    /// Whether the member list changes.
    #[must_use]
    pub fn changes_list(self) -> bool {
        matches!(self, Self::RemoveMember | Self::AddMember | Self::Promote)
    }

    /// Whether the change activates other files on the host.
    #[must_use]
    pub fn activates(self) -> bool {
        matches!(self, Self::Activate | Self::RollBack)
    }
}
