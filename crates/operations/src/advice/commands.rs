//! Advice that runs: a finding or a refusal keeps only the commands that [`next_pass`] accepts for the observed cluster.

use crate::engine::World as _;
use crate::planner::evidence::{Evidence, Halt, Need};
use crate::planner::guards::adopted::find_restriction;
use crate::planner::maintain::processes;
use crate::planner::next_pass::next_pass;
use crate::planner::pass::{self, Pass};
use crate::planner::repair::{findings, leave_takeover_fixes_to_user};
use crate::planner::take_over::format_error_with_hint;
use crate::playbook::{Playbook, Tasks};
use crate::request::{CertificateAction, Data, Intent, Request, TakeOver};
use crate::run::site::Site;
use crate::tasks::{HostTaskKind, same_trust};
use backup::LATEST;
use common::error::{ExitStatus, Explain as _, line};
use diagnosis::command::{Command, Source};
use diagnosis::finding::{Finding, Severity};
use diagnosis::kubeadm::is_of_kubeadm;
use diagnosis::observation::hosts_to_relay;
use diagnosis::refusal::{Refusal, Step};
use diagnosis::remedy::Remedy;
use diagnosis::{Details, kubeadm};
use hosts::fleet::TaskError;
use model::cluster::gate::{Closed, Gate, GateInput, gate};
use model::cluster::health::HealthIssue;
use model::cluster::own_writes::{Effort, OwnWrites};
use model::cluster::{Change, Cluster, HostNode, Restriction};
use model::desired::upgrade::Choice;
use model::host::OtherHost;
use model::inventory::Inventory;
use std::sync::Arc;
use std::time::Duration;

/// How long a command may take to find the remedies that it only prints.
const LIMIT: Duration = Duration::from_secs(20);

/// The request that the command line makes of a printed command.
fn request_for(command: &Command, inventory: &Inventory) -> Result<Request, Halt> {
    let taking_over =
        |command: &Command| Ok(Request { take_over: TakeOver::Rolling, ..request_for(command, inventory)? });
    let (mut inventory, mut limit) = (inventory.clone(), Vec::new());
    let deploy = |prune| -> Result<Intent, Halt> {
        Ok(Intent::Deploy { playbook: Playbook::built_in("deploy")?, upgrade: Choice::default(), prune })
    };
    let intent = match command.clone() {
        Command::Deploy(hosts) => {
            limit = hosts;
            deploy(false)?
        }
        Command::Prune => deploy(true)?,
        Command::TakeOver => return taking_over(&Command::DEPLOY),
        Command::TakingOver(command) => return taking_over(&command),
        Command::UpgradeAtOnce(version) => {
            return Ok(Request {
                take_over: TakeOver::WithOutage,
                ..request_for(&Command::Upgrade(version), &inventory)?
            });
        }
        Command::Upgrade(version) | Command::Downgrade(version) => {
            inventory = inventory.at(version);
            let upgrade =
                Choice { is_requested: true, downgrade: matches!(command, Command::Downgrade(_)), ..Choice::default() };
            Intent::Deploy { playbook: Playbook::built_in("deploy")?, upgrade, prune: false }
        }
        Command::Start(hosts) => {
            limit = hosts;
            Intent::Playbook(Playbook::built_in("start")?)
        }
        Command::Stop(hosts) => {
            limit = hosts;
            Intent::Stop
        }
        Command::Restart(hosts) => {
            limit = hosts;
            Intent::Playbook(Playbook::built_in("restart")?)
        }
        Command::ReplaceWithNew(host) => {
            let new_host = "NAME=192.0.2.1".parse();
            let new_host = new_host.map_err(|problem: String| TaskError::problem(ExitStatus::Usage, problem, ""))?;
            Intent::Replace { host, with: Some(new_host) }
        }
        Command::RebootAll => Intent::Playbook(Playbook::built_in("reboot-all")?),
        Command::Destroy => Intent::Destroy { data: false },
        Command::DiscardOld => Intent::Restore { data: Data::Current, without: Vec::new() },
        Command::RenewCa => Intent::Certificates { action: CertificateAction::Renew { ca: true }, allow_outage: true },
        Command::Supersede => Intent::Certificates { action: CertificateAction::Supersede, allow_outage: false },
        Command::Repair => Intent::Repair,
        Command::Maintain => Intent::Maintain,
        Command::Rollback => Intent::Rollback { last_applied: false },
        Command::RollbackLastApplied => Intent::Rollback { last_applied: true },
        Command::Remove(host) | Command::RemoveDiscarding(host) => {
            let host = host.parse().map_err(|problem: String| TaskError::problem(ExitStatus::Usage, problem, ""))?;
            Intent::Remove { host, forget: false }
        }
        Command::Replace(host) | Command::ReplaceDiscarding(host) => {
            limit.push(host.clone());
            Intent::Replace { host, with: None }
        }
        Command::Restore(source, without) => {
            let backup = |name, again| Data::Backup { name, again, other_cluster: false };
            let data = match source {
                Source::Latest => backup(Some(LATEST.to_owned()), true),
                Source::Backup(name) => backup(Some(name), false),
                Source::Interrupted => backup(None, false),
                Source::Before => Data::Before { allow_outage: false },
                Source::Survivor(from) => Data::Survivor { from },
            };
            Intent::Restore {
                data,
                without: inventory.hosts.extract_if(.., |host| without.contains(&host.name)).collect(),
            }
        }
        Command::Rotate(stage) => {
            let action = match stage {
                pki::Stage::Trust => CertificateAction::Rotate,
                pki::Stage::Abort => CertificateAction::Abort,
                _ => CertificateAction::Finish,
            };
            Intent::Certificates { action, allow_outage: false }
        }
        Command::NewCa { supersedes } => {
            let action = if supersedes { CertificateAction::Supersede } else { CertificateAction::Rotate };
            Intent::Certificates { action, allow_outage: true }
        }
    };
    Ok(Request {
        inventory: Arc::new(inventory),
        limit,
        intent,
        take_over: TakeOver::No,
        cuts_off_clients: false,
        discards_writes: matches!(command, Command::ReplaceDiscarding(_) | Command::RemoveDiscarding(_)),
        as_inventory: false,
        dry_run: false,
        nonce: 0,
    })
}

/// Fails if the checks with which the pass begins refuse a host.
fn preflight(pass: &Pass, cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let is_plain = pass.scope.restore.is_none() && pass.scope.leaving.is_none() && !pass.playbook.plays.is_empty();
    if is_plain && let Some(unfinished) = cluster.unfinished_restore() {
        return Err(Refusal::from(unfinished).into());
    }
    let keeps = pass.scope.inventory.hosts.iter().any(|host| host.kept_certificates.is_some());
    if let Some(pki) = cluster.unfit_folder().filter(|_| pass.playbook.stages_config() && !keeps) {
        cluster.observed().try_for_each(|(host, facts)| same_trust(host, facts, &pki.ca, pki))?;
    }
    let Some(Tasks::Hosts { tasks, .. }) = pass.playbook.plays.first().map(|play| &play.tasks) else { return Ok(()) };
    let cluster = &Cluster { inventory: &pass.scope.inventory, ..cluster.clone() };
    // A start of all members helps even if it is refused on some hosts.
    let decides = |task: &HostTaskKind| {
        matches!(task, HostTaskKind::Preflight(_) | HostTaskKind::CheckPrevious(_))
            || (matches!(task, HostTaskKind::Start(_)) && !pass.limit.is_empty())
    };
    for (host, facts) in cluster.observed().filter(|(host, _)| pass.limit.is_empty() || pass.limit.contains(&host.name))
    {
        for named in tasks.iter().filter(|named| decides(&named.task)) {
            named.task.check(&HostNode { cluster, host, facts, turn: None, probe: None })?;
        }
    }
    Ok(())
}

/// Fails if the pass takes out a member while there is no quorum.
fn require_quorum(pass: &Pass, cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let (Some(host), Some(health)) = (&pass.scope.leaving, cluster.members.as_deref()) else { return Ok(()) };
    let is_listed = health.member(host).is_some_and(|member| member.id.is_some())
        || health.unknown_hosts().iter().any(|other| other.name == *host);
    let input = GateInput { change: Change::RemoveMember, health, processes: &processes(cluster), quota: None };
    match gate(&input, host) {
        Gate::Refuse { reason, fix } if is_listed && !health.has_quorum() => Err(Refusal::of_gate(reason, fix).into()),
        _ => Ok(()),
    }
}

/// Fails if the pass adds a member while another voter does not serve.
fn require_other_voters(pass: &Pass, cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let (pass::Step::Join(host), Some(health)) = (&pass.step, cluster.members.as_deref()) else { return Ok(()) };
    let mut health = health.clone();
    // The gate would wait for a member that only lacks a leader, and not get to the one that is down.
    health.members.retain(|member| member.probe.host != *host && member.issue != Some(HealthIssue::NoLeader));
    let input = GateInput { change: Change::AddMember, health: &health, processes: &processes(cluster), quota: None };
    match gate(&input, host) {
        Gate::Refuse {
            reason:
                reason @ (Closed::NoQuorum { .. }
                | Closed::Down(..)
                | Closed::MayBeDown(..)
                | Closed::OutsiderNeeded(..)
                | Closed::Unhealthy(..)),
            fix,
        } => Err(Refusal::of_gate(reason, fix).into()),
        _ => Ok(()),
    }
}

/// Why the command would be refused now. A decision that gets as far as a snapshot or the clients counts as accepted, since that
/// takes too long to find out. So does a repair that only lists its choices.
fn refusal(command: &Command, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<TaskError>, Halt> {
    let is_repair = command.is_repair();
    let passes = request_for(command, cluster.inventory).and_then(|request| {
        // A recovery says how to lift sudo's log. Without it, the advice would only have a restore, which loses more.
        let mut evidence = Evidence { takes_over: Some(false), withheld_log: None, ..evidence.clone() };
        let facts = |name: &str| cluster.facts.of(name).required().ok().cloned();
        evidence.hosts.extend(cluster.inventory.hosts.iter().map(|host| (OtherHost::of(host), facts(&host.name))));
        // Clients and a member's own writes can only add reasons against these, so the check goes on without them.
        let changes_members =
            matches!(request.intent, Intent::Remove { .. } | Intent::Replace { .. }) && !request.discards_writes;
        if changes_members {
            evidence.clients.get_or_insert_default();
            evidence.connections.get_or_insert_default();
        }
        let passes = loop {
            match next_pass(&request, &Cluster { inventory: &request.inventory, ..cluster.clone() }, &evidence).passes {
                Err(Halt::Needs(Need::OwnWrites(suspect))) if changes_members => {
                    evidence.own_writes.push((*suspect, OwnWrites::None));
                }
                // No refusal depends on which candidate the source has.
                Err(Halt::Needs(Need::Release(candidates))) => evidence.assume_preferred_release(candidates),
                passes => break passes?,
            }
        };
        // After a pass that fails, a repair goes on with its next remedy.
        let first = passes.first().filter(|_| !is_repair);
        first.map_or(Ok(()), |pass| {
            preflight(pass, cluster)
                .and_then(|()| require_quorum(pass, cluster))
                .and_then(|()| require_other_voters(pass, cluster))
                .map_err(Halt::Refused)
        })
    });
    match passes {
        Err(Halt::Needs(
            need @ (Need::Observation(_) | Need::Answers(_) | Need::Logs | Need::Quorum | Need::Backup),
        )) => Err(Halt::Needs(need)),
        Err(Halt::Refused(error)) if !is_repair || error.exit() != ExitStatus::Unhealthy => Ok(Some(error)),
        _ => Ok(None),
    }
}

/// The command as it would be accepted, which may be with `--take-over`, or why it is refused.
fn runnable(command: &Command, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Result<Command, TaskError>, Halt> {
    // Advice means the members' earlier files, to which a mere clean-up does not return.
    if *command == Command::Rollback && cluster.last_deploy_changed_no_member(evidence.ask_for_failed_deploys()?) {
        return runnable(&Command::RollbackLastApplied, cluster, evidence);
    }
    let Some(error) = refusal(command, cluster, evidence)? else { return Ok(Ok(command.clone())) };
    Ok(match (command.taking_over(), find_restriction(cluster)) {
        (Some(other), Some(Restriction::NotTakenOver { .. })) => {
            refusal(&other, cluster, evidence)?.map_or(Ok(other), Err)
        }
        _ => Err(error),
    })
}

/// The step in the place of a refused command. It has the hint of that refusal, unless the hint leads to yet another one.
fn why_not(lead: &str, error: &TaskError, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<String, Halt> {
    if find_restriction(cluster) == Some(Restriction::ReadOnly) {
        return Ok("etcd-ha only reads this cluster: correct it with what set it up".to_owned());
    }
    let mut why = format_error_with_hint(error);
    for command in error.refusal().into_iter().flat_map(Refusal::commands) {
        if refusal(command, cluster, evidence)?.is_some() {
            why = line(error);
        }
    }
    Ok(format!("{lead}: {why}"))
}

/// Takes the commands that would be refused out of a finding. If none is left, the finding says why.
pub(crate) fn drop_refused(finding: &mut Finding, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let mut refused = None;
    for remedy in std::mem::take(&mut finding.remedies) {
        let Some(command) = remedy.command() else {
            finding.remedies.push(remedy);
            continue;
        };
        match runnable(command, cluster, evidence)? {
            Ok(same) if same == *command => finding.remedies.push(remedy),
            Ok(other) => finding.remedies.push(remedy.with_command(other)),
            Err(error) => _ = refused.get_or_insert((command.words().0, error)),
        }
    }
    if let Some((name, error)) = refused
        && finding.remedies.iter().all(|remedy| remedy.command().is_none())
    {
        finding.remedies.push(Remedy::text(why_not(
            &format!("`{name}` would help, but is refused"),
            &error,
            cluster,
            evidence,
        )?));
    }
    Ok(())
}

/// The command that removes the only member which the inventory lacks, if that does not serve.
fn removal_of_lost_outsider(cluster: &Cluster<'_>) -> Option<Command> {
    let [outsider] = &cluster.members.as_ref()?.unknown_hosts()[..] else { return None };
    if outsider.serves {
        return None;
    }
    Some(Command::Remove(format!("{}={}", outsider.name, outsider.address)))
}

/// A refusal without the commands that would be refused, too. If none is left, it says why in the place of the first.
pub(crate) fn checked(original: &Refusal, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Refusal, Halt> {
    let mut checked = Refusal { steps: Vec::new(), ..original.clone() };
    let mut refused = None;
    for (joint, mut step) in original.steps.iter().cloned() {
        if let Step::Run { before, command, after } = &mut step {
            // A prune ends with a deploy. If that is refused, the removal alone still helps.
            if *command == Command::Prune
                && let Some(removal) = removal_of_lost_outsider(cluster)
                && runnable(&Command::DEPLOY, cluster, evidence)?.is_err()
            {
                *command = removal;
            }
            match runnable(command, cluster, evidence)? {
                Ok(accepted) => *command = accepted,
                Err(error) => {
                    // The words around the command may have its condition, or say what it destroys.
                    let lead = format!("{before}`{command}`{after}, but that is refused now");
                    refused.get_or_insert((checked.steps.len(), joint, lead, error));
                    continue;
                }
            }
        }
        checked.steps.push((joint, step));
    }
    if let Some((place, joint, lead, error)) = refused
        && checked.commands().next().is_none()
    {
        checked.steps.insert(place, (joint, Step::Text(why_not(&lead, &error, cluster, evidence)?)));
    }
    Ok(checked)
}

/// Replaces each refusal by its [`checked`] form, unless it takes too long to find that out.
pub(crate) async fn check_refusals(site: &mut impl Site, refusals: Vec<&mut Refusal>) {
    let all: Option<Vec<Refusal>> = search(site, Evidence::default(), |cluster, evidence| {
        refusals.iter().map(|refusal| checked(refusal, cluster, evidence)).collect()
    })
    .await;
    for (refusal, checked) in refusals.into_iter().zip(all.unwrap_or_default()) {
        *refusal = checked;
    }
}

/// The findings with the steps that a user can take now, and without the commands that would be refused.
pub(crate) fn advice(cluster: &Cluster<'_>, evidence: &Evidence, details: &Details) -> Result<Vec<Finding>, Halt> {
    let mut findings = findings(cluster, evidence, details.clone())?;
    findings.retain(|finding| finding.severity != Severity::Effect);
    leave_takeover_fixes_to_user(cluster, &mut findings);
    for finding in &mut findings {
        finding.remedies = finding.steps().cloned().collect();
    }
    if is_of_kubeadm(cluster.inventory) {
        kubeadm::advise(&mut findings, cluster.inventory);
    }
    accepted(findings, cluster, evidence)
}

fn accepted(mut findings: Vec<Finding>, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<Finding>, Halt> {
    findings.iter_mut().try_for_each(|finding| drop_refused(finding, cluster, evidence))?;
    Ok(findings)
}

/// What a query has already found out about the members of this cluster.
#[must_use]
pub fn evidence_of(cluster: &Cluster<'_>, details: &Details) -> Evidence {
    let mut evidence = Evidence { in_quorum: details.in_quorum.clone(), ..Evidence::default() };
    evidence
        .answers
        .extend(hosts_to_relay(cluster).into_iter().map(|host| (host, None)).chain(details.relayed.clone()));
    evidence
        .refusing
        .extend(details.relayed.iter().filter(|(_, report)| report.is_none()).map(|(host, _)| host.clone()));
    evidence
}

/// The diagnosis of the site, with advice that runs. `None` if that takes too long.
pub async fn advise(site: &mut impl Site, mut known: Evidence, details: &Details) -> Option<Vec<Finding>> {
    known.needs.hashes = true;
    search(site, known, |cluster, evidence| advice(cluster, evidence, details)).await
}

/// These findings without the commands that would be refused. `None` if it takes too long to find that out.
pub async fn verify(site: &mut impl Site, known: Evidence, findings: &[Finding]) -> Option<Vec<Finding>> {
    search(site, known, |cluster, evidence| accepted(findings.to_vec(), cluster, evidence)).await
}

/// Finds out what `find` asks for, until it has its result.
async fn search<T>(
    site: &mut impl Site,
    known: Evidence,
    find: impl Fn(&Cluster<'_>, &Evidence) -> Result<T, Halt>,
) -> Option<T> {
    let mut evidence = Evidence { effort: Effort::Quick, ..known };
    let search = async {
        loop {
            let found = find(&site.world().observe(None, evidence.needs, None).await.ok()?, &evidence);
            match found {
                Err(Halt::Needs(need)) => site.find_out(need, &mut evidence).await.ok()?,
                found => return found.ok(),
            }
        }
    };
    tokio::time::timeout(LIMIT, Box::pin(search)).await.ok().flatten()
}
