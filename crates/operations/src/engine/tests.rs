//! The engine with one member whose behaviour is written beforehand.

use super::{Engine, Preview, Run, World};
use crate::playbook::Playbook;
use crate::tasks::{Applied, ControllerTaskKind, HostTaskKind};
use common::error::{ExitStatus, Explain as _};
use diagnosis::why::Why;
use etcd::api::CallError;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::gate::gate;
use model::cluster::health::ClusterHealth;
use model::cluster::scene::{Scene, crash, starting, stop};
use model::cluster::testing::State::*;
use model::cluster::testing::{State, cluster};
use model::cluster::{Change, Cluster, HostNode, Needs, after};
use model::host::facts::ConfigFolder;
use model::host::{HostFacts, digest_of};
use model::inventory::Host;
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

const HEALTHY: [State; 3] = [Follows, Leads, Follows];

/// What `node02` logs at each start if it does not answer.
const REMOVED: &str =
    r#"{"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}"#;

/// A cluster of which only `node01` is changed.
struct Bench {
    scene: Scene,
    stop: watch::Sender<bool>,
    /// The facts about `node01`.
    facts: RefCell<HostFacts>,
    members: RefCell<Arc<ClusterHealth>>,
    /// The tasks that were applied, and `rollback`.
    done: RefCell<Vec<&'static str>>,
    looks: Cell<usize>,
    /// How much a process that is starting works between two observations, and after how many it is ready.
    work: u64,
    ready_after: usize,
    /// What the journals show.
    why: Option<Why>,
    /// How a task on the controller fails.
    call_error: Option<CallError>,
    /// How many writes such a task makes before that, and how many the run has made.
    writes_per_task: u64,
    writes: Cell<u64>,
    /// What follows from everything that is done, from every observation in a wait (`look`) and after every change (`forget`).
    follows: fn(&Self, &str),
}

impl Bench {
    fn new(scene: Scene, follows: fn(&Self, &str)) -> Self {
        let facts = (*scene.facts["node01"]).clone();
        Self {
            scene,
            stop: watch::Sender::new(false),
            facts: RefCell::new(facts),
            members: RefCell::new(Arc::new(cluster(&HEALTHY))),
            done: RefCell::default(),
            looks: Cell::default(),
            work: 0,
            ready_after: 0,
            why: None,
            call_error: None,
            writes_per_task: 0,
            writes: Cell::default(),
            follows,
        }
    }

    /// From now on, the members and `node01` are like this.
    fn becomes(&self, states: &[State], change: impl FnOnce(&mut HostFacts)) {
        *self.members.borrow_mut() = Arc::new(cluster(states));
        change(&mut self.facts.borrow_mut());
    }

    /// Everything is as it was at first, and confirmed.
    fn recovers(&self) {
        let before = (*self.scene.facts["node01"]).clone();
        self.becomes(&HEALTHY, |facts| {
            *facts = HostFacts { config: ConfigFolder { fallback: None, ..before.config }, ..before }
        });
    }

    async fn run(&self, mode: &str, tasks: &str, dry: bool) -> Run {
        let text =
            format!("name: test\nplays:\n  - name: Play\n    mode: {mode}\n    hosts: node01\n    tasks: [{tasks}]\n");
        let playbook = Playbook::parse("test.yaml", &text).unwrap();
        if dry {
            self.run_in(&Preview { world: self, foreseen: &RefCell::default() }, &playbook).await
        } else {
            self.run_in(self, &playbook).await
        }
    }

    async fn run_in(&self, world: &impl World, playbook: &Playbook) -> Run {
        let engine = Engine {
            world,
            inventory: &self.scene.inventory,
            report: &drop,
            health_timeout: Duration::from_secs(60),
            gate,
            restriction: None,
            outage: false,
            playbook,
            forks: 1,
            limit: &[],
            unreached_hosts: &[],
            ask: None,
            stop: self.stop.subscribe(),
        };
        engine.run().await.unwrap()
    }

    fn does(&self, what: &'static str) {
        self.done.borrow_mut().push(what);
        (self.follows)(self, what);
    }
}

impl World for Bench {
    async fn observe(&self, _: Option<&Host>, _: Needs, _: Option<Instant>) -> Result<Cluster<'_>, TaskError> {
        let mut cluster = self.scene.cluster();
        cluster.facts.replace("node01", Arc::new(self.facts.borrow().clone()));
        let members = self.members.borrow().clone();
        if members.member("node02").is_some_and(|member| member.probe.report.is_err()) {
            let mut facts = (*self.scene.facts["node02"]).clone();
            crash(&mut facts);
            facts.service.journal = REMOVED.into();
            cluster.facts.replace("node02", Arc::new(facts));
        }
        cluster.members = Some(members);
        Ok(cluster)
    }

    async fn forget(&self, host: &Host, changed: bool) {
        if host.name == "node01" {
            self.looks.update(|looks| looks + usize::from(!changed));
            (self.follows)(self, if changed { "forget" } else { "look" });
        }
    }

    async fn probe(&self, _host: &Host, _script: &str) -> Result<i64, TaskError> {
        Ok(0)
    }

    async fn apply(&self, task: &HostTaskKind, _node: &HostNode<'_>) -> Result<Applied, TaskError> {
        self.does(task.name());
        Ok(Applied { look_now: true, ..Applied::default() })
    }

    async fn apply_on_controller(&self, _task: &ControllerTaskKind, _cluster: &Cluster<'_>) -> Result<(), TaskError> {
        self.writes.set(self.writes.get() + self.writes_per_task);
        self.call_error.clone().map_or(Ok(()), |source| Err(TaskError::Member { member: "node02".into(), source }))
    }

    fn writes(&self) -> u64 {
        self.writes.get()
    }

    async fn roll_back(&self, _host: &Host) -> Result<Applied, TaskError> {
        self.does("rollback");
        Ok(Applied::default())
    }

    async fn why(&self, _host: &Host) -> Option<Why> {
        self.why.clone()
    }

    async fn ending_clients(&self) -> Vec<String> {
        (self.follows)(self, "order");
        Vec::new()
    }
}

/// The exit status and the words of the only failure.
fn ended(run: &Run) -> (ExitStatus, String) {
    let [failure] = &run.failures[..] else { panic!("{:?}", run.failures) };
    (failure.exit(), failure.source.to_string())
}

/// The last change is not confirmed. Before it, the member had this version.
fn unconfirmed(version: &str) -> Scene {
    let scene = Scene::deployed();
    let before = scene.desired().as_generation(&format!("/opt/etcd/releases/{version}"));
    scene.facts(|facts| {
        facts.config.generations.insert("older-1".into(), before);
        facts.config.fallback = Some("older-1".into());
    })
}

const ROLLED_BACK: &str = "the change was rolled back, and the member is healthy again";

#[tokio::test(start_paused = true)]
async fn an_interruption_waits_for_the_end_of_a_rollback() {
    let bench = Bench::new(unconfirmed("3.5.16"), |bench, what| match what {
        "restart" => bench.becomes(&[Down, Leads, Follows], crash),
        "rollback" => {
            bench.stop.send_replace(true);
            bench.recovers();
            bench.becomes(&HEALTHY, |facts| starting(facts, Some("older")));
        }
        "look" if bench.looks.get() > 3 => bench.recovers(),
        _ => {}
    });
    let run = bench.run("rolling", "restart: { always: true }", false).await;
    assert_eq!(ended(&run), (ExitStatus::RolledBack, ROLLED_BACK.to_owned()));
    assert_eq!(*bench.done.borrow(), ["restart", "rollback"]);
}

/// Without that, the others would be down until the time limit for the changed member.
#[tokio::test(start_paused = true)]
async fn a_change_is_rolled_back_at_once_if_the_member_turns_away_another() {
    // The member has a quorum with the third one, or not.
    for serves in [true, false] {
        let bench = Bench::new(unconfirmed("3.5.16"), |bench, what| match what {
            "restart" if bench.ready_after > 0 => bench.becomes(&[Follows, Down, Leads], |_| {}),
            "restart" => bench.becomes(&[NoLeader, Down, NoLeader], |_| {}),
            "rollback" => {
                bench.recovers();
                bench.becomes(&HEALTHY, |facts| starting(facts, Some("older")));
            }
            "look" if bench.done.borrow().last() == Some(&"rollback") => bench.recovers(),
            _ => {}
        });
        let bench = Bench { ready_after: serves.into(), ..bench };
        let begun = Instant::now();
        let run = bench.run("rolling", "restart: { always: true }", false).await;
        assert_eq!(ended(&run), (ExitStatus::RolledBack, ROLLED_BACK.to_owned()), "{serves}");
        let cause = std::error::Error::source(&run.failures[0].source).unwrap().to_string();
        assert_eq!(cause, "since this member was changed, etcd on `node02` exits: it is taken for a removed member");
        assert!(begun.elapsed() < Duration::from_secs(10), "{:?}", begun.elapsed());
    }
}

/// The members agree on the newer version while the host rolls back, so that it keeps the change.
#[tokio::test(start_paused = true)]
async fn a_host_that_had_to_keep_its_change_is_not_reported_as_rolled_back() {
    let bench = Bench::new(unconfirmed("3.4.23").agreed("3.4.0"), |bench, what| match what {
        "restart" => bench.becomes(&[Down, Leads, Follows], crash),
        "rollback" => bench.recovers(),
        _ => {}
    });
    let run = bench.run("rolling", "restart: { always: true }", false).await;
    let words =
        "the change cannot be rolled back: the cluster version is 3.5.0, and etcd 3.4.23 refuses to start with it";
    assert_eq!(ended(&run), (ExitStatus::Failed, words.to_owned()));
    assert_eq!(*bench.done.borrow(), ["restart", "rollback"]);
}

/// The change was not the cause, and the process keeps running.
#[tokio::test(start_paused = true)]
async fn an_interruption_between_activation_and_restart_rolls_the_files_back() {
    let bench = Bench::new(Scene::deployed().wanting_another_setting(), |bench, what| match what {
        "activate" => {
            bench.stop.send_replace(true);
            let cluster = bench.scene.cluster();
            let next = after(&bench.scene.node(&cluster), Change::Activate);
            let fallback = next.config.previous.clone();
            assert_eq!(next.running_generation(), fallback.as_deref().map(digest_of));
            bench.becomes(&[Follows, NoLeader, Leads], |facts| {
                *facts = HostFacts { config: ConfigFolder { fallback, ..next.config }, ..next }
            });
        }
        "rollback" => bench.recovers(),
        _ => {}
    });
    let run = bench.run("rolling", "activate, restart", false).await;
    assert_eq!(ended(&run), (ExitStatus::Interrupted, ROLLED_BACK.to_owned()));
    assert_eq!(*bench.done.borrow(), ["activate", "rollback"]);
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_wait_is_no_reason_for_a_rollback() {
    for mode in ["parallel", "sequence"] {
        let scene = unconfirmed("3.5.16").facts(|facts| starting(facts, None));
        let bench = Bench::new(scene, |bench, what| {
            if what == "look" {
                bench.stop.send_replace(true);
            }
        });
        let run = bench.run(mode, "start", false).await;
        assert_eq!(ended(&run), (ExitStatus::Interrupted, "interrupted".to_owned()), "{mode}");
        assert!(bench.done.borrow().is_empty(), "{mode}");
    }
}

/// systemd starts the member between the check and the gate, which refuses then, since another member is down.
#[tokio::test(start_paused = true)]
async fn a_member_that_came_up_by_itself_is_not_restarted() {
    for (comes_up, mode) in [true, false].into_iter().flat_map(|up| ["rolling", "parallel"].map(|mode| (up, mode))) {
        let bench = Bench::new(Scene::deployed(), |bench, what| {
            if what == "forget" && bench.ready_after > 0 {
                *bench.facts.borrow_mut() = (*bench.scene.facts["node01"]).clone();
            }
        });
        bench.becomes(&[Follows, Leads, Down], crash);
        let bench = Bench { ready_after: comes_up.into(), ..bench };
        let run = bench.run(mode, "restart", false).await;
        assert_eq!(run.failures.is_empty(), comes_up, "{mode}: {:?}", run.failures);
        assert!(bench.done.borrow().is_empty());
    }
}

/// Between the observation for the order and the one for the gate, systemd starts the crashed member again.
#[tokio::test(start_paused = true)]
async fn a_member_that_crashes_at_every_start_is_down_for_the_gate() {
    let bench = Bench::new(Scene::deployed(), |bench, what| match what {
        "order" => bench.becomes(&[Down, NoLeader, Down], |facts| starting(facts, None)),
        "restart" => bench.recovers(),
        _ => {}
    });
    bench.becomes(&[Down, NoLeader, Down], crash);
    let run = bench.run("rolling", "restart", false).await;
    assert!(run.failures.is_empty(), "{:?}", run.failures);
    assert_eq!(*bench.done.borrow(), ["restart"]);
}

/// With a large database a start takes longer than `--health-timeout`.
#[tokio::test(start_paused = true)]
async fn a_start_has_time_as_long_as_it_makes_progress() {
    // The work between two observations, and the number of observations after which the member is ready.
    for (work, ready_after, want, least_seconds) in
        [(100, 100, "", 140), (100, usize::MAX, "StartsTooLong", 600), (1, usize::MAX, "TimedOut", 60)]
    {
        let bench = Bench::new(unconfirmed("3.5.16"), |bench, what| match what {
            "restart" => bench.becomes(&[Down, Leads, Follows], |facts| {
                let digest = facts.running_generation().map(str::to_owned);
                starting(facts, digest.as_deref());
                facts.service.work = Some(0);
            }),
            "look" if bench.looks.get() == bench.ready_after => bench.recovers(),
            "look" => {
                let mut facts = bench.facts.borrow_mut();
                facts.service.work = facts.service.work.map(|before| before + bench.work);
            }
            _ => {}
        });
        let bench = Bench { work, ready_after, ..bench };
        let begun = Instant::now();
        let run = bench.run("rolling", "restart: { always: true }", false).await;
        let said = format!("{:?}", run.failures);
        assert_eq!(run.failures.is_empty(), want.is_empty(), "{said}");
        assert!(said.contains(want), "{said}");
        assert!(begun.elapsed() >= Duration::from_secs(least_seconds), "{want}: {:?}", begun.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_plan_has_members_that_are_down() {
    for change in [stop as fn(&mut HostFacts), crash] {
        let bench = Bench::new(Scene::deployed(), |_, _| {});
        bench.becomes(&[Down, Leads, Follows], change);
        let run = bench.run("rolling", "restart: { always: true }", true).await;
        assert!(run.failures.is_empty(), "{:?}", run.failures);
        let pending: Vec<_> = run.plan.pending.iter().map(|pending| pending.summary.text.as_str()).collect();
        assert_eq!(pending, ["start etcd, which is down"]);
        let gates: Vec<_> = run.plan.rolling.iter().map(|turn| turn.gate.as_str()).collect();
        assert_eq!(gates, ["3 voters, 2 healthy, 2 needed: 0 to spare"]);
        assert!(bench.done.borrow().is_empty());
    }
}

/// Later steps follow from earlier ones, although nothing is changed.
#[tokio::test(start_paused = true)]
async fn a_plan_foresees_what_follows_from_its_changes() {
    for (scene, mode, tasks, want) in [
        (Scene::deployed().wanting_another_setting(), "rolling", "activate, restart", &["activate", "restart"][..]),
        (Scene::fresh(), "parallel", "activate, start, restart", &["activate", "start"]),
        (unconfirmed("3.5.16"), "rolling", "activate_previous, restart", &["activate_previous", "restart"]),
    ] {
        let run = Bench::new(scene, |_, _| {}).run(mode, tasks, true).await;
        assert!(run.failures.is_empty(), "{:?}", run.failures);
        let mut planned: Vec<&str> = run.plan.pending.iter().map(|pending| pending.task.as_str()).collect();
        planned.dedup();
        assert_eq!(planned, want, "{tasks}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_has_time_as_long_as_its_snapshot_grows() {
    // The snapshot grows for 500 observations, which take longer than any start may.
    for (ready_after, stalls) in [(500, false), (usize::MAX, true)] {
        let bench = Bench::new(Scene::deployed(), |bench, what| match what {
            "restart" => bench.becomes(&[Down, Leads, Follows], |facts| {
                let digest = facts.running_generation().map(str::to_owned);
                starting(facts, digest.as_deref());
            }),
            "look" if bench.looks.get() >= bench.ready_after => bench.recovers(),
            "look" => {
                bench.facts.borrow_mut().service.incoming_snapshot = u64::try_from(bench.looks.get().min(500)).ok()
            }
            _ => {}
        });
        let bench = Bench { ready_after, ..bench };
        let begun = Instant::now();
        let run = bench.run("rolling", "restart: { always: true }", false).await;
        assert!(begun.elapsed() > Duration::from_secs(700), "{:?}", run.failures);
        assert_eq!(run.failures.len(), usize::from(stalls), "{:?}", run.failures);
        for failure in &run.failures {
            let TaskError::Turn(TurnError::TimedOut { waited_for, limit, .. }) = &failure.source else {
                panic!("{failure:?}")
            };
            assert_eq!(waited_for, "the leader's snapshot stopped arriving after 500 bytes");
            assert!(begun.elapsed().abs_diff(*limit) < Duration::from_secs(5), "{limit:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failing_handshakes_are_no_progress() {
    let line =
        r#"{"level":"warn","msg":"rejected connection","error":"tls: \"10.19.0.55\" does not match any of DNSNames"}"#;
    for (age, is_cut_short) in [(0.1, true), (100.0, false)] {
        let mut bench = Bench::new(unconfirmed("3.5.16"), |bench, what| match what {
            "restart" => bench.becomes(&[Down, Leads, Follows], |facts| {
                let digest = facts.running_generation().map(str::to_owned);
                starting(facts, digest.as_deref());
                facts.service.work = Some(0);
            }),
            "look" => bench.facts.borrow_mut().service.work.iter_mut().for_each(|work| *work += 100),
            _ => {}
        });
        let told = etcd::journal::most_specific([line].into_iter()).unwrap();
        bench.why = Some(Why { said_by: "node02".to_owned(), age, told, from: None });
        let begun = Instant::now();
        let said = format!("{:?}", bench.run("rolling", "restart: { always: true }", false).await.failures);
        assert_eq!(said.contains("WrongDnsName"), is_cut_short, "{said}");
        assert_eq!(begun.elapsed() < Duration::from_secs(200), is_cut_short, "{:?}", begun.elapsed());
    }
}

/// The last line of a run says "nothing was changed" unless the run has touched something.
#[tokio::test(start_paused = true)]
async fn a_failed_change_of_the_cluster_counts_unless_it_was_refused() {
    let (call, limit) = ("alarm disarm", Duration::from_secs(5));
    let playbook =
        Playbook::parse("test.yaml", "name: test\nplays: [{ name: Play, hosts: controller, tasks: [disarm_alarm] }]")
            .unwrap();
    for (call_error, counts) in [
        (Some(CallError::Timeout { call, limit }), true),
        (Some(CallError::Broken { call, reason: "reset".into() }), true),
        (Some(CallError::Refused { call, message: "permission denied".into() }), false),
        (Some(CallError::Refused { call, message: "etcdserver: request timed out".into() }), true),
        (Some(CallError::Refused { call, message: "etcdserver: server stopped".into() }), true),
        (Some(CallError::leader_change(call)), true),
        (Some(CallError::Tcp("refused".into())), false),
        // The call succeeds, and the alarm stays.
        (None, true),
    ] {
        let bench = Bench { call_error, ..Bench::new(Scene::deployed(), |_, _| {}) };
        bench.becomes(&[Follows, Leads, Alarm("NOSPACE")], |_| {});
        let run = bench.run_in(&bench, &playbook).await;
        assert_eq!((run.failures.len(), run.touched), (1, counts), "{:?}", run.failures);
    }

    // A refusal does not undo the task's earlier calls.
    let call_error = Some(CallError::Refused { call, message: "permission denied".into() });
    let bench = Bench { call_error, writes_per_task: 1, ..Bench::new(Scene::deployed(), |_, _| {}) };
    bench.becomes(&[Follows, Leads, Alarm("NOSPACE")], |_| {});
    assert!(bench.run_in(&bench, &playbook).await.touched);
}
