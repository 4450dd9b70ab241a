//! `etcd-ha destroy`

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::provisioning::SnapshotArgs;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use crate::cli::terminal::confirm::{name_question, require_name};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::cluster::SnapshotPlace;
use model::inventory::Inventory;
use operations::Intent;
use report::{cluster_folder, state_folder};
use std::collections::BTreeSet;

/// Stop the cluster permanently, and delete from its hosts what etcd-ha installed.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true)))]
#[command(mut_arg("yes", |yes| yes.help("Does not replace `--yes-destroy`, which needs the cluster's name")))]
pub(super) struct Destroy {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    snapshot: SnapshotArgs,
    /// Also delete the data of all members. Without this flag, `etcd-ha deploy` continues with the data.
    #[arg(long)]
    data: bool,
    /// Confirm with the cluster's name instead of typing it at the prompt.
    #[arg(long, value_name = "NAME")]
    yes_destroy: Option<String>,
    /// Show what would be deleted on each host, without changing anything.
    #[arg(long, conflicts_with = "yes_destroy")]
    dry_run: bool,
}

impl Destroy {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if !self.operation.limit.is_empty() {
            let problem = "`destroy` is for the whole cluster, and `--limit` names some of its hosts";
            return Err(usage(problem, "`etcd-ha remove HOST` removes a single member"));
        }
        let inventory = self.operation.target.load()?;
        let cluster = &inventory.cluster;
        if !self.dry_run {
            require_name(
                &context,
                "destroy",
                "--yes-destroy",
                self.yes_destroy.as_deref(),
                self.operation.yes,
                &inventory,
            )?;
        }
        let snapshots = self.snapshot.place(cluster);
        let question = name_question(&describe_loss(&inventory, self.data, &snapshots), cluster);
        let kept = describe_kept(&inventory, self.data);
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            confirmation: Confirmation::Destroy { snapshots, question: self.yes_destroy.is_none().then_some(question) },
            ends: Some("destroyed"),
            on_success: Box::new(move |_| Ok(kept.clone())),
            ..RunOptions::of("destroy", Intent::Destroy { data: self.data })
        };
        self.operation.run_on(inventory, &context, options)
    }
}

/// Says which hosts `destroy` affects, and what becomes of the data. The question repeats this, since `-v` lists more
/// files before it than a screen has lines.
fn describe_loss(inventory: &Inventory, deletes_data: bool, snapshots: &SnapshotPlace) -> String {
    let hosts: Vec<String> = inventory.hosts.iter().map(|host| format!("{} ({})", host.name, host.address)).collect();
    let mut text = format!("This stops cluster {} on {}.\n", inventory.cluster, hosts.join(", "));
    if !deletes_data {
        return text + "It will permanently delete everything listed above, but not the data.";
    }
    let data_folders: BTreeSet<&str> = inventory.hosts.iter().map(|host| host.paths.data.as_str()).collect();
    let data_folders = Vec::from_iter(data_folders).join(", ");
    text += &format!("It will permanently delete everything listed above, including all data in {data_folders}.");
    if inventory.backup.schedule.is_some() {
        text += &format!("\nThe members' backups stay in {}.", inventory.backup.member_folder);
    }
    match snapshots {
        SnapshotPlace::Folder(folder) => text += &format!("\nA snapshot is saved first, in {}.", folder.display()),
        SnapshotPlace::Unwanted => text += "\nNo snapshot is taken first.",
        // Without a folder for the snapshot, the run fails before it deletes anything.
        SnapshotPlace::Nowhere => {}
    }
    text
}

/// Lists what is not deleted, and where it is.
fn describe_kept(inventory: &Inventory, data: bool) -> Vec<String> {
    let mut kept = vec![format!("kept here: {}, {}", inventory.path.display(), inventory.pki.dir.display())];
    if let Some(state) = state_folder(|name| std::env::var_os(name)) {
        let folder = cluster_folder(&state, &inventory.cluster);
        kept.push(format!("kept here: snapshots and run logs in {}", folder.display()));
    }
    kept.push(if data {
        "kept on the hosts: the system user `etcd`".to_owned()
    } else {
        "kept on the hosts: the data and the system user `etcd`; `etcd-ha deploy` continues with them".to_owned()
    });
    if inventory.backup.schedule.is_some() {
        kept.push(format!("kept on the hosts: backups in {}", inventory.backup.member_folder));
    }
    kept
}
