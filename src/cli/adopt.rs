//! `etcd-ha adopt`

mod shown;

use crate::cli::context::Context;
use crate::cli::flags::become_password::BecomePassword;
use crate::cli::flags::login::LoginPassword;
use crate::cli::flags::target::Target;
use crate::cli::init::{cannot_write, write_new};
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::fleet::TaskError;
use etcd_ha::tools::adopt::{Keys, Search, key, text};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Write an inventory for a cluster that already runs.
///
/// It needs one host, and finds the others. It reads the running processes, and changes nothing on any host. Afterwards `status`,
/// `explain`, `logs`, `etcdctl`, `backup`, `usage` and `maintain` work, and `deploy --take-over` hands the members to etcd-ha.
#[derive(Debug, Args)]
pub(super) struct Adopt {
    /// The address of any member's host, or its alias in ssh_config.
    #[arg(value_name = "[USER@]HOST")]
    host: String,
    /// The name for the cluster.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// The file to write; by default the cluster's name with `.yaml`. The PKI folder is written beside it.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Copy the CA key from a host, so that etcd-ha can issue certificates. By default it is beside the CA certificate. The same
    /// CA may be that of all of Kubernetes.
    #[arg(long, value_name = "PATH", num_args = 0..=1, require_equals = true)]
    take_ca_key: Option<Option<String>>,
    /// The port for clients of the member, if the host has several.
    #[arg(long, value_name = "PORT", hide_short_help = true)]
    client_port: Option<u16>,
    /// The user of etcd, if its authentication is enabled. The default is root.
    #[arg(long, value_name = "NAME", requires = "etcd_password", help_heading = "Passwords", hide_short_help = true)]
    etcd_user: Option<String>,
    /// The file with that user's password. The inventory refers to it.
    #[arg(long, value_name = "FILE", group = "etcd_password", help_heading = "Passwords")]
    etcd_password_file: Option<PathBuf>,
    /// A shell command that prints the password instead.
    #[arg(long, value_name = "CMD", group = "etcd_password", help_heading = "Passwords", hide_short_help = true)]
    etcd_password_command: Option<String>,
    /// The private key for SSH. The default is that of ssh_config.
    #[arg(long, value_name = "FILE", help_heading = "Connections")]
    identity: Option<PathBuf>,
    /// The port of sshd.
    #[arg(long, value_name = "PORT", help_heading = "Connections", hide_short_help = true)]
    port: Option<u16>,
    /// Jump hosts as `[user@]host[:port]`, separated by commas.
    #[arg(long, value_name = "HOSTS", help_heading = "Connections", hide_short_help = true)]
    jump: Option<String>,
    /// The file with host keys.
    #[arg(long, value_name = "FILE", help_heading = "Connections", hide_short_help = true)]
    known_hosts: Option<PathBuf>,
    /// Accept the keys of hosts that this machine does not know yet.
    #[arg(long, help_heading = "Connections")]
    accept_new: bool,
    /// The destination of SSH for a member that is not reached at its address. Repeat the flag for each.
    #[arg(long, value_name = "MEMBER=ADDRESS", value_parser = pair, help_heading = "Connections", hide_short_help = true)]
    ssh: Vec<(String, String)>,
    #[command(flatten)]
    become_password: BecomePassword,
    #[command(flatten)]
    login: LoginPassword,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (member, address) = text.split_once('=').ok_or("expected a member's name and an address: `etcd2=10.0.0.2`")?;
    Ok((member.to_owned(), address.to_owned()))
}

impl Adopt {
    /// The keys of the inventory that the flags set.
    fn keys(&self, user: Option<&str>) -> Keys {
        // In the inventory, a relative path would start at its folder.
        let path = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone()).display().to_string();
        let values = [
            ("cluster", Some(self.cluster.clone())),
            ("ssh.user", user.map(str::to_owned)),
            ("ssh.port", self.port.map(|port| port.to_string())),
            ("ssh.jump", self.jump.clone()),
            ("ssh.identity", self.identity.as_ref().map(path)),
            ("ssh.known_hosts", self.known_hosts.as_ref().map(path)),
            ("ssh.host_key_checking", self.accept_new.then(|| "accept-new".to_owned())),
            ("auth.user", self.etcd_user.clone()),
            ("auth.password.file", self.etcd_password_file.as_ref().map(path)),
            ("auth.password.command", self.etcd_password_command.clone()),
        ];
        values.into_iter().filter_map(|(name, value)| Some(key(name, text(&value?)))).collect()
    }

    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let (user, address) =
            self.host.rsplit_once('@').map_or((None, self.host.as_str()), |(user, host)| (Some(user), host));
        let path = self.file.clone().unwrap_or_else(|| PathBuf::from(format!("{}.yaml", self.cluster)));
        let destinations = self.ssh.iter().cloned().collect();
        let search = Search {
            path,
            keys: self.keys(user),
            client_port: self.client_port,
            destinations,
            ca_key: self.take_ca_key,
        };
        let first = search.inventory_of(address)?;
        super::pki_folder::require_unfrozen(&context, &first, "create it")?;
        let (path, pki) = (&search.path, first.pki.dir.clone());
        if let Some(taken) = [path, &pki].into_iter().find(|path| path.symlink_metadata().is_ok()) {
            return Err(cannot_write(taken, ErrorKind::AlreadyExists.into()).into());
        }
        // It gets its name only if all goes well.
        let folder = pki.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let scratch = tempfile::Builder::new()
            .prefix(".etcd-ha-")
            .tempdir_in(folder)
            .map_err(|error| cannot_write(path, error))?;
        let new_pki = scratch.path().join("pki");
        let query = Query {
            target: Target::new(None),
            become_password: self.become_password,
            login: self.login,
            command: None,
        };
        let adoption = query.ask(&context, first, Patience::default(), async |hosts, stop| {
            unless_stopped(stop, hosts.adopt(&search, &new_pki)).await
        })?;
        let adoption = adoption.ok_or(TaskError::Interrupted)??;
        std::fs::rename(&new_pki, &pki).map_err(|error| cannot_write(&pki, error))?;
        write_new(path, &adoption.text)?;
        if context.is_json() {
            context.output.out(&shown::as_json(&adoption))?;
        } else {
            context.output.out(&shown::as_text(&adoption, context.stdout_style()))?;
            context.output.err(&shown::next_steps(&adoption));
        }
        Ok(ExitStatus::Done)
    }
}
