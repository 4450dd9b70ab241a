//! `etcd-ha connect patroni`

use crate::cli::connect::all_keys::AllKeys;
use crate::cli::connect::client::Connecting;
use crate::cli::connect::{declared, role};
use crate::cli::context::Context;
use crate::cli::flags::ca_passphrase::CaPassphrase;
use crate::cli::flags::change::ChangeFlags;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::declined;
use crate::cli::user_name::check_user;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::clients::patroni::{configuration, keys};
use etcd_ha::clients::users::User;
use model::inventory::ClientKind;
use operations::files::ca_without_client_certificate;
use pki::ClientName;

/// Print the section of Patroni's configuration with which it uses the cluster.
#[derive(Debug, Args)]
#[command(
    after_help = "Also set `failsafe_mode: true` in Patroni's dynamic configuration (`patronictl edit-config`): then \
PostgreSQL keeps its primary while etcd is away, as long as all Patroni nodes reach each other."
)]
pub(super) struct Patroni {
    #[command(flatten)]
    query: Query,
    /// Patroni's client certificate. It is issued if there is none.
    #[arg(long, default_value = "patroni")]
    name: ClientName,
    /// Also create a user who may use Patroni's keys only, so that authentication can be enabled in etcd. The section then goes
    /// into a file that only you can read, since it has the user's password.
    #[arg(long)]
    role: bool,
    /// The `scope` of Patroni's configuration. Its user may then use the keys of this PostgreSQL cluster only.
    #[arg(long, value_name = "NAME", requires = "role")]
    scope: Option<String>,
    /// The `namespace` of Patroni's configuration, if it has one: the keys of all PostgreSQL clusters are below it.
    #[arg(long, value_name = "KEY", default_value = "/service/", requires = "role")]
    namespace: String,
    #[command(flatten)]
    all_keys: AllKeys,
    #[command(flatten)]
    passphrase: CaPassphrase,
    #[command(flatten)]
    change: ChangeFlags,
}

impl Patroni {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        if self.role {
            check_user(&inventory, &self.name.to_string())?;
        }
        let connecting = Connecting::begin(&context, &inventory, self.query, &self.name, "patroni", self.change)?;
        connecting.warn_if_gateway_is_off();
        if let Some(client) = declared::find_of_kind(&connecting, &self.name, ClientKind::Patroni)? {
            let has_prefix_flags = self.scope.is_some() || self.namespace != "/service/";
            if has_prefix_flags {
                let uses_gateway = true;
                declared::require_declared_rights(
                    client,
                    Some(&keys(&self.namespace, self.scope.as_deref())),
                    uses_gateway,
                )?;
            }
            if client.has_limited_rights() {
                self.all_keys.require_limit_or_consent(&connecting)?;
            }
            return declared::connect(connecting, &self.name, client, &self.passphrase);
        }
        if self.role {
            self.all_keys.require_limit_or_consent(&connecting)?;
        }
        let common_name = match ca_without_client_certificate(&inventory) {
            Some(_) => String::new(),
            None => connecting.certificate(Some(""), &self.passphrase)?,
        };
        let configuration = configuration(&inventory, &self.name);
        if !self.role {
            connecting.print_configuration(Some(&configuration))?;
            return super::any::update_login_file(connecting, &self.name, &configuration);
        }
        connecting.require_no_common_name(&common_name)?;
        let user =
            User::with_password(&inventory, &self.name, keys(&self.namespace, self.scope.as_deref()), &configuration)?;
        if let Some(warning) = etcd::version::patroni_warning(&inventory.version) {
            context.output.warn(&warning);
        }
        if role::create(&connecting, user)?.is_break() {
            return Ok(declined(&context.output));
        }
        connecting.print_configuration(None)?;
        connecting.finish()
    }
}
