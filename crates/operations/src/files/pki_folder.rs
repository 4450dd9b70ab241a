//! Looks at the PKI folder on behalf of clients.

use model::inventory::{Host, Inventory};
use std::path::PathBuf;

/// Whether etcd-ha itself or its backup job uses this client certificate of the PKI folder.
#[must_use]
pub fn is_client_of_etcd_ha(inventory: &Inventory, name: &pki::ClientName) -> bool {
    let own = pki::client_files(&inventory.pki, name).certificate.canonicalize().ok();
    let of_job = inventory.backup.client.as_ref().and_then(|(certificate, _)| certificate.canonicalize().ok());
    name.is_admin() || (own.is_some() && own == of_job)
}

/// The CA certificate, if that is all that a client gets: the members ask for no certificate, and none can be issued.
#[must_use]
pub fn ca_without_client_certificate(inventory: &Inventory) -> Option<PathBuf> {
    let asks_none = |host: &Host| host.tls.client_certificates == model::inventory::ClientCertificates::Ignore;
    let applies =
        inventory.serves_https() && inventory.hosts.iter().all(asks_none) && inventory.pki.is_without_ca_key();
    applies.then(|| inventory.pki.dir.join("ca.pem"))
}
