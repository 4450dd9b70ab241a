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

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostFailure {
    pub access: HostAccess,
    pub message: String,
    pub hint: Option<String>,
}
