//! The contents of a playbook.

use crate::tasks::{ControllerTaskKind, HostTaskKind, Mode, Snapshot};

#[derive(Debug, Clone, PartialEq)]
pub struct Playbook {
    pub name: String,
    /// The plays, in order. A failure ends the playbook after its play.
    pub plays: Vec<Play>,
    /// Whether too many members stay down for a quorum, even if the playbook succeeds. No member can become healthy then, so the
    /// engine does not wait for that. Only a repair sets it.
    pub expects_no_quorum: bool,
    pub advice_after_failure: Option<AdviceAfterFailure>,
}

/// What the user is told if one play fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdviceAfterFailure {
    pub play_name: String,
    pub text: String,
}

impl Playbook {
    #[must_use]
    pub fn new(name: &str, plays: Vec<Play>) -> Self {
        Self { name: name.to_owned(), plays, expects_no_quorum: false, advice_after_failure: None }
    }

    /// A playbook with one task on the controller.
    #[must_use]
    pub fn of_task(name: &str, task: ControllerTaskKind) -> Self {
        let tasks = Tasks::Controller(vec![NamedTask { title: None, task }]);
        Self::new(name, vec![Play { name: name.to_owned(), tasks }])
    }

    /// A playbook with one task, which runs on all hosts at once.
    #[must_use]
    pub fn of_host_task(name: &str, task: HostTaskKind) -> Self {
        let tasks = vec![NamedTask { title: None, task }];
        let tasks = Tasks::Hosts { hosts: None, mode: Mode::Parallel, tasks, hooks: Hooks::default() };
        Self::new(name, vec![Play { name: name.to_owned(), tasks }])
    }

    /// The playbook without the plays that check the cluster's health, for a step that others follow.
    #[must_use]
    pub fn without_health(mut self) -> Self {
        self.plays.retain(|play| !play.checks_health());
        self
    }

    /// Whether it gives hosts their configuration and certificates.
    #[must_use]
    pub fn stages_config(&self) -> bool {
        self.has_task(|task| matches!(task, HostTaskKind::StageConfig(_)))
    }

    /// Whether a play restarts members, or reboots their hosts.
    #[must_use]
    pub fn restarts_members(&self) -> bool {
        self.has_task(|task| matches!(task, HostTaskKind::Restart(_) | HostTaskKind::Reboot(_)))
    }

    /// Whether a play issues the certificates that are missing.
    #[must_use]
    pub fn issues_certificates(&self) -> bool {
        self.plays.iter().any(|play| match &play.tasks {
            Tasks::Controller(tasks) => {
                tasks.iter().any(|named| matches!(named.task, ControllerTaskKind::Certificates(_)))
            }
            Tasks::Hosts { .. } => false,
        })
    }

    /// Whether a play has such a task for hosts.
    #[must_use]
    pub fn has_task(&self, is_wanted: fn(&HostTaskKind) -> bool) -> bool {
        self.plays.iter().any(|play| play.has_task(is_wanted))
    }

    /// Whether no task on a host follows the first `reboot`.
    #[must_use]
    pub fn ends_with_reboot(&self) -> bool {
        let on_hosts = self.plays.iter().filter_map(|play| match &play.tasks {
            Tasks::Hosts { tasks, hooks, .. } => Some(tasks.iter().chain(&hooks.after)),
            Tasks::Controller(_) => None,
        });
        on_hosts.flatten().skip_while(|named| !matches!(named.task, HostTaskKind::Reboot(_))).count() == 1
    }

    /// The playbook without the plays that set up scheduled backups.
    #[must_use]
    pub fn without_backup_job(mut self) -> Self {
        let schedules = |named: &NamedTask<HostTaskKind>| matches!(named.task, HostTaskKind::ScheduleBackups(_));
        self.plays.retain(|play| !matches!(&play.tasks, Tasks::Hosts { tasks, .. } if tasks.iter().any(schedules)));
        self
    }

    /// Adds a snapshot before the first play that copies files to the hosts. A copy of a playbook cannot lack it that way.
    pub fn take_snapshot_before_compaction(&mut self) {
        let task = ControllerTaskKind::Snapshot(Snapshot::BEFORE_COMPACTION);
        let plays = Self::of_task("Take a snapshot of the history", task).plays;
        let stages_files = |play: &Play| play.has_task(|task| matches!(task, HostTaskKind::StageConfig(_)));
        let position = self.plays.iter().position(stages_files).unwrap_or_default();
        self.plays.splice(position..position, plays);
    }

    /// Whether a play stops the members on all these hosts at once, which is an outage on purpose.
    #[must_use]
    pub fn stops_all(&self, all: &[&str]) -> bool {
        self.plays.iter().any(|play| {
            let Tasks::Hosts { hosts, mode, tasks, .. } = &play.tasks else { return false };
            let is_for_all =
                hosts.as_ref().is_none_or(|names| all.iter().all(|host| names.iter().any(|name| name == host)));
            is_for_all
                && *mode != Mode::Rolling
                && tasks.iter().any(|named| matches!(named.task, HostTaskKind::Stop(_)))
        })
    }

    /// The playbook with the host checks of a deploy in the place of those of a replacement.
    #[must_use]
    pub fn accepting_intact_data(mut self) -> Self {
        for task in self.host_tasks_mut() {
            if let HostTaskKind::Preflight(preflight) = task {
                preflight.replaces = false;
            }
        }
        self
    }

    /// The tasks for hosts in all plays, without hooks.
    pub fn host_tasks_mut(&mut self) -> impl Iterator<Item = &mut HostTaskKind> {
        let tasks = self.plays.iter_mut().flat_map(|play| match &mut play.tasks {
            Tasks::Hosts { tasks, .. } => tasks.as_mut_slice(),
            Tasks::Controller(_) => &mut [],
        });
        tasks.map(|named| &mut named.task)
    }

    #[must_use]
    pub fn has_rolling_play(&self) -> bool {
        self.plays.iter().any(|play| matches!(play.tasks, Tasks::Hosts { mode: Mode::Rolling, .. }))
    }

    /// The plays before the first rolling one, which check and prepare the hosts.
    #[must_use]
    pub fn preparation(mut self) -> Self {
        let first = self.plays.iter().position(|play| matches!(play.tasks, Tasks::Hosts { mode: Mode::Rolling, .. }));
        self.plays.truncate(first.unwrap_or(self.plays.len()));
        self
    }
}

/// The name of the host whose member leads when the playbook begins.
pub const LEADER: &str = "leader";

/// A list of tasks that run either on hosts or on the controller.
#[derive(Debug, Clone, PartialEq)]
pub struct Play {
    /// A description in a few words.
    pub name: String,
    pub tasks: Tasks,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Tasks {
    Hosts {
        /// The names of the hosts; `None` for all.
        hosts: Option<Vec<String>>,
        mode: Mode,
        tasks: Vec<NamedTask<HostTaskKind>>,
        hooks: Hooks,
    },
    /// Tasks that run once, on the controller.
    Controller(Vec<NamedTask<ControllerTaskKind>>),
}

/// Tasks before and after each member's turn in a rolling play. If a member has nothing to change, they are skipped.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Hooks {
    /// These run after the quorum gate allows the turn. If one fails, the member stays unchanged.
    pub before: Vec<NamedTask<HostTaskKind>>,
    /// These run when the member is healthy again, even after a rollback.
    pub after: Vec<NamedTask<HostTaskKind>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct NamedTask<T> {
    /// The title that replaces the task's name on the terminal.
    pub title: Option<String>,
    pub task: T,
}

impl Play {
    /// Whether the play has such a task for hosts.
    pub(crate) fn has_task(&self, is_wanted: fn(&HostTaskKind) -> bool) -> bool {
        let Tasks::Hosts { tasks, .. } = &self.tasks else { return false };
        tasks.iter().any(|named| is_wanted(&named.task))
    }

    /// Whether the play only checks and stages, so that it is safe even if a host that seems silent is alive.
    pub(crate) fn only_prepares(&self) -> bool {
        match &self.tasks {
            Tasks::Hosts { mode: Mode::Rolling, .. } => false,
            Tasks::Hosts { tasks, .. } => tasks.iter().all(|named| only_prepares_host(&named.task)),
            Tasks::Controller(tasks) => tasks.iter().all(|named| only_prepares_on_controller(&named.task)),
        }
    }

    /// Limits the play to these hosts.
    pub(crate) fn on_hosts(mut self, names: Vec<String>) -> Self {
        if let Tasks::Hosts { hosts, .. } = &mut self.tasks {
            *hosts = Some(names);
        }
        self
    }

    pub(crate) fn checks_health(&self) -> bool {
        let Tasks::Controller(tasks) = &self.tasks else { return false };
        tasks.iter().any(|named| matches!(named.task, ControllerTaskKind::Health(_)))
    }
}

fn only_prepares_host(task: &HostTaskKind) -> bool {
    matches!(
        task,
        HostTaskKind::Preflight(_)
            | HostTaskKind::CheckRestore(_)
            | HostTaskKind::FormerAddresses(_)
            | HostTaskKind::PrepareHost(_)
            | HostTaskKind::StageRelease(_)
            | HostTaskKind::StageConfig(_)
            | HostTaskKind::KeepFound(_)
            | HostTaskKind::StageData(_)
    )
}

fn only_prepares_on_controller(task: &ControllerTaskKind) -> bool {
    match task {
        ControllerTaskKind::CheckPeers(_)
        | ControllerTaskKind::FetchRelease(_)
        | ControllerTaskKind::Certificates(_) => true,
        ControllerTaskKind::Firewall(firewall) => firewall.close.is_none(),
        ControllerTaskKind::RestrictUsers(restriction) => restriction.only_read_passwords,
        _ => false,
    }
}
