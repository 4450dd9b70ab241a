//! What subcommands share that run a playbook.

mod confirm_plan;
mod execution;
mod failed_restore;
mod plan_events;
mod plan_summary;
mod plan_text;
mod restore_shortfalls;
mod result;
pub(super) mod run_options;

use crate::cli::context::Context;
use crate::cli::failure::Aborted;
use crate::cli::flags::become_password::BecomePassword;
use crate::cli::flags::common::{FORKS, RollingArgs, resolve_host_names, select_hosts};
use crate::cli::flags::duration::up_to;
use crate::cli::flags::login::{LoginPassword, credentials};
use crate::cli::flags::target::Target;
use crate::cli::operation::execution::{Dialogue, Execution};
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::confirm::{pause, require_terminal};
use crate::cli::terminal::interrupt;
use crate::cli::timings::report_round_trips;
use crate::cli::who::{run_id, who};
use crate::cli::{limits, pki_folder};
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd::version;
use hosts::fleet::Purpose;
use model::cluster::SnapshotPlace;
use model::cluster::gate::gate;
use model::host::RunName;
use model::inventory::Inventory;
use operations::{Intent, Request, Settings, next_pass, require_known_version};
use pki::Fingerprint;
use query::{FleetOptions, Hosts};
use report::{Activity, Event, Reporter};
use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Flags of every operation.
#[derive(Debug, Clone, Args)]
pub(super) struct Operation {
    #[command(flatten)]
    pub target: Target,
    #[command(flatten)]
    become_password: BecomePassword,
    #[command(flatten)]
    login: LoginPassword,
    /// How long a member may take to become healthy, in seconds or with a unit.
    #[arg(long, value_name = "DURATION", default_value = "60", value_parser = up_to::<86_400>, help_heading = "Connections", hide_short_help = true)]
    health_timeout: Duration,
    /// Connect to members directly from this machine instead of through SSH.
    #[arg(long, help_heading = "Connections", hide_short_help = true)]
    direct: bool,
    /// The maximum number of hosts to work on at once.
    #[arg(long, value_name = "N", default_value_t = FORKS, value_parser = clap::value_parser!(u16).range(1..), help_heading = "Connections", hide_short_help = true)]
    forks: u16,
    /// Change only these hosts. The others are still read where needed.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    pub limit: Vec<String>,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    pub yes: bool,
}

impl Operation {
    /// A query to the same hosts.
    pub fn query(&self) -> Query {
        Query {
            target: self.target.clone(),
            become_password: self.become_password.clone(),
            login: self.login.clone(),
            command: None,
        }
    }

    /// Reads the inventory and runs a playbook on it.
    pub fn run(self, context: &Context, options: RunOptions<'_>) -> Result<ExitStatus, Error> {
        let inventory = self.target.load()?;
        self.run_on(inventory, context, options)
    }

    /// Runs an operation on an inventory, and reports the progress and the result.
    pub fn run_on(
        mut self,
        mut inventory: Inventory,
        context: &Context,
        mut options: RunOptions<'_>,
    ) -> Result<ExitStatus, Error> {
        let may_ask = context.may_ask(inventory.confirm, self.yes);
        options.confirmation = options.confirmation.settled(inventory.confirm, may_ask);
        options.offers_takeover &= may_ask;
        let started = Instant::now();
        self.limit = resolve_host_names(&inventory, &self.limit);
        select_hosts(&inventory, &self.limit)?;
        require_known_version(&inventory.version)?;
        limits::allow_connections(inventory.hosts.len())?;
        check_backup_key_before_deploy(&inventory, &options.intent)?;
        let become_password = self.become_password.read(context)?;
        let password = self.login.read(context)?;
        let RollingArgs { probe, pause: pauses, .. } = options.rolling;
        if pauses {
            require_terminal(
                context,
                inventory.confirm,
                "--pause",
                "leave `--pause` out, or take one host at a time with `--limit`",
            )?;
        }
        if let Some(provisioning) = &options.provisioning {
            inventory = provisioning.source.applied_to(inventory);
        }
        let inventory = Arc::new(inventory);
        let activity = probe.then(Activity::default);
        let reporter = context.operation_reporter(options.command, &inventory.cluster, activity.clone());
        let user = who();
        announce_run(&reporter, &inventory, &options, &user);
        report_round_trips(context, &reporter);
        let (credentials, asker) = credentials(context, password, &reporter);
        let (health_timeout, forks) = (self.health_timeout, self.forks.into());
        let mut host_options = FleetOptions::new(credentials, become_password, Patience::default().call, forks);
        host_options.direct = self.direct;
        apply_intent(&mut host_options, &options);
        host_options.frozen_pki = context.global.frozen_pki;
        if matches!(options.intent, Intent::Deploy { .. }) {
            host_options.deploy_limit.clone_from(&self.limit);
        }
        host_options.health_timeout = health_timeout;
        host_options.snapshots = choose_snapshot_place(&options, &inventory.cluster);
        host_options.run = Some(RunName { id: run_id(), by: user, command: options.command.to_owned() });
        host_options.invocation = context.describe_invocation(&inventory);
        host_options.invocation.playbook.clone_from(&options.own_playbook);
        if let Some(provisioning) = &options.provisioning {
            host_options.bandwidth.clone_from(&provisioning.bandwidth);
            host_options.passphrase_provider =
                Some(provisioning.ca_passphrase.clone().provider(asker.clone(), reporter.clone()));
        }
        let request = build_request(inventory.clone(), self.limit, &options);
        host_options.silence.set_needed_addresses(request.list_needed_addresses());
        let execution =
            Execution { context, options: &options, reporter: &reporter, request: &request, edits: RefCell::default() };
        let notify = |notice| execution.notify(notice);
        let folder = Fingerprint::of(&inventory.pki);
        let ended = interrupt::run(Some(&reporter), asker.as_deref(), async |stop| {
            let ask = pauses.then(|| pause(context.output.clone(), reporter.clone(), stop.clone()));
            let hosts = Hosts::new(inventory.clone(), reporter.clone(), host_options);
            let user = Dialogue { execution: &execution, stop: stop.clone() };
            let settings =
                Settings { reporter: &reporter, health_timeout, forks, ask: ask.as_deref(), stop, gate, next_pass };
            hosts.ask_about_new_keys().await;
            hosts.run(&request, &user, &settings, activity, &notify).await
        });
        let ended = match ended {
            Err(error @ Aborted::NotStarted(_)) => return Err(error.into()),
            ended => ended.ok(),
        };
        let mut conclusion = execution.conclude(ended.as_ref());
        let pki_changed = !request.dry_run && folder != Fingerprint::of(&inventory.pki);
        // The notes on a new cluster name the folder already.
        let is_new =
            matches!(&ended, Some((Ok(outcome), _)) if outcome.run.founded) && conclusion.exit == ExitStatus::Done;
        conclusion.notes.extend((pki_changed && !is_new).then(|| pki_folder::changed(&inventory)));
        if let Some((Ok(outcome), _)) = &ended {
            execution.print_plan(outcome)?;
        }
        reporter.emit(Event::RunFinished {
            kind: conclusion.kind().map(str::to_owned),
            command: options.command.to_owned(),
            cluster: inventory.cluster.clone(),
            exit: conclusion.exit,
            message: conclusion.message,
            notes: conclusion.notes,
            pki_changed,
            not_compared: ended.map(|(_, finished)| finished.uncompared).unwrap_or_default(),
            seconds: started.elapsed().as_secs_f64(),
        });
        reporter.finish();
        Ok(conclusion.exit)
    }
}

/// Reports the start of the run, and the inventory's warnings.
fn announce_run(reporter: &Reporter, inventory: &Inventory, options: &RunOptions<'_>, user: &str) {
    let is_deploy = matches!(options.intent, Intent::Deploy { .. });
    let named = options.intent.named_host().filter(|host| inventory.host(host).is_none());
    reporter.emit(Event::RunStarted {
        command: options.command.to_owned(),
        cluster: inventory.cluster.clone(),
        hosts: inventory.hosts.iter().map(|host| host.name.clone()).chain(named.map(str::to_owned)).collect(),
        by: Some(user.to_owned()),
    });
    // A run names them only when it installs the release.
    let previews_upgrade = is_deploy && options.rolling.dry_run && options.command != "deploy";
    let defects = if previews_upgrade { version::short_warning(&inventory.version) } else { None };
    let advice = if is_deploy { &inventory.advice[..] } else { &[] };
    for message in inventory.warnings.iter().chain(advice).cloned().chain(defects) {
        reporter.emit(Event::Warning { host: None, message });
    }
}

/// Sets the options for the hosts that depend on what the command does.
fn apply_intent(host_options: &mut FleetOptions, options: &RunOptions<'_>) {
    host_options.may_borrow = matches!(options.intent, Intent::Certificates { .. });
    host_options.may_lack_password = options.intent.works_without_password();
    host_options.purpose = match options.intent {
        _ if !options.rolling.dry_run => Purpose::Use,
        Intent::Deploy { .. } => Purpose::Plan,
        _ => Purpose::DryRun,
    };
    host_options.may_revert = options.may_revert;
    host_options.may_create_cluster = matches!(options.intent, Intent::Deploy { .. });
}

fn choose_snapshot_place(options: &RunOptions<'_>, cluster: &str) -> SnapshotPlace {
    match (&options.confirmation, &options.provisioning) {
        (Confirmation::Destroy { snapshots, .. }, _) => snapshots.clone(),
        (_, Some(provisioning)) => provisioning.snapshot.place(cluster),
        (_, None) => SnapshotPlace::Unwanted,
    }
}

fn build_request(inventory: Arc<Inventory>, limit: Vec<String>, options: &RunOptions<'_>) -> Request {
    Request {
        inventory,
        limit,
        intent: options.intent.clone(),
        take_over: options.take_over,
        cuts_off_clients: options.cuts_off_clients,
        may_disable_auth: options.may_disable_auth,
        new_cluster: options.new_cluster,
        discards_writes: options.discards_writes,
        as_inventory: options.as_inventory,
        keeps_backup_users: options.keeps_backup_users,
        discards_v2_keys: options.discards_v2_keys,
        dry_run: options.rolling.dry_run,
        nonce: rand::random(),
    }
}

/// Fails if the members would replace the backups that the key can read. Only a file is checked, since a command might ask for a
/// passphrase at every deploy.
fn check_backup_key_before_deploy(inventory: &Inventory, intent: &Intent) -> Result<(), Error> {
    if matches!(intent, Intent::Deploy { .. })
        && inventory.backup.has_own_schedule()
        && matches!(inventory.backup.identity, Some(storage::SecretSource::File(_)))
    {
        storage::encryption::check_identity(inventory.backup.identity.as_ref(), &inventory.backup.recipients)?;
    }
    Ok(())
}
