//! Decides how a role changes when `connect` gives it a prefix.
//!
//! etcd does not store who has granted a permission. `connect` therefore records each grant in the name of an empty role, a *marker*.
//! Markers are the same for all controllers, and are backed up and restored together with the permissions.

pub mod exact;
pub mod narrower;

use crate::users::{AuthRequest, marker_of};
use common::text::one_line;
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    Read,
    Write,
    ReadWrite,
}

/// The word of etcdctl for a mode. Markers store it.
fn mode_name(mode: Option<Mode>) -> &'static str {
    match mode {
        None => "none",
        Some(Mode::Read) => "read",
        Some(Mode::Write) => "write",
        Some(Mode::ReadWrite) => "readwrite",
    }
}

/// Which keys a permission covers, beginning with its own key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Extent {
    Key,
    Prefix,
    /// Up to this key, which is not included. A single zero byte means no end.
    Range(Vec<u8>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    pub mode: Mode,
    pub key: Vec<u8>,
    pub extent: Extent,
}

impl Permission {
    #[must_use]
    pub fn on_prefix(prefix: &str, mode: Mode) -> Self {
        Self { mode, key: prefix.into(), extent: Extent::Prefix }
    }

    /// Covers every key, with the range that etcdctl grants for the empty prefix.
    #[must_use]
    pub fn on_all_keys(mode: Mode) -> Self {
        Self { mode, key: vec![0], extent: Extent::Range(vec![0]) }
    }

    #[must_use]
    pub fn is_for_all_keys(&self) -> bool {
        self.has_keys_of(&Self::on_all_keys(self.mode))
    }

    /// Whether both permissions are for the same keys, whatever they allow there.
    #[must_use]
    pub fn has_keys_of(&self, other: &Self) -> bool {
        self.key == other.key && self.extent == other.extent
    }

    fn is_for_prefix(&self, prefix: &str) -> bool {
        self.extent == Extent::Prefix && self.key == prefix.as_bytes()
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_for_all_keys() {
            return write!(f, "{} all keys", verbs(self.mode));
        }
        let extent = match self.extent {
            Extent::Key => "the key",
            Extent::Prefix => "the keys below",
            Extent::Range(_) => "a range of keys from",
        };
        write!(f, "{} {extent} {}", verbs(self.mode), one_line(&String::from_utf8_lossy(&self.key)))
    }
}

fn verbs(mode: Mode) -> &'static str {
    match mode {
        Mode::Read => "read",
        Mode::Write => "write",
        Mode::ReadWrite => "read and write",
    }
}

/// A prefix that `connect` has opened for reading and writing.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Grant {
    prefix: String,
    /// What somebody else had granted for the same prefix.
    before: Option<Mode>,
}

impl Grant {
    fn marker(&self, role: &str) -> String {
        marker_start(role, self.before) + &self.prefix
    }

    fn from_marker(role: &str, marker: &str) -> Option<Self> {
        [None, Some(Mode::Read), Some(Mode::Write), Some(Mode::ReadWrite)].into_iter().find_map(|before| {
            let prefix = marker.strip_prefix(&marker_start(role, before))?;
            Some(Self { prefix: prefix.to_owned(), before })
        })
    }

    /// What the role can no longer do once `new_prefix` has replaced this grant.
    fn describe_loss(&self, new_prefix: &str) -> Option<String> {
        if self.prefix.starts_with(new_prefix) {
            return None;
        }
        let mode = match self.before {
            None => Mode::ReadWrite,
            Some(Mode::Read) => Mode::Write,
            Some(Mode::Write) => Mode::Read,
            Some(Mode::ReadWrite) => return None,
        };
        let lost = Permission::on_prefix(&self.prefix, mode);
        if new_prefix.starts_with(&self.prefix) {
            return Some(format!("{lost}, except those below {}", one_line(new_prefix)));
        }
        Some(lost.to_string())
    }
}

fn marker_start(role: &str, before: Option<Mode>) -> String {
    marker_of(role, &format!("before={}:", mode_name(before)))
}

/// One request to etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    AddRole(String),
    DeleteRole(String),
    GrantPrefix(String, Mode),
    RevokePrefix(String),
}

impl Step {
    /// The request that takes this step for `role`.
    #[must_use]
    pub fn to_request(&self, role: &str) -> AuthRequest {
        match self {
            Self::AddRole(name) => AuthRequest::AddRole(name.clone()),
            Self::DeleteRole(name) => AuthRequest::DeleteRole(name.clone()),
            Self::GrantPrefix(prefix, mode) => AuthRequest::grant(role, &Permission::on_prefix(prefix, *mode)),
            Self::RevokePrefix(prefix) => AuthRequest::revoke(role, &Permission::on_prefix(prefix, Mode::ReadWrite)),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoleChange {
    /// A marker exists before its grant and until its revocation, so the next run can finish an interrupted one.
    pub steps: Vec<Step>,
    /// What the role may no longer do, such as `write the keys below /shop/`.
    pub losses: Vec<String>,
    /// The permissions that stay, apart from the new prefix.
    pub kept: Vec<Permission>,
}

/// A role as etcd has it.
#[derive(Debug, Clone)]
pub struct Role {
    pub name: String,
    pub permissions: Vec<Permission>,
    /// The names of all roles in etcd. The role itself may be missing.
    pub all_roles: Vec<String>,
}

impl Role {
    /// The change that lets the role read and write below `prefix`, instead of the prefix that `connect` gave it before.
    /// `was_connected` says whether the controller's files show an earlier `connect` for this client.
    #[must_use]
    pub fn change_prefix(&self, prefix: &str, was_connected: bool) -> RoleChange {
        let mut earlier: Vec<_> =
            self.all_roles.iter().filter_map(|name| Grant::from_marker(&self.name, name)).collect();
        if earlier.is_empty() && was_connected {
            earlier.extend(self.unmarked_grant());
        }
        // A grant that somebody has changed since then is theirs.
        let in_force = earlier.iter().filter(|grant| self.mode_of(&grant.prefix) == Some(Mode::ReadWrite));
        let (same, replaced): (Vec<_>, Vec<_>) = in_force.partition(|grant| grant.prefix == prefix);
        let before = same.iter().map(|grant| grant.before).max().unwrap_or_else(|| self.mode_of(prefix));
        let new = Grant { prefix: prefix.to_owned(), before };

        let mut change = RoleChange::default();
        let old_markers: Vec<_> =
            earlier.iter().filter(|grant| **grant != new).map(|grant| grant.marker(&self.name)).collect();
        let needed = old_markers.iter().cloned().chain([new.marker(&self.name), self.name.clone()]);
        change.steps.extend(needed.filter(|name| !self.all_roles.contains(name)).map(Step::AddRole));
        if self.mode_of(prefix) != Some(Mode::ReadWrite) {
            change.steps.push(Step::GrantPrefix(prefix.to_owned(), Mode::ReadWrite));
        }
        change.kept.extend(self.permissions.iter().filter(|permission| !permission.is_for_prefix(prefix)).cloned());
        for grant in replaced.into_iter().filter(|grant| grant.before != Some(Mode::ReadWrite)) {
            change.steps.extend(self.steps_to_undo(grant));
            change.losses.extend(grant.describe_loss(prefix));
            change.kept.retain(|permission| !permission.is_for_prefix(&grant.prefix));
        }
        change.steps.extend(old_markers.into_iter().map(Step::DeleteRole));
        change
    }

    fn mode_of(&self, prefix: &str) -> Option<Mode> {
        let permissions = self.permissions.iter().filter(|permission| permission.is_for_prefix(prefix));
        permissions.map(|permission| permission.mode).max()
    }

    /// The grant of etcd-ha 0.5.0 or earlier, which wrote no marker and left one prefix for reading and writing. If there are several
    /// such prefixes by now, nothing tells which one that was.
    fn unmarked_grant(&self) -> Option<Grant> {
        let mut candidates = self
            .permissions
            .iter()
            .filter(|permission| permission.extent == Extent::Prefix && permission.mode == Mode::ReadWrite);
        let first = candidates.next()?;
        if candidates.any(|other| other != first) {
            return None;
        }
        Some(Grant { prefix: String::from_utf8(first.key.clone()).ok()?, before: None })
    }

    fn steps_to_undo(&self, grant: &Grant) -> Vec<Step> {
        let revoke = Step::RevokePrefix(grant.prefix.clone());
        let Some(before) = grant.before else { return vec![revoke] };
        let restore = Step::GrantPrefix(grant.prefix.clone(), before);
        // etcd updates only the first permission with a key. For a later one, it adds a duplicate instead.
        let with_key = self.permissions.iter().filter(|permission| permission.key == grant.prefix.as_bytes());
        if with_key.count() > 1 { vec![revoke, restore] } else { vec![restore] }
    }
}

#[cfg(test)]
mod tests;
