//! Gives a role exactly the desired prefixes.
//!
//! etcd has no transaction for rights. The order of the requests ensures that the role always has the rights that are both present
//! and desired, and never a right that is neither.

use super::{Extent, Mode, Permission};
use crate::users::AuthRequest;
use common::text::one_line;

/// Returns the requests that change a role's permissions from `present` to `desired`. Each desired permission is for a prefix or
/// for all keys, and allows reading.
#[must_use]
pub fn plan_exact_permissions(role: &str, present: &[Permission], desired: &[Permission]) -> Vec<AuthRequest> {
    // Add rights before any is taken away.
    let mut requests = Vec::new();
    for permission in list_missing_permissions(present, desired) {
        requests.push(AuthRequest::grant(role, permission));
    }
    for permission in present {
        let is_for_desired_keys = desired.iter().any(|wanted| wanted.has_keys_of(permission));
        let revocation = AuthRequest::revoke(role, &Permission { mode: Mode::ReadWrite, ..permission.clone() });
        // One revocation removes all duplicates, and a second one would fail.
        if !is_for_desired_keys && !requests.contains(&revocation) {
            requests.push(revocation);
        }
    }
    for read_only in desired.iter().filter(|permission| permission.mode == Mode::Read) {
        requests.extend(plan_end_of_writing(role, present, read_only));
    }
    requests
}

/// Returns the desired permissions that the role lacks. Those that allow writing come first, since a grant for reading replaces
/// a permission for writing the same keys.
#[must_use]
pub fn list_missing_permissions<'a>(present: &[Permission], desired: &'a [Permission]) -> Vec<&'a Permission> {
    let mut missing = Vec::new();
    for wanted in desired {
        let with_full_access = Permission { mode: Mode::ReadWrite, ..wanted.clone() };
        if !present.contains(wanted) && !present.contains(&with_full_access) {
            missing.push(wanted);
        }
    }
    missing.sort_by_key(|permission| permission.mode == Mode::Read);
    missing
}

/// Returns the requests after which the role may only read the prefix of `read_only`. No request interrupts reading.
fn plan_end_of_writing(role: &str, present: &[Permission], read_only: &Permission) -> Vec<AuthRequest> {
    let modes: Vec<Mode> = present.iter().filter(|held| held.has_keys_of(read_only)).map(|held| held.mode).collect();
    if modes.iter().all(|mode| *mode == Mode::Read) {
        return Vec::new();
    }
    if modes == [Mode::ReadWrite] {
        // etcd updates a single entry in place.
        return vec![AuthRequest::grant(role, read_only)];
    }
    // The prefix may have several entries, which can only be revoked together. That also revokes reading, until it is
    // granted again. Meanwhile, two temporary permissions allow reading: they cover the same keys with other ranges.
    let stand_ins = split_prefix(read_only);
    let mut requests = Vec::new();
    requests.extend(stand_ins.iter().map(|stand_in| AuthRequest::grant(role, stand_in)));
    requests.push(AuthRequest::revoke(role, read_only));
    requests.push(AuthRequest::grant(role, read_only));
    requests.extend(stand_ins.iter().map(|stand_in| AuthRequest::revoke(role, stand_in)));
    requests
}

/// Splits the permission for a prefix into two: one for the key that equals the prefix, and one for all longer keys.
fn split_prefix(whole: &Permission) -> [Permission; 2] {
    let mut first_longer_key = whole.key.clone();
    first_longer_key.push(0);
    let same_key = Permission { extent: Extent::Key, ..whole.clone() };
    let extent = if whole.is_for_all_keys() { whole.extent.clone() } else { Extent::Range(end_of(&whole.key)) };
    let longer_keys = Permission { mode: whole.mode, key: first_longer_key, extent };
    [same_key, longer_keys]
}

/// Returns the first key after all keys that begin with a prefix. The prefix is UTF-8, so its last byte cannot overflow.
pub(super) fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    if let Some(last_byte) = end.last_mut() {
        *last_byte += 1;
    }
    end
}

/// Whether all keys of the permission begin with `prefix`.
pub(super) fn lies_below(permission: &Permission, prefix: &[u8]) -> bool {
    if !permission.key.starts_with(prefix) {
        return false;
    }
    match &permission.extent {
        Extent::Key | Extent::Prefix => true,
        Extent::Range(end) => end.starts_with(prefix) || *end == end_of(prefix),
    }
}

/// What the `desired` permissions allow with each key of the `old` one. `None` if none of them covers all those keys.
fn find_widest_kept_mode(old: &Permission, desired: &[Permission]) -> Option<Mode> {
    let covering = desired.iter().filter(|wanted| wanted.is_for_all_keys() || lies_below(old, &wanted.key));
    covering.map(|wanted| wanted.mode).max()
}

/// Whether the `old` permission allows reading a key, and the `desired` ones do not.
#[must_use]
pub fn loses_reading(old: &Permission, desired: &[Permission]) -> bool {
    old.mode != Mode::Write && find_widest_kept_mode(old, desired).is_none()
}

/// Describes what the `old` permission allows and the `desired` prefixes do not, such as `write the keys below /shop/`.
/// `None` if nothing is lost.
#[must_use]
pub fn describe_loss(old: &Permission, desired: &[Permission]) -> Option<String> {
    let lost_mode = match find_widest_kept_mode(old, desired) {
        None => old.mode,
        Some(Mode::Read) if old.mode != Mode::Read => Mode::Write,
        Some(_) => return None,
    };
    let lost = Permission { mode: lost_mode, ..old.clone() };
    let exceptions = list_exceptions(&lost, desired);
    if exceptions.is_empty() {
        return Some(lost.to_string());
    }
    Some(format!("{lost}, except as declared for {}", exceptions.join(", ")))
}

/// Returns the desired prefixes that lie within a lost prefix, and keep some of the lost access there.
fn list_exceptions(lost: &Permission, desired: &[Permission]) -> Vec<String> {
    let mut exceptions = Vec::new();
    for wanted in desired {
        let is_below_prefix = lost.extent == Extent::Prefix && wanted.key.starts_with(&lost.key);
        let is_within = is_below_prefix || lost.is_for_all_keys();
        let keeps_some_access = wanted.mode == Mode::ReadWrite || lost.mode != Mode::Write;
        if is_within && keeps_some_access {
            exceptions.push(one_line(&String::from_utf8_lossy(&wanted.key)).to_string());
        }
    }
    exceptions
}
