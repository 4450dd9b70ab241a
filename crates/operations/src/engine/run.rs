//! Runs a playbook: one play after the other, on the hosts of each play in its mode.

use super::engine::Engine;
use super::failure::{Failure, RaisedBy};
use super::plan::Plan;
use super::step::Steps;
use super::world::World;
use crate::engine::step::RollingPlay;
use crate::playbook::{LEADER, NamedTask, Play, Tasks};
use crate::tasks::{HostTaskKind, Mode};
use common::boxed;
use common::error::{ExitStatus, Explain};
use diagnosis::refusal::Refusal;
use futures::StreamExt as _;
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::cluster::health::quorum;
use model::cluster::{Cluster, Needs};
use model::desired::Membership;
use model::inventory::Host;
use report::Event;
use semver::Version;

/// The result of a run.
#[derive(Debug, Default)]
pub struct Run {
    /// The failures. The run stops after the play in which they happen.
    pub failures: Vec<Failure>,
    /// The events of refusals that advise a command. The caller checks the commands, and then reports the events.
    pub withheld: Vec<(Event, Refusal)>,
    /// The play in which the run stopped, unless it completed.
    pub stopped_in: Option<String>,
    /// The number of plays after that.
    pub plays_left: usize,
    /// The turns of rolling plays.
    pub turns: Turns,
    /// The changes that were made, on the hosts or in the model of a preview.
    pub plan: Plan,
    /// The number of changes that were made.
    pub changes: usize,
    /// Whether a change has begun. If it failed, a part of it may have taken effect.
    pub touched: bool,
    /// The hosts on which a change has failed while it was made or verified.
    pub partly_changed: Vec<String>,
    /// Whether the run set up a new cluster.
    pub founded: bool,
    /// The number of passes with a version that began.
    pub passes: usize,
    /// The versions of all passes, also of those that did not begin.
    pub versions: Vec<Version>,
    /// The exit status, if what the run did after its failures decides it.
    pub decided_exit: Option<ExitStatus>,
}

impl Run {
    /// Adds the result of the next pass.
    pub fn add(&mut self, next: Self) {
        let Self { changes, touched, founded, passes, versions, mut plan, .. } = std::mem::take(self);
        plan.add(next.plan.pending);
        plan.rolling.extend(next.plan.rolling);
        plan.waits.extend(next.plan.waits);
        let (changes, touched, founded) = (changes + next.changes, touched || next.touched, founded || next.founded);
        *self = Self { changes, touched, founded, passes, versions, plan, ..next };
    }

    /// Drops the failures of the last pass, which have been reported, so that they do not decide the exit status.
    pub(crate) fn forgive_failures(&mut self) {
        self.failures.clear();
        self.stopped_in = None;
        self.plays_left = 0;
    }

    /// The exit status of the most serious failure.
    #[must_use]
    pub fn exit(&self) -> ExitStatus {
        if let Some(exit) = self.decided_exit {
            return exit;
        }
        let otherwise = if self.stopped_in.is_some() { ExitStatus::Interrupted } else { ExitStatus::Done };
        // A repair goes on after a remedy that is refused, so that refusal is not its result.
        let is_given_up = self
            .failures
            .last()
            .is_some_and(|last| last.raised_by == RaisedBy::Planner && last.exit() == ExitStatus::Unhealthy);
        let exits = self.failures.iter().map(Explain::exit);
        exits.filter(|exit| !is_given_up || *exit != ExitStatus::Refused).max().unwrap_or(otherwise)
    }

    /// The last pass that began, if there is more than one: `pass 1 of 2 (etcd 3.5.33)`.
    #[must_use]
    pub fn last_pass(&self) -> Option<String> {
        let version = self.versions.get(self.passes.checked_sub(1)?)?;
        let all = self.versions.len();
        (all > 1).then(|| format!("pass {} of {all} (etcd {version})", self.passes))
    }

    /// Whether the run stopped because the release of a stopover was not available.
    #[must_use]
    pub fn lacks_stopover(&self) -> bool {
        self.passes < self.versions.len()
            && self.failures.iter().any(|failure| matches!(failure.source, TaskError::Release(_)))
    }
}

/// The progress of rolling plays.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Turns {
    /// The hosts with pending changes.
    pub due: Vec<String>,
    /// The hosts whose turn succeeded.
    pub through: Vec<String>,
}

impl Turns {
    pub(super) fn due(&mut self, hosts: &[String]) {
        for host in hosts {
            if !self.due.contains(host) {
                self.due.push(host.clone());
            }
        }
    }
}

impl<W: World> Engine<'_, W> {
    /// Runs the playbook. The [`Run`] contains the failures on hosts.
    ///
    /// # Errors
    /// The playbook does not fit the inventory, or needs a leader that cannot be found. Nothing was changed.
    #[boxed(?Send)]
    pub async fn run(&self) -> Result<Run, TaskError> {
        let leader = self.leader().await?;
        let hosts_of: Vec<Vec<&Host>> =
            self.playbook.plays().iter().map(|play| self.hosts(play, leader.as_deref())).collect::<Result<_, _>>()?;
        let steps = Steps::new(self);
        let (mut run, mut gone) = (Run::default(), None);
        for (number, (play, hosts)) in self.playbook.plays().iter().zip(&hosts_of).enumerate() {
            if !play.only_prepares() {
                self.world.end_head_start().await;
            }
            if self.world.has_passed_over_live_host() || steps.stopped() {
                run.stopped_in = Some(play.name.clone());
                run.plays_left = self.playbook.plays().len() - number - 1;
                break;
            }
            (self.report)(started(play, hosts));
            if number == 0 {
                // The tasks report what cannot be observed.
                let cluster = self.world.observe(None, Needs::default(), None).await.ok();
                let other = cluster.as_ref().filter(|cluster| cluster.pass.restore.is_none());
                if let Some(restore) = other.and_then(Cluster::unfinished_restore) {
                    return Err(Refusal::from(restore).into());
                }
                if let Some(cluster) = &cluster {
                    self.refuse_hosts_that_answer_late(cluster)?;
                }
                run.founded = self.founds_cluster(cluster.as_ref())?;
                gone = cluster.as_ref().and_then(gone_host);
                cluster.iter().for_each(|cluster| steps.find_dependents(cluster));
            }
            let hosts: Vec<&Host> = hosts.iter().copied().filter(|host| Some(&host.name) != gone.as_ref()).collect();
            steps.play(play, &hosts, &mut run).await;
            if let Some(advice) = &self.playbook.advice_after_failure
                && advice.play_name == play.name
                && !run.failures.is_empty()
            {
                (self.report)(Event::Warning { host: None, message: advice.text.clone() });
            }
            if !run.failures.is_empty() || steps.stopped() {
                run.stopped_in = Some(play.name.clone());
                run.plays_left = self.playbook.plays().len() - number - 1;
                break;
            }
        }
        steps.start_all_dependents(&mut run.failures).await;
        if self.outage && steps.stopped() && steps.touched.get() {
            self.warn_of_outage().await;
        }
        // A host that failed has already reported why.
        for host in &self.inventory.hosts {
            if !run.failures.iter().any(|failure| failure.host == host.name) {
                run.failures.extend(steps.verify_staged(host).await.err());
            }
        }
        let place = |failure: &Failure| self.inventory.hosts.iter().position(|host| host.name == failure.host);
        run.failures.sort_by_key(place);
        run.changes = steps.record.changes.get();
        run.touched = steps.touched.get();
        run.partly_changed = steps.record.partly_changed.take();
        run.withheld = steps.record.withheld.take();
        run.plan = steps.record.plan.into_inner();
        Ok(run)
    }

    /// Fails before the first change if a host answers that the planner could not observe: the plan may not fit that host.
    fn refuse_hosts_that_answer_late(&self, cluster: &Cluster<'_>) -> Result<(), TaskError> {
        for unreached in self.unreached_hosts {
            if cluster.observed().any(|(host, _)| host.name == unreached.name) {
                return Err(unreached.refuse_late_answer());
            }
        }
        Ok(())
    }

    /// Warns if an interruption leaves too few members for the clients.
    async fn warn_of_outage(&self) {
        let hosts = &self.inventory.hosts;
        let facts = join_all(hosts.iter().map(|host| self.world.facts(host))).await;
        let down = facts.iter().flatten().filter(|facts| !facts.unit.runs() || facts.restores.fenced).count();
        if hosts.len() - down < quorum(hosts.len()) {
            let message =
                format!("clients have no cluster: {down} of {} members are stopped or closed to them", hosts.len());
            (self.report)(Event::Warning { host: None, message });
        }
    }

    /// The host of the leader, if a play wants to know it.
    async fn leader(&self) -> Result<Option<String>, TaskError> {
        let wants = |play: &Play| matches!(&play.tasks, Tasks::Hosts { hosts: Some(names), .. } if *names == [LEADER]);
        // The name of a host takes precedence.
        if self.inventory.hosts.iter().any(|host| host.name == LEADER) {
            return Ok(Some(LEADER.to_owned()));
        }
        if !self.playbook.plays().iter().any(wants) {
            return Ok(None);
        }
        let cluster = self.world.observe(None, Needs { members: true, ..Needs::default() }, None).await?;
        let Some(members) = cluster.members else { return Ok(None) };
        Ok(members.leader().and_then(|leader| members.hosts_by_id().remove(&leader)))
    }

    /// The hosts of a play that may be changed.
    fn hosts(&self, play: &Play, leader: Option<&str>) -> Result<Vec<&Host>, TaskError> {
        let all = &self.inventory.hosts;
        let no_leader =
            || TaskError::problem(ExitStatus::Unhealthy, "the cluster has no leader", "`etcd-ha explain` says why");
        let limited = |host: &&Host| self.limit.is_empty() || self.limit.contains(&host.name);
        match &play.tasks {
            Tasks::Hosts { hosts: Some(names), .. } => names
                .iter()
                .map(|name| {
                    let name = if name == LEADER { leader.ok_or_else(no_leader)? } else { name };
                    let unknown =
                        || misfit(format!("play `{}` is for host `{name}`, which is not in the inventory", play.name));
                    all.iter().find(|host| host.name == name).ok_or_else(unknown)
                })
                .filter(|host| host.as_ref().is_err() || host.as_ref().is_ok_and(limited))
                .collect(),
            Tasks::Hosts { hosts: None, .. } | Tasks::Controller(_) => Ok(all.iter().filter(limited).collect()),
        }
    }

    /// Whether the hosts form a new cluster. That fails with `--limit`: without a quorum no member becomes ready, so a new cluster
    /// cannot be set up in parts.
    fn founds_cluster(&self, cluster: Option<&Cluster<'_>>) -> Result<bool, TaskError> {
        let founding = cluster.is_some_and(|cluster| matches!(cluster.membership, Some(Ok(Membership::Founding(_)))));
        let problem = "the cluster does not stand yet, and cannot be set up on some of its hosts only: without a quorum no member \
                       becomes ready";
        if founding && !self.limit.is_empty() { Err(misfit(problem.to_owned())) } else { Ok(founding) }
    }
}

impl<W: World> Steps<'_, W> {
    async fn play(&self, play: &Play, hosts: &[&Host], run: &mut Run) {
        match &play.tasks {
            Tasks::Controller(tasks) => {
                for NamedTask { title, task } in tasks {
                    self.record.set_title("controller", task.name(), title.as_deref());
                    run.failures.extend(self.on_controller(task).await.err());
                    if !run.failures.is_empty() || self.stopped() {
                        return;
                    }
                }
            }
            Tasks::Hosts { mode: Mode::Rolling, tasks, hooks, .. } => {
                self.rolling.set(true);
                self.rolling(&RollingPlay { hosts, tasks, hooks }, run).await;
                self.rolling.set(false);
            }
            Tasks::Hosts { mode, tasks, .. } => {
                if *mode == Mode::Parallel {
                    let work = hosts.iter().map(|host| self.host(host, tasks));
                    let mut work = futures::stream::iter(work).buffer_unordered(self.engine.forks.max(1));
                    while let Some(failure) = work.next().await {
                        run.failures.extend(failure);
                    }
                } else {
                    for host in hosts {
                        run.failures.extend(self.host(host, tasks).await);
                        if !run.failures.is_empty() || self.stopped() {
                            break;
                        }
                    }
                }
                let started = self.started.take();
                // Members that were started may need those that failed.
                if run.failures.is_empty() && !self.stopped() {
                    run.failures.extend(self.come_up(started).await);
                }
            }
        }
    }

    /// Runs tasks on one host, up to the first failure. If the member's last change may have caused it, the host returns to the
    /// files from before.
    #[boxed(?Send)]
    pub(super) async fn host(&self, host: &Host, tasks: &[NamedTask<HostTaskKind>]) -> Option<Failure> {
        for NamedTask { title, task } in tasks {
            self.record.set_title(&host.name, task.name(), title.as_deref());
            if let Err(failure) = self.on_host(host, task).await {
                return Some(self.roll_back_if_needed(host, failure).await);
            }
            // A member's turn is never interrupted.
            if self.stopped() && !self.rolling.get() {
                break;
            }
        }
        None
    }
}

/// The playbook does not fit the inventory.
fn misfit(problem: String) -> TaskError {
    TaskError::Problems { problems: vec![problem], hint: None, exit: ExitStatus::Usage }
}

fn started(play: &Play, hosts: &[&Host]) -> Event {
    let (mode, hosts) = match &play.tasks {
        Tasks::Controller(_) => ("controller", vec!["controller".to_owned()]),
        Tasks::Hosts { mode, .. } => (mode.name(), hosts.iter().map(|host| host.name.clone()).collect()),
    };
    Event::PlayStarted { play: play.name.clone(), mode: mode.to_owned(), hosts }
}

/// The host that leaves the cluster, if it cannot be reached. It may be gone forever, so no task runs there.
fn gone_host(cluster: &Cluster<'_>) -> Option<String> {
    let host = cluster.leaving().filter(|host| !cluster.node(host).is_observed())?;
    Some(host.name.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_the_last_pass() {
        let versions = [Version::new(3, 5, 33), Version::new(3, 6, 14)];
        for (versions, passes, pass) in [
            (&versions[..], 1, Some("pass 1 of 2 (etcd 3.5.33)")),
            (&versions[..], 2, Some("pass 2 of 2 (etcd 3.6.14)")),
            (&versions[..1], 1, None),
            (&versions[..], 0, None),
        ] {
            let run = Run { passes, versions: versions.to_vec(), ..Run::default() };
            assert_eq!(run.last_pass().as_deref(), pass, "{passes}");
        }
    }

    #[test]
    fn adds_up_passes() {
        let versions = vec![Version::new(3, 5, 33), Version::new(3, 6, 14)];
        let mut total = Run { passes: 1, versions, changes: 2, ..Run::default() };
        total.add(Run { changes: 3, stopped_in: Some("Verify".to_owned()), ..Run::default() });
        assert_eq!((total.changes, total.passes, total.versions.len()), (5, 1, 2));
        assert_eq!(total.stopped_in.as_deref(), Some("Verify"));
    }
}
