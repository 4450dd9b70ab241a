//! Why a command about certificates is refused.

use common::error::{ExitStatus, Explain};
use std::path::PathBuf;

/// Why a command is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refused {
    #[error("`admin` is the name of the administrator's own certificate")]
    Admin,
    #[error("`{0}` is the name of a host, so it cannot be a client's common name")]
    NamedLikeAHost(String),
    #[error("a private key is not written to a terminal")]
    Terminal,
    #[error("`{0}` is there already")]
    Exists(PathBuf),
    #[error("a password needs `--format pkcs12`")]
    PasswordForPem,
    #[error("the two passwords differ")]
    PasswordsDiffer,
}

impl Explain for Refused {
    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Admin => "`etcd-ha deploy` issues and renews it; `etcd-ha certs export` exports it",
            Self::NamedLikeAHost(_) => {
                "give another one with `--cn`: with etcd's authentication on, some clients without a password are taken for \
                 the user that is named like a host"
            }
            Self::Terminal => "name a file with `--to`, or send the output into a file or a pipe",
            Self::PasswordForPem => "the key in a PEM file is not encrypted, because few programs could read it",
            Self::PasswordsDiffer => "nothing was written; run the same command again",
            Self::Exists(_) => "nothing was overwritten; `--force` does so, `--to` names another file",
        };
        Some(hint.to_owned())
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }
}
