//! A refusal, and how its steps become a hint.

use crate::cause::Cause;
use crate::command::Command;
use common::error::{ExitStatus, Explain};
use model::cluster::Change;
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The steps are for the first one.
    pub causes: Vec<Cause>,
    pub steps: Vec<(Joint, Step)>,
    pub exit: ExitStatus,
    /// The change, if it is the gate that refuses.
    pub change: Option<Change>,
    /// The inventory's path, quoted for a shell, if the commands name it.
    pub file: Option<String>,
    /// The host that the causes are about, unless a task has refused: the engine names the host of a task.
    pub subject: Option<String>,
}

/// A clause of a hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// A command that the user can run now, between its words.
    Run { before: String, command: Command, after: String },
    /// What a person has to do. A command in it only reads, has a placeholder, or applies after that work, so it is not checked.
    Text(String),
}

/// How a step follows the one before, if there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Joint {
    Also,
    And,
    Or,
    /// An alternative within a clause.
    OrElse,
    Sentence,
    Line,
}

impl Refusal {
    #[must_use]
    pub fn of(cause: Cause) -> Self {
        Self::of_all(vec![cause])
    }

    #[must_use]
    pub fn of_all(causes: Vec<Cause>) -> Self {
        Self { causes, steps: Vec::new(), exit: ExitStatus::Refused, change: None, file: None, subject: None }
    }

    #[must_use]
    pub fn on(self, host: &str) -> Self {
        Self { subject: Some(format!("host `{host}`")), ..self }
    }

    #[must_use]
    pub fn with_exit(self, exit: ExitStatus) -> Self {
        Self { exit, ..self }
    }

    #[must_use]
    pub fn text(mut self, joint: Joint, text: impl Into<String>) -> Self {
        self.steps.push((joint, Step::Text(text.into())));
        self
    }

    #[must_use]
    pub fn run(mut self, joint: Joint, before: &str, command: Command, after: &str) -> Self {
        self.steps.push((joint, Step::Run { before: before.to_owned(), command, after: after.to_owned() }));
        self
    }

    /// Adds a clause that begins with its command.
    #[must_use]
    pub fn command(self, command: Command, effect: &str) -> Self {
        self.run(Joint::Also, "", command, effect)
    }

    pub fn commands(&self) -> impl Iterator<Item = &Command> {
        self.steps.iter().filter_map(|(_, step)| match step {
            Step::Run { command, .. } => Some(command),
            Step::Text(_) => None,
        })
    }

    /// Makes the advised restores leave out the hosts that the refused one has left out.
    pub fn restore_without(&mut self, hosts: &[String]) {
        for (_, step) in &mut self.steps {
            if let Step::Run { command: Command::Restore(_, without), .. } = step
                && without.is_empty()
            {
                *without = hosts.to_vec();
            }
        }
    }

    /// The causes, one on each line.
    #[must_use]
    pub fn reason(&self) -> String {
        self.causes.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n    ")
    }

    fn clause(&self, step: &Step) -> String {
        match (step, &self.file) {
            (Step::Text(text), _) => text.clone(),
            (Step::Run { before, command, after }, Some(file)) => format!("{before}`{}`{after}", command.line(file)),
            (Step::Run { before, command, after }, None) => format!("{before}`etcd-ha {command}`{after}"),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(subject) = &self.subject {
            write!(f, "{subject}: ")?;
        }
        if let Some(change) = self.change {
            write!(f, "not {}: ", change.done().unwrap_or("changed"))?;
        }
        f.write_str(&self.reason())
    }
}

impl std::error::Error for Refusal {}

impl Explain for Refusal {
    fn kind(&self) -> &'static str {
        let Some(cause) = self.causes.first() else { return self.exit.kind() };
        match cause {
            Cause::Gate(closed) => closed.as_ref().into(),
            Cause::DataDir(error) => (&error.problem).into(),
            Cause::Restricted(restriction) => restriction.into(),
            Cause::NotReplaced(reason) => reason.into(),
            Cause::Unfit(objection) => objection.subject.into(),
            Cause::Unsupported(_) => "unsupported",
            Cause::Obstacle(obstacle) => obstacle.as_ref().into(),
            Cause::AdoptionObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::BackupObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::CertificateObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::ChangeObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::ConnectionObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::FirewallObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::KeptDiskObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::RecoveryObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::RestoreObstacle(obstacle) => obstacle.as_ref().into(),
            Cause::RotationObstacle(obstacle) => obstacle.as_ref().into(),
            of_finding => of_finding.kind(),
        }
    }

    fn hint(&self) -> Option<String> {
        let ((_, first), others) = self.steps.split_first()?;
        let mut hint = self.clause(first);
        for (joint, step) in others {
            let mut clause = self.clause(step);
            if *joint == Joint::Sentence
                && let Some(initial) = clause.get_mut(..1)
            {
                initial.make_ascii_uppercase();
            }
            hint += match joint {
                Joint::Also => "; ",
                Joint::And => ", and ",
                Joint::Or => "; or ",
                Joint::OrElse => ", or ",
                Joint::Sentence => ". ",
                Joint::Line => "\n",
            };
            hint += &clause;
        }
        Some(hint)
    }

    fn exit(&self) -> ExitStatus {
        self.exit
    }
}
