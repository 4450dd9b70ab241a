//! What an operation runs, and how.

use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::provisioning::Provisioning;
use common::error::Error;
use model::cluster::SnapshotPlace;
use operations::playbook::Playbook;
use operations::{Finished, Intent, Outcome, TakeOver};
use semver::Version;
use std::path::Path;

/// Runs after a successful run. Returns notes for the user.
type OnSuccess<'a> = Box<dyn Fn(&RunSummary) -> Result<Vec<String>, Error> + 'a>;

/// Runs after each stopover of an upgrade. Returns a warning.
type OnStopover<'a> = Box<dyn Fn(&Version) -> Option<String> + 'a>;

/// What an operation runs, and how.
pub(crate) struct RunOptions<'a> {
    /// The name of the subcommand in the run log and in the hosts' records.
    pub command: &'static str,
    pub intent: Intent,
    pub rolling: RollingArgs,
    pub take_over: TakeOver,
    /// Whether to ask if the run needs a takeover that the flags do not allow.
    pub offers_takeover: bool,
    pub cuts_off_clients: bool,
    pub may_disable_auth: bool,
    /// Whether a deploy may take back the values of a later inventory.
    pub may_revert: bool,
    /// The name of the playbook, if the user has chosen it.
    pub own_playbook: Option<String>,
    pub new_cluster: bool,
    pub discards_writes: bool,
    pub as_inventory: bool,
    pub keeps_backup_users: bool,
    pub discards_v2_keys: bool,
    /// The flag `--identity` after a space, for a printed command. Empty if it was not given.
    pub identity_flag: String,
    /// Exit with 10 if a dry run finds changes.
    pub detailed_exitcode: bool,
    /// For playbooks that copy files to the hosts.
    pub provisioning: Option<Provisioning>,
    pub confirmation: Confirmation,
    /// The state of the cluster after a successful run, for the last line, if its members do not run then: `stopped`.
    pub ends: Option<&'static str>,
    pub on_success: OnSuccess<'a>,
    pub on_stopover: OnStopover<'a>,
}

/// When a run asks before it changes anything.
pub(crate) enum Confirmation {
    Never,
    /// Before any change with `confirm: always`, and otherwise never.
    ByInventory,
    /// Before any change, also with JSON output. The subcommand has checked that a user is there.
    Required,
    /// Before members of a living cluster restart or leave, or its users change; with `confirm: always`, before any change.
    Restarts,
    /// Before anything changes on a host or in the cluster.
    Changes,
    /// Before any change, with what the cluster loses. The right answer is the cluster's name.
    Name,
    /// Before the cluster is destroyed.
    Destroy {
        /// The place for the last snapshot.
        snapshots: SnapshotPlace,
        /// The right answer is the cluster's name. `None` if the command line has it.
        question: Option<String>,
    },
}

impl RunOptions<'_> {
    /// The defaults for a subcommand that starts or restarts members.
    pub fn new(command: &'static str, playbook: Playbook) -> Self {
        Self::of(command, Intent::Playbook(playbook))
    }

    /// The same for any intent.
    pub fn of(command: &'static str, intent: Intent) -> Self {
        Self {
            command,
            intent,
            rolling: RollingArgs::default(),
            take_over: TakeOver::No,
            offers_takeover: false,
            cuts_off_clients: false,
            may_disable_auth: false,
            may_revert: false,
            own_playbook: None,
            new_cluster: false,
            discards_writes: false,
            as_inventory: false,
            keeps_backup_users: false,
            discards_v2_keys: false,
            identity_flag: String::new(),
            detailed_exitcode: false,
            provisioning: None,
            confirmation: Confirmation::ByInventory,
            ends: None,
            on_success: Box::new(|_| Ok(Vec::new())),
            on_stopover: Box::new(|_| None),
        }
    }
}

/// The playbook in `file`, or the built-in playbook of this name.
pub(crate) fn playbook(name: &str, file: Option<&Path>) -> Result<Playbook, Error> {
    Ok(match file {
        Some(file) => Playbook::load(file)?,
        None => Playbook::built_in(name)?,
    })
}

/// The result of a successful run.
pub(crate) struct RunSummary<'a> {
    /// Whether every member is healthy and runs the inventory's version.
    pub all_current: bool,
    /// The same for the hosts of `--limit`; false without `--limit`.
    pub limit_current: bool,
    pub outcome: &'a Outcome,
    pub finished: &'a Finished,
}
