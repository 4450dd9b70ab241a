//! What is wrong with a cluster, and what helps. `repair` runs these remedies; `status`, `explain` and refusals print them.

use super::command::Command;
use crate::cluster::health::{ClusterHealth, Refusal};
use crate::cluster::left_out::KEEP_RIVAL;
use crate::cluster::problem::Problem;
use crate::inventory::Host;

/// The kind of a finding if the inventory has another address, port or folder for a member.
pub const MOVED: &str = "moved";

/// The kind of the finding if certificates of adopted members have expired.
pub const EXPIRED: &str = "certificates-expired";
/// The kind of a finding if something has replaced our unit.
pub const REWRITTEN: &str = "unit-rewritten";
/// The kind of a finding if a member may have writes that the others lack.
pub const OWN_WRITES: &str = "own-writes";
/// The loss of the choice `deploy`.
pub const APPLIES_CHANGES: &str = "loses nothing, but applies the pending changes of the inventory";

/// A remedy that loses nothing. Those that others depend on come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fix {
    /// Signs the certificates of adopted members again.
    RenewFound,
    RenewCertificates,
    OpenPorts,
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
    /// Restarts members that serve, so it needs all others.
    Revoke,
}

impl Fix {
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::RenewFound => {
                "sign the certificates again with the same CA, in their files; no member restarts for that"
            }
            Self::RenewCertificates => "renew the certificates",
            Self::OpenPorts => "open the ports",
            Self::Start => "start the member",
            Self::RollBack => "roll that change back",
            Self::RestoreFiles => "write the member's files again",
            Self::Restart => "restart the member",
            Self::Revoke => "restart the member with the revocation list",
            Self::Wait => "wait for the member",
            Self::CancelJoin => "take the member off the member list",
            Self::Remove => {
                "remove the member, and put its data aside; a new member follows once all other voters serve"
            }
            Self::FreeSpace => "compact and defragment the database, and disarm the alarm if that makes room",
            Self::Disarm => "disarm the alarm",
            Self::Rebuild => "give the host a member with the data of the others; old data is kept aside",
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
    /// What a person has to do.
    Outside(String),
    /// A command line with which a person looks at the cluster, or works on a host.
    Shell(String),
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

    /// The same with another command.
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
            Self::Outside(_) | Self::Shell(_) => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something does not work, or will not work after the next restart.
    Fault,
    /// Everything works, but the user should know.
    Notice,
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
    /// This machine's credentials.
    Credentials,
    Restore,
    Alarm,
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub topic: Topic,
    /// The host or, as `NAME=ADDRESS`, the member. Empty if it concerns the whole cluster.
    pub subject: String,
    /// The name for programs. Empty if `explain` names the cause more precisely, by the journals.
    pub kind: &'static str,
    pub severity: Severity,
    pub cause: String,
    /// One sentence each.
    pub evidence: Vec<String>,
    /// The one that loses least comes first. None if only the remedy of another finding helps.
    pub remedies: Vec<Remedy>,
}

impl Finding {
    #[must_use]
    pub fn new(topic: Topic, cause: impl Into<String>) -> Self {
        let (subject, evidence, remedies) = Default::default();
        Self { topic, subject, kind: "", severity: Severity::Fault, cause: cause.into(), evidence, remedies }
    }

    #[must_use]
    pub fn fault(kind: &'static str, cause: impl Into<String>) -> Self {
        Self { kind, ..Self::new(Topic::Other, cause) }
    }

    #[must_use]
    pub fn notice(kind: &'static str, cause: impl Into<String>) -> Self {
        Self { severity: Severity::Notice, ..Self::fault(kind, cause) }
    }

    /// A fault of a host that has no name for programs.
    #[must_use]
    pub fn of(host: &Host, cause: impl Into<String>) -> Self {
        Self::fault("", cause).on(host)
    }

    /// The finding for a credential that these members refuse.
    #[must_use]
    pub fn of_refusal(refusal: &Refusal, members: &ClusterHealth) -> Self {
        let quorum = if members.has_quorum() { "the members have a quorum, but " } else { "" };
        let finding = Self { topic: Topic::Credentials, ..Self::fault("credentials", format!("{quorum}{refusal}")) };
        match refusal {
            Refusal::Admin { has_ca_key: true, .. } => {
                finding.run([Fix::RenewCertificates]).outside("get the current PKI folder")
            }
            _ => finding.outside(refusal.remedy()),
        }
    }

    /// The finding if something has replaced our unit on the host.
    #[must_use]
    pub fn of_rewritten(host: &Host) -> Self {
        let cause =
            "do not restart it: something has replaced the unit of etcd-ha, so its next start may run an older etcd";
        let finding = Self::fault(REWRITTEN, cause).on(host);
        let evidence = "the tool that set the members up may still run; turn it off for these hosts".to_owned();
        finding.because([evidence]).run([Fix::RestoreFiles]).outside("see why the attempt above failed")
    }

    /// The finding for a problem that only the user can decide on, if it is such a one.
    #[must_use]
    pub fn of_problem(problem: &Problem) -> Option<Self> {
        let fault = |kind| Self::fault(kind, problem.to_string());
        match problem {
            Problem::Rival(host, _) => Some(
                fault("two-clusters")
                    .choose(Command::remove(host), "loses the writes that went to that cluster")
                    .outside(KEEP_RIVAL),
            ),
            Problem::Moved { .. } => Some(
                fault(MOVED)
                    .outside("if this inventory is an old copy, get the current one")
                    .choose(Command::DEPLOY, APPLIES_CHANGES),
            ),
            _ => None,
        }
    }

    #[must_use]
    pub fn on(self, host: &Host) -> Self {
        Self { topic: Topic::Host, subject: host.name.clone(), ..self }
    }

    #[must_use]
    pub fn because(mut self, evidence: impl IntoIterator<Item = String>) -> Self {
        self.evidence.extend(evidence);
        self
    }

    #[must_use]
    pub fn next(mut self, remedies: impl IntoIterator<Item = Remedy>) -> Self {
        self.remedies.extend(remedies);
        self
    }

    #[must_use]
    pub fn run(self, fixes: impl IntoIterator<Item = Fix>) -> Self {
        self.next(fixes.into_iter().map(Remedy::Repair))
    }

    #[must_use]
    pub fn choose(self, command: Command, loss: impl Into<String>) -> Self {
        self.next([Remedy::Choose(command, loss.into())])
    }

    #[must_use]
    pub fn outside(self, step: impl Into<String>) -> Self {
        self.next([Remedy::text(step)])
    }

    #[must_use]
    pub fn host(&self) -> Option<&str> {
        (self.topic == Topic::Host).then_some(&self.subject)
    }

    /// The first remedy that needs no decision.
    #[must_use]
    pub fn fix(&self) -> Option<Fix> {
        self.remedies.iter().find_map(|remedy| if let Remedy::Repair(fix) = remedy { Some(*fix) } else { None })
    }

    /// The remedies that a user can follow now. Beside a fix, the steps of a person only say where to look if it fails.
    pub fn steps(&self) -> impl Iterator<Item = &Remedy> {
        self.remedies.iter().filter(|remedy| match remedy {
            Remedy::Repair(fix) => Some(*fix) == self.fix() && *fix != Fix::Wait,
            Remedy::Outside(_) => self.fix().is_none(),
            _ => true,
        })
    }

    #[must_use]
    pub fn headline(&self) -> String {
        if self.subject.is_empty() { self.cause.clone() } else { format!("{}: {}", self.subject, self.cause) }
    }

    /// The cause, and then what `repair` does or else what the user can do. `file` is the inventory's path, quoted for a shell.
    #[must_use]
    pub fn lines(&self, file: &str) -> Vec<String> {
        let fix = self.fix().map(Remedy::Repair);
        let remedies = if fix.is_some() { fix.as_slice() } else { &self.remedies };
        let steps = remedies.iter().map(|remedy| match remedy {
            Remedy::Repair(fix) => format!("repair: {}", fix.describe()),
            Remedy::Run(command, _) => format!("next is `{}`", command.line(file)),
            Remedy::Choose(command, loss) => format!("choice: `{}` {loss}", command.line(file)),
            Remedy::Outside(step) => format!("by hand: {step}"),
            Remedy::Shell(line) => format!("by hand: `{line}`"),
        });
        // The user needs both sides to choose.
        let sides = if self.kind == OWN_WRITES { self.evidence.clone() } else { Vec::new() };
        [self.headline()].into_iter().chain(sides).chain(steps).collect()
    }

    /// Whole lines, with indented remedies.
    #[must_use]
    pub fn text(&self, file: &str) -> String {
        self.lines(file).join("\n    ") + "\n"
    }
}

/// The lines after a refusal. The refusal's own hint weighs the choices for a single host.
#[must_use]
pub fn after_refusal(findings: &[Finding], file: &str) -> Vec<String> {
    let mut text = String::new();
    for mut finding in findings.iter().cloned() {
        finding.remedies.retain(|remedy| finding.topic != Topic::Host || !matches!(remedy, Remedy::Choose(..)));
        finding.evidence.clear();
        text += &finding.text(file);
    }
    let repair = format!(
        "`{}` applies every fix that cannot lose data, and lists the choices for the rest",
        Command::Repair.line(file)
    );
    text.lines().map(str::to_owned).chain((!findings.is_empty()).then_some(repair)).collect()
}
