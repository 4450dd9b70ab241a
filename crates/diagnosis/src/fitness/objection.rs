//! Problems of a host, for the task `preflight` and for `check`.

/// The subject of an objection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "unfit.")]
#[allow(missing_docs, reason = "the names say it")]
pub enum Subject {
    /// The operating system.
    System,
    Architecture,
    Systemd,
    /// Whether scripts run as root.
    Privilege,
    /// The commands that scripts need.
    Commands,
    /// Whether the inventory's paths are writable.
    Writing,
    ReleaseSpace,
    DataSpace,
    Quota,
    Clock,
    /// Whether two hosts of the inventory are the same machine.
    Machine,
    /// The content of the data directory.
    Data,
    /// The version that the member runs.
    Version,
    /// Units, files and links that etcd-ha did not create.
    Foreign,
    ClientPort,
    PeerPort,
    /// The result of the last change.
    LastChange,
    /// Units that stop with the member.
    Dependents,
    /// The manifests of a static pod.
    Manifests,
    /// What a static pod does if it starts without data.
    FirstStart,
    /// Files that settings name.
    Files,
    /// Options that the unit's drop-ins set or remove.
    DropIns,
}

/// Whether an objection stops a deploy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weight {
    /// It does not.
    Warning,
    /// It does: the member could not run, or data could be lost.
    Failed,
}

/// A problem of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objection {
    /// Its subject.
    pub subject: Subject,
    /// Whether it stops a deploy.
    pub weight: Weight,
    /// The problem, as a sentence.
    pub message: String,
    /// The next step.
    pub hint: Option<String>,
}

impl Objection {
    pub fn failed(subject: Subject, message: impl Into<String>) -> Self {
        Self { subject, weight: Weight::Failed, message: message.into(), hint: None }
    }

    pub fn warning(subject: Subject, message: impl Into<String>) -> Self {
        Self { weight: Weight::Warning, ..Self::failed(subject, message) }
    }

    pub fn hint(self, hint: impl Into<Option<String>>) -> Self {
        Self { hint: hint.into(), ..self }
    }
}
