//! Errors of calls.

use std::time::Duration;

/// Why a call failed. The variant names the layer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    #[error("ssh: {0}")]
    Ssh(String),
    /// SSH works, but the host allows no connection to its member through it.
    #[error("ssh: {0}")]
    Forbidden(String),
    #[error("tcp: {0}")]
    Tcp(String),
    #[error("tls: {0}")]
    Tls(String),
    #[error("no answer to `{call}` within {} s", limit.as_secs_f64())]
    Timeout { call: &'static str, limit: Duration },
    #[error("the connection broke during `{call}`: {reason}")]
    Broken { call: &'static str, reason: String },
    /// The member answered with an error.
    #[error("`{call}`: {message}")]
    Refused { call: &'static str, message: String },
    /// The member is not part of the cluster in question, so its answers do not count.
    #[error("it belongs to a separate cluster ({0})")]
    Stray(crate::identity::ClusterId),
    /// The host has the data of this other member, so its answers do not count.
    #[error("it has the data of another member ({0})")]
    Misplaced(crate::identity::MemberId),
}

impl CallError {
    /// The next step, if the connection or the process failed and not the request itself.
    #[must_use]
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Ssh(_) | Self::Forbidden(_) | Self::Tcp(_) | Self::Timeout { .. } | Self::Broken { .. } => Some(
                "`etcd-ha status` shows the state of the members, `etcd-ha explain` the cause; then run the same command again",
            ),
            Self::Tls(_) | Self::Refused { .. } | Self::Stray(_) | Self::Misplaced(_) => None,
        }
    }

    #[must_use]
    pub fn is_downgrade_in_process(&self) -> bool {
        self.is_refused_with("cluster has a downgrade job in progress")
    }

    #[must_use]
    pub fn is_lease_not_found(&self) -> bool {
        self.is_refused_with("requested lease not found")
    }

    /// Whether a write was rejected for its size or its keys. It had no effect, and other writes can still succeed.
    #[must_use]
    pub fn rejects_only_this_write(&self) -> bool {
        // gRPC itself rejects a request that is far above etcd's limit.
        let texts = ["request is too large", "message larger than max", "too many operations", "permission denied"];
        texts.iter().any(|text| self.is_refused_with(text))
    }

    /// Whether the member has compacted the requested revision.
    #[must_use]
    pub fn is_compacted_revision(&self) -> bool {
        self.is_refused_with("required revision has been compacted")
    }

    /// Whether a change of the member list can succeed later: etcd refuses it until all voters have been connected for 5
    /// seconds, and a learner has caught up.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        let texts = ["unhealthy cluster", "learner member which is in sync with leader", "no leader"];
        self.is_leader_change() || texts.iter().any(|text| self.is_refused_with(text))
    }

    /// Whether the call may have taken effect all the same. A member that stops waiting for a proposal does not withdraw it.
    pub fn has_unknown_outcome(&self) -> bool {
        let has_given_up = ["request timed out", "server stopped"].iter().any(|text| self.is_refused_with(text));
        has_given_up || self.is_leader_change() || matches!(self, Self::Timeout { .. } | Self::Broken { .. })
    }

    /// The error of a call that got lost in an election, in etcd's words.
    pub fn leader_change(call: &'static str) -> Self {
        Self::Refused { call, message: "leader changed".to_owned() }
    }

    /// Whether the call failed because a new leader was elected.
    pub fn is_leader_change(&self) -> bool {
        self.is_refused_with("leader changed")
    }

    #[must_use]
    pub fn is_wrong_password(&self) -> bool {
        self.is_refused_with("authentication failed")
    }

    /// Whether a login failed because the user was created with `--no-password`.
    #[must_use]
    pub fn is_user_without_password(&self) -> bool {
        self.is_refused_with("no password user")
    }

    /// Whether a login failed because authentication is off.
    #[must_use]
    pub fn is_auth_off(&self) -> bool {
        self.is_refused_with("authentication is not enabled")
    }

    /// Whether etcd's authentication keeps the client out.
    #[must_use]
    pub fn is_denied(&self) -> bool {
        let texts = ["user name", "permission denied", "invalid auth token"];
        self.is_wrong_password() || texts.iter().any(|text| self.is_refused_with(text))
    }

    /// Whether there is a member with the same peer URL.
    pub fn is_existing_member(&self) -> bool {
        self.is_refused_with("Peer URLs already exists")
    }

    /// Whether there is no member with the ID.
    pub fn is_unknown_member(&self) -> bool {
        self.is_refused_with("member not found")
    }

    /// The texts are those of etcd's `api/v3rpc/rpctypes`.
    fn is_refused_with(&self, text: &str) -> bool {
        matches!(self, Self::Refused { message, .. } if message.contains(text))
    }
}
