//! `etcd-ha connect client`

use super::all_keys::AllKeys;
use super::client::Connecting;
use super::declared;
use super::role;
use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::flags::change::ChangeFlags;
use crate::cli::pki_folder::require_unfrozen;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::declined;
use crate::cli::user_name::check_user;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::clients::any::configuration;
use etcd_ha::clients::users::{Login, Rights, User};
use operations::files::ca_without_client_certificate;
use pki::ClientName;

/// Give any other client a certificate, and a user who may use the keys below a prefix.
#[derive(Debug, Args)]
pub(super) struct AnyClient {
    #[command(flatten)]
    query: Query,
    /// The name of the client, of its user and of its files. The certificate is issued if there is none.
    #[arg(long)]
    name: ClientName,
    /// The beginning of the keys that the user may read and write, such as `/apisix/`. It replaces the prefix of an earlier run.
    /// Without it, the command prints the current endpoints, and changes no user and no certificate. A client in the inventory's
    /// `clients` needs no prefix: it gets its certificate and its configuration.
    #[arg(long, value_name = "KEY", value_parser = prefix)]
    prefix: Option<String>,
    /// The client uses etcd's HTTP gateway instead of gRPC. Its user gets a password, and its certificate no common name.
    #[arg(long, requires = "prefix")]
    gateway: bool,
    #[command(flatten)]
    all_keys: AllKeys,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

fn prefix(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.chars().any(char::is_control) {
        return Err("a prefix has at least one character, and no control characters");
    }
    Ok(text.to_owned())
}

impl AnyClient {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let (inventory, name) = (self.query.target.load()?, &self.name);
        let is_root = |user: &str| ["root", "admin"].contains(&user);
        let root_error = || {
            usage(
                format!("`{name}` stands for the administrator, who may use all keys"),
                "give the client another name",
            )
        };
        if is_root(&name.to_string()) {
            return Err(root_error());
        }
        if let Some(client) = declared::find(&inventory, name)? {
            declared::require_declared_rights(client, self.prefix.as_deref(), self.gateway)?;
            let connecting = Connecting::begin(
                &context,
                &inventory,
                self.query,
                name,
                declared::subcommand_of(client),
                self.change,
            )?;
            if client.has_limited_rights() {
                self.all_keys.require_limit_or_consent(&connecting)?;
            }
            if client.uses_gateway {
                connecting.warn_if_gateway_is_off();
            }
            return declared::connect(connecting, name, client, &self.passphrase);
        }
        check_user(&inventory, &name.to_string())?;
        let connecting = Connecting::begin(&context, &inventory, self.query, name, "client", self.change)?;
        let Some(prefix) = self.prefix else { return refresh_endpoints(connecting, name) };
        self.all_keys.require_limit_or_consent(&connecting)?;
        let common_name = match ca_without_client_certificate(&inventory) {
            Some(_) => String::new(),
            None => connecting.certificate(self.gateway.then_some(""), &self.passphrase)?,
        };
        if self.gateway {
            connecting.warn_if_gateway_is_off();
            connecting.require_no_common_name(&common_name)?;
        }
        let has_password = common_name.is_empty();
        // A run without `--prefix` has to write the same file for a client with a password. Its test is the login.
        let configuration = configuration(&inventory, name, (!has_password).then_some(&prefix));
        let user = if has_password {
            User::with_password(&inventory, name, prefix, &configuration)?
        } else if common_name == "root" {
            return Err(root_error());
        } else {
            check_user(&inventory, &common_name)?;
            User { name: common_name, login: None, rights: Rights::Keys(prefix) }
        };
        if role::create(&connecting, user)?.is_break() {
            return Ok(declined(&context.output));
        }
        connecting.print_configuration(if has_password { None } else { Some(&configuration) })?;
        connecting.finish()
    }
}

/// Prints a client's configuration with the inventory's endpoints. A client with a password also has that configuration in a file of
/// the PKI folder, which gets the same endpoints. Also works without the hosts.
fn refresh_endpoints(connecting: Connecting<'_>, name: &ClientName) -> Result<ExitStatus, Error> {
    let Connecting { context, inventory, .. } = connecting;
    let configuration = configuration(inventory, name, None);
    // The configuration also helps a client whose files this folder lacks, or cannot read.
    if let Ok(client) = pki::client_certificate(&inventory.pki, name, time::OffsetDateTime::now_utc()) {
        super::client::require_present_ca(inventory, &client)?;
    }
    let has_files = pki::client_files(&inventory.pki, name).certificate.exists();
    if has_files || ca_without_client_certificate(inventory).is_some() {
        connecting.print_configuration(Some(&configuration))?;
    } else {
        // The comments are about files that this folder lacks.
        let settings: String = configuration.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
        connecting.print_configuration(Some(&settings))?;
    }
    if !connecting.is_recorded && !connecting.is_recorded_on_hosts() {
        context.output.warn(&format!(
            "the PKI folder shows no earlier `connect client` for `{name}`; `--prefix KEY` gives a new client its certificate and user"
        ));
        return Ok(ExitStatus::Done);
    }
    update_login_file(connecting, name, &configuration)
}

/// Writes the configuration into the client's file with its password, if there is such a file, and ends the command.
pub(super) fn update_login_file(
    connecting: Connecting<'_>,
    name: &ClientName,
    configuration: &str,
) -> Result<ExitStatus, Error> {
    let Connecting { context, inventory, .. } = connecting;
    let login = Login::load_or_create(inventory, name, configuration)?;
    let is_current = std::fs::read_to_string(&login.file).is_ok_and(|text| text == login.configuration);
    // A new login exists only in memory: this client has no password, and so no file to update.
    if login.is_new || is_current {
        return connecting.finish();
    }
    require_unfrozen(context, inventory, &format!("update the configuration of `{name}`"))?;
    if connecting.change.dry_run {
        context.output.err(&format!("would update {}\n", login.file.display()));
    } else {
        let replaces_file = true;
        pki::write_private_file(&login.file, login.configuration.as_bytes(), replaces_file)?;
        context.output.err(&format!("wrote {}: the same configuration, with the password\n", login.file.display()));
    }
    connecting.finish()
}
