//! Why a member's backup job failed.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// etcd's authentication keeps the job out.
    Denied,
    /// A program is missing or does not work.
    Program,
    Metrics,
    Target,
    Space,
    /// The member's folder is not writable, or not safe from other users.
    Folder,
    /// The member's data or cluster is not that of the others.
    Data,
    /// A shutdown or the time limit has ended the job.
    Stopped,
    Other,
}

impl FailureKind {
    /// Reads a kind that `desired/backup_job.sh` has noted.
    fn from_name(name: &str) -> Self {
        match name {
            "program" => Self::Program,
            "metrics" => Self::Metrics,
            "target" => Self::Target,
            "space" => Self::Space,
            "folder" => Self::Folder,
            "data" => Self::Data,
            "stopped" => Self::Stopped,
            _ => Self::Other,
        }
    }

    /// The jobs of earlier releases note only a message.
    fn from_old_message(message: &str) -> Self {
        let phrases = [
            ("age cannot", Self::Program),
            ("cannot write metrics", Self::Metrics),
            ("cannot copy to", Self::Target),
            ("MiB of space", Self::Space),
            ("write to", Self::Folder),
            ("another user", Self::Folder),
            ("the other members", Self::Data),
        ];
        phrases.into_iter().find(|(phrase, _)| message.contains(*phrase)).map_or(Self::Other, |(_, kind)| kind)
    }
}

/// The last message of a failed job, with the kind that the job has noted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobFailure {
    message: String,
    noted: Option<FailureKind>,
}

impl JobFailure {
    pub fn new(message: String, kind: Option<&str>) -> Self {
        Self { message, noted: kind.map(FailureKind::from_name) }
    }

    pub(crate) fn set_kind(&mut self, name: &str) {
        self.noted = Some(FailureKind::from_name(name));
    }

    /// The noted kind, unless the message quotes a more exact error of etcd, the shell or the system.
    pub fn kind(&self) -> FailureKind {
        let noted = self.noted.unwrap_or_else(|| FailureKind::from_old_message(&self.message));
        let quotes = |error: &str| self.message.contains(error);
        if quotes("etcdserver: permission denied")
            || quotes("etcdserver: user name")
            || quotes("etcdserver: authentication failed")
        {
            FailureKind::Denied
        } else if quotes(": not found") || quotes("command not found") {
            FailureKind::Program
        } else if quotes("o space left") && matches!(noted, FailureKind::Folder | FailureKind::Other) {
            FailureKind::Space
        } else {
            noted
        }
    }
}

impl From<&str> for JobFailure {
    fn from(message: &str) -> Self {
        Self::new(message.to_owned(), None)
    }
}

impl fmt::Display for JobFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
