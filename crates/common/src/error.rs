//! Exit codes, and the common behaviour of all errors.
//!
//! Each crate and folder has its own error types, which implement [`Explain`]. [`Error::render`] formats them for the
//! terminal.

use std::fmt::Write as _;
use std::process::ExitCode;

mod newer_format;

pub use newer_format::{NewerFormat, StoredFormat};

/// The result of a run. Later variants are more severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExitStatus {
    /// Done, or nothing to do.
    Done,
    /// A host or a task failed.
    Failed,
    /// The command line, the inventory or a playbook is wrong; nothing was changed.
    Usage,
    /// The cluster is not healthy.
    Unhealthy,
    /// Refused, or stopped for a step that the user has to take.
    Refused,
    /// Another run holds the lock.
    Locked,
    /// A change was rolled back, or a restore was undone.
    RolledBack,
    /// Changes are pending (`plan --detailed-exitcode`).
    Pending,
    /// The user interrupted the run.
    Interrupted,
    /// The exit code of a command on a host, or 255 if it did not finish (`exec`).
    Command(u8),
}

impl ExitStatus {
    /// The process's exit code.
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Unhealthy => 3,
            Self::Refused => 4,
            Self::Locked => 5,
            Self::RolledBack => 6,
            Self::Pending => 10,
            Self::Interrupted => 130,
            Self::Command(code) => code,
        }
    }

    /// All variants with a fixed exit code, in the order of the codes.
    pub const ALL: [Self; 9] = [
        Self::Done,
        Self::Failed,
        Self::Usage,
        Self::Unhealthy,
        Self::Refused,
        Self::Locked,
        Self::RolledBack,
        Self::Pending,
        Self::Interrupted,
    ];

    /// A short description.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Done => "done, or nothing to do",
            Self::Failed => "a host or a task failed",
            Self::Usage => "the command line, the inventory or the playbook is wrong",
            Self::Unhealthy => "the cluster is not healthy",
            Self::Refused => "refused, or stopped on purpose",
            Self::Locked => "another run is at work on this cluster",
            Self::RolledBack => "a change failed and was undone",
            Self::Pending => "changes are pending (`plan --detailed-exitcode`)",
            Self::Interrupted => "interrupted",
            Self::Command(_) => "the exit code of a command that was run",
        }
    }

    /// One or two words for lists of runs.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Done | Self::Command(0) => "done",
            Self::Failed | Self::Usage | Self::Command(_) => "failed",
            Self::Unhealthy => "unhealthy",
            Self::Refused => "refused",
            Self::Locked => "locked",
            Self::RolledBack => "rolled back",
            Self::Pending => "changes pending",
            Self::Interrupted => "interrupted",
        }
    }

    /// The `kind` in JSON of an error that has no more exact one.
    #[must_use]
    pub const fn kind(self) -> &'static str {
        match self {
            Self::RolledBack => "rolled-back",
            Self::Usage => "usage",
            Self::Pending => "pending",
            other => other.word(),
        }
    }

    /// The next step for the user: a sentence without a full stop.
    #[must_use]
    pub const fn next_step(self) -> Option<&'static str> {
        match self {
            Self::Done | Self::Command(_) => None,
            Self::Failed => Some("fix the cause and run the same command again to continue"),
            Self::Usage => Some("nothing was changed; correct what the error points at"),
            Self::Unhealthy => Some("`etcd-ha explain` says which member, and why"),
            Self::Refused => Some(
                "the run would cost quorum or data, lacks something such as the CA key, or needs a step of yours; the message says what to do",
            ),
            Self::Locked => Some("wait for it to end, then run the same command again"),
            Self::RolledBack => Some(
                "a member runs its earlier files, or the old members serve again after a restore; the message and the journal say why",
            ),
            Self::Pending => Some("`etcd-ha deploy` makes them"),
            Self::Interrupted => Some("also if a question was answered with no; run the same command again to go on"),
        }
    }

    /// Returns the status with this exit code.
    #[must_use]
    pub fn of(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.code() == code)
    }
}

impl From<ExitStatus> for ExitCode {
    fn from(status: ExitStatus) -> Self {
        Self::from(status.code())
    }
}

/// What an error tells the user in addition to its message and causes.
pub trait Explain: std::error::Error + Send + Sync + 'static {
    /// The next step for the user: a sentence without a full stop.
    fn hint(&self) -> Option<String> {
        None
    }

    /// The result of a run that fails with this error.
    fn exit(&self) -> ExitStatus {
        ExitStatus::Failed
    }

    /// The error's name in JSON, which does not change with its wording.
    fn kind(&self) -> &'static str {
        self.exit().kind()
    }

    /// Replaces message and causes, for errors that quote a file.
    fn excerpt(&self) -> Option<String> {
        None
    }
}

/// Any error that implements [`Explain`].
#[derive(Debug)]
pub struct Error(Box<dyn Explain>);

impl<E: Explain> From<E> for Error {
    fn from(error: E) -> Self {
        Self(Box::new(error))
    }
}

impl Error {
    /// The result of a run that fails with this error.
    #[must_use]
    pub fn exit(&self) -> ExitStatus {
        self.0.exit()
    }

    /// See [`Explain::kind`].
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.0.kind()
    }

    /// See [`Explain::hint`].
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        self.0.hint()
    }

    /// Message and causes on one line, `message: cause: cause`.
    #[must_use]
    pub fn line(&self) -> String {
        line(self.0.as_ref())
    }

    /// Message, causes and hint for stderr, with a final newline.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text = match self.0.excerpt() {
            Some(excerpt) => excerpt,
            None => {
                let mut text = format!("error: {}\n", sanitize(&self.0.to_string()));
                for cause in causes(self.0.as_ref()) {
                    let cause = sanitize(&cause);
                    let _ = writeln!(text, "  caused by: {}", cause.replace('\n', "\n    "));
                }
                text
            }
        };
        if let Some(hint) = self.0.hint() {
            let _ = write!(text, "\nhint: {}\n", sanitize(&hint));
        }
        text
    }
}

/// Whether `c` can change what a terminal shows: control characters, including newline and tab, characters that change
/// the writing direction, and invisible ones.
#[must_use]
pub fn paints(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Message and causes on one line, `message: cause: cause`.
#[must_use]
pub fn line(error: &dyn Explain) -> String {
    sanitize(&std::iter::once(error.to_string()).chain(causes(error)).collect::<Vec<_>>().join(": "))
}

/// Replaces characters that can change what the terminal shows: errors quote hosts and files.
fn sanitize(text: &str) -> String {
    text.chars().map(|c| if paints(c) && !matches!(c, '\n' | '\t') { '\u{fffd}' } else { c }).collect()
}

/// The messages of the causes, without those that the message before them contains.
fn causes(error: &dyn Explain) -> Vec<String> {
    let mut previous = error.to_string();
    let mut causes = Vec::new();
    let mut source = error.source();
    while let Some(cause) = source {
        let text = cause.to_string();
        if !previous.contains(&text) {
            causes.push(text.clone());
            previous = text;
        }
        source = cause.source();
    }
    causes
}
