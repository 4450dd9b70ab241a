//! What is wrong with a cluster, and what helps. `repair` runs these remedies; `explain` and refusals print them.

use crate::inventory::{Host, Inventory};

/// The cause after an interrupted `certs revoke`.
pub const HALF_REVOKED: &str = "its member still accepts a certificate that other members refuse as revoked";

/// A remedy that loses nothing. Those that others depend on come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fix {
    RenewCertificates,
    Start,
    RollBack,
    RestoreFiles,
    Restart,
    Wait,
    /// Removes a member that the inventory lacks and that never started.
    CancelJoin,
    Remove,
    Disarm,
    Rebuild,
    FreeSpace,
}

impl Fix {
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::RenewCertificates => "renew the certificates",
            Self::Start => "start it",
            Self::RollBack => "roll that change back",
            Self::RestoreFiles => "give it its files again",
            Self::Restart => "restart it",
            Self::Wait => "wait for it",
            Self::CancelJoin => "take it off the member list",
            Self::Remove => "remove it, and put its data aside; a new member follows once all other voters serve",
            Self::FreeSpace => "compact and defragment the database, and disarm the alarm if that makes room",
            Self::Disarm => "disarm the alarm",
            Self::Rebuild => "give the host a member with the data of the others; old data is kept aside",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remedy {
    Run(Fix),
    /// May lose data or service: the arguments of a command, and what it loses.
    Choose(String, String),
    /// What a person has to do.
    Outside(String),
}

/// What a finding is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// A host of the inventory, or its member.
    Host,
    /// A member that the inventory lacks.
    Outsider,
    /// There is no quorum, no majority agrees, or no host has data.
    Quorum,
    Restore,
    Alarm,
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub topic: Topic,
    /// The host or, as `NAME=ADDRESS`, the member. Empty if it concerns the whole cluster.
    pub subject: String,
    pub cause: String,
    /// The one that loses least comes first. None if only the remedy of another finding helps.
    pub remedies: Vec<Remedy>,
}

impl Finding {
    #[must_use]
    pub fn on(host: &Host, cause: impl Into<String>) -> Self {
        Self { subject: host.name.clone(), ..Self::new(Topic::Host, cause) }
    }

    #[must_use]
    pub fn new(topic: Topic, cause: impl Into<String>) -> Self {
        Self { topic, subject: String::new(), cause: cause.into(), remedies: Vec::new() }
    }

    #[must_use]
    pub fn run(mut self, fixes: impl IntoIterator<Item = Fix>) -> Self {
        self.remedies.extend(fixes.into_iter().map(Remedy::Run));
        self
    }

    #[must_use]
    pub fn choose(mut self, command: impl Into<String>, loss: impl Into<String>) -> Self {
        self.remedies.push(Remedy::Choose(command.into(), loss.into()));
        self
    }

    #[must_use]
    pub fn outside(mut self, step: impl Into<String>) -> Self {
        self.remedies.push(Remedy::Outside(step.into()));
        self
    }

    /// The first remedy that needs no decision.
    #[must_use]
    pub fn fix(&self) -> Option<Fix> {
        self.remedies.iter().find_map(|remedy| if let Remedy::Run(fix) = remedy { Some(*fix) } else { None })
    }

    #[must_use]
    pub fn headline(&self) -> String {
        if self.subject.is_empty() { self.cause.clone() } else { format!("{}: {}", self.subject, self.cause) }
    }

    /// Whole lines: the cause, and what `repair` does or else what the user can do.
    #[must_use]
    pub fn text(&self, inventory: &Inventory) -> String {
        let step = |remedy: &Remedy| match remedy {
            Remedy::Run(fix) => format!("repair: {}", fix.describe()),
            Remedy::Choose(arguments, loss) => format!("choice: `{}` {loss}", command(inventory, arguments)),
            Remedy::Outside(step) => format!("by hand: {step}"),
        };
        let steps: Vec<String> = match self.fix() {
            Some(fix) => vec![step(&Remedy::Run(fix))],
            None => self.remedies.iter().map(step).collect(),
        };
        steps.iter().fold(self.headline() + "\n", |text, step| format!("{text}    {step}\n"))
    }
}

/// The command line for a subcommand and its arguments.
#[must_use]
pub fn command(inventory: &Inventory, arguments: &str) -> String {
    let (name, rest) = arguments.split_once(' ').unwrap_or((arguments, ""));
    command_line(inventory, name, rest)
}

/// The command `etcd-ha NAME -i FILE ARGUMENTS`. The name may have several words.
pub(super) fn command_line(inventory: &Inventory, name: &str, arguments: &str) -> String {
    format!("etcd-ha {name} -i {} {arguments}", inventory.shell_path()).trim_end().to_owned()
}

/// The lines after a refusal. The refusal's own hint weighs the choices for a single host.
#[must_use]
pub fn lines(findings: &[Finding], inventory: &Inventory) -> Vec<String> {
    let mut text = String::new();
    for mut finding in findings.iter().cloned() {
        finding.remedies.retain(|remedy| finding.topic != Topic::Host || !matches!(remedy, Remedy::Choose(..)));
        text += &finding.text(inventory);
    }
    let repair =
        format!("`{}` does all that loses nothing, and lists the choices for the rest", command(inventory, "repair"));
    text.lines().map(str::to_owned).chain((!findings.is_empty()).then_some(repair)).collect()
}
