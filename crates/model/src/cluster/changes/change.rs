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
    /// Stops the rollback timer.
    Confirm,
    /// Disarms the alarm of a full database.
    AllowWrites,
    /// Disarms the alarm of members with different data.
    DisarmCorrupt,
    /// Writes keys of the clients.
    WriteKeys,
    /// Changes etcd's users or roles, or turns authentication on or off.
    Users,
    /// Notes on a host that its member's client connections have to be closed.
    MarkConnections,
    /// Closes the connections of a member's clients, who connect again.
    CloseConnections,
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
    /// Starts the units that stopped with a member.
    StartDependents,
    Restart,
    /// Continues a process that is suspended.
    Resume,
    /// Kills a member that hangs or has deleted files, and starts it again.
    ForceRestart,
    /// Reboots the host with its member.
    Reboot,
    /// Kills a member, as a test, and starts it again.
    Crash,
    Stop,
    /// Deletes the data of a member that is down.
    DeleteData,
    /// Deletes the data that restores have put aside.
    DiscardOld,
    /// Has the cluster agree on an earlier minor version.
    Downgrade,
    /// Drops old revisions on all members.
    Compact,
    /// Has a member rewrite its database.
    Defragment,
}

/// What a change puts at risk, and therefore what the gate checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    /// Nothing by itself. The gate is asked only if a member's turn begins with it.
    None,
    /// A member's vote, until it is back.
    Vote,
    /// The member list, and with it the quorum.
    List,
    /// Data that a removed member has.
    RemovedData,
    /// A member's data.
    Data,
    /// The undo of a restore.
    OldData,
    /// The cluster's version.
    Version,
    /// Old revisions, which clients may still want to read or watch.
    History,
    /// The clients of a member that runs, but serves none for a while. If it leads, also the leases of all clients.
    Pause,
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
            Self::Promote => "promoted",
            Self::Start => "started",
            Self::Restart | Self::ForceRestart => "restarted",
            Self::Resume => "continued",
            Self::Reboot => "rebooted",
            Self::Crash => "killed and started again",
            Self::Stop => "stopped",
            Self::Defragment => "defragmented",
            Self::Fetch | Self::Harmless | Self::Stage | Self::Compact | Self::Confirm | Self::AllowWrites => {
                return None;
            }
            Self::Retire | Self::DeleteData | Self::DiscardOld | Self::Downgrade | Self::WriteKeys => return None,
            Self::Users | Self::DisarmCorrupt | Self::StartDependents => return None,
            Self::MarkConnections | Self::CloseConnections => return None,
        })
    }

    #[must_use]
    pub fn risk(self) -> Risk {
        match self {
            Self::Fetch | Self::Harmless | Self::Stage | Self::Activate | Self::RollBack | Self::WriteKeys => {
                Risk::None
            }
            Self::MoveLeadership | Self::MoveMember | Self::Start | Self::Confirm | Self::AllowWrites => Risk::None,
            Self::Users | Self::DisarmCorrupt | Self::StartDependents | Self::Resume => Risk::None,
            Self::MarkConnections | Self::CloseConnections => Risk::None,
            Self::Restart | Self::ForceRestart | Self::Reboot | Self::Crash | Self::Stop => Risk::Vote,
            Self::RemoveMember | Self::AddMember | Self::Promote => Risk::List,
            Self::Retire => Risk::RemovedData,
            Self::DeleteData => Risk::Data,
            Self::DiscardOld => Risk::OldData,
            Self::Downgrade => Risk::Version,
            Self::Compact => Risk::History,
            Self::Defragment => Risk::Pause,
        }
    }

    /// Whether the member is taken down.
    #[must_use]
    pub fn takes_down(self) -> bool {
        self.risk() == Risk::Vote
    }

    /// Whether the member keeps running, but serves no client meanwhile.
    #[must_use]
    pub fn pauses(self) -> bool {
        self.risk() == Risk::Pause
    }

    /// Whether the member list changes.
    #[must_use]
    pub fn changes_list(self) -> bool {
        self.risk() == Risk::List
    }

    /// Whether the change activates other files on the host.
    #[must_use]
    pub fn activates(self) -> bool {
        matches!(self, Self::Activate | Self::RollBack)
    }
}
