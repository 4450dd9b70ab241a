//! Errors. None of them contains a secret or a signed URL.

use common::error::{ExitStatus, Explain};
use common::storage::InvalidEndpoint;
use std::io;

#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "storage.")]
pub enum StorageError {
    #[error("cannot read {what}")]
    Unreadable { what: String, source: io::Error },
    #[error("{0} has no valid `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`")]
    NoCredentials(String),
    #[error("AWS's profile `{0}` has no keys of its own, but a role or a single sign-on")]
    IndirectProfile(String),
    #[error("the metadata service does not give this machine's role: {0}")]
    NoRole(String),
    #[error("{0}")]
    Settings(String),
    #[error("the bucket is in the region `{0}`")]
    WrongRegion(String),
    #[error("connecting timed out")]
    Timeout,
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

impl From<InvalidEndpoint> for StorageError {
    fn from(error: InvalidEndpoint) -> Self {
        Self::Settings(error.to_string())
    }
}

impl StorageError {
    /// Whether another attempt can help.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        match self {
            // A server that restarts may forget an upload.
            Self::Status { code, .. } if code == "NoSuchUpload" => true,
            other => matches!(other, Self::Timeout) || other.is_worth_repeating(),
        }
    }

    /// Whether the same request should be sent again at once.
    pub(crate) fn is_worth_repeating(&self) -> bool {
        match self {
            Self::Network { temporary, .. } => *temporary,
            Self::Status { status, code } => {
                matches!(status, 408 | 429 | 500 | 502..=504)
                    || ["RequestTimeout", "IncompleteBody", "BadDigest", "OperationAborted"].contains(&code.as_str())
            }
            _ => false,
        }
    }
}

impl Explain for StorageError {
    fn kind(&self) -> &'static str {
        self.into()
    }

    fn exit(&self) -> ExitStatus {
        if matches!(self, Self::NoRecipient(_)) { ExitStatus::Usage } else { ExitStatus::Failed }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::NoCredentials(_) => {
                "set both variables or `AWS_PROFILE`, or name a file, a command or a profile in the target's `credentials`"
            }
            Self::IndirectProfile(_) => {
                "write `credentials: { command: aws configure export-credentials --profile NAME --format process }`"
            }
            Self::NoRole(_) => {
                "`instance_role` needs an EC2 instance with a role; in a container, also a hop limit of 2"
            }
            Self::WrongRegion(region) => return Some(format!("set the target's `region` to `{region}`")),
            Self::Status { code, .. } if let Some(hint) = hint_for(code) => hint,
            Self::Network { .. } | Self::Timeout | Self::NotS3 => {
                "check the target's `endpoint`, and `ca` if the server has its own CA"
            }
            Self::Status { status: 403, .. } => "check the credentials, their rights, and this machine's clock",
            Self::Status { status: 413, .. } => {
                "set the target's `part_size` to what the proxy in front of the server allows"
            }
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

/// The hint for one of S3's error codes.
fn hint_for(code: &str) -> Option<&'static str> {
    Some(match code {
        "ExpiredToken" | "TokenRefreshRequired" | "InvalidToken" => {
            "the session token is no longer valid: get new credentials"
        }
        "InvalidAccessKeyId" => {
            "the server does not know this access key: check the credentials, and the target's `endpoint`"
        }
        "SignatureDoesNotMatch" => "check the secret key; a proxy in front of the server has to keep the header `Host`",
        "RequestTimeTooSkewed" => "set this machine's clock",
        "RequestTimeout" | "IncompleteBody" | "BadDigest" => {
            "the link to the server loses data: try a smaller `part_size`"
        }
        "InvalidObjectState" => "the file is archived: have S3 restore it first, as `aws s3api restore-object` does",
        "NoSuchKey" | "NoSuchUpload" => "something else has deleted it meanwhile: run the same command again",
        "SlowDown" => "the server is overloaded: try again later",
        _ => return None,
    })
}
