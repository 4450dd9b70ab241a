//! `connect` for a client that the inventory declares. It writes files only, since `deploy` applies the client's user.

use super::client::Connecting;
use crate::cli::failure::usage;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::pki_folder::require_unfrozen;
use common::error::{Error, ExitStatus};
use common::shell::quote;
use etcd::rights::Mode;
use etcd_ha::clients::{any, kubeadm, patroni};
use hosts::fleet::{TaskError, read_client_password};
use model::inventory::{ClientKind, ClientSpec, DeclaredClient, Inventory, scalar};
use operations::files::ca_without_client_certificate;
use pki::ClientName;
use zeroize::Zeroizing;

/// Returns the inventory's entry for a name, if there is one. Fails if that entry removes the client.
pub(super) fn find<'a>(inventory: &'a Inventory, name: &ClientName) -> Result<Option<&'a DeclaredClient>, Error> {
    let Some(client) = inventory.users.find_client(&name.to_string()) else { return Ok(None) };
    if client.is_absent {
        return Err(usage(
            format!("`clients.{}` has `absent: true`", client.name),
            "remove that key, or choose another name",
        ));
    }
    Ok(Some(client))
}

/// Returns the inventory's entry for a name, and fails if the entry has another `kind`. Without an entry, it names the declared
/// clients of that kind, since the user may have forgotten `--name`.
pub(super) fn find_of_kind<'a>(
    connecting: &Connecting<'a>,
    name: &ClientName,
    kind: ClientKind,
) -> Result<Option<&'a DeclaredClient>, Error> {
    let Some(client) = find(connecting.inventory, name)? else {
        for other in connecting.inventory.users.present_clients().filter(|other| other.kind == kind) {
            connecting
                .context
                .output
                .warn(&format!("`clients` lacks `{name}`; `--name {}` selects a declared client", other.name));
        }
        return Ok(None);
    };
    if client.kind != kind {
        let hint = format!("use `connect {}`, or change the `kind`", subcommand_of(client));
        return Err(usage(format!("`clients.{}` has another `kind`", client.name), &hint));
    }
    Ok(Some(client))
}

pub(super) fn subcommand_of(client: &DeclaredClient) -> &'static str {
    match client.kind {
        ClientKind::Client => "client",
        ClientKind::Patroni => "patroni",
        ClientKind::Kubernetes => "kubeadm",
    }
}

/// Fails if the flags ask for something that the client's entry lacks: a prefix to write, or the HTTP gateway.
pub(super) fn require_declared_rights(
    client: &DeclaredClient,
    prefix: Option<&str>,
    wants_gateway: bool,
) -> Result<(), Error> {
    let lacks_prefix = prefix.is_some_and(|prefix| client.prefixes.get(prefix) != Some(&Mode::ReadWrite));
    let writes_all_keys = client.all_keys == Some(Mode::ReadWrite);
    if (lacks_prefix && !writes_all_keys) || (wants_gateway && !client.uses_gateway) {
        return Err(refuse_other_rights(client));
    }
    Ok(())
}

/// The error for a grant by `connect` that the next deploy would take back.
pub(super) fn refuse_other_rights(client: &DeclaredClient) -> Error {
    usage(
        format!("the rights of `{}` are in the inventory: {}", client.user, ClientSpec::of(client)),
        format!("change `clients.{}`, and deploy", client.name),
    )
}

/// Issues the client's certificate if the members ask for one. Refuses an existing certificate with another common name.
pub(super) fn ensure_certificate(
    connecting: &Connecting<'_>,
    name: &ClientName,
    client: &DeclaredClient,
    passphrase: &CaPassphrase,
) -> Result<(), Error> {
    let inventory = connecting.inventory;
    if !inventory.serves_https() || ca_without_client_certificate(inventory).is_some() {
        return Ok(());
    }
    let common_name = connecting.certificate(Some(client.common_name()), passphrase)?;
    if client.uses_gateway {
        return connecting.require_no_common_name(&common_name);
    }
    if common_name == client.user {
        return Ok(());
    }
    let problem = format!("the certificate of `{name}` is not for the user `{}`", client.user);
    let hint = format!(
        "`etcd-ha certs issue -i {} --name {name} --cn {} --force` replaces it",
        inventory.shell_path(),
        quote(&client.user)
    );
    Err(TaskError::problem(ExitStatus::Refused, problem, hint).into())
}

/// Issues the client's files, and prints its configuration. The password goes only into a private file.
pub(super) fn connect(
    connecting: Connecting<'_>,
    name: &ClientName,
    client: &DeclaredClient,
    passphrase: &CaPassphrase,
) -> Result<ExitStatus, Error> {
    let Connecting { context, inventory, .. } = connecting;
    let password = read_client_password(client)?;
    ensure_certificate(&connecting, name, client, passphrase)?;
    let mut configuration = match client.kind {
        ClientKind::Client => any::configuration(inventory, name, None),
        ClientKind::Patroni => patroni::configuration(inventory, name),
        ClientKind::Kubernetes => kubeadm::configuration(inventory, name, None),
    };
    if let Some(password) = password {
        configuration += &format!("  username: {}\n", scalar(&client.user));
        write_login_file(&connecting, name, &configuration, &password)?;
    }
    connecting.print_configuration(Some(&configuration))?;
    if client.kind == ClientKind::Patroni
        && let Some(warning) = etcd::version::patroni_warning(&inventory.version)
    {
        context.output.warn(&warning);
    }
    connecting.finish()
}

/// Writes the configuration, with the password added, beside the client's certificate. Only the owner can read the file.
fn write_login_file(
    connecting: &Connecting<'_>,
    name: &ClientName,
    configuration: &str,
    password: &str,
) -> Result<(), Error> {
    let Connecting { context, inventory, .. } = connecting;
    let path = pki::client_files(&inventory.pki, name).login_file();
    // Without quotes, YAML would read a password such as 0123 as a number.
    let text = Zeroizing::new(format!("{configuration}  password: {}\n", serde_json::Value::from(password)));
    let is_current = std::fs::read_to_string(&path).is_ok_and(|present| present == *text);
    if !is_current {
        require_unfrozen(context, inventory, &format!("write the configuration of `{name}`"))?;
        if connecting.change.dry_run {
            context.output.err(&format!("would write {}\n", path.display()));
            return Ok(());
        }
        pki::create_clients_folder(&inventory.pki)?;
        let replaces_file = true;
        pki::write_private_file(&path, text.as_bytes(), replaces_file)?;
    }
    context.output.err(&format!("{} has this configuration with the password, which `deploy` sets\n", path.display()));
    Ok(())
}
