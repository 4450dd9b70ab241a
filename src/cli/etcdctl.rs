//! `etcd-ha etcdctl`

use crate::cli::certs::export::client_certificate;
use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::common::select_hosts;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use crate::cli::terminal::passthrough::Passthrough;
use crate::cli::user_name::check_user;
use clap::Args;
use common::error::line;
use common::error::{Error, ExitStatus};
use common::words::quoted;
use etcd::api::Login;
use etcd::etcdctl::{granted_user, has_user, name_changing_command, replaced_device, snapshot_file};
use etcd_ha::clients::users::read_stored_password;
use hosts::fleet::read_client_password;
use model::inventory::Inventory;
use pki::{ClientCertificate, ClientName};
use rpc::Access;
use std::time::Duration;
use zeroize::Zeroizing;

/// The time limit for the TCP connect to a host.
const CONNECT: Duration = Duration::from_secs(3);

/// Run the cluster's own etcdctl on a member, with endpoints and certificates set.
#[derive(Debug, Args)]
#[command(after_help = "\
etcdctl runs as root on the host, in the version that is active there, and as etcd's user `root`. \
stdin, stdout, stderr and the exit code are etcdctl's. Ctrl-C also ends it on the host. The flags \
`--endpoints`, `--cacert`, `--cert` and `--key` are set, and your own override them. Paths are \
those of the host, also for `snapshot save`. To write files on this machine, use a local etcdctl \
with `etcd-ha connect tunnel`. In a shell loop that reads stdin, add `</dev/null`. \
Before a takeover, etcdctl runs without root's rights, and can write only to folders such as /tmp.")]
pub(crate) struct Etcdctl {
    #[command(flatten)]
    query: Query,
    /// Run it on this host, even if its member is down. By default, it runs on the first host whose member runs.
    #[arg(long, value_name = "HOST")]
    on: Option<String>,
    /// Use this client certificate of the PKI folder instead of the administrator's, to test it.
    #[arg(long, value_name = "NAME")]
    client: Option<ClientName>,
    /// The arguments of etcdctl. Flags of this command come before them.
    #[arg(value_name = "ARGS", trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
    #[command(flatten)]
    change: ChangeFlags,
}

impl Etcdctl {
    pub(crate) fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        self.on = self.on.map(|typed| inventory.resolve_host_name(&typed));
        select_hosts(&inventory, self.on.as_slice())?;
        if let Some(path) = replaced_device(&self.arguments) {
            return Err(usage(
                format!("etcdctl would put its snapshot in the place of the host's {}", quoted(path)),
                "give it a path for a file on the host; `etcd-ha connect tunnel` and an etcdctl of your own save one here",
            ));
        }
        if let Some(user) = granted_user(&self.arguments) {
            check_user(&inventory, user)?;
        }
        let host = self.on.clone().unwrap_or_else(|| "the first host whose member runs".to_owned());
        if let Some(file) = snapshot_file(&self.arguments) {
            context.output.warn(&format!(
                "{} is a file on {host}; `etcd-ha backup` saves a snapshot on this machine",
                quoted(file)
            ));
        }
        let Self { query, on, client, arguments, change } = self;
        let mut login = None;
        if let Some(name) = &client
            && !has_user(&arguments)
        {
            match read_client_login(&inventory, name) {
                Ok(client_login) => login = client_login,
                Err(error) => context.output.warn(&format!("{error}; etcdctl runs without the login")),
            }
        }
        let client = client.map(|name| client_certificate(&context, &inventory, &name)).transpose()?;
        let access = client.map(|ClientCertificate { ca, pair, .. }| Access {
            ca,
            certificate: pair.certificate,
            key: Zeroizing::new(pair.key.expose().to_owned()),
            login,
        });
        if change.dry_run {
            return would(&context, &format!("run etcdctl on {host}"));
        }
        let mut output = Passthrough::new(&context);
        let query = Query { command: name_changing_command(&arguments).map(|_| "etcdctl"), ..query };
        query.ask(&context, inventory, Patience::allowing_slow_logins(CONNECT), async |hosts, stop| {
            hosts.ask_about_new_keys().await;
            let write = async |said| output.write(said).await;
            let warn = |text: &str| context.output.warn(text);
            let work = hosts.etcdctl(on.as_deref(), access, &arguments, tokio::io::stdin(), warn, write);
            unless_stopped(stop, work).await.unwrap_or(Ok(ExitStatus::Interrupted))
        })?
    }
}

/// The user and password of a client whose certificate names no user: a declared client with `gateway`, or any client to which
/// `connect` has given a password. `None` for other clients. The error is a line for the user.
fn read_client_login(inventory: &Inventory, name: &ClientName) -> Result<Option<Login>, String> {
    let Some(declared) = inventory.users.find_client(&name.to_string()) else {
        let password = read_stored_password(inventory, name).map_err(|error| line(&error))?;
        return Ok(password.map(|password| Login { user: name.to_string(), password: password.into() }));
    };
    if !declared.uses_gateway {
        return Ok(None);
    }
    let password = read_client_password(declared).map_err(|error| line(&error))?;
    Ok(password.map(|password| Login { user: declared.user.clone(), password }))
}
