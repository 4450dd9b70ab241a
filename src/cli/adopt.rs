//! `etcd-ha adopt`

mod shown;

use crate::cli::context::Context;
use crate::cli::flags::become_password::BecomePassword;
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::login::LoginPassword;
use crate::cli::flags::provisioning::ReleaseSource;
use crate::cli::flags::target::Target;
use crate::cli::init::{cannot_write, write_new};
use crate::cli::inventory_file::rewrite;
use crate::cli::query::{Patience, Query, connect_within};
use crate::cli::terminal::interrupt::unless_stopped;
use clap::Args;
use common::error::{Error, ExitStatus, line};
use diagnosis::explain::Explanation;
use hosts::fleet::TaskError;
use model::inventory::Inventory;
use operations::files::load_inventory;
use query::Hosts;
use query::adopt::{Completion, Keys, Search, key, text};
use report::{json, one_line};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tokio::sync::watch::Receiver;

/// Write an inventory for a cluster that already exists, healthy or broken.
///
/// It needs one host that answers, and finds the others. It reads the processes or, where none runs, the units and the data, changes
/// nothing on any host, and ends with the diagnosis. Afterwards `status`, `explain`, `logs`, `etcdctl`, `backup`, `usage` and `maintain`
/// work, and `--take-over` hands the members to etcd-ha. Run it again to read hosts that did not answer, or to add `--take-ca-key`.
#[derive(Debug, Args)]
pub(super) struct Adopt {
    /// The address of any member's host, or its alias in ssh_config.
    #[arg(value_name = "[USER@]HOST")]
    host: String,
    /// The name for the cluster.
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// The file to write; by default the cluster's name with `.yaml`. The PKI folder is written beside it.
    #[arg(short = 'i', long, alias = "inventory", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Copy the CA key from a host, so that etcd-ha can issue certificates. By default it is beside the CA certificate. The same
    /// CA may be that of all of Kubernetes.
    #[arg(long, value_name = "PATH", num_args = 0..=1, require_equals = true)]
    take_ca_key: Option<Option<String>>,
    /// The port for clients of the member, if the host has several.
    #[arg(long, value_name = "PORT", hide_short_help = true)]
    client_port: Option<u16>,
    /// The systemd unit of the member, if the host has several.
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    unit: Option<String>,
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
    /// Accept the keys of hosts that this machine does not know yet. A dry run stores them, too.
    #[arg(long, help_heading = "Connections")]
    accept_new: bool,
    /// The destination of SSH for a member that is not reached at its address. Repeat the flag for each.
    #[arg(long, value_name = "MEMBER=ADDRESS", value_parser = pair, help_heading = "Connections", hide_short_help = true)]
    ssh: Vec<(String, String)>,
    #[command(flatten)]
    become_password: BecomePassword,
    #[command(flatten)]
    login: LoginPassword,
    #[command(flatten)]
    change: ChangeFlags,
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
            unit: self.unit.clone(),
            destinations,
            ca_key: self.take_ca_key,
        };
        let query = Query {
            target: Target::new(None),
            become_password: self.become_password,
            login: self.login,
            command: None,
        };
        if let Some(earlier) =
            load_inventory(&search.path).ok().filter(|it| it.cluster == self.cluster && it.adopted().is_some())
        {
            if search.completes(&earlier) {
                if self.change.dry_run {
                    return would(
                        &context,
                        &format!(
                            "read the hosts again, and complete {} and {}",
                            search.path.display(),
                            earlier.pki.dir.display()
                        ),
                    );
                }
                return complete(query, &context, earlier, &search);
            }
            let hint = format!(
                "nothing was overwritten. Change `auth` and other settings in that file; `etcd-ha explain -i {}` repeats the diagnosis. \
                 For another cluster, give another name with --file",
                earlier.shell_path()
            );
            let mut error = cannot_write(&search.path, ErrorKind::AlreadyExists.into());
            error.hint = Some(hint);
            return Err(error.into());
        }
        let first = ReleaseSource::from_env().applied_to(search.inventory_of(address)?);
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
        let (adoption, explanation) =
            query.ask(&context, first, Patience::needing_all_hosts(), async |hosts, stop| {
                let adoption = unless_stopped(stop.clone(), hosts.adopt(&search, &new_pki))
                    .await
                    .ok_or(TaskError::Interrupted)??;
                let mut inventory = adoption.inventory.clone();
                if self.change.dry_run {
                    inventory.pki.dir.clone_from(&new_pki);
                } else {
                    std::fs::rename(&new_pki, &pki).map_err(|error| cannot_write(&pki, error))?;
                    write_new(path, &adoption.text)?;
                }
                let explanation = diagnosis(&hosts, inventory, stop).await;
                Ok::<_, Error>((adoption, explanation))
            })??;
        let explanation = or_warning(explanation, &context);
        if context.is_json() {
            context.output.out(&shown::as_json(&adoption, explanation.as_ref()))?;
        } else {
            context.output.show(&shown::as_text(
                &adoption,
                explanation.as_ref(),
                context.stdout_style(),
                context.stdout_columns(),
            ))?;
        }
        if self.change.dry_run {
            return would(&context, &format!("write {} and {}", path.display(), pki.display()));
        }
        if context.is_json() {
            return Ok(ExitStatus::Done);
        }
        let faults = explanation.filter(|explanation| !explanation.is_healthy());
        context.output.err(&shown::next_steps(&adoption, faults.is_some()));
        if let Some(explanation) = faults {
            context.output.out(&format!("\n{}", super::explain::text(&explanation, &context)))?;
        }
        Ok(ExitStatus::Done)
    }
}

/// `None` if the user has interrupted it.
async fn diagnosis(
    hosts: &Hosts,
    mut inventory: Inventory,
    stop: Receiver<bool>,
) -> Option<Result<Explanation, TaskError>> {
    connect_within(&mut inventory, Patience::default().call);
    unless_stopped(stop, hosts.explain_for(inventory)).await
}

/// The inventory is written by now, so a diagnosis that fails is no error.
fn or_warning(diagnosis: Option<Result<Explanation, TaskError>>, context: &Context) -> Option<Explanation> {
    diagnosis?.inspect_err(|error| context.output.warn(&format!("there is no diagnosis: {}", line(error)))).ok()
}

/// Adds to an earlier adoption.
fn complete(query: Query, context: &Context, earlier: Inventory, search: &Search) -> Result<ExitStatus, Error> {
    if search.ca_key.is_some() {
        super::pki_folder::require_unfrozen(context, &earlier, "add the CA key")?;
    }
    let (cluster, old) = (earlier.cluster.clone(), earlier.written().to_owned());
    let (notes, explanation) = query.ask(context, earlier, Patience::default(), async |hosts, stop| {
        let done = unless_stopped(stop.clone(), hosts.complete_adoption(search)).await;
        let Completion { text, notes } = done.ok_or(TaskError::Interrupted)??;
        if text != old {
            rewrite(&search.path, &old, &text, "run the same command again")?;
        }
        Ok::<_, Error>((notes, diagnosis(&hosts, hosts.inventory().edited(&text)?, stop).await))
    })??;
    let explanation = or_warning(explanation, context);
    context.print(&if context.is_json() {
        let findings = explanation.as_ref().map(|explanation| explanation.values().collect::<Vec<_>>());
        json(&serde_json::json!({ "v": 1, "cluster": cluster, "inventory": search.path, "notes": notes, "findings": findings }))
    } else {
        let diagnosis = explanation.map(|explanation| format!("\n{}", super::explain::text(&explanation, context)));
        notes.iter().map(|note| one_line(note) + "\n").chain(diagnosis).collect()
    })?;
    Ok(ExitStatus::Done)
}
