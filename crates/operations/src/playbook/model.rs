//! The contents of a playbook.

use crate::tasks::{ControllerTaskKind, HostTaskKind, Mode};

#[derive(Debug, Clone, PartialEq)]
pub struct Playbook {
    pub name: String,
    /// Private, so that a variant of a playbook can only come from a [`Recipe`](super::Recipe).
    plays: Vec<Play>,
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
        Self::new(name, vec![Play::on_controller(name, task)])
    }

    /// A playbook with one task, which runs on all hosts at once.
    #[must_use]
    pub fn of_host_task(name: &str, task: HostTaskKind) -> Self {
        Self::new(name, vec![Play::in_parallel(name, [task])])
    }

    /// The plays, in order. A failure ends the playbook after its play.
    #[must_use]
    pub fn plays(&self) -> &[Play] {
        &self.plays
    }

    /// Whether it makes the staged files the members' active ones.
    pub(crate) fn activates_files(&self) -> bool {
        self.has_task(|task| matches!(task, HostTaskKind::Activate(_)))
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
        self.has_controller_task(|task| matches!(task, ControllerTaskKind::Certificates(_)))
    }

    pub(crate) fn has_controller_task(&self, is_wanted: fn(&ControllerTaskKind) -> bool) -> bool {
        self.plays.iter().any(|play| play.has_controller_task(is_wanted))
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

    #[must_use]
    pub fn has_rolling_play(&self) -> bool {
        self.plays.iter().any(Play::is_rolling)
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
    pub(crate) fn on_controller(name: &str, task: ControllerTaskKind) -> Self {
        Self { name: name.to_owned(), tasks: Tasks::Controller(vec![NamedTask { title: None, task }]) }
    }

    /// A play that runs on all hosts at once.
    pub(crate) fn in_parallel(name: &str, tasks: impl IntoIterator<Item = HostTaskKind>) -> Self {
        let tasks = tasks.into_iter().map(|task| NamedTask { title: None, task }).collect();
        let tasks = Tasks::Hosts { hosts: None, mode: Mode::Parallel, tasks, hooks: Hooks::default() };
        Self { name: name.to_owned(), tasks }
    }

    pub(super) fn is_rolling(&self) -> bool {
        matches!(self.tasks, Tasks::Hosts { mode: Mode::Rolling, .. })
    }

    /// Whether the play starts or restarts the existing members of all hosts.
    pub(crate) fn starts_members(&self) -> bool {
        let is_for_all_hosts = matches!(self.tasks, Tasks::Hosts { hosts: None, .. });
        is_for_all_hosts
            && self.has_task(|task| match task {
                HostTaskKind::Start(start) => !start.new,
                HostTaskKind::Restart(_) => true,
                _ => false,
            })
    }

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
    pub(crate) fn limit_to(&mut self, names: &[String]) {
        if let Tasks::Hosts { hosts, .. } = &mut self.tasks {
            *hosts = Some(names.to_vec());
        }
    }

    pub(super) fn has_controller_task(&self, is_wanted: fn(&ControllerTaskKind) -> bool) -> bool {
        let Tasks::Controller(tasks) = &self.tasks else { return false };
        tasks.iter().any(|named| is_wanted(&named.task))
    }

    pub(crate) fn checks_health(&self) -> bool {
        self.has_controller_task(|task| matches!(task, ControllerTaskKind::Health(_)))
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
