//! A finding or a refusal keeps only the commands whose preview succeeds on the observed cluster.

use super::answers::Knowledge;
use super::preview::{DryRun, preview_command};
use super::repair_sentences::align_fixes_with_preview;
use crate::planner::copies::{RestoreChoice, list_restore_choices};
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::guards::adopted::find_restriction;
use crate::planner::repair::{findings, leave_takeover_fixes_to_user};
use crate::planner::take_over::format_error_with_hint;
use backup::LATEST;
use common::error::line;
use diagnosis::command::{Command, Source};
use diagnosis::finding::{Finding, Severity};
use diagnosis::kubeadm::has_read_only_pods;
use diagnosis::refusal::{Joint, Refusal, Step};
use diagnosis::remedy::Remedy;
use diagnosis::{Details, kubeadm};
use hosts::fleet::TaskError;
use model::cluster::{Cluster, Restriction};

/// Returns why the command would be refused or fail now, or `None` if its preview succeeds.
fn refusal(command: &Command, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<TaskError>, Halt> {
    let dry_run = preview_command(command, Knowledge { cluster, evidence })?;
    Ok(dry_run.into_obstacle(command))
}

/// Returns a `start` that is limited to the members which can start, or `None` if there is no such member.
fn limit_start_to_able_members(known: Knowledge<'_>) -> Result<Option<Command>, Halt> {
    let DryRun::Ended(preview) = preview_command(&Command::START, known)? else { return Ok(None) };
    let started_hosts: Vec<String> = preview.run.plan.hosts().into_iter().map(str::to_owned).collect();
    if started_hosts.is_empty() {
        return Ok(None);
    }
    Ok(Some(Command::Start(started_hosts)))
}

/// The command as it would be accepted, which may be with `--take-over`, or why it is refused.
fn runnable(command: &Command, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Result<Command, TaskError>, Halt> {
    // Advice means the members' earlier files, to which a mere clean-up does not return.
    if *command == Command::Rollback && cluster.last_deploy_changed_no_member(evidence.ask_for_failed_deploys()?) {
        return runnable(&Command::RollbackLastApplied, cluster, evidence);
    }
    let Some(error) = refusal(command, cluster, evidence)? else { return Ok(Ok(command.clone())) };
    if *command == Command::START
        && let Some(limited_start) = limit_start_to_able_members(Knowledge { cluster, evidence })?
    {
        return runnable(&limited_start, cluster, evidence);
    }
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

/// Whether the command keeps the data of members, unlike the restore of a backup.
fn is_choice_of_surviving_data(command: &Command) -> bool {
    matches!(command, Command::Restore(Source::Survivor(_), _) | Command::ReplaceDiscarding(_) | Command::TakeOver)
}

/// Takes the commands that would be refused out of a finding. If none is left, the finding says why.
pub(super) fn drop_refused(finding: &mut Finding, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let mut refused = None;
    for remedy in std::mem::take(&mut finding.remedies) {
        if let Remedy::Hint(refusal) = &remedy {
            finding.remedies.push(Remedy::hint_of(checked(refusal, cluster, evidence)?));
            continue;
        }
        let Some(command) = remedy.command() else {
            finding.remedies.push(remedy);
            continue;
        };
        match runnable(command, cluster, evidence)? {
            Ok(same) if same == *command => finding.remedies.push(remedy),
            Ok(other) => finding.remedies.push(remedy.with_command(other)),
            // In silence, the user would take a choice that loses more for the only one.
            Err(error) if is_choice_of_surviving_data(command) => {
                let lead = format!("`{command}` would help, but is refused");
                finding.remedies.push(Remedy::text(why_not(&lead, &error, cluster, evidence)?));
            }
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

/// The steps of a refusal. Where it advises the restore of `latest`, the copies that `latest` leaves out are named, too.
fn with_copies_that_lose_less(refusal: &Refusal, cluster: &Cluster<'_>) -> Result<Vec<(Joint, Step)>, Halt> {
    let mut steps = Vec::new();
    for (joint, step) in &refusal.steps {
        match step {
            Step::Run { before, command: latest @ Command::Restore(Source::Backup(name), without), after }
                if name == LATEST =>
            {
                let mut lead = (*joint, before.clone());
                for choice in list_restore_choices(cluster)? {
                    let (command, after) = match choice {
                        RestoreChoice::Latest => (latest.clone(), after.clone()),
                        RestoreChoice::LeftOut { source, loss } => {
                            (Command::Restore(source, without.clone()), format!(" {loss}"))
                        }
                    };
                    let (joint, before) = std::mem::replace(&mut lead, (Joint::Or, String::new()));
                    steps.push((joint, Step::Run { before, command, after }));
                }
            }
            _ => steps.push((*joint, step.clone())),
        }
    }
    Ok(steps)
}

/// A refusal without the commands that would be refused, too. If none is left, it says why in the place of the first.
pub(crate) fn checked(original: &Refusal, cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Refusal, Halt> {
    let mut checked = Refusal { steps: Vec::new(), ..original.clone() };
    let mut refused = None;
    for (joint, mut step) in with_copies_that_lose_less(original, cluster)? {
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

/// The findings with the steps that a user can take now, and without the commands that would be refused.
pub(crate) fn advice(cluster: &Cluster<'_>, evidence: &Evidence, details: &Details) -> Result<Vec<Finding>, Halt> {
    let mut findings = findings(cluster, evidence, details.clone())?;
    findings.retain(|finding| finding.severity != Severity::Effect);
    leave_takeover_fixes_to_user(cluster, &mut findings);
    align_fixes_with_preview(&mut findings, Knowledge { cluster, evidence })?;
    for finding in &mut findings {
        finding.remedies = finding.steps().cloned().collect();
    }
    if has_read_only_pods(cluster.inventory) {
        kubeadm::advise(&mut findings, cluster);
    }
    accepted(findings, cluster, evidence)
}

pub(super) fn accepted(
    mut findings: Vec<Finding>,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
) -> Result<Vec<Finding>, Halt> {
    findings.iter_mut().try_for_each(|finding| drop_refused(finding, cluster, evidence))?;
    Ok(findings)
}
