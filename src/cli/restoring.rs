//! What `restore` and `recover` share.

use crate::cli::context::Context;
use crate::cli::flags::common::{RollingArgs, select_hosts};
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::Operation;
use crate::cli::operation::confirm_plan::Confirmation;
use crate::cli::operation::run_options::{RunOptions, RunSummary, playbook};
use crate::cli::query::Patience;
use crate::cli::terminal::confirm::require_name;
use clap::Args;
use common::error::{Error, ExitStatus, line};
use etcd_ha::cluster::restore::{Action, Restore};
use etcd_ha::cluster::{Cluster, Needs};
use etcd_ha::fleet::{Fleet, TaskError};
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

/// Fails if a member runs on one of these hosts. It could be part of a quorum that the others cannot see.
async fn require_gone(fleet: &Fleet) -> Result<(), TaskError> {
    let runs = fleet.inventory.hosts.iter().map(async |host| fleet.facts(host).await.ok()?.unit.runs().then_some(host));
    let Some(Host { name, service, .. }) = join_all(runs).await.into_iter().flatten().next() else { return Ok(()) };
    let hint =
        format!("let it take part, or stop it for good: `etcd-ha exec {name} -- systemctl disable --now {service}`");
    Err(TaskError::problem(ExitStatus::Refused, format!("`{name}` is not gone: its etcd runs"), hint))
}

impl Restoring {
    /// Checks the flags, and reads the inventory without the hosts that are gone.
    pub fn inventory(&self, command: &'static str, context: &Context) -> Result<Inventory, Error> {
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
            self.operation
                .query()
                .ask(context, gone, Patience::default(), |fleet, _| async move { require_gone(&fleet).await })??;
        }
        Ok(inventory)
    }

    /// Runs the playbook for a restore or, without one, discards the old data. `effect` is what the user has to agree to.
    pub fn run(
        self,
        context: &Context,
        inventory: Inventory,
        restore: Option<Restore>,
        effect: &str,
    ) -> Result<ExitStatus, Error> {
        let (command, name) = match &restore {
            Some(Restore { action: Action::Undo, .. }) => ("restore", "restore-undo"),
            Some(Restore { record, .. }) => (if record.recovers { "recover" } else { "restore" }, "restore"),
            None => ("restore", "restore-discard"),
        };
        let question = format!("{effect}\nType the cluster's name, `{}`, to continue: ", inventory.cluster);
        let notes = restore.as_ref().map(|restore| notes(restore, &inventory)).unwrap_or_default();
        let (path, gone) = (inventory.path.clone(), if name == "restore" { self.without } else { Vec::new() });
        let on_success = Box::new(move |summary: &RunSummary| {
            let mut notes = if summary.changes > 0 { notes.clone() } else { Vec::new() };
            for host in &gone {
                let (old, by_hand) = (Inventory::text(&path)?, format!("delete `{host}` from the inventory's `hosts`"));
                match without_host(&old, host) {
                    Some(new) => rewrite(&path, &old, &new, &by_hand)?,
                    None => notes.push(by_hand),
                }
                notes.push(format!(
                    "{host} is no longer in the inventory; if it comes back, disable its etcd before clients reach it"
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
    if *action == Action::Undo {
        return vec![
            "if clients saw the restored data, restart those that watch keys: the revision has gone back".to_owned(),
            "the members have their former version and settings; `etcd-ha plan` compares them with the inventory"
                .to_owned(),
        ];
    }
    let watches = match record.bump {
        0 => format!("etcd {} cannot bump the revision: restart all clients that watch keys", record.version),
        _ => format!("the revision was bumped to {}, so clients that watch keys read them again", record.revision),
    };
    let old = match record.serving {
        0 => "old data stays on the hosts, if they had any, until `etcd-ha restore --discard-old`",
        _ => "`etcd-ha restore --undo` returns to the old data, `etcd-ha restore --discard-old` deletes it",
    };
    let timers = inventory
        .backup
        .schedule
        .as_ref()
        .map(|_| "if a host is new, `etcd-ha deploy` installs its backup timer".to_owned());
    let lost = (record.members > inventory.hosts.len())
        .then(|| "`etcd-ha deploy --prune` removes the members that were left out".to_owned());
    [watches, old.to_owned()].into_iter().chain(lost).chain(timers).collect()
}
