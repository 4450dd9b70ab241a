//! What helps against a cause.

use super::command::Command;
use super::manual_step::ManualStep;
use super::refusal::Refusal;
use common::error::Explain as _;

/// The loss of the choice `deploy`.
pub const APPLIES_CHANGES: &str = "loses nothing, but applies the pending changes of the inventory";
/// The loss of the choice `certs rotate-ca --allow-outage`.
pub const NEW_CA: &str = "loses no data, but restarts all members at once, and all clients need new files";
/// The step if the members have a quorum, but do not answer this machine.
pub const CHECK_CREDENTIALS: &str = "the members have a quorum, so do not restore or recover; check the password in the inventory's `auth`, and that the PKI folder is the current one";
pub(super) const SEE_ATTEMPT: &str = "see why the attempt above failed";

/// A remedy that loses nothing. Those that others depend on come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fix {
    /// Writes deleted files back while the process still has them open.
    SaveOpenFiles,
    /// Continues a process that is suspended.
    Resume,
    /// Signs the certificates of adopted members again.
    RenewFound,
    /// Gives members a revocation list without the serial numbers that members present.
    EndLockout,
    RenewCertificates,
    /// Stops an etcd that runs with the data of another member.
    StopMisplaced,
    OpenPorts,
    Start,
    RollBack,
    RestoreFiles,
    Restart,
    Wait,
    /// Removes a member that the inventory lacks and that never started.
    CancelJoin,
    Remove,
    /// Moves a member to the new address of its host.
    Move,
    Disarm,
    Rebuild,
    FreeSpace,
    /// Restarts a member that serves, which writes its name and client URLs into the member list again.
    Republish,
    /// May restart members that serve, so it needs all others.
    Revoke,
}

impl Fix {
    /// Whether the fix calls etcd as a user with the role `root`.
    #[must_use]
    pub fn needs_etcd_login(self) -> bool {
        match self {
            Self::SaveOpenFiles
            | Self::Resume
            | Self::RenewFound
            | Self::EndLockout
            | Self::RenewCertificates
            | Self::OpenPorts
            | Self::Start
            | Self::RollBack
            | Self::RestoreFiles
            | Self::Restart
            | Self::Wait => false,
            Self::CancelJoin | Self::Remove | Self::Disarm | Self::Rebuild | Self::FreeSpace | Self::Revoke => true,
            Self::StopMisplaced | Self::Move | Self::Republish => true,
        }
    }

    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::SaveOpenFiles => "write the deleted files back from the process, and restart the member",
            Self::Resume => "continue the process",
            Self::RenewFound => {
                "sign the certificates again with the same CA, in their files; no member restarts for that"
            }
            Self::EndLockout => "give the member a revocation list without that number; no member restarts for that",
            Self::RenewCertificates => "renew the certificates",
            Self::OpenPorts => "open the ports",
            Self::Start => "start the member",
            Self::RollBack => "roll that change back",
            Self::RestoreFiles => "write the member's files again",
            Self::Restart => "restart the member",
            Self::Revoke => "give the member the revocation list",
            Self::Wait => "wait for the member",
            Self::CancelJoin => "take the member off the member list",
            Self::Remove => {
                "remove the member, and put its data aside; a new member follows once all other voters serve"
            }
            Self::FreeSpace => "compact and defragment the database, and disarm the alarm if that makes room",
            Self::StopMisplaced => "stop its etcd, which runs as another member",
            Self::Move => "move the member to the host's new address",
            Self::Republish => "restart the member, which corrects its entry",
            Self::Disarm => "disarm the alarm",
            Self::Rebuild => "rebuild the member from the other members; its old data is kept",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remedy {
    /// What `repair` does.
    Repair(Fix),
    /// A command that loses nothing, and the words that lead up to it, if any.
    Run(Command, String),
    /// A command that may lose data or service, and what it loses.
    Choose(Command, String),
    /// A step that only a person can take, and its words.
    Manual(ManualStep, String),
    /// The hint of the refusal that a run would meet. Its commands are checked like the others.
    Hint(Box<Refusal>),
    /// Any other advice in words.
    Outside(String),
    /// A command line with which a person looks at the cluster, or works on a host.
    Shell(String),
    /// What a person has to do once `repair` has tried its fixes.
    IfFixFails(String),
}

impl Remedy {
    pub const REPAIR: Self = Self::Run(Command::Repair, String::new());

    #[must_use]
    pub fn text(step: impl Into<String>) -> Self {
        Self::Outside(step.into())
    }

    #[must_use]
    pub fn run(lead: impl Into<String>, command: Command) -> Self {
        Self::Run(command, lead.into())
    }

    /// Advises what a run advises if it is refused for this reason.
    #[must_use]
    pub fn hint_of(reason: impl Into<Refusal>) -> Self {
        Self::Hint(Box::new(reason.into()))
    }

    /// This remedy with another command.
    #[must_use]
    pub fn with_command(self, command: Command) -> Self {
        match self {
            Self::Repair(fix) => Self::Run(command, format!("repair will {}:", fix.describe())),
            Self::Run(_, lead) => Self::Run(command, lead),
            Self::Choose(_, loss) => Self::Choose(command, loss),
            other => other,
        }
    }

    /// The command with which etcd-ha changes the cluster, if the remedy is one.
    #[must_use]
    pub fn command(&self) -> Option<&Command> {
        match self {
            Self::Repair(_) => Some(&Command::Repair),
            Self::Run(command, _) | Self::Choose(command, _) => Some(command),
            Self::Manual(..) | Self::Hint(_) | Self::Outside(_) | Self::Shell(_) | Self::IfFixFails(_) => None,
        }
    }

    /// The remedy in the list of `repair`. `file` is the inventory's path, quoted for a shell.
    #[must_use]
    pub fn line(&self, file: &str) -> String {
        match self {
            Self::Repair(fix) => format!("repair: {}", fix.describe()),
            Self::Run(command, lead) if lead.is_empty() => format!("next is `{}`", command.line(file)),
            Self::Run(command, lead) => format!("{lead} `{}`", command.line(file)),
            Self::Choose(command, loss) => format!("choice: `{}` {loss}", command.line(file)),
            Self::Manual(_, step) | Self::Outside(step) | Self::IfFixFails(step) => format!("by hand: {step}"),
            Self::Hint(refusal) => format!("by hand: {}", refusal.hint().unwrap_or_default()),
            Self::Shell(line) => format!("by hand: `{line}`"),
        }
    }
}
