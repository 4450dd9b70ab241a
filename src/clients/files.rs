//! The files of a client certificate.

use common::shell::quote;
use model::inventory::{DeclaredClient, Inventory};
use pki::ClientName;
use report::table;

/// The command that tries a client certificate. It also tries the client's rights if those are declared, or `prefix` is given.
pub fn test_command(inventory: &Inventory, name: &ClientName, prefix: Option<&str>) -> String {
    let declared_key = inventory.users.find_client(&name.to_string()).map(DeclaredClient::name_key_for_test);
    let words = match declared_key.or(prefix) {
        Some(key) if key.starts_with('-') => format!("get -- {}", quote(key)),
        Some(key) => format!("get {}", quote(key)),
        // etcd calls an endpoint healthy even if it denies the request.
        None => "endpoint health".to_owned(),
    };
    format!("`etcd-ha etcdctl -i {} --client {name} {words}`", inventory.shell_path())
}

/// A comment that says where the client needs CA, certificate and key, and how to test them.
pub(super) fn copies(
    inventory: &Inventory,
    name: &ClientName,
    client: &str,
    paths: [&str; 3],
    prefix: Option<&str>,
) -> String {
    let files = pki::client_files(&inventory.pki, name);
    let copies = [&files.ca, &files.certificate, &files.key].into_iter().zip(paths);
    let rows: Vec<_> = copies.map(|(from, to)| vec![format!("#   {}", from.display()), to.to_owned()]).collect();
    let test = test_command(inventory, name, prefix);
    format!("# Copy these files to {client} only:\n{}# To test them: {test}\n", table(&rows))
}

/// An inventory with an IPv4 and an IPv6 address, and the client `c`.
#[cfg(test)]
pub(super) fn example() -> (Inventory, ClientName) {
    let text = "cluster: prod\nhosts:\n  - { name: a, address: 192.0.2.1 }\n  - { name: b, address: \"fd00::2\" }\n";
    let inventory = Inventory::parse(std::path::Path::new("prod.yaml"), text, None).unwrap();
    (inventory, "c".parse().unwrap())
}
