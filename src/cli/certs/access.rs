//! The table of `certs show` that says who has access.

use crate::cli::terminal::times;
use common::text::one_line;
use etcd::rights::{Extent, Mode, Permission};
use model::users::access::{Access, IssuedCertificate, Origin, Rights};
use report::table_within;
use serde_json::{Value, json};
use time::OffsetDateTime;

pub(super) fn as_table(clients: &[Access], now: OffsetDateTime, columns: Option<usize>) -> String {
    let mut rows = vec![["CLIENT", "SET UP BY", "RIGHTS", "CERTIFICATES", "ENDPOINTS"].map(str::to_owned).to_vec()];
    for client in clients {
        let name = if client.user == client.name {
            client.name.clone()
        } else {
            format!("{} (user {})", client.name, client.user)
        };
        let endpoints: Vec<&str> = client.endpoints.iter().map(|url| url.rsplit("://").next().unwrap_or(url)).collect();
        let cells = [
            name,
            name_origin(client.origin).to_owned(),
            describe_rights(&client.rights),
            describe_certificates(&client.certificates, now),
            endpoints.join(" "),
        ];
        rows.push(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { one_line(&cell) }).to_vec());
    }
    table_within(&rows, columns)
}

fn name_origin(origin: Origin) -> &'static str {
    match origin {
        Origin::Inventory => "inventory",
        Origin::Command => "command",
        Origin::Own => "etcd-ha",
        Origin::Undeclared => "undeclared",
    }
}

fn describe_rights(rights: &Rights) -> String {
    match rights {
        Rights::Unknown => "unknown".to_owned(),
        Rights::Unchecked => "everything: authentication is off".to_owned(),
        Rights::NoUser => "none: etcd has no such user".to_owned(),
        Rights::All => "everything".to_owned(),
        Rights::Only(permissions) if permissions.is_empty() => "none".to_owned(),
        Rights::Only(permissions) => permissions.iter().map(describe_permission).collect::<Vec<_>>().join("; "),
    }
}

fn describe_permission(permission: &Permission) -> String {
    match &permission.extent {
        Extent::Range(_) if permission.is_for_all_keys() => permission.to_string(),
        Extent::Range(end) if *end == [0] => format!("{permission}, without an end"),
        Extent::Range(end) => format!("{permission} up to {}", String::from_utf8_lossy(end)),
        Extent::Key | Extent::Prefix => permission.to_string(),
    }
}

/// `1 valid until 2027-04-05, 2 revoked`
fn describe_certificates(certificates: &[IssuedCertificate], now: OffsetDateTime) -> String {
    let (revoked, unrevoked): (Vec<_>, Vec<_>) = certificates.iter().partition(|certificate| certificate.is_revoked);
    let (expired, valid): (Vec<&IssuedCertificate>, Vec<_>) =
        unrevoked.into_iter().partition(|certificate| certificate.not_after.is_some_and(|end| end <= now));
    let mut parts = Vec::new();
    if let Some(latest) = valid.first() {
        let end = latest.not_after.map_or("an unknown day".to_owned(), |end| end.date().to_string());
        parts.push(format!("{} valid until {end}", valid.len()));
    }
    if !expired.is_empty() {
        parts.push(format!("{} expired", expired.len()));
    }
    if !revoked.is_empty() {
        parts.push(format!("{} revoked", revoked.len()));
    }
    parts.join(", ")
}

pub(super) fn as_json(client: &Access) -> Value {
    let (rights, permissions) = match &client.rights {
        Rights::Unknown => ("unknown", &[][..]),
        Rights::Unchecked => ("unchecked", &[][..]),
        Rights::NoUser => ("no_user", &[][..]),
        Rights::All => ("all", &[][..]),
        Rights::Only(permissions) => ("permissions", &permissions[..]),
    };
    let describe_certificate = |certificate: &IssuedCertificate| {
        let not_after = certificate.not_after.map(times::rfc3339);
        json!({ "serial": certificate.serial, "not_after": not_after, "revoked": certificate.is_revoked })
    };
    json!({
        "v": 1, "kind": "access", "client": client.name, "user": client.user, "set_up_by": name_origin(client.origin),
        "rights": rights, "permissions": permissions.iter().map(permission_as_json).collect::<Vec<_>>(),
        "certificates": client.certificates.iter().map(describe_certificate).collect::<Vec<_>>(), "endpoints": client.endpoints,
    })
}

fn permission_as_json(permission: &Permission) -> Value {
    let (extent, key, range_end) = match &permission.extent {
        _ if permission.is_for_all_keys() => ("prefix", &[][..], None),
        Extent::Key => ("key", &permission.key[..], None),
        Extent::Prefix => ("prefix", &permission.key[..], None),
        Extent::Range(end) => ("range", &permission.key[..], Some(String::from_utf8_lossy(end))),
    };
    json!({
        "read": permission.mode != Mode::Write, "write": permission.mode != Mode::Read, "extent": extent,
        "key": String::from_utf8_lossy(key), "range_end": range_end,
    })
}
