//! What `restore` and `recover` share.

use crate::cli::backups::with_backups_and_version;
use crate::cli::context::Context;
use crate::cli::flags::common::{RollingArgs, select_hosts};
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::Operation;
use crate::cli::operation::confirm_plan::Confirmation;
use crate::cli::operation::not_started::NotStarted;
use crate::cli::operation::run_options::{RunOptions, RunSummary, playbook};
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::confirm::{answer, name_question, require_name};
use crate::cli::terminal::interrupt;
use crate::cli::who::{run_id, who};
use clap::Args;
use common::error::{Error, ExitStatus, line};
use etcd_ha::backup::Backups;
use etcd_ha::cluster::bootstrap::Found;
use etcd_ha::cluster::restore::{Action, Restore};
use etcd_ha::cluster::{Cluster, Needs};
use etcd_ha::fleet::{Fleet, TaskError};
use etcd_ha::host::{OtherHost, RunName};
use etcd_ha::inventory::{Host, Inventory, without_host};
use futures::future::join_all;

#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true)))]
pub(super) struct Restoring {
    #[command(flatten)]
    pub operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    /// Leave out these hosts, which are gone for good, and delete them from the inventory.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    pub without: Vec<String>,
    /// Confirm with the cluster's name instead of typing it at the prompt.
    #[arg(long, value_name = "NAME")]
    yes_restore: Option<String>,
    /// Show what would happen, without changing anything.
    #[arg(long)]
    pub dry_run: bool,
    /// The hosts of `--without`.
    #[arg(skip)]
    pub gone: Vec<Host>,
    /// Those of them that can be reached, and have a member of this cluster.
    #[arg(skip)]
    to_disable: Vec<Host>,
}

/// The state of the cluster. A host that does not answer could come back with the old data, so all of them have to.
pub(super) async fn observe_all(fleet: &Fleet) -> Result<Cluster<'_>, TaskError> {
    let cluster = fleet.observe(None, Needs::default(), None).await?;
    let (mut names, mut problems) = (Vec::new(), Vec::new());
    for host in &fleet.inventory.hosts {
        if let Err(error) = fleet.facts(host).await {
            names.push(host.name.as_str());
            problems.push(line(&error));
        }
    }
    let hint = format!(
        "a host that comes back with its disk loses nothing, so try that first; if only its address changed, correct the inventory \
         and run `etcd-ha deploy`. If it is gone for good, add `--without {}`, or put a new host into the inventory",
        names.join(",")
    );
    if names.is_empty() {
        Ok(cluster)
    } else {
        Err(TaskError::Problems { problems, hint: Some(hint), exit: ExitStatus::Refused })
    }
}

/// Fails if a member runs on one of these hosts: it could be part of a quorum that the others cannot see. Returns the hosts on which
/// one could start again.
async fn require_gone(fleet: &Fleet) -> Result<Vec<Host>, TaskError> {
    let found =
        fleet.inventory.hosts.iter().map(async |host| Some((host, Found::on(host, &*fleet.facts(host).await.ok()?))));
    let found: Vec<(&Host, Found)> = join_all(found).await.into_iter().flatten().collect();
    let Some((Host { name, service, .. }, _)) = found.iter().find(|(_, found)| found.runs) else {
        let ours = found.into_iter().filter(|(_, found)| found.cluster_name() == Some(&fleet.inventory.cluster));
        return Ok(ours.map(|(host, _)| host.clone()).collect());
    };
    let hint =
        format!("let it take part, or stop it for good: `etcd-ha exec {name} -- systemctl disable --now {service}`");
    Err(TaskError::problem(ExitStatus::Refused, format!("`{name}` is not gone: its etcd runs"), hint))
}

impl Restoring {
    /// Checks the flags, and reads the inventory without the hosts that are gone.
    pub fn inventory(&mut self, command: &'static str, context: &Context) -> Result<Inventory, Error> {
        let mut inventory = self.operation.target.load()?;
        let gone = Inventory { hosts: select_hosts(&inventory, &self.without)?, ..inventory.clone() };
        inventory.hosts.retain(|host| !self.without.contains(&host.name));
        if !self.operation.limit.is_empty() || inventory.hosts.is_empty() {
            let problem = format!("`{command}` works on all hosts that are left, and needs at least one");
            return Err(TaskError::problem(
                ExitStatus::Usage,
                problem,
                "leave out `--limit`, or add hosts to the inventory",
            )
            .into());
        }
        if !self.dry_run {
            require_name(context, command, "--yes-restore", self.yes_restore.as_deref(), &inventory.cluster)?;
        }
        if !self.without.is_empty() {
            // They were about another number of hosts.
            inventory.warnings.clear();
            self.gone.clone_from(&gone.hosts);
            self.to_disable =
                self.operation
                    .query()
                    .ask(context, gone, Patience::default(), |fleet, _| async move { require_gone(&fleet).await })??;
        }
        Ok(inventory)
    }

    /// Asks the user to agree to `effect`, and then runs `work` with the hosts locked. It may copy a member's data there.
    pub fn salvage<T>(
        &mut self,
        command: &str,
        context: &Context,
        inventory: &Inventory,
        effect: &str,
        work: impl AsyncFnOnce(&Backups<'_>, &[Host]) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if self.yes_restore.is_none() {
            let question = name_question(effect, &inventory.cluster);
            let typed = interrupt::run(None, None, |stop| answer(&context.output, &question, stop))?;
            if typed.ok_or(NotStarted::Interrupted)?.trim() != inventory.cluster {
                return Err(NotStarted::OtherName.into());
            }
            self.yes_restore = Some(inventory.cluster.clone());
        }
        let run = RunName { id: run_id(), by: who(), command: command.to_owned() };
        let done = self.locked(context, inventory, &run, async |backups| work(backups, &self.gone).await);
        if done.as_ref().is_err_and(|error| error.exit() == ExitStatus::Interrupted) {
            // Taking the lock again ends the steps that still run. If that fails, the next run deletes the copy.
            let _ = self.locked(context, inventory, &run, async |_| Ok(()));
        }
        done
    }

    /// Runs `work` with the hosts locked, and then deletes the copies of members' data there.
    fn locked<T>(
        &self,
        context: &Context,
        inventory: &Inventory,
        run: &RunName,
        work: impl AsyncFnOnce(&Backups<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let query = Query { run: Some(run.clone()), ..self.operation.query() };
        with_backups_and_version(query, context, inventory.clone(), async |backups| {
            backups.fleet.lock().await.map_err(TaskError::Host)?;
            let done = work(backups).await;
            let discarded = backups.discard_copies().await;
            done.and_then(|done| Ok(discarded.map(|()| done)?))
        })
    }

    /// Runs the playbook for a restore or, without one, discards the old data. `effect` is what the user has to agree to.
    pub fn run(
        self,
        context: &Context,
        inventory: Inventory,
        mut restore: Option<Restore>,
        effect: &str,
    ) -> Result<ExitStatus, Error> {
        if let Some(restore) = &mut restore {
            restore.left_out.extend(self.gone.iter().map(OtherHost::of));
            restore.to_disable = self.to_disable;
        }
        let (command, name) = match &restore {
            Some(Restore { action: Action::Undo, .. }) => ("restore", "restore-undo"),
            Some(Restore { action: Action::Cancel, .. }) => ("restore", "restore-cancel"),
            Some(Restore { record, .. }) if record.undoes => ("restore", "restore-return"),
            Some(Restore { record, .. }) => (if record.recovers { "recover" } else { "restore" }, "restore"),
            None => ("restore", "restore-discard"),
        };
        let question = name_question(effect, &inventory.cluster);
        let restores = restore.as_ref().is_some_and(|restore| restore.action == Action::Restore);
        let notes = restore.as_ref().map(|restore| notes(restore, &inventory)).unwrap_or_default();
        let (path, gone) = (inventory.path.clone(), if restores { self.without } else { Vec::new() });
        let on_success = Box::new(move |summary: &RunSummary| {
            let mut notes = if summary.changes > 0 { notes.clone() } else { Vec::new() };
            for host in &gone {
                let (old, by_hand) = (Inventory::text(&path)?, format!("delete `{host}` from the inventory's `hosts`"));
                match without_host(&old, host) {
                    Some(new) => rewrite(&path, &old, &new, &by_hand)?,
                    None => notes.push(by_hand),
                }
                notes.push(format!(
                    "{host} is no longer in the inventory; `etcd-ha status` looks for it until `etcd-ha remove {host}` retires it"
                ));
            }
            Ok(notes)
        });
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            provisioning: Some(self.provisioning),
            confirmation: if self.yes_restore.is_some() { Confirmation::Never } else { Confirmation::Name(question) },
            restore,
            on_success,
            ..RunOptions::new(command, playbook(name, None)?)
        };
        self.operation.run_on(inventory, context, options)
    }
}

/// What the user has to know afterwards.
fn notes(Restore { action, record, .. }: &Restore, inventory: &Inventory) -> Vec<String> {
    if *action == Action::Cancel {
        return vec![format!(
            "{record} had stopped no member: only its staged files were deleted, and the data is unchanged"
        )];
    }
    let former = "the members have their former version and settings; `etcd-ha plan` compares them with the inventory";
    if *action == Action::Undo {
        return vec![
            "if clients saw the restored data, restart those that watch keys: the revision has gone back".to_owned(),
            "or raise it again: `etcd-ha start` starts members that the restore disabled; then take a backup, and restore it".to_owned(),
            former.to_owned(),
        ];
    }
    let watches = match record.bump {
        0 => format!("etcd {} cannot bump the revision: restart all clients that watch keys", record.version),
        _ => format!("the revision was bumped to {}, so clients that watch keys read them again", record.revision),
    };
    let old = match record.serving {
        _ if record.undoes => former,
        0 => "old data stays on the hosts, if they had any, until `etcd-ha restore --discard-old`",
        _ => "`etcd-ha restore --undo` returns to the old data, `etcd-ha restore --discard-old` deletes it",
    };
    let lost = (record.members > inventory.hosts.len())
        .then(|| "`etcd-ha deploy --prune` removes the members that were left out".to_owned());
    [watches, old.to_owned()].into_iter().chain(lost).collect()
}
