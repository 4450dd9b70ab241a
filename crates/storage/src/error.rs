//! Errors. None of them contains a secret or a signed URL.

use common::error::{ExitStatus, Explain};
use std::io;

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("cannot read {what}")]
    Unreadable { what: String, source: io::Error },
    #[error("{0} has no valid `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`")]
    NoCredentials(String),
    #[error("{0}")]
    Settings(String),
    #[error("the connection failed: {why}")]
    Network { why: String, temporary: bool },
    /// `code` is S3's name for the error.
    #[error("the server answered with HTTP status {status} {code}")]
    Status { status: u16, code: String },
    #[error("the server's answer is not one of S3")]
    NotS3,
    #[error("it cannot be decrypted: {0}")]
    Decrypt(String),
    #[error("it cannot be decrypted: it was encrypted for another key")]
    WrongKey,
    #[error("its encryption is damaged: {0}")]
    Damaged(String),
    #[error("{0} has no private key for any of `backup.encrypt.recipients`, so it could not decrypt new backups")]
    NoRecipient(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl StorageError {
    /// Whether another attempt can help.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Network { temporary: true, .. } | Self::Status { status: 408 | 429 | 500 | 502..=504, .. })
    }
}

impl Explain for StorageError {
    fn exit(&self) -> ExitStatus {
        if matches!(self, Self::NoRecipient(_)) { ExitStatus::Usage } else { ExitStatus::Failed }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::NoCredentials(_) => "set both variables, or name a file or a command in the target's `credentials`",
            Self::Network { .. } | Self::NotS3 => {
                "check the target's `endpoint`, and `ca` if the server has its own CA"
            }
            Self::Status { status: 403, .. } => "check the credentials, their rights, and this machine's clock",
            Self::Status { status: 413, .. } => "a proxy in front of the server has to allow requests of 16 MiB",
            Self::Status { status: 300..=404, .. } => {
                "check the bucket's name, and the target's `region` and `path_style`"
            }
            Self::NoRecipient(_) => {
                "add its public key, which `age-keygen -y` prints, to the recipients, or correct `backup.encrypt.identity`"
            }
            Self::Decrypt(_) | Self::WrongKey => "check that `backup.encrypt.identity` has the key for this backup",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}
