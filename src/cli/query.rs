//! What subcommands share that work with hosts and members, and run no playbook.

use crate::cli::context::Context;
use crate::cli::flags::become_password::BecomePassword;
use crate::cli::flags::common::FORKS;
use crate::cli::flags::login::{LoginPassword, credentials};
use crate::cli::flags::target::Target;
use crate::cli::limits;
use crate::cli::terminal::interrupt;
use crate::cli::timings::report_round_trips;
use crate::cli::who::{run_id, who};
use clap::Args;
use common::error::Error;
use model::host::RunName;
use model::inventory::Inventory;
use query::{FleetOptions, Hosts};
use report::Reporter;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Debug, Clone, Args)]
pub(super) struct Query {
    #[command(flatten)]
    pub target: Target,
    #[command(flatten)]
    pub become_password: BecomePassword,
    #[command(flatten)]
    pub login: LoginPassword,
    /// The name of a subcommand that changes something, for the hosts' locks and records.
    #[arg(skip)]
    pub command: Option<&'static str>,
}

/// Time limits of a query, and its route to the members.
#[derive(Debug, Clone, Copy)]
pub(super) struct Patience {
    /// The limit for one call to a member.
    pub call: Duration,
    /// The limit for connecting to a host. A lower limit in the inventory takes precedence.
    pub connect: Option<Duration>,
    /// A lower limit for a host that gives no sign of life.
    pub silence: Option<Duration>,
    /// Whether this machine connects to members directly instead of through SSH.
    pub direct: bool,
    /// Whether a silent host is waited for as long as in a deploy.
    pub needs_all_hosts: bool,
    /// Whether the members are asked without a login if `auth.password` cannot be read.
    pub may_lack_password: bool,
}

impl Default for Patience {
    fn default() -> Self {
        Self {
            call: Duration::from_secs(5),
            connect: None,
            silence: None,
            direct: false,
            needs_all_hosts: false,
            may_lack_password: false,
        }
    }
}

impl Patience {
    /// The usual limits, for a command that fails without one of its hosts.
    pub fn needing_all_hosts() -> Self {
        Self { needs_all_hosts: true, ..Self::default() }
    }

    /// One limit for connections and calls.
    pub const fn of(limit: Duration) -> Self {
        Self {
            call: limit,
            connect: Some(limit),
            silence: None,
            direct: false,
            needs_all_hosts: false,
            may_lack_password: false,
        }
    }

    /// One limit for calls and for a dead host. A host that accepts the TCP connection gets the whole `ssh.connect_timeout`
    /// for the login, since it may only be busy.
    pub const fn allowing_slow_logins(limit: Duration) -> Self {
        Self {
            call: limit,
            connect: None,
            silence: Some(limit),
            direct: false,
            needs_all_hosts: false,
            may_lack_password: false,
        }
    }

    /// The user's `--timeout`. Without one, a dead host costs only `default`, and a busy host gets more time.
    pub fn of_flag(timeout: Option<Duration>, default: Duration) -> Self {
        match timeout {
            Some(limit) => Self::of(limit),
            None => Self { silence: Some(default), ..Self::of(Self::default().call) },
        }
    }
}

/// Limits the time for connecting to each host.
pub(super) fn connect_within(inventory: &mut Inventory, limit: Duration) {
    for host in &mut inventory.hosts {
        host.ssh.connect_timeout = Some(host.ssh.connect_timeout.map_or(limit, |own| own.min(limit)));
    }
}

impl Query {
    /// [`Query::ask`] for work that depends on the version: an inventory without one gets that of its cluster.
    pub fn ask_with_version<T>(
        self,
        context: &Context,
        inventory: Inventory,
        patience: Patience,
        work: impl AsyncFnOnce(Hosts, watch::Receiver<bool>) -> T,
    ) -> Result<T, Error> {
        self.ask(context, inventory, patience, async |hosts, stop| {
            hosts.ask_about_new_keys().await;
            // The work itself reports a host that hangs.
            let limit = patience.connect.map_or(Duration::MAX, |connect| connect + 2 * patience.call);
            let kept = tokio::time::timeout(limit, hosts.with_kept_version()).await.unwrap_or(Ok(None))?;
            Ok(work(kept.unwrap_or(hosts), stop).await)
        })?
    }

    /// Runs `work` with the inventory's hosts, which are not connected yet. The flag that `work` gets is set by the
    /// first Ctrl-C.
    pub fn ask<T>(
        self,
        context: &Context,
        inventory: Inventory,
        patience: Patience,
        work: impl AsyncFnOnce(Hosts, watch::Receiver<bool>) -> T,
    ) -> Result<T, Error> {
        self.ask_through(|| context.query_reporter(), context, inventory, patience, work)
    }

    /// The same with another reporter.
    pub fn ask_through<T>(
        self,
        reporter: impl FnOnce() -> Reporter,
        context: &Context,
        mut inventory: Inventory,
        patience: Patience,
        work: impl AsyncFnOnce(Hosts, watch::Receiver<bool>) -> T,
    ) -> Result<T, Error> {
        patience.connect.into_iter().for_each(|limit| connect_within(&mut inventory, limit));
        inventory.hosts.iter_mut().for_each(|host| host.ssh.tcp_timeout = patience.silence);
        limits::allow_connections(inventory.hosts.len())?;
        let become_password = self.become_password.read(context)?;
        let reporter = reporter();
        report_round_trips(context, &reporter);
        let (credentials, asker) = credentials(context, self.login.read(context)?, &reporter);
        let mut options = FleetOptions::new(credentials, become_password, patience.call, FORKS.into());
        options.direct = patience.direct;
        options.may_borrow = true;
        options.may_lack_password = patience.may_lack_password;
        if patience.needs_all_hosts {
            options.silence.set_needed_addresses(inventory.hosts.iter().map(|host| host.address.clone()).collect());
        }
        if let Some(command) = self.command {
            let id = context.query_run_id.get_or_init(run_id).clone();
            options.run = Some(RunName { id, by: who(), command: command.to_owned() });
            options.invocation = context.describe_invocation(&inventory);
        }
        let hosts = Hosts::new(Arc::new(inventory), reporter.clone(), options);
        let answer = interrupt::run(None, asker.as_deref(), async |stop| {
            let answer = work(hosts.clone(), stop).await;
            if let Some(warning) = hosts.version_warning().await {
                context.output.warn(&warning);
            }
            if let Some(warning) = hosts.unsigned_admin_warning() {
                context.output.warn(warning);
            }
            if let Some(warning) = hosts.missing_password_warning().await {
                context.output.warn(&warning);
            }
            hosts.close().await;
            answer
        });
        reporter.finish();
        Ok(answer?)
    }
}
