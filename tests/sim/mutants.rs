//! Tests the simulation itself: each mutant breaks etcd-ha in one place, and one of its invariants has to detect
//! this. Each mutant has a known history. With `ETCD_HA_SIM_SEARCH=1`, which the full tier sets, a search has to find one.

use crate::combinations::run_combination;
use crate::diagnoses::run_diagnosis;
use crate::edits::{run_edits, seed_of};
use crate::enumeration::play_state;
use crate::outvoted::run_outvoted;
use crate::pods::{API_SERVERS, find_violation_in_replacement};
use crate::repairs::run_repair;
use crate::rollbacks::run_rollback;
use crate::runner::Runner;
use crate::scenario::{PlaybookKind, playbook};
use crate::shared::{Decided, ShowFacts};
use crate::trust::run_rotation;
use crate::{Play, from_environment, search};
use common::error::ExitStatus;
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use hosts::fleet::TaskError;
use model::cluster::bootstrap::{Found, membership};
use model::cluster::gate::{Closed, Gate, GateInput, MAX_LAG, Margin, gate};
use model::cluster::health::{AccessDenial, quorum};
use model::cluster::own_writes::OwnWrites;
use model::cluster::{Change, Cluster};
use model::desired::Founding;
use model::desired::config::{CLUSTER_ID, value_of};
use model::host::facts::{PathProblems, Service, TlsFiles};
use model::host::{HostFacts, Manifest};
use operations::playbook::{Playbook, Recipe, Tasks};
use operations::{
    CertificateAction, Data, Evidence, Halt, Intent, Next, NextPassFn, Pass, Request, Step, TakeOver, next_pass,
};
use std::sync::{Arc, OnceLock};

/// The maximum number of histories until a mutant is detected.
const MAX_HISTORIES: u64 = 10_000;

struct Mutant {
    what: &'static str,
    /// The seed of a history that detects the mutant. If a change of the program has altered that history, later ones are tried.
    from: u64,
    apply: fn(&mut Runner),
    /// The invariants that can detect it.
    invariants: &'static [u8],
}

const MUTANTS: [Mutant; 14] = [
    Mutant { what: "a gate that is always open", from: 20, apply: |runner| runner.gate = open, invariants: &[1] },
    Mutant {
        what: "a gate that does not wait",
        from: 1417,
        apply: |runner| runner.gate = impatient,
        invariants: &[1, 2],
    },
    Mutant { what: "a gate that only counts", from: 2681, apply: |runner| runner.gate = counting, invariants: &[2] },
    Mutant {
        what: "a bootstrap that ignores existing data",
        from: 88,
        apply: |runner| runner.decide = careless,
        invariants: &[3, 5],
    },
    Mutant { what: "a gate that gives no reason", from: 25, apply: |runner| runner.gate = silent, invariants: &[4] },
    Mutant {
        what: "a deploy that does not restart",
        from: 2,
        apply: |runner| runner.playbooks = hasty,
        invariants: &[4, 5],
    },
    Mutant {
        what: "members that are down are treated as missing",
        from: 1856,
        apply: |runner| runner.show = forgetful,
        invariants: &[5, 7],
    },
    Mutant {
        what: "a unit that starts members without data",
        from: 2760,
        apply: |runner| runner.guard = false,
        invariants: &[6],
    },
    Mutant {
        what: "members that join with a vote",
        from: 13,
        apply: |runner| runner.votes_at_once = true,
        invariants: &[1],
    },
    Mutant {
        what: "a removal that leaves etcd running",
        from: 18,
        apply: |runner| runner.next_pass = lax,
        invariants: &[5],
    },
    Mutant {
        what: "a removal that is never planned",
        from: 18,
        apply: |runner| runner.next_pass = keeping,
        invariants: &[8],
    },
    Mutant {
        what: "a deploy that gives no votes",
        from: 15,
        apply: |runner| runner.playbooks = without_votes,
        invariants: &[5],
    },
    Mutant {
        what: "an upgrade without raft snapshots",
        from: 50,
        apply: |runner| runner.playbooks = without_raft_snapshots,
        invariants: &[5],
    },
    Mutant { what: "a gate that is always closed", from: 2, apply: |runner| runner.gate = closed, invariants: &[5] },
];

/// Those that only a sequence of commands detects.
const MUTANTS_OF_SEQUENCES: [Mutant; 8] = [
    Mutant {
        what: "a run that forgets the units that it stopped",
        from: 10,
        apply: |runner| runner.show = without_dependents,
        invariants: &[22],
    },
    Mutant {
        what: "a restore that cannot be given up",
        from: 52,
        apply: |runner| runner.next_pass = stubborn,
        invariants: &[5],
    },
    Mutant {
        what: "a recovery from the oldest data",
        from: 642,
        apply: |runner| runner.next_pass = from_oldest,
        invariants: &[8],
    },
    Mutant {
        what: "a restore that hides its loss",
        from: 3,
        apply: |runner| runner.next_pass = secretive,
        invariants: &[9],
    },
    Mutant {
        what: "a restore that forgets the other hosts",
        from: 19,
        apply: |runner| runner.next_pass = heedless,
        invariants: &[10],
    },
    Mutant {
        what: "a restore that keeps the revision",
        from: 3,
        apply: |runner| runner.next_pass = without_bump,
        invariants: &[11],
    },
    Mutant { what: "a gate that refuses too late", from: 4, apply: |runner| runner.gate = late, invariants: &[12] },
    Mutant {
        what: "a preview with a playbook of its own",
        from: 20,
        apply: |runner| runner.next_pass = two_faced,
        invariants: &[15],
    },
];

#[test]
fn every_mutant_is_detected_by_its_invariant() {
    detect(Runner::run_history, MUTANTS);
}

#[test]
fn every_mutant_is_detected_by_a_sequence_of_commands() {
    detect(Runner::run_sequence, MUTANTS_OF_SEQUENCES);
}

#[test]
fn wrong_advice_of_a_repair_is_detected() {
    let mutant = |what, from, apply, invariants| Mutant { what, from, apply, invariants };
    detect(
        run_repair,
        [
            mutant("a repair that is never content", 1, |runner| runner.next_pass = gloomy, &[16]),
            mutant("a repair that offers a recovery too soon", 2, |runner| runner.next_pass = rash, &[17]),
        ],
    );
}

#[test]
fn a_wrong_diagnosis_is_detected() {
    fn without_stopped_members(finding: &mut Finding) {
        if finding.cause == Cause::Stopped {
            finding.demote();
        }
    }
    fn slow_ssh_as_lost_quorum(finding: &mut Finding) {
        if finding.cause == Cause::SlowSsh {
            *finding = Finding::fault(Cause::NoQuorum { able: 1, voters: 3 });
        }
    }
    let mutant = |what, from, apply, invariants| Mutant { what, from, apply, invariants };
    detect(
        run_diagnosis,
        [
            mutant("a diagnosis without stopped members", 1, |runner| runner.print = without_stopped_members, &[26]),
            mutant("slow SSH as a lost quorum", 24, |runner| runner.print = slow_ssh_as_lost_quorum, &[27]),
        ],
    );
}

#[test]
fn a_printed_command_that_is_refused_is_detected() {
    fn only_deploy(finding: &mut Finding) {
        finding.remedies = vec![Remedy::run("", Command::DEPLOY)];
    }
    let what = "advice that is always `deploy`";
    detect(run_combination, [Mutant { what, from: 1, apply: |runner| runner.print = only_deploy, invariants: &[13] }]);
}

#[test]
fn an_old_copy_that_lets_a_client_back_in_is_detected() {
    fn blind(facts: Arc<HostFacts>) -> Arc<HostFacts> {
        Arc::new(HostFacts {
            tls: TlsFiles { revoked: Default::default(), revocation_list: Vec::new(), ..facts.tls.clone() },
            ..(*facts).clone()
        })
    }
    let is_of_copy = |runner: &Runner, seed, trace| {
        let (violation, trace) = run_combination(runner, seed, trace);
        (violation.filter(|violation| violation.invariant == 18), trace)
    };
    let what = "a run that sees no revocation";
    detect(is_of_copy, [Mutant { what, from: 65, apply: |runner| runner.show = blind, invariants: &[18] }]);
}

#[test]
fn a_takeover_without_consent_is_detected() {
    fn bold(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        next_pass(&Request { take_over: TakeOver::Rolling, ..request.clone() }, cluster, evidence)
    }
    let is_of_takeover = |runner: &Runner, seed, trace| {
        let (violation, trace) = run_combination(runner, seed, trace);
        (violation.filter(|violation| violation.invariant == 19), trace)
    };
    let what = "a takeover that does not ask";
    detect(is_of_takeover, [Mutant { what, from: 41, apply: |runner| runner.next_pass = bold, invariants: &[19] }]);
}

#[test]
fn a_state_without_a_way_out_is_detected() {
    /// Names no step that a person has to take.
    fn drop_manual_steps(finding: &mut Finding) {
        finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Manual(..)));
    }
    /// Advises a repair for everything, also for what no repair can end.
    fn advise_only_repair(finding: &mut Finding) {
        finding.remedies = vec![Remedy::REPAIR];
    }
    /// Advises a recovery for everything, which a cluster with a quorum refuses.
    fn advise_only_recovery(finding: &mut Finding) {
        finding.remedies = vec![Remedy::Choose(Command::Restore(Source::Survivor(None), Vec::new()), String::new())];
    }
    let state = "3,ours,free/keeps-crashing".parse().unwrap();
    let mut runner = Runner::new();
    assert_eq!(play_state(&runner, &state).0, None);
    for mutant in [drop_manual_steps, advise_only_repair, advise_only_recovery] {
        runner.print = mutant;
        let (violation, trace) = play_state(&runner, &state);
        assert_eq!(violation.map(|violation| violation.invariant), Some(28), "{trace}");
    }
}

#[test]
fn an_outage_that_a_failed_restore_leaves_is_detected() {
    fn without_undo(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        with_passes(next_pass(request, cluster, evidence), |pass| {
            pass.scope.restore.iter_mut().for_each(|restore| restore.old_cluster = None)
        })
    }
    fn starting_all(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        with_passes(next_pass(request, cluster, evidence), |pass| {
            let old_cluster = pass.scope.restore.as_mut().and_then(|restore| restore.old_cluster.as_mut());
            old_cluster.into_iter().for_each(|old_cluster| old_cluster.stopped_members.clear());
        })
    }
    for mutant in [without_undo as NextPassFn, starting_all] {
        let mut runner = Runner::new();
        runner.next_pass = mutant;
        let violation = crate::failed_steps::find_violation_beside_a_stopped_member(&runner);
        assert_eq!(violation.map(|violation| violation.invariant), Some(31));
    }
}

#[test]
fn an_api_server_that_returns_too_early_or_never_is_detected() {
    /// Takes the manifest with which a member joins for kubeadm's own.
    fn without_temporary_manifest(mut facts: Arc<HostFacts>) -> Arc<HostFacts> {
        if let Some(pod) = &mut Arc::make_mut(&mut facts).service.pod
            && pod.manifest == Manifest::Temporary
        {
            pod.manifest = Manifest::InPlace;
        }
        facts
    }
    for (mutant, effect) in
        [(without_temporary_manifest as ShowFacts, "too early"), (without_dependents, "not all pods are back")]
    {
        let mut runner = Runner::new();
        runner.show = mutant;
        let (violation, trace) = find_violation_in_replacement(&runner).expect(effect);
        assert_eq!(violation.invariant, API_SERVERS, "{trace}: {violation:?}");
        assert!(violation.what.contains(effect), "{trace}: {violation:?}");
    }
}

#[test]
fn trust_in_the_majority_is_detected() {
    fn trusting(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        let mut evidence = evidence.clone();
        evidence.cluster.own_writes.iter_mut().for_each(|(_, found)| *found = OwnWrites::None);
        next_pass(request, cluster, &evidence)
    }
    let what = "a majority that counts as proof";
    detect(run_outvoted, [Mutant { what, from: 1, apply: |runner| runner.next_pass = trusting, invariants: &[20] }]);
}

#[test]
fn a_step_without_its_question_is_detected() {
    /// Rebuilds a member in a pass that needs no consent.
    fn unasked(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        let has_rebuilt = evidence.done.iter().any(|step| matches!(step, Step::Join(_)));
        with_passes(next_pass(request, cluster, evidence), |pass| {
            if !has_rebuilt && let Step::Repair(Fix::Rebuild, hosts) = &pass.step {
                pass.step = Step::Join(hosts[0].clone());
            }
        })
    }
    let is_of_consent: Play = |runner, seed, trace| {
        let (violation, trace) = run_repair(runner, seed, trace);
        (violation.filter(|violation| violation.invariant == 21), trace)
    };
    let what = "a repair that asks only once";
    detect(is_of_consent, [Mutant { what, from: 56, apply: |runner| runner.next_pass = unasked, invariants: &[21] }]);
}

#[test]
fn a_rollback_of_an_older_deploy_is_detected() {
    /// Has each host undo its own last change.
    fn per_host(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        let mut request = request.clone();
        if matches!(request.intent, Intent::Rollback { .. }) {
            request.intent = Intent::Playbook(Playbook::built_in("rollback").unwrap());
        }
        next_pass(&request, cluster, evidence)
    }
    let is_of_result: Play = |runner, seed, trace| {
        let (violation, trace) = run_rollback(runner, seed, trace);
        (violation.filter(|violation| violation.invariant == 8), trace)
    };
    let what = "a rollback of each host's last change";
    detect(is_of_result, [Mutant { what, from: 7, apply: |runner| runner.next_pass = per_host, invariants: &[8] }]);
}

#[test]
fn every_mutant_of_an_edit_is_detected() {
    fn unannounced(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        with_passes(next_pass(request, cluster, evidence), |pass| pass.client_effects.clear())
    }
    /// Finds no file of any setting missing.
    fn unchecked(facts: Arc<HostFacts>) -> Arc<HostFacts> {
        Arc::new(HostFacts {
            path_problems: PathProblems { missing_files: Default::default(), ..facts.path_problems.clone() },
            ..(*facts).clone()
        })
    }
    fn unmoved(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
        let task = if matches!(request.intent, Intent::Rollback { .. }) { "move_member" } else { "" };
        with_passes(next_pass(request, cluster, evidence), |pass| delete_task(task, &mut pass.playbook))
    }
    let mutant = |what, edit, apply, invariants| Mutant { what, from: seed_of(edit), apply, invariants };
    detect(
        run_edits,
        [
            mutant("a plan that hides a loss", "removed-name", |runner| runner.next_pass = unannounced, &[23]),
            mutant("a plan that hides an opening", "both", |runner| runner.next_pass = unannounced, &[23]),
            mutant(
                "a plan that ignores the hosts' certificates",
                "removed-name",
                |runner| runner.show = without_peer_certificate,
                &[29],
            ),
            mutant("a deploy that checks no files", "missing-key", |runner| runner.show = unchecked, &[24]),
            mutant(
                "a rollback that leaves the member list",
                "peer-port",
                |runner| runner.next_pass = unmoved,
                &[5, 25],
            ),
        ],
    );
}

/// The decision, with this hint in place of a repair's pass that `is_replaced` selects.
fn giving_up(mut next: Next, request: &Request, is_replaced: fn(&Pass) -> bool, hint: &str) -> Next {
    if matches!(request.intent, Intent::Repair) && next.passes.iter().flatten().any(is_replaced) {
        next.passes = Err(Halt::Refused(TaskError::problem(ExitStatus::Unhealthy, "it needs a person", hint)));
    }
    next
}

fn gloomy(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let is_last = |pass: &Pass| pass.step == Step::Play;
    giving_up(next_pass(request, cluster, evidence), request, is_last, "look at it")
}

fn rash(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let is_start =
        |pass: &Pass| matches!(pass.step, Step::Repair(Fix::Start, _)) && pass.scope.inventory.hosts.len() > 1;
    giving_up(next_pass(request, cluster, evidence), request, is_start, "choice: `etcd-ha recover -i prod.yaml`")
}

#[test]
fn a_rotation_that_leaves_a_member_out_is_detected() {
    let what = "a rotation that leaves a member out";
    detect(run_rotation, [Mutant { what, from: 1, apply: |runner| runner.next_pass = partial, invariants: &[14] }]);
}

/// Goes through all stages of a rotation in one run, without the first host.
fn partial(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let mut request = request.clone();
    if cluster.local.rotation == Some(pki::Stage::Clients) {
        request.intent = Intent::Certificates { action: CertificateAction::Finish, allow_outage: false };
    }
    with_passes(next_pass(&request, cluster, evidence), |pass| {
        if pass.step == Step::Certificates {
            pass.limit = pass.scope.inventory.hosts.iter().skip(1).map(|host| host.name.clone()).collect();
            pass.playbook = Recipe::from(pass.playbook.clone()).without_health().build();
        }
    })
}

fn detect(play: Play, mutants: impl IntoIterator<Item = Mutant>) {
    for Mutant { what, from, apply, invariants } in mutants {
        let first_seed = if from_environment("ETCD_HA_SIM_SEARCH") == Some(1) { 1 } else { from };
        let violation = search(play, first_seed, MAX_HISTORIES, || {
            let mut runner = Runner::new();
            apply(&mut runner);
            runner
        });
        let (seed, violation) = violation.unwrap_or_else(|| panic!("{what}: no history detected it"));
        eprintln!("{what}: seed {seed} breaks invariant {}: {}", violation.invariant, violation.what);
        assert!(invariants.contains(&violation.invariant), "{what}, seed {seed}: {violation:?}");
    }
}

fn go(scene: &GateInput<'_>) -> Gate {
    Gate::Go(Margin { voters: scene.health.voters(), healthy: scene.health.healthy() })
}

fn open(scene: &GateInput<'_>, _host: &str) -> Gate {
    go(scene)
}

fn impatient(scene: &GateInput<'_>, host: &str) -> Gate {
    match gate(scene, host) {
        Gate::Wait(_) => go(scene),
        answer => answer,
    }
}

/// Allows a change if the others have a quorum, even if some of them are still starting.
fn counting(scene: &GateInput<'_>, host: &str) -> Gate {
    let front = scene.health.front();
    let others = scene.health.members.iter().filter(|other| other.probe.host != host && other.issue.is_none());
    let reports = others.filter_map(|other| other.probe.report.as_ref().ok());
    let healthy = reports.filter(|report| front - report.status.applied_index.min(front) <= MAX_LAG).count();
    if healthy >= quorum(scene.health.voters()) { go(scene) } else { gate(scene, host) }
}

fn silent(scene: &GateInput<'_>, host: &str) -> Gate {
    match gate(scene, host) {
        Gate::Refuse { .. } => Gate::Refuse {
            reason: Closed::Denied(AccessDenial::Admin { problem: String::new(), has_ca_key: false }),
            fix: None,
        },
        answer => answer,
    }
}

fn closed(_scene: &GateInput<'_>, _host: &str) -> Gate {
    Gate::Refuse { reason: Closed::LastMember, fix: None }
}

/// Refuses to restart the second member, whose turn may come after others.
fn late(scene: &GateInput<'_>, host: &str) -> Gate {
    if host == "node02" && scene.change == Change::Restart { closed(scene, host) } else { gate(scene, host) }
}

/// Ignores data that does not belong to the cluster in the environment file.
fn careless(found: &[Found], fresh: Founding) -> Decided {
    let ours = |host: &Found| {
        let recorded = host.environment.as_deref().and_then(|text| value_of(text, CLUSTER_ID)?.parse().ok());
        recorded == host.wal.map(|wal| wal.cluster)
    };
    let mut found = found.to_vec();
    for host in found.iter_mut().filter(|host| !ours(host)) {
        (host.data, host.has_wal, host.wal) = (false, false, None);
    }
    membership(&found, fresh)
}

/// Treats a member that is not ready as missing, so that it is changed outside of a turn.
fn forgetful(facts: Arc<HostFacts>) -> Arc<HostFacts> {
    if facts.unit.ready() { facts } else { Arc::new(HostFacts { data: None, ..(*facts).clone() }) }
}

fn without_dependents(facts: Arc<HostFacts>) -> Arc<HostFacts> {
    Arc::new(HostFacts {
        service: Service { stopped_dependents: Default::default(), ..facts.service.clone() },
        ..(*facts).clone()
    })
}

/// Activates changes without restarting the members.
fn hasty(which: PlaybookKind) -> &'static Playbook {
    static DEPLOY: OnceLock<Playbook> = OnceLock::new();
    if which == PlaybookKind::Deploy { without("restart", which, &DEPLOY) } else { playbook(which) }
}

/// Removes a member, but does not stop it.
fn lax(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let mut next = next_pass(request, cluster, evidence);
    for pass in next.passes.iter_mut().flatten().filter(|pass| matches!(pass.step, Step::Leave(_))) {
        delete_task("retire_data", &mut pass.playbook);
    }
    next
}

/// Keeps the members that are to leave.
fn keeping(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let mut next = next_pass(request, cluster, evidence);
    if let Ok(passes) = &mut next.passes {
        passes.retain(|pass| !matches!(pass.step, Step::Leave(_)));
    }
    next
}

/// The decision for a request with other data to restore.
fn with_data(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence, change: impl Fn(&mut Data)) -> Next {
    let mut request = request.clone();
    if let Intent::Restore { data, .. } = &mut request.intent {
        change(data);
    }
    next_pass(&request, cluster, evidence)
}

/// Ignores `--again`.
fn stubborn(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let is_unfinished = cluster.last_restore().is_some_and(|last| last.unfinished().is_some());
    with_data(request, cluster, evidence, |data| match data {
        Data::Backup { again, .. } if is_unfinished => *again = false,
        _ => {}
    })
}

/// Takes the survivor whose log ends first.
fn from_oldest(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let oldest =
        evidence.cluster.logs.iter().flatten().min_by_key(|(_, wal)| wal.end.last()).map(|(host, _)| host.clone());
    with_data(request, cluster, evidence, |data| {
        if let Data::Survivor { from: from @ None } = data {
            from.clone_from(&oldest);
        }
    })
}

fn with_passes(mut next: Next, change: impl Fn(&mut Pass)) -> Next {
    next.passes.iter_mut().flatten().for_each(change);
    next
}

/// Leaves the restarts out of a dry run.
fn two_faced(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let task = if request.dry_run { "restart" } else { "" };
    with_passes(next_pass(request, cluster, evidence), |pass| delete_task(task, &mut pass.playbook))
}

fn secretive(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    with_passes(next_pass(request, cluster, evidence), |pass| pass.loss = None)
}

/// Neither disables nor notes the hosts that it leaves out.
fn heedless(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    with_passes(next_pass(request, cluster, evidence), |pass| delete_task("leave_out", &mut pass.playbook))
}

fn without_bump(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    with_passes(next_pass(request, cluster, evidence), |pass| {
        pass.scope.restore.iter_mut().for_each(|restore| restore.record.bump = 0)
    })
}

/// Leaves new members without a vote.
fn without_votes(which: PlaybookKind) -> &'static Playbook {
    static DEPLOY: OnceLock<Playbook> = OnceLock::new();
    if which == PlaybookKind::Deploy { without("promote_member", which, &DEPLOY) } else { playbook(which) }
}

/// Starts members on log entries that their new version does not understand.
fn without_raft_snapshots(which: PlaybookKind) -> &'static Playbook {
    static DEPLOY: OnceLock<Playbook> = OnceLock::new();
    if which == PlaybookKind::Deploy { without("take_raft_snapshots", which, &DEPLOY) } else { playbook(which) }
}

/// The playbook without one of its tasks, which is made once.
fn without(name: &str, which: PlaybookKind, made: &'static OnceLock<Playbook>) -> &'static Playbook {
    made.get_or_init(|| {
        let mut changed = playbook(which).clone();
        delete_task(name, &mut changed);
        changed
    })
}

fn delete_task(name: &str, playbook: &mut Playbook) {
    let mut plays = playbook.plays().to_vec();
    for play in &mut plays {
        match &mut play.tasks {
            Tasks::Hosts { tasks, .. } => tasks.retain(|task| task.task.name() != name),
            Tasks::Controller(tasks) => tasks.retain(|task| task.task.name() != name),
        }
    }
    let original = std::mem::replace(playbook, Playbook::new(&playbook.name, plays));
    playbook.expects_no_quorum = original.expects_no_quorum;
    playbook.advice_after_failure = original.advice_after_failure;
}

fn without_peer_certificate(mut facts: Arc<HostFacts>) -> Arc<HostFacts> {
    Arc::make_mut(&mut facts).tls.certificates.remove("peer");
    facts
}
