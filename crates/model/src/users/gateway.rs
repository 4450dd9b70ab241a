//! The users as which clients of etcd's HTTP gateway can act without a password.
//!
//! The gateway calls its own member with the member's server certificate. For some requests without a login, etcd takes the common
//! name of that certificate for the user.

use super::dropped::list_recorded_passwords;
use crate::cluster::Cluster;
use crate::host::HostFacts;
use crate::inventory::{ClientCertificates, Host, Inventory};
use common::text::some_of;
use common::words::quoted;
use etcd::options::GATEWAY_OPTION;
use etcd::users::{ROOT, UserTable};
use pki::Profile;
use std::collections::BTreeMap;
use std::fmt;

/// The common names with which the members' gateways log in, each with the hosts that have it.
pub type GatewayNames = BTreeMap<String, Vec<String>>;

/// A user of etcd whose name is the common name of server certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayCollision {
    pub user: String,
    pub hosts: Vec<String>,
}

impl GatewayCollision {
    pub const REMEDY: &str = "give the members server certificates with a common name that no user of etcd has, or set \
                              `enable-grpc-gateway: false` in `etcd.settings` if no client needs the gateway";
}

impl fmt::Display for GatewayCollision {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = some_of(&self.hosts);
        let user = quoted(&self.user);
        write!(
            formatter,
            "the server certificate of {hosts} has the common name {user}, which is also a user of etcd; clients of the HTTP \
             gateway can act as that user without a password"
        )
    }
}

/// Returns the name with which the host's gateway logs in, if it has one and `server` is the member's certificate.
fn find_gateway_name(host: &Host, server: Profile) -> Option<String> {
    let identifies_clients = host.tls.serves_https() && host.tls.client_certificates == ClientCertificates::Identify;
    let is_gateway_off = host.settings.get(GATEWAY_OPTION).is_some_and(|value| value == "false");
    let has_other_certificate = host.settings.contains_key("client-cert-file");
    let logs_in = identifies_clients && server.client_auth && !is_gateway_off && !has_other_certificate;
    if logs_in { Some(server.common_name) } else { None }
}

/// Returns what matters of the server certificate that etcd-ha gives the host. `None` if its certificates come from elsewhere.
fn predict_issued_certificate(host: &Host) -> Option<Profile> {
    if !host.tls.is_issued() {
        return None;
    }
    Some(Profile { common_name: host.name.clone(), client_auth: true, ..Profile::default() })
}

/// Lists the names with which the gateways of these hosts' members log in now.
#[must_use]
pub fn list_present_gateway_names<'a>(hosts: impl Iterator<Item = (&'a Host, &'a HostFacts)>) -> GatewayNames {
    let mut names = GatewayNames::new();
    for (host, facts) in hosts.filter(|(_, facts)| facts.has_wal()) {
        let adopted_certificate = facts.tls.sources.get("server.pem").map(|source| &source.certificates);
        let certificate = facts.tls.certificates.get("server").or(adopted_certificate);
        // A member whose files are lost gets the same name again.
        let server = certificate.and_then(|text| Profile::of(text)).or_else(|| predict_issued_certificate(host));
        if let Some(name) = server.and_then(|server| find_gateway_name(host, server)) {
            names.entry(name).or_default().push(host.name.clone());
        }
    }
    names
}

/// Lists the names with which the gateways will log in after a deploy.
#[must_use]
pub fn list_next_gateway_names(cluster: &Cluster<'_>) -> GatewayNames {
    let mut names = GatewayNames::new();
    for (host, facts) in cluster.observed() {
        let from_elsewhere = facts.tls.sources.get("server.pem").and_then(|source| Profile::of(&source.certificates));
        let server = predict_issued_certificate(host).or(from_elsewhere);
        if let Some(name) = server.and_then(|server| find_gateway_name(host, server)) {
            names.entry(name).or_default().push(host.name.clone());
        }
    }
    names
}

/// Finds the `names` that are users, if authentication is on or is to be. `table` is `None` if etcd's users are unknown.
#[must_use]
pub fn find_gateway_collisions(
    inventory: &Inventory,
    names: GatewayNames,
    table: Option<&UserTable>,
) -> Vec<GatewayCollision> {
    let is_auth_on = table.map_or(inventory.auth.is_some(), |table| table.is_auth_enabled);
    if !inventory.users.auth_enabled.unwrap_or(is_auth_on) {
        return Vec::new();
    }
    let mut collisions = Vec::new();
    for (user, hosts) in names {
        let is_removed = inventory.users.find_client_with_user(&user).is_some_and(|client| client.is_absent);
        let is_in_etcd = table.is_some_and(|table| table.users.contains_key(&user)) && !is_removed;
        let is_own_user = inventory.auth.as_ref().is_some_and(|(own_user, _password)| *own_user == user);
        let is_declared = inventory.users.present_clients().any(|client| client.user == user);
        if user == ROOT || is_own_user || is_declared || is_in_etcd {
            collisions.push(GatewayCollision { user, hosts });
        }
    }
    collisions
}

/// Whether a deploy would open the collision to clients: by a certificate with a new name, by a new client of the gateway, or by a
/// new user beside such a client. One that is open already must not hold back other changes.
#[must_use]
pub fn is_collision_new(cluster: &Cluster<'_>, collision: &GatewayCollision, table: Option<&UserTable>) -> bool {
    if !list_present_gateway_names(cluster.observed()).contains_key(&collision.user) {
        return true;
    }
    // If etcd's users are unknown, none counts as new.
    let Some(table) = table else { return false };
    let users = &cluster.inventory.users;
    let recorded_passwords = list_recorded_passwords(cluster);
    // A client of the gateway needs a password, so one that had none has not used the gateway yet.
    let gets_first_login = |user: &String| !table.users.contains_key(user) || !recorded_passwords.contains(user);
    let adds_gateway_client =
        users.present_clients().any(|client| client.uses_gateway && gets_first_login(&client.user));
    let adds_colliding_user = !table.users.contains_key(&collision.user);
    adds_gateway_client || (adds_colliding_user && users.needs_gateway())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;
    use etcd::users::AuthRequest;

    #[test]
    fn a_common_name_collides_with_each_kind_of_user_while_authentication_is_on() {
        let auth = "auth: { enabled: true, user: ops, password: { file: pw } }";
        let shop = format!("{auth}\nclients: {{ shop: {{ write: [/shop/] }} }}");
        let gateway_off = format!("{auth}\netcd: {{ settings: {{ enable-grpc-gateway: false }} }}");
        let without_names = format!("{auth}\ntls: {{ client_certificates: ignore }}");
        for (sections, common_name, is_auth_on, collides) in [
            (auth, "root", false, true),
            (auth, "ops", true, true),
            (&shop, "shop", true, true),
            ("", "by-hand", true, true),
            (auth, "etcd-server", true, false),
            ("", "root", false, false),
            (&gateway_off, "root", true, false),
            (&without_names, "root", true, false),
        ] {
            let inventory = inventory(&format!("cluster: prod\nhosts: [10.0.0.1]\n{sections}"));
            let mut table = UserTable { is_auth_enabled: is_auth_on, ..UserTable::default() };
            table.apply(&AuthRequest::AddUser("by-hand".into()));
            let server = Profile { common_name: common_name.to_owned(), client_auth: true, ..Profile::default() };
            let names = find_gateway_name(&inventory.hosts[0], server).map(|name| (name, Vec::new()));
            let collisions = find_gateway_collisions(&inventory, names.into_iter().collect(), Some(&table));
            assert_eq!(!collisions.is_empty(), collides, "{common_name} with {sections}");
        }
    }
}
