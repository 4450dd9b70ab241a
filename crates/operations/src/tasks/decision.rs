//! What the check of a task decides.

use common::error::ExitStatus;
use model::cluster::Change;

/// What a check decides.
#[derive(Debug)]
pub enum Decision {
    /// There is nothing to do.
    Nothing,
    /// Something has to happen first, without a change by the task.
    Wait(Waiting),
    /// The answer needs an expensive probe. `apply` makes it and fails if the result is bad. It changes nothing. A preview
    /// makes only those that ask the members.
    Probe,
    /// A change is needed.
    Do(Change, Vec<Summary>),
}

/// What a task waits for.
#[derive(Debug)]
pub struct Waiting {
    /// What is missing, as a phrase.
    pub reason: String,
    /// Where to observe the progress.
    pub observed_in: ObservedIn,
    /// The run's exit status if it never happens.
    pub exit: ExitStatus,
}

/// Where to observe the progress of a wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedIn {
    /// On the host.
    Host,
    /// In the members' answers.
    Cluster,
}

/// A part of a change, for plans and reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// A phrase in the imperative, such as `start etcd`.
    pub text: String,
    /// The difference in a text file. Never contains a secret.
    pub diff: Option<TextDiff>,
    /// What a plan shows without `-v`.
    pub short_form: ShortForm,
    pub topic: Topic,
}

/// What a part of a change is about, as far as the history treats it specially.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Topic {
    Other,
    Certificates,
    /// A command of the user's. Its arguments may be secret.
    Command {
        program: String,
    },
}

/// How a part of a change appears in a plan without `-v`. JSON and the run log always have the full text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShortForm {
    /// With its own text.
    Same,
    /// Not at all, since it only follows from other lines of the plan.
    Omitted,
    /// As this line, which it shares with similar parts.
    Shared(String),
}

/// A text file before and after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextDiff {
    /// Its path on the host.
    pub path: String,
    /// Its current text. Empty if it does not exist.
    pub old: String,
    /// Its new text.
    pub new: String,
}

impl Summary {
    /// A summary without a diff.
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), diff: None, short_form: ShortForm::Same, topic: Topic::Other }
    }

    #[must_use]
    pub fn about(self, topic: Topic) -> Self {
        Self { topic, ..self }
    }

    /// This summary with another form for plans without `-v`.
    #[must_use]
    pub fn shortened(self, short_form: ShortForm) -> Self {
        Self { short_form, ..self }
    }
}

impl Decision {
    /// A change with these parts, or nothing if there are none.
    #[must_use]
    pub fn all(change: Change, parts: Vec<Summary>) -> Self {
        if parts.is_empty() { Self::Nothing } else { Self::Do(change, parts) }
    }

    /// A change with one part.
    #[must_use]
    pub fn one(change: Change, text: impl Into<String>) -> Self {
        Self::Do(change, vec![Summary::new(text)])
    }

    /// A change with a single summary. A plan hides it, unless `-v` is given or the plan has nothing else to show.
    #[must_use]
    pub fn routine(change: Change, text: impl Into<String>) -> Self {
        Self::Do(change, vec![Summary::new(text).shortened(ShortForm::Omitted)])
    }

    /// A wait for the members, which are not healthy yet.
    #[must_use]
    pub fn unhealthy(reason: impl Into<String>, observed_in: ObservedIn) -> Self {
        Self::Wait(Waiting { reason: reason.into(), observed_in, exit: ExitStatus::Unhealthy })
    }
}
