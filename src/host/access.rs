//! Why a host could not be observed.

use super::error::HostError;
use ssh::ErrorKind;

/// The step for a login that does not get root.
pub const BECOME_ROOT: &str = "log in as root, or set `become: sudo` or `become: doas`";

/// How far the controller gets on a host that gives no facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostAccess {
    /// Nothing shows that the host is up.
    Silent,
    /// The host answers, but refuses the connection or the login, or has another key.
    NoSsh,
    /// The host has accepted the connection, and then a time limit ran out.
    Slow,
    NoRoot,
    /// The script fails, or its answer cannot be used.
    Unreadable,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostFailure {
    pub access: HostAccess,
    pub message: String,
    pub hint: Option<String>,
}

#[must_use]
pub fn access_after(error: &HostError) -> HostAccess {
    let source = match error {
        HostError::Ssh { source, .. } => source,
        HostError::NoAnswer { .. } => return HostAccess::Slow,
        HostError::NoShell { .. } => return HostAccess::NoSsh,
        HostError::Privilege { .. } | HostError::NotRoot { .. } => return HostAccess::NoRoot,
        _ => return HostAccess::Unreadable,
    };
    match source.kind {
        // A proxy accepts the connection for a host that is down.
        ErrorKind::BannerTimeout(_) | ErrorKind::ClosedEarly(_) if source.peer.via.is_some() => HostAccess::Silent,
        ErrorKind::BannerTimeout(_)
        | ErrorKind::KexTimeout(_)
        | ErrorKind::AuthTimeout { .. }
        | ErrorKind::IdleTimeout(_) => HostAccess::Slow,
        ErrorKind::Refused
        | ErrorKind::ClosedEarly(_)
        | ErrorKind::NotSsh(_)
        | ErrorKind::NoCommonAlgorithm { .. }
        | ErrorKind::HostKeyUnknown { .. }
        | ErrorKind::HostKeyChanged(_)
        | ErrorKind::HostKeyRevoked(_)
        | ErrorKind::HostKeyNotPinned { .. }
        | ErrorKind::AuthFailed(_)
        | ErrorKind::ChannelRefused(_)
        | ErrorKind::ExecRefused => HostAccess::NoSsh,
        _ => HostAccess::Silent,
    }
}
