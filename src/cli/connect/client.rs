//! The client certificate of an application.

use crate::cli::certs::export::client_certificate;
use crate::cli::certs::issue::issue;
use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use common::error::Error;
use common::error::line;
use etcd_ha::desired::config::client_url;
use etcd_ha::inventory::Inventory;
use pki::Connected;
use pki::{ClientName, ClientRequest, PkiError};

/// Issues the client certificate `name` if there is none, and returns its common name, which may be empty. `common_name` is that of
/// a new certificate; the default is `name`.
pub(super) fn client(
    context: &Context,
    inventory: &Inventory,
    name: &ClientName,
    common_name: Option<&str>,
    passphrase: &CaPassphrase,
) -> Result<String, Error> {
    if !inventory.serves_https() {
        context
            .output
            .warn("the cluster serves clients without TLS; `tls: { clients: both }` in the inventory adds it");
        return Ok(String::new());
    }
    let common_name = match client_certificate(context, inventory, name) {
        Ok(client) => client.common_name,
        Err(PkiError::NoClient { .. }) => {
            let common_name = common_name.map(str::to_owned);
            let request = ClientRequest { name: name.clone(), common_name, lifetime: None, replace: false };
            let issued = issue(context, inventory, &request, passphrase)?;
            context.output.err(&format!("issued the client certificate {}\n", issued.certificate.display()));
            issued.common_name
        }
        Err(error) => return Err(error.into()),
    };
    context
        .output
        .warn("unless authentication is enabled in etcd, every client certificate can read and write all keys");
    Ok(common_name)
}

/// Notes which endpoints a client is given, so that later changes of the members can spare it.
pub(super) fn record(context: &Context, inventory: &Inventory, name: &ClientName, kind: &str) {
    let endpoints = inventory.hosts.iter().map(client_url).collect();
    if let Err(error) = (Connected { name: name.clone(), kind: kind.to_owned(), endpoints }).write(&inventory.pki) {
        context.output.warn(&format!("the client's endpoints are not recorded: {}", line(&error)));
    }
}
