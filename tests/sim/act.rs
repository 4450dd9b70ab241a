//! What the tasks' scripts do to a host, step by step. A script can be interrupted between any two steps.

use crate::edits::Extra;
use crate::found::check_takeover;
use crate::host_files::HostFiles;
use crate::machine::{Stage, Time};
use crate::outvoted::has_unrelated_data;
use crate::quota::defragment;
use crate::restoring::{self, RestoreStep};
use crate::site::{Event, Site};
use model::cluster::HostNode;
use model::cluster::bootstrap::has_member;
use model::cluster::left_out::host_of;
use model::desired::next_record::Occasion;
use model::host::{ClosingStep, FOUND, OtherHost, SpecRecord, digest_of};
use operations::tasks::{GRACE, HostTaskKind};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long a reboot takes, in milliseconds.
pub const REBOOT_TIME: Time = 20_000;

/// A step of a script.
#[derive(Debug, Clone)]
pub enum Step {
    Prepare,
    OpenPorts(std::collections::BTreeSet<model::host::OpenPort>),
    Unpack(Rc<HostFiles>),
    /// Writes the files of a generation atomically.
    Stage(String, Rc<HostFiles>),
    /// Makes the old installation the active generation.
    KeepFound,
    /// Replaces the record of specs.
    StoreSpecs(Arc<SpecRecord>),
    /// Does that if there is a new record, and then fails unless the generation is staged.
    BeginActivation(String, Option<Arc<SpecRecord>>),
    /// Keeps the active generation as the fallback, or as `newer` during a rollback, unless an earlier one is kept.
    Keep {
        newer: bool,
    },
    StartTimer(Duration),
    /// Restarts the timer if it was started some time ago.
    RenewTimer(Duration),
    StopTimer,
    /// Allows the member to start without data.
    Allow(String),
    Activate(String),
    /// Copies the active generation's unit, and reloads systemd.
    InstallUnit,
    Enable,
    Reload,
    /// Deletes the generations to which no link points.
    Prune,
    Confirm,
    StopForStart,
    Start,
    Restart,
    /// Rolls the last change back now.
    RollBack,
    Disable,
    Stop,
    /// Stops the member without a note of the units that stop with it.
    StopForGood,
    /// Starts the noted units. They stay on the list.
    StopDependents,
    QueueDependents,
    StartDependents,
    /// Moves the data aside, so that etcd never uses it again.
    PutAside,
    /// Notes the members that stay, on a host that leaves.
    NoteSuccessors(Vec<OtherHost>),
    DropPrevious,
    /// Kills the member. A timer starts it again.
    Kill,
    Reboot,
    DeleteUnit,
    DeleteData,
    /// Deletes releases and configuration. If data stays, so does the file that names its cluster.
    DeleteFiles,
    /// Replaces the list of the hosts that restores have left out.
    NoteLeftOut(Vec<OtherHost>),
    Defragment,
    /// Sends SIGCONT.
    Resume,
    /// Writes the deleted files that the process has open back to the disk.
    SaveOpenFiles,
    /// Replaces the routes to former addresses.
    SetRoutes(BTreeMap<IpAddr, Option<IpAddr>>),
    Connections(crate::users::ConnectionStep),
    Restore(RestoreStep),
    Extra(Extra),
    Pod(crate::pods::PodStep),
}

/// The steps of a task on the host.
pub fn steps(task: &HostTaskKind, node: &HostNode<'_>, host_files: impl Fn() -> Rc<HostFiles>) -> Vec<Step> {
    if !node.host.supervisor().uses_systemd()
        && let Some(steps) = crate::pods::list_steps_for_pod(task, node)
    {
        return steps;
    }
    let generation = || node.desired().expect("the task needs it").generation_on(node.host, node.facts);
    match task {
        HostTaskKind::PrepareHost(_) => vec![Step::Prepare],
        HostTaskKind::StageRelease(_) => vec![Step::Unpack(host_files())],
        HostTaskKind::StageConfig(_) => vec![Step::Stage(generation(), host_files())],
        HostTaskKind::KeepFound(_) => vec![Step::StopTimer, Step::KeepFound],
        HostTaskKind::Activate(task) if task.only_stores_spec(node) => {
            vec![Step::StoreSpecs(task.record(node, &generation()).into())]
        }
        HostTaskKind::Activate(task) => {
            let join = node.desired().ok().map(|desired| desired.join.clone()).filter(|_| node.starts_first());
            activate(node, generation(), false, join, Some(task.record(node, &generation())))
        }
        HostTaskKind::ActivateCertificates(_) => {
            activate(node, generation(), false, None, Some(node.next_record(&Occasion::Maintenance, &generation())))
        }
        HostTaskKind::Start(_) => start(node),
        HostTaskKind::Restart(_) if node.turn.is_some_and(|turn| turn.without_quorum) => start(node),
        HostTaskKind::MarkConnections(task) => crate::users::list_marking_steps(task.has_unmarked_host),
        HostTaskKind::CloseConnections(task) if ClosingStep::of(node.facts) != Some(ClosingStep::Restart) => {
            crate::users::list_closing_steps(node.facts, task.are_all_hosts_marked)
        }
        HostTaskKind::Restart(_) | HostTaskKind::CloseConnections(_) => {
            let queue = (!node.facts.unit.dependents.is_empty()).then_some(Step::QueueDependents);
            renew(node).into_iter().chain([Step::Reload, Step::Restart]).chain(queue).collect()
        }
        HostTaskKind::Resume(_) => vec![Step::Resume],
        HostTaskKind::SaveOpenFiles(_) => vec![Step::SaveOpenFiles, Step::Stop],
        HostTaskKind::ForceRestart(_) => vec![Step::SaveOpenFiles, Step::Stop, Step::Start],
        HostTaskKind::StopDependents(_) => vec![Step::StopDependents],
        HostTaskKind::StartDependents(_) => vec![Step::StartDependents],
        HostTaskKind::RetireData(_) => {
            let members = node.cluster.members.iter().filter(|_| node.cluster.leaving().is_some());
            let staying = members.flat_map(|members| members.list()).filter_map(host_of).collect();
            vec![Step::Disable, Step::Stop, Step::NoteSuccessors(staying), Step::PutAside]
        }
        HostTaskKind::ActivatePrevious(task) if task.spec_only => {
            Vec::from_iter(task.record(node).map(|record| Step::StoreSpecs(record.into())))
        }
        HostTaskKind::ActivatePrevious(_)
            if node.facts.config.fallback.is_some() && node.facts.unconfirmed().is_some() =>
        {
            vec![Step::RollBack]
        }
        HostTaskKind::ActivatePrevious(task) => {
            activate(node, node.facts.config.previous.clone().expect("it is checked"), true, None, task.record(node))
        }
        HostTaskKind::DeleteStaged(_) => vec![Step::Prune],
        HostTaskKind::Stop(_) => vec![Step::StopTimer, Step::Stop],
        HostTaskKind::Defragment(_) => vec![Step::Defragment],
        HostTaskKind::StopFound(_) => vec![Step::Disable, Step::Stop],
        HostTaskKind::FormerAddresses(task) => {
            let routes = task.list_routes(node);
            let starts =
                node.turn.is_none() && !routes.is_empty() && has_member(node.facts) && !node.facts.unit.ready();
            [vec![Step::SetRoutes(routes)], if starts { start(node) } else { Vec::new() }].concat()
        }
        HostTaskKind::Crash(_) => vec![Step::Kill],
        HostTaskKind::Reboot(_) => vec![Step::Stop, Step::Reboot],
        HostTaskKind::RemoveMemberFiles(task) => {
            let stop = [Step::StopTimer, Step::Disable, Step::StopForGood, Step::DeleteUnit];
            stop.into_iter().chain(task.data.then_some(Step::DeleteData)).chain([Step::DeleteFiles]).collect()
        }
        HostTaskKind::Confirm(_) => vec![Step::StopTimer, Step::Confirm],
        // Only histories of edits have backup jobs, and add these steps.
        HostTaskKind::ScheduleBackups(_) => Vec::new(),
        other => restoring::steps(other, node)
            .unwrap_or_else(|| panic!("the simulation does not know what `{}` does", other.name())),
    }
}

pub fn activate(
    node: &HostNode<'_>,
    generation: String,
    newer: bool,
    join: Option<String>,
    record: Option<SpecRecord>,
) -> Vec<Step> {
    let takes_over = !node.facts.supervisor().uses_our_files() && !newer && node.cluster.pass.restore.is_none();
    let mut steps = if takes_over { vec![Step::StopTimer, Step::KeepFound] } else { Vec::new() };
    steps.push(Step::BeginActivation(generation.clone(), record.map(Arc::new)));
    let turn = node
        .turn
        .filter(|_| takes_over || node.facts.config.active.as_ref().is_some_and(|active| *active != generation));
    if turn.is_some() || node.facts.kept().is_some() {
        steps.push(Step::StopTimer);
    }
    if let Some(turn) = turn {
        steps.extend([Step::Keep { newer }, Step::StartTimer(turn.patience)]);
    }
    steps.extend(join.map(Step::Allow));
    steps.push(Step::Activate(generation));
    steps.extend(newer.then_some(Step::DropPrevious));
    steps.push(Step::InstallUnit);
    if node.facts.unit.enabled != "enabled" {
        steps.push(Step::Enable);
    }
    steps.push(Step::Prune);
    steps
}

fn renew(node: &HostNode<'_>) -> Vec<Step> {
    let turn = node.turn.filter(|_| node.facts.unconfirmed().is_some());
    turn.map(|turn| Step::RenewTimer(turn.patience)).into_iter().collect()
}

pub fn start(node: &HostNode<'_>) -> Vec<Step> {
    let unit = &node.facts.unit;
    let mut steps = renew(node);
    steps.push(if unit.enabled == "enabled" || node.facts.config.active.is_none() {
        Step::Reload
    } else {
        Step::Enable
    });
    if !unit.ready() && (unit.runs() || unit.crashed()) {
        steps.push(Step::StopForStart);
    }
    steps.push(Step::Start);
    steps
}

impl Site {
    /// Runs a step. The error is the script's last message.
    pub fn run_step(&mut self, place: usize, step: &Step) -> Result<(), &'static str> {
        self.record(|| format!("node{:02}: {}", place + 1, name(step)));
        self.clear_facts(place);
        crate::failed_steps::inject_failure(self, Some(place), || name(step))?;
        check_takeover(self, place, step);
        let now = self.now;
        let healthy = self.is_healthy(place);
        let changes_member = matches!(
            step,
            Step::Stop | Step::StopForGood | Step::Restart | Step::Kill | Step::Activate(_) | Step::Disable
        );
        let deletes = matches!(step, Step::DeleteData | Step::Restore(RestoreStep::DeleteAllFolders));
        if (changes_member && healthy) || deletes {
            self.controller.harm.get_or_insert_with(|| format!("ran {} on node{:02}", name(step), place + 1));
        }
        let machine = &mut self.machines[place];
        let ready = machine.stage() == Some(Stage::Ready);
        let disk = &mut machine.disk;
        match step {
            Step::Prepare => disk.prepared = true,
            Step::Unpack(host_files) => {
                _ = disk.releases.insert(host_files.release.version.clone(), host_files.release.clone())
            }
            Step::Stage(name, host_files) => _ = disk.generations.insert(name.clone(), (**host_files).clone()),
            Step::KeepFound => (disk.hides_found, disk.active) = (false, Some(FOUND.to_owned())),
            Step::StoreSpecs(record) => {
                self.ledger.note_activation(place, disk, disk.active.as_deref().unwrap_or_default());
                disk.specs = Some(record.clone());
            }
            Step::BeginActivation(name, record) => {
                self.ledger.note_activation(place, disk, name);
                disk.specs = record.clone().or(disk.specs.take());
                if !disk.generations.contains_key(name) {
                    return Err("the generation is not staged");
                }
            }
            Step::Keep { newer } => {
                if !newer && disk.newer.is_some() {
                    if disk.newer != disk.active {
                        disk.previous.clone_from(&disk.active);
                    }
                    disk.fallback = disk.newer.take();
                }
                if disk.fallback.is_none() && disk.newer.is_none() {
                    let kept = if *newer { &mut disk.newer } else { &mut disk.fallback };
                    kept.clone_from(&disk.active);
                }
            }
            Step::StartTimer(patience) => self.start_timer(place, *patience),
            Step::RenewTimer(patience) => {
                if disk.rollback && machine.timer_since.is_none_or(|since| now - since > 5000) {
                    self.start_timer(place, *patience);
                }
            }
            Step::StopTimer => machine.timer = None,
            Step::Allow(join) => (disk.join, disk.successors) = (Some(join.clone()), Vec::new()),
            Step::Activate(name) => disk.active = Some(name.clone()),
            Step::InstallUnit => machine.install_unit(),
            Step::Enable => {
                machine.unit.enabled = true;
                machine.reload();
            }
            Step::Reload => machine.reload(),
            Step::Prune => disk.prune(),
            Step::Confirm => disk.confirm(),
            // A member that serves in the meantime keeps running.
            Step::StopForStart if ready || healthy => {}
            Step::StopForStart | Step::Stop => self.stop_member(place, true),
            Step::Start if ready => {}
            Step::Start => self.start_member(place),
            Step::Restart => {
                self.stop_member(place, true);
                self.start_member(place);
            }
            Step::OpenPorts(rules) => disk.open_ports.clone_from(rules),
            Step::Disable => machine.unit.enabled = false,
            Step::StopDependents => machine.dependent.take_down(),
            Step::QueueDependents => machine.dependent.queue(),
            Step::StartDependents => machine.dependent.start_and_unlist(),
            Step::StopForGood => {
                self.check_shutdown(place, true);
                self.stop(place);
            }
            Step::PutAside => {
                disk.retired |= disk.data.take().is_some();
                machine.alarm = false;
            }
            Step::NoteSuccessors(hosts) if hosts.is_empty() || (!disk.prepared && machine.pod.is_none()) => {}
            Step::NoteSuccessors(hosts) => (disk.successors, disk.left_out) = (hosts.clone(), Vec::new()),
            Step::DropPrevious => {
                disk.previous = None;
                self.ledger.end_deploy();
            }
            Step::Kill => {
                machine.dependent.take_down();
                self.check_shutdown(place, true);
                self.crash(place, "signal: killed");
                self.stop(place);
                self.after(5000, Event::Start(place));
            }
            Step::Reboot => {
                self.power_off(place);
                self.after(REBOOT_TIME, Event::Boot(place));
            }
            Step::DeleteUnit => {
                disk.unit = None;
                machine.reload();
            }
            Step::DeleteData => {
                disk.lose_data();
                self.disks_lost += 1;
            }
            Step::DeleteFiles => {
                disk.delete_files();
                machine.dependent.lose_member();
                self.ledger.forget_host(place);
                machine.served &= disk.data.is_some();
            }
            Step::NoteLeftOut(hosts) => disk.left_out.clone_from(hosts),
            Step::Resume => machine.resume_process(),
            Step::SaveOpenFiles => disk.is_data_unlinked = false,
            Step::Defragment => defragment(self, place)?,
            Step::SetRoutes(routes) => {
                machine.interface.as_mut().ok_or("ip: not found")?.former_routes.clone_from(routes)
            }
            Step::Pod(step) => crate::pods::run_pod_step(self, place, *step)?,
            Step::Connections(step) => crate::users::run_connection_step(machine, step),
            Step::Extra(change) => disk.extras.change(change),
            Step::Restore(step) => self.run_restore_step(place, step)?,
            Step::RollBack => {
                machine.timer = None;
                if disk.rollback {
                    self.rollback(place, true);
                }
            }
        }
        self.settle();
        Ok(())
    }

    fn start_timer(&mut self, place: usize, patience: Duration) {
        let after = Time::try_from((patience + GRACE).as_millis()).unwrap_or(Time::MAX);
        let machine = &mut self.machines[place];
        machine.disk.rollback = true;
        (machine.timer, machine.timer_since) = (Some(self.now + after), Some(self.now));
        self.after(after, Event::RollBack(place));
    }

    /// Stops the units that depend on the member, and then the member.
    fn stop_member(&mut self, place: usize, by_controller: bool) {
        self.check_shutdown(place, by_controller);
        self.machines[place].dependent.take_down();
        self.stop(place);
    }

    /// Starts the unit on request of the controller or of a rollback.
    pub fn start_member(&mut self, place: usize) {
        let is_unrelated = has_unrelated_data(self, place);
        let machine = &mut self.machines[place];
        machine.unit.failed = None;
        machine.unit.restarts = 0;
        if machine.process.is_none() {
            if self.plays_state && machine.has_old_unit() && machine.disk.data.is_none() && !machine.is_joining_pod() {
                self.invariants.report(3, format!("the adopted unit of node{:02} was started without data", place + 1));
            }
            self.invariants
                .check_start(place, is_unrelated || machine.disk.data.as_ref().is_some_and(|data| data.foreign));
            machine.started_by_us = true;
            self.launch(place);
        }
    }

    /// The script that rolls the last change back: on request of the controller if `now`, or else when the host's timer
    /// expires.
    pub fn rollback(&mut self, place: usize, now: bool) {
        self.clear_facts(place);
        let healthy = self.is_healthy(place);
        let machine = &mut self.machines[place];
        let (changed, active) = (machine.disk.active_digest(), machine.disk.active.clone());
        let fallback = machine.disk.newer.clone().or_else(|| machine.disk.fallback.clone());
        let Some(fallback) = fallback.filter(|fallback| machine.disk.generations.contains_key(fallback)) else {
            return;
        };
        if !now && machine.runs() == changed.as_deref() && healthy {
            machine.disk.confirm();
            machine.dependent.start_and_unlist();
            self.record(|| format!("node{:02}: the timer confirms the change", place + 1));
            return;
        }
        self.record(|| format!("node{:02}: the change is rolled back", place + 1));
        let machine = &mut self.machines[place];
        let minor = |machine: &crate::machine::Machine| machine.disk.files().map_or(0, |files| files.release.minor);
        let new = minor(machine);
        if machine.disk.newer.is_some() && machine.runs() == Some(digest_of(&fallback)) {
            machine.disk.previous.clone_from(&active);
        }
        machine.disk.active = Some(fallback);
        machine.install_unit();
        let (mut before, old) = (machine.disk.active_digest(), minor(machine));
        if machine.runs() != before.as_deref() {
            self.stop_member(place, now);
            self.start_member(place);
            // If the cluster version has risen, the old binary refuses to start, so the new one has to continue.
            let cluster = self.machines[place].disk.data.as_ref().map(|data| data.cluster);
            let raised =
                self.clusters.iter().find(|raised| Some(raised.id) == cluster).map_or(0, |cluster| cluster.minor);
            if old != new && old < raised {
                self.machines[place].disk.active = active;
                self.machines[place].install_unit();
                self.stop(place);
                self.start_member(place);
                before.clone_from(&changed);
            }
        }
        if !now {
            self.machines[place].dependent.start_and_unlist();
        }
        let disk = &mut self.machines[place].disk;
        if disk.newer.take().is_none() {
            disk.fallback = None;
        }
        if now {
            disk.rolled_back = None;
        } else if before != changed {
            disk.rolled_back = changed;
        }
        disk.rollback = false;
        disk.prune();
        self.settle();
    }
}

/// The name of a step in the trace, without large values.
pub fn name(step: &Step) -> String {
    let text = format!("{step:?}");
    if text.len() < 40 { text } else { text.split(['{', '"']).next().unwrap_or_default().to_owned() }
}
