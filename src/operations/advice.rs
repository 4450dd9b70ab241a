//! Advice that runs: a finding keeps only the commands that [`next_pass`] accepts for the observed cluster.

use super::evidence::{Evidence, Halt, Need};
use super::next_pass::next_pass;
use super::pass::Pass;
use super::repair::{findings, without_takeover};
use super::request::{CertificateAction, Data, Intent, Request, TakeOver};
use super::site::Site;
use super::take_over::{restriction, with_hint};
use crate::backup::LATEST;
use crate::cluster::own_writes::Effort;
use crate::cluster::{Cluster, HostNode, Restriction};
use crate::desired::upgrade::Choice;
use crate::diagnosis::Details;
use crate::diagnosis::command::{Command, Source};
use crate::diagnosis::finding::{Finding, Severity};
use crate::diagnosis::kubeadm::{self, is_of_kubeadm};
use crate::diagnosis::observation::hosts_to_relay;
use crate::diagnosis::remedy::Remedy;
use crate::engine::World as _;
use crate::fleet::TaskError;
use crate::host::OtherHost;
use crate::inventory::Inventory;
use crate::playbook::{Playbook, Tasks};
use crate::tasks::{HostTaskKind, same_trust};
use common::error::{ExitStatus, Explain as _};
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
        Command::Upgrade(version) => {
            inventory = inventory.at(version);
            let upgrade = Choice { is_requested: true, ..Choice::default() };
            Intent::Deploy { playbook: Playbook::built_in("deploy")?, upgrade, prune: false }
        }
        Command::Repair => Intent::Repair,
        Command::Maintain => Intent::Maintain,
        Command::Rollback => Intent::Rollback,
        Command::Remove(host) => {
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
        discards_writes: matches!(command, Command::ReplaceDiscarding(_)),
        as_inventory: false,
        dry_run: false,
        nonce: 0,
    })
}

/// Fails if the checks with which the pass begins refuse a host.
fn preflight(pass: &Pass, cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let keeps = pass.scope.inventory.hosts.iter().any(|host| host.kept_certificates.is_some());
    if let Some(pki) = cluster.unfit_folder().filter(|_| pass.playbook.stages_config() && !keeps) {
        cluster.observed().try_for_each(|(host, facts)| same_trust(host, facts, &pki.ca, pki))?;
    }
    let Some(Tasks::Hosts { tasks, .. }) = pass.playbook.plays.first().map(|play| &play.tasks) else { return Ok(()) };
    let cluster = &Cluster { inventory: &pass.scope.inventory, ..cluster.clone() };
    for (host, facts) in cluster.observed().filter(|(host, _)| pass.limit.is_empty() || pass.limit.contains(&host.name))
    {
        for named in tasks.iter().filter(|named| matches!(named.task, HostTaskKind::Preflight(_))) {
            named.task.check(&HostNode { cluster, host, facts, turn: None, probe: None })?;
        }
    }
    Ok(())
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
        let passes =
            next_pass(&request, &Cluster { inventory: &request.inventory, ..cluster.clone() }, &evidence).passes?;
        // After a pass that fails, a repair goes on with its next remedy.
        let first = passes.first().filter(|_| !is_repair);
        first.map_or(Ok(()), |pass| preflight(pass, cluster).map_err(Halt::Refused))
    });
    match passes {
        Err(Halt::Needs(
            need @ (Need::Observation(_) | Need::Answers(_) | Need::Logs | Need::Quorum | Need::Backup),
        )) => Err(Halt::Needs(need)),
        Err(Halt::Refused(error)) if !is_repair || error.exit() != ExitStatus::Unhealthy => Ok(Some(error)),
        _ => Ok(None),
    }
}

/// Takes the commands that would be refused out of a finding. If none is left, the finding says why.
pub(super) fn drop_refused(finding: &mut Finding, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let (mut refused, restriction) = (None, restriction(cluster));
    for remedy in std::mem::take(&mut finding.remedies) {
        let Some(command) = remedy.command() else {
            finding.remedies.push(remedy);
            continue;
        };
        let Some(mut error) = refusal(command, cluster, evidence)? else {
            finding.remedies.push(remedy);
            continue;
        };
        if let Some(other) =
            command.taking_over().filter(|_| matches!(restriction, Some(Restriction::NotTakenOver { .. })))
        {
            let Some(again) = refusal(&other, cluster, evidence)? else {
                finding.remedies.push(remedy.with_command(other));
                continue;
            };
            error = again;
        }
        refused.get_or_insert((command.words().0, error));
    }
    let Some((name, error)) = refused.filter(|_| finding.remedies.iter().all(|remedy| remedy.command().is_none()))
    else {
        return Ok(());
    };
    match restriction {
        Some(Restriction::ReadOnly) => {
            finding.remedies.push(Remedy::text("etcd-ha only reads this cluster: correct it with what set it up"))
        }
        _ => finding.remedies.push(Remedy::text(format!("`{name}` would help, but is refused: {}", with_hint(&error)))),
    }
    Ok(())
}

/// The findings with the steps that a user can take now, and without the commands that would be refused.
pub(super) fn advice(cluster: &Cluster<'_>, evidence: &Evidence, details: &Details) -> Result<Vec<Finding>, Halt> {
    let mut findings = findings(cluster, evidence, details.clone())?;
    findings.retain(|finding| finding.severity != Severity::Effect);
    without_takeover(cluster, &mut findings);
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
pub(crate) async fn verify(site: &mut impl Site, known: Evidence, findings: &[Finding]) -> Option<Vec<Finding>> {
    search(site, known, |cluster, evidence| accepted(findings.to_vec(), cluster, evidence)).await
}

/// Finds out what `find` asks for, until it has its findings.
async fn search(
    site: &mut impl Site,
    known: Evidence,
    find: impl Fn(&Cluster<'_>, &Evidence) -> Result<Vec<Finding>, Halt>,
) -> Option<Vec<Finding>> {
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
