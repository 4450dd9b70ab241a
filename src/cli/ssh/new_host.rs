//! Hosts that no inventory has yet.

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::login::credentials;
use crate::cli::terminal::interrupt;
use common::error::Error;
use common::words::quoted;
use model::inventory::{Host, Inventory, scalar, with_host};
use query::HostKeys;
use report::Reporter;
use ssh::HostKeyStatus;
use std::path::Path;

/// The name under which such a host is checked.
const NAME: &str = "etcd-ha-new-host";

fn address_in(login: &str) -> &str {
    login.rsplit('@').next().unwrap_or(login)
}

/// The last host of the inventory, named by its address.
fn last_host(inventory: Option<Inventory>, address: &str) -> Result<Host, Error> {
    let Some(mut host) = inventory.and_then(|mut inventory| inventory.hosts.pop()) else {
        return Err(usage(
            format!("{} cannot be the address of a host", quoted(address)),
            "give a DNS name or an IP address, without a port",
        ));
    };
    (host.name, host.ssh.name) = (address.to_owned(), address.to_owned());
    Ok(host)
}

/// The host at `[USER@]ADDRESS`, as ssh_config alone leads to it.
pub(super) fn host_alone(login: &str) -> Result<Host, Error> {
    let address = address_in(login);
    let text = format!("{{ cluster: none, hosts: [{{ name: {NAME}, address: {} }}] }}", scalar(address));
    last_host(Inventory::parse(Path::new("INVENTORY"), &text, None).ok(), address)
}

/// The host at `[USER@]ADDRESS`, with the SSH settings that the inventory has for all hosts.
pub(crate) fn host_at(inventory: &Inventory, login: &str) -> Result<Host, Error> {
    let address = address_in(login);
    if let Some(known) = inventory.hosts.iter().find(|host| host.address == address) {
        return Ok(known.clone());
    }
    let text = with_host(inventory.written(), NAME, address);
    last_host(text.and_then(|text| inventory.edited(&text).ok()), address)
}

/// Stores the host's key if it is new. The run that follows reports a host that does not answer.
pub(in crate::cli) fn accept_key(context: &Context, host: Host) -> Result<(), Error> {
    let (credentials, asker) = credentials(context, None, &Reporter::new(Vec::new()));
    let keys = HostKeys::new(credentials);
    interrupt::run(None, asker.as_deref(), async |_| {
        let (machines, _) = keys.machines(&[host]).await;
        let Some(machine) = machines.iter().find(|machine| !machine.jump) else { return Ok(()) };
        if let Some(Ok(presented)) = keys.fetch(&[machine]).await.pop()
            && matches!(presented.status, HostKeyStatus::New(_))
        {
            keys.trust(machine, &presented)?;
            context.output.err(&format!("accepted the key of {}: {}\n", presented.key.name, presented.key));
        }
        Ok(())
    })?
}
