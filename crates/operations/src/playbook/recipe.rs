//! Everything in which a run may differ from its playbook's text.

use super::model::{Play, Playbook};
use model::cluster::last_deploy::RollbackScope;
use model::desired::next_record::Occasion;
use model::users::ClosingPlan;

/// A playbook, and how one pass differs from it. The planner's steps fill the fields in any order, and [`Recipe::build`] makes the plays.
#[derive(Debug, Clone)]
pub struct Recipe {
    pub base: Playbook,
    pub extent: Extent,
    /// Without it, the base's health checks are left out, as in a pass that others follow.
    pub checks_health: bool,
    pub sets_up_backup_job: bool,
    /// Without it, the base's snapshots are left out.
    pub takes_snapshots: bool,
    /// Adds a snapshot before the first play that copies files to the hosts. A user's copy of a playbook cannot lack it that way.
    pub saves_history: bool,
    /// Without it, a later pass closes the connections that the hosts have marked.
    pub closes_marked_connections: bool,
    pub closing: Option<Closing>,
    /// Whether the health check at the end of the base is the `final_check` of the next pass.
    pub defers_final_check: bool,
    /// A play after all others.
    pub final_check: Option<Play>,
    pub start_order: Option<StartOrder>,
    /// The hosts of all plays for hosts.
    pub hosts: Option<Vec<String>>,
    /// The hosts of the plays that restart members.
    pub restarted_hosts: Option<Vec<String>>,
    /// See [`Playbook::expects_no_quorum`].
    pub expects_no_quorum: bool,
    pub settings: TaskSettings,
    /// Whether the members are static pods of kubeadm.
    pub is_for_pods: bool,
}

/// How many of the base's plays run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    Whole,
    /// The plays before the first rolling one, which check and prepare the hosts.
    Preparation,
    /// Only the first play, in which a deploy has its checks.
    Checks,
}

/// The hosts mark their clients' connections before the plays, and close them afterwards, so that no watch outlasts its permission.
#[derive(Debug, Clone)]
pub struct Closing {
    pub plan: ClosingPlan,
    /// The user's `--limit`. Permissions are the same on all members, so it only says which members may restart.
    pub restart_limit: Vec<String>,
}

/// Runs the first play that starts members twice. The engine ends a play once its members serve, and stops after one that has failed.
#[derive(Debug, Clone)]
pub struct StartOrder {
    pub first_hosts: Vec<String>,
    pub later_hosts: Vec<String>,
    /// What the user is told if the first members do not come up.
    pub advice: String,
}

/// The faults that a health check accepts.
#[derive(Debug, Clone)]
pub struct Excuses {
    /// The hosts that need no healthy member.
    pub hosts: Vec<String>,
    pub is_database_full: bool,
}

/// What the tasks have to know about the run. No playbook can write these values, and the default changes no task.
#[derive(Debug, Clone, Default)]
pub struct TaskSettings {
    /// Why the members get their spec, which the hosts record for a later rollback.
    pub occasion: Option<Occasion>,
    /// Which change a rollback undoes.
    pub rollback_scope: Option<RollbackScope>,
    pub excuses: Option<Excuses>,
    /// Each activation records the backup job that this deploy is going to install.
    pub records_backup_job: bool,
    /// The hosts record the deploy even if no key of the inventory has changed.
    pub always_records_deploy: bool,
    /// The hosts get the checks of a deploy in the place of those of a replacement.
    pub accepts_intact_data: bool,
    /// The user's own tasks may create the files that settings name, so those need not exist yet.
    pub files_may_follow: bool,
    /// The run removes surplus members, so no task advises the user to do so.
    pub is_pruning: bool,
    /// A firewall rule that admits everyone has to go, or the task fails.
    pub must_close_firewall: bool,
    /// A retired host loses our copies of its keys.
    pub deletes_keys: bool,
    /// A member starts without the check that it makes after a boot.
    pub skips_boot_check: bool,
}

impl From<Playbook> for Recipe {
    /// The recipe that runs the playbook as it is written.
    fn from(base: Playbook) -> Self {
        Self {
            extent: Extent::Whole,
            checks_health: true,
            sets_up_backup_job: true,
            takes_snapshots: true,
            saves_history: false,
            closes_marked_connections: true,
            closing: None,
            defers_final_check: false,
            final_check: None,
            start_order: None,
            hosts: None,
            restarted_hosts: None,
            expects_no_quorum: base.expects_no_quorum,
            settings: TaskSettings::default(),
            is_for_pods: false,
            base,
        }
    }
}

impl Recipe {
    /// The recipe that runs an embedded playbook as it is written.
    pub(crate) fn built_in(name: &str) -> Result<Self, super::DocumentError> {
        Playbook::built_in(name).map(Self::from)
    }

    #[must_use]
    pub fn without_health(self) -> Self {
        Self { checks_health: false, ..self }
    }

    pub(crate) fn without_backup_job(self) -> Self {
        Self { sets_up_backup_job: false, ..self }
    }
}
