//! Joins etcd's users with the issued certificates and the inventory, to say who has access.

use super::job::JOB_USER_START;
use crate::inventory::Inventory;
use etcd::rights::Permission;
use etcd::users::{ROOT, UserTable};
use pki::{Connected, Record};
use std::collections::{BTreeMap, BTreeSet};
use time::OffsetDateTime;

/// What the hosts, the members and the PKI folder know.
#[derive(Debug, Clone, Default)]
pub struct AccessFacts {
    /// `None` if etcd's users could not be read.
    pub table: Option<UserTable>,
    pub record: Record,
    /// The serial numbers that a member refuses.
    pub revoked: BTreeSet<String>,
    pub connected: Vec<Connected>,
    /// The common names of the certificates in the PKI folder, by client. The hosts do not record them.
    pub common_names: BTreeMap<String, String>,
}

/// Who has set up a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Inventory,
    /// `connect` or `certs issue`.
    Command,
    /// The administrator, or a member's backup job.
    Own,
    /// etcd has the user, and nothing explains why.
    Undeclared,
}

/// What a client may do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rights {
    Unknown,
    /// Authentication is off, so whoever can connect may do everything.
    Unchecked,
    /// etcd has no such user.
    NoUser,
    /// It has the role `root`.
    All,
    Only(Vec<Permission>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    pub serial: String,
    pub not_after: Option<OffsetDateTime>,
    pub is_revoked: bool,
}

/// A client, or a user without one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    pub name: String,
    pub user: String,
    pub origin: Origin,
    pub rights: Rights,
    /// The one that expires last comes first.
    pub certificates: Vec<IssuedCertificate>,
    /// What the client was last given.
    pub endpoints: BTreeSet<String>,
}

/// Lists each client by its name, and then the users that belong to no client.
#[must_use]
pub fn list_access(inventory: &Inventory, facts: &AccessFacts) -> Vec<Access> {
    let mut names: BTreeSet<String> = inventory.users.present_clients().map(|client| client.name.clone()).collect();
    names.extend(facts.record.list_client_certificates().into_iter().map(|(name, ..)| name.to_owned()));
    names.extend(facts.connected.iter().map(|client| client.name.to_string()));
    let mut all: Vec<Access> = names.iter().map(|name| describe_client(name, inventory, facts)).collect();
    for user in facts.table.iter().flat_map(|table| table.users.keys()) {
        if all.iter().any(|known| known.user == *user) {
            continue;
        }
        let is_own_login = inventory.auth.as_ref().is_some_and(|(own_user, _)| own_user == user);
        let is_own = user == ROOT || is_own_login || user.starts_with(JOB_USER_START);
        all.push(Access {
            name: user.clone(),
            user: user.clone(),
            origin: if is_own { Origin::Own } else { Origin::Undeclared },
            rights: find_rights(user, facts.table.as_ref()),
            certificates: Vec::new(),
            endpoints: BTreeSet::new(),
        });
    }
    all
}

/// The clients with a valid certificate and without a user. A deploy creates those of the inventory, and Prometheus needs none.
#[must_use]
pub fn list_clients_without_user(inventory: &Inventory, facts: &AccessFacts, now: OffsetDateTime) -> Vec<String> {
    let valid_clients = facts.record.list_valid_clients(&facts.revoked, now);
    let mut names = Vec::new();
    for client in list_access(inventory, facts) {
        let only_reads_metrics =
            facts.connected.iter().any(|known| known.kind == "prometheus" && known.name.to_string() == client.name);
        let needs_user =
            client.origin == Origin::Command && valid_clients.contains(&client.name) && !only_reads_metrics;
        if needs_user && client.rights == Rights::NoUser {
            names.push(client.name);
        }
    }
    names
}

fn describe_client(name: &str, inventory: &Inventory, facts: &AccessFacts) -> Access {
    let declared = inventory.users.find_client(name);
    let user = match declared {
        Some(client) => client.user.as_str(),
        // A client of the gateway has no common name, and logs in with its own name and a password.
        None => facts.common_names.get(name).filter(|user| !user.is_empty()).map_or(name, String::as_str),
    };
    let mut certificates = Vec::new();
    for (owner, serial, not_after) in facts.record.list_client_certificates() {
        if owner == name {
            certificates.push(IssuedCertificate {
                serial: serial.to_owned(),
                not_after,
                is_revoked: facts.revoked.contains(serial),
            });
        }
    }
    certificates.sort_by_key(|certificate| std::cmp::Reverse(certificate.not_after));
    let connections = facts.connected.iter().filter(|client| client.name.to_string() == name);
    Access {
        name: name.to_owned(),
        user: user.to_owned(),
        origin: if declared.is_some() { Origin::Inventory } else { Origin::Command },
        rights: find_rights(user, facts.table.as_ref()),
        certificates,
        endpoints: connections.flat_map(|client| client.endpoints.clone()).collect(),
    }
}

fn find_rights(user: &str, table: Option<&UserTable>) -> Rights {
    let Some(table) = table else { return Rights::Unknown };
    if !table.is_auth_enabled {
        return Rights::Unchecked;
    }
    let Some(roles) = table.users.get(user) else { return Rights::NoUser };
    if roles.contains(ROOT) {
        return Rights::All;
    }
    Rights::Only(roles.iter().filter_map(|role| table.roles.get(role)).flatten().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;
    use etcd::rights::Mode;

    #[test]
    fn every_certificate_and_every_user_has_a_row() {
        let inventory = inventory("cluster: p\nhosts: [{ name: a, address: 10.0.0.1 }]\n");
        let permission = Permission::on_prefix("/shop/", Mode::Write);
        let users = [("root", "root"), ("shop-user", "shop"), ("stray", "shop")];
        let table = UserTable {
            is_auth_enabled: true,
            users: users.map(|(user, role)| (user.to_owned(), [role.to_owned()].into())).into(),
            roles: [("shop".to_owned(), vec![permission.clone()])].into(),
        };
        let mut facts = AccessFacts { table: Some(table), revoked: ["0A".to_owned()].into(), ..AccessFacts::default() };
        facts.common_names.insert("shop".into(), "shop-user".into());
        for line in ["issued shop 0A", "issued shop 0B", "expires 0B 99", "issued old 0C", "issued admin 0D"] {
            facts.record.add(line);
        }
        let all = list_access(&inventory, &facts);
        let rows: Vec<_> = all.iter().map(|row| (row.name.as_str(), row.origin, row.rights.clone())).collect();
        let writes = Rights::Only(vec![permission]);
        assert_eq!(
            rows,
            [
                ("old", Origin::Command, Rights::NoUser),
                ("shop", Origin::Command, writes.clone()),
                ("root", Origin::Own, Rights::All),
                ("stray", Origin::Undeclared, writes),
            ]
        );
        let revoked: Vec<_> = all[1].certificates.iter().map(|one| (one.serial.as_str(), one.is_revoked)).collect();
        assert_eq!(revoked, [("0B", false), ("0A", true)]);
        assert_eq!(list_clients_without_user(&inventory, &facts, OffsetDateTime::UNIX_EPOCH), ["old"]);
        facts.table = None;
        assert!(list_access(&inventory, &facts).iter().all(|row| row.rights == Rights::Unknown));
    }
}
