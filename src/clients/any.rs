//! The configuration of a client that has no subcommand of its own.

use super::files::{ClientTest, copies};
use model::desired::addresses::client_url;
use model::inventory::Inventory;
use operations::files::ca_without_client_certificate;
use pki::ClientName;

/// The endpoints and the files, as YAML. `prefix` is that of a client that the inventory does not declare.
pub fn configuration(inventory: &Inventory, name: &ClientName, prefix: Option<&str>) -> String {
    let endpoints: String = inventory.hosts.iter().map(|host| format!("    - \"{}\"\n", client_url(host))).collect();
    let section = format!("etcd:\n  endpoints:\n{endpoints}");
    let [ca, certificate, key] = ["ca", "cert", "key"].map(|file| format!("/etc/{name}/etcd/{file}.pem"));
    match ca_without_client_certificate(inventory) {
        _ if !inventory.serves_https() => section,
        Some(own) => format!("# Copy {} to {ca} on the client's machines.\n{section}  cacert: {ca}\n", own.display()),
        None => {
            let copies = copies(
                inventory,
                name,
                "the client's machines, readable by its user",
                [&ca, &certificate, &key],
                prefix.map_or(ClientTest::User, ClientTest::Keys),
            );
            format!("{copies}{section}  cacert: {ca}\n  cert: {certificate}\n  key: {key}\n")
        }
    }
}
