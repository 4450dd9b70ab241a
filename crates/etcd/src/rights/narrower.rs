//! Takes from a role what the inventory does not declare, and gives it nothing.

use super::exact::{end_of, lies_below};
use super::{Extent, Mode, Permission};
use crate::users::AuthRequest;

/// Returns the requests after which a role has only the rights that are both `present` and `allowed`. Each allowed permission is for
/// a prefix or for all keys. The role lacks some of those rights in between, so no client may use it meanwhile.
#[must_use]
pub fn plan_narrower_permissions(role: &str, present: &[Permission], allowed: &[Permission]) -> Vec<AuthRequest> {
    let kept = intersect_all(present, allowed);
    let mut revoked: Vec<&Permission> = Vec::new();
    for held in present.iter().filter(|held| !kept.contains(held)) {
        // One revocation removes all permissions for the same keys.
        if !revoked.iter().any(|other| other.has_keys_of(held)) {
            revoked.push(held);
        }
    }
    let mut requests = Vec::new();
    for held in &revoked {
        requests.push(AuthRequest::revoke(role, held));
    }
    for permission in &kept {
        if !present.contains(permission) || revoked.iter().any(|held| held.has_keys_of(permission)) {
            requests.push(AuthRequest::grant(role, permission));
        }
    }
    requests
}

/// Returns the rights that both lists give, with one permission for each range of keys.
fn intersect_all(present: &[Permission], allowed: &[Permission]) -> Vec<Permission> {
    let mut kept: Vec<Permission> = Vec::new();
    for held in present {
        let mut parts: Vec<Permission> = allowed.iter().filter_map(|limit| intersect(held, limit)).collect();
        if parts.contains(held) {
            parts = vec![held.clone()];
        }
        for part in parts {
            match kept.iter_mut().find(|other| other.has_keys_of(&part)) {
                Some(other) if other.mode != part.mode => other.mode = Mode::ReadWrite,
                Some(_) => {}
                None => kept.push(part),
            }
        }
    }
    kept
}

/// Returns what both permissions allow. `None` also if their keys overlap only in part.
fn intersect(held: &Permission, limit: &Permission) -> Option<Permission> {
    let mode = match (held.mode, limit.mode) {
        (Mode::ReadWrite, mode) | (mode, Mode::ReadWrite) => mode,
        (one, other) if one == other => one,
        _ => return None,
    };
    if limit.is_for_all_keys() || lies_below(held, &limit.key) {
        return Some(Permission { mode, ..held.clone() });
    }
    if covers_prefix(held, &limit.key) {
        return Some(Permission { mode, ..limit.clone() });
    }
    None
}

fn covers_prefix(permission: &Permission, prefix: &[u8]) -> bool {
    match &permission.extent {
        Extent::Key => false,
        Extent::Prefix => prefix.starts_with(&permission.key),
        Extent::Range(end) => permission.key.as_slice() <= prefix && (*end == [0] || end_of(prefix) <= *end),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::UserTable;
    use Mode::{Read, ReadWrite, Write};

    #[test]
    fn a_role_keeps_only_what_it_had_and_may_have() {
        let on = Permission::on_prefix;
        let all = Permission::on_all_keys;
        let range = Permission { mode: Read, key: b"/a".into(), extent: Extent::Range(b"/c".into()) };
        for (present, allowed, expected) in [
            (vec![on("/a/", ReadWrite)], vec![on("/a/", ReadWrite)], vec![on("/a/", ReadWrite)]),
            (vec![on("/a/", Read)], vec![on("/a/", ReadWrite), on("/b/", Read)], vec![on("/a/", Read)]),
            (vec![on("/a/", ReadWrite), on("/b/", Read)], vec![on("/a/", Read)], vec![on("/a/", Read)]),
            (vec![on("/a/x/", ReadWrite)], vec![on("/a/", ReadWrite)], vec![on("/a/x/", ReadWrite)]),
            (vec![on("/a/", Read)], vec![on("/a/x/", ReadWrite)], vec![on("/a/x/", Read)]),
            (vec![on("/a/", Write)], vec![on("/a/", Read)], vec![]),
            (vec![all(ReadWrite)], vec![all(Read), on("/a/", ReadWrite)], vec![all(Read), on("/a/", ReadWrite)]),
            (vec![on("/a/", Write), on("/", Read)], vec![on("/a/", ReadWrite)], vec![on("/a/", ReadWrite)]),
            (vec![range], vec![on("/b/", ReadWrite), on("/c/", Read)], vec![on("/b/", Read)]),
            (vec![on("/a/", Read)], vec![], vec![]),
        ] {
            let mut table = UserTable { roles: [("app".to_owned(), present.clone())].into(), ..UserTable::default() };
            plan_narrower_permissions("app", &present, &allowed).iter().for_each(|request| table.apply(request));
            assert_eq!(table.roles["app"], expected, "{present:?}");
            assert_eq!(plan_narrower_permissions("app", &expected, &allowed), []);
        }
    }
}
