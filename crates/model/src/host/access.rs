//! Why a host could not be observed.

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

impl HostAccess {
    /// Whether the host has given no answer in time, as opposed to a refusal or an error.
    #[must_use]
    pub fn is_unresponsive(self) -> bool {
        matches!(self, Self::Silent | Self::Slow)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostFailure {
    pub access: HostAccess,
    pub message: String,
    pub hint: Option<String>,
}
