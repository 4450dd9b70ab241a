//! Turns a recipe into plays. This is the only place in which a playbook changes.

use super::model::{AdviceAfterFailure, Play, Playbook, Tasks};
use super::pods::translate_for_pods;
use super::recipe::{Closing, Extent, Recipe, StartOrder, TaskSettings};
use crate::tasks::{CloseConnections, ControllerTaskKind, HostTaskKind, MarkConnections, Snapshot};

const FIRST_START: &str = "Start a quorum with the newest log";

impl Recipe {
    #[must_use]
    pub fn build(&self) -> Playbook {
        let mut plays = self.select_plays();
        for play in &mut plays {
            self.limit_hosts(play);
            self.settings.apply_to(play);
        }
        if self.saves_history {
            insert_snapshot_of_history(&mut plays);
        }
        if let Some(closing) = &self.closing {
            surround_with_closing(&mut plays, closing);
        }
        plays.extend(self.final_check.clone());
        let mut advice_after_failure = None;
        if let Some(order) = &self.start_order {
            split_first_start(&mut plays, order);
            advice_after_failure =
                Some(AdviceAfterFailure { play_name: FIRST_START.to_owned(), text: order.advice.clone() });
        }
        if self.is_for_pods {
            translate_for_pods(&mut plays);
        }
        let mut playbook = Playbook::new(&self.base.name, plays);
        playbook.expects_no_quorum = self.expects_no_quorum;
        playbook.advice_after_failure = advice_after_failure;
        playbook
    }

    /// Returns the plays of the base that run.
    fn select_plays(&self) -> Vec<Play> {
        let all_plays = self.base.plays();
        let count = match self.extent {
            Extent::Whole => all_plays.len(),
            Extent::Preparation => all_plays.iter().take_while(|play| !play.is_rolling()).count(),
            Extent::Checks => 1,
        };
        let mut plays: Vec<Play> = all_plays.iter().take(count).filter(|play| !self.omits(play)).cloned().collect();
        if self.defers_final_check {
            plays.pop_if(|play| play.checks_health());
        }
        plays
    }

    fn omits(&self, play: &Play) -> bool {
        let sets_up_backup_job = play.has_task(|task| matches!(task, HostTaskKind::ScheduleBackups(_)));
        let takes_snapshot = play.has_controller_task(|task| matches!(task, ControllerTaskKind::Snapshot(_)));
        let closes_connections = play.has_task(|task| matches!(task, HostTaskKind::CloseConnections(_)));
        (play.checks_health() && !self.checks_health)
            || (sets_up_backup_job && !self.sets_up_backup_job)
            || (takes_snapshot && !self.takes_snapshots)
            || (closes_connections && !self.closes_marked_connections)
    }

    fn limit_hosts(&self, play: &mut Play) {
        if let Some(hosts) = &self.hosts {
            play.limit_to(hosts);
        }
        if let Some(hosts) = &self.restarted_hosts
            && play.has_task(|task| matches!(task, HostTaskKind::Restart(_)))
        {
            play.limit_to(hosts);
        }
    }
}

impl TaskSettings {
    fn apply_to(&self, play: &mut Play) {
        match &mut play.tasks {
            Tasks::Hosts { tasks, .. } => tasks.iter_mut().for_each(|named| self.apply_to_host_task(&mut named.task)),
            Tasks::Controller(tasks) => {
                tasks.iter_mut().for_each(|named| self.apply_to_controller_task(&mut named.task))
            }
        }
    }

    fn apply_to_host_task(&self, task: &mut HostTaskKind) {
        match task {
            HostTaskKind::Activate(activation) => {
                replace_if_set(&mut activation.occasion, self.occasion.as_ref());
                activation.records_backup_job |= self.records_backup_job;
                activation.always_records_deploy |= self.always_records_deploy;
            }
            HostTaskKind::Preflight(preflight) => {
                replace_if_set(&mut preflight.occasion, self.occasion.as_ref());
                preflight.replaces &= !self.accepts_intact_data;
                preflight.files_may_follow |= self.files_may_follow;
            }
            HostTaskKind::ScheduleBackups(job) => replace_if_set(&mut job.occasion, self.occasion.as_ref()),
            HostTaskKind::CheckPrevious(check) => {
                replace_if_set(&mut check.activation.scope, self.rollback_scope.as_ref())
            }
            HostTaskKind::ActivatePrevious(activation) => {
                replace_if_set(&mut activation.scope, self.rollback_scope.as_ref())
            }
            HostTaskKind::RetireData(retirement) => retirement.deletes_keys |= self.deletes_keys,
            HostTaskKind::Start(start) => start.skips_boot_check |= self.skips_boot_check,
            _ => {}
        }
    }

    fn apply_to_controller_task(&self, task: &mut ControllerTaskKind) {
        match task {
            ControllerTaskKind::Health(check) if let Some(excuses) = &self.excuses => {
                check.excused_hosts.clone_from(&excuses.hosts);
                check.excuses_full_database = excuses.is_database_full;
            }
            ControllerTaskKind::CompareMembers(comparison) => comparison.is_pruning |= self.is_pruning,
            ControllerTaskKind::Firewall(firewall) => firewall.must_close |= self.must_close_firewall,
            _ => {}
        }
    }
}

fn replace_if_set<T: Clone>(field: &mut T, setting: Option<&T>) {
    if let Some(value) = setting {
        field.clone_from(value);
    }
}

fn insert_snapshot_of_history(plays: &mut Vec<Play>) {
    let task = ControllerTaskKind::Snapshot(Snapshot::BEFORE_COMPACTION);
    let stages_files = |play: &Play| play.has_task(|task| matches!(task, HostTaskKind::StageConfig(_)));
    let position = plays.iter().position(stages_files).unwrap_or_default();
    plays.insert(position, Play::on_controller("Take a snapshot of the history", task));
}

/// The two plays are parallel so that a failure on one host does not stop the others. The engine still disturbs one member at a time.
fn surround_with_closing(plays: &mut Vec<Play>, closing: &Closing) {
    let Closing { plan, restart_limit } = closing;
    let on_reached_hosts = |name: &str, task: HostTaskKind| {
        let mut play = Play::in_parallel(name, [task]);
        play.limit_to(&plan.reached_hosts);
        play
    };
    if plan.sets_marks {
        let task = MarkConnections { has_unmarked_host: !plan.unreached_hosts.is_empty() };
        plays.insert(0, on_reached_hosts("Mark the clients' connections", HostTaskKind::MarkConnections(task)));
    }
    let task = CloseConnections { are_all_hosts_marked: plan.marks_all_hosts(), restart_limit: restart_limit.clone() };
    plays.push(on_reached_hosts("Close the clients' connections", HostTaskKind::CloseConnections(task)));
}

fn split_first_start(plays: &mut Vec<Play>, order: &StartOrder) {
    let Some(position) = plays.iter().position(Play::starts_members) else { return };
    let mut first_play = Play { name: FIRST_START.to_owned(), ..plays[position].clone() };
    first_play.limit_to(&order.first_hosts);
    plays[position].limit_to(&order.later_hosts);
    plays.insert(position, first_play);
}
