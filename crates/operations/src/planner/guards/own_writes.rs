//! Keeps each request from dropping a member's own writes, which the other members lack, unless the user has chosen that.

use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Pass, Step};
use crate::planner::repair::{dispute, is_left_out, own_writes, suspicion};
use crate::request::{Data, Intent, Request};
use crate::tasks::HostTaskKind;
use common::error::line;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::refusal::{Joint, Refusal, RestoreObstacle};
use model::cluster::bootstrap::split::Split;
use model::cluster::own_writes::{OwnWrites, Sides, Suspicion};
use model::cluster::{Cluster, SnapshotPlace};
use model::host::HostFacts;
use model::inventory::Host;

fn drops_data(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::RemoveMember(_) | HostTaskKind::RetireData(_))
}

fn starts_member(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::Start(_) | HostTaskKind::Restart(_) | HostTaskKind::Reboot(_))
}

fn require_saved(host: &Host, found: &OwnWrites) -> Result<(), Halt> {
    let OwnWrites::Found(Sides { backup: Some(Err(why)), .. }) = found else { return Ok(()) };
    Err(refused(RestoreObstacle::OwnWritesNotSaved { host: host.name.clone(), why: why.to_string() }))
}

/// Refuses requests that would take one side for the cluster while only the user can choose. A repair lists the choices, and a
/// restore is one of them.
pub(crate) fn require_one_cluster(intent: &Intent, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let needs_side = matches!(
        intent,
        Intent::Deploy { .. } | Intent::Remove { .. } | Intent::Replace { .. } | Intent::Maintain | Intent::PutBack(_)
    );
    // An unfinished restore explains a second cluster, and has its own refusal.
    if !needs_side || cluster.unfinished_restore().is_some() {
        return Ok(());
    }
    match Split::of(cluster) {
        Some(split) => Err(diagnosis::split::refusal(split).into()),
        None => Ok(()),
    }
}

/// Refuses passes that could drop a member's own writes: those that the other members lack. If the user has given those writes
/// up, this only requires that they were saved, and warns.
pub(crate) fn protect_own_writes(
    request: &Request,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    passes: &[Pass],
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    // These intents have checks of their own.
    if matches!(request.intent, Intent::Repair | Intent::Restore { .. } | Intent::Destroy { .. }) {
        return Ok(());
    }
    let mut hosts_at_risk = Vec::new();
    for pass in passes {
        hosts_at_risk.extend(find_hosts_with_data_at_risk(cluster, evidence, pass)?);
    }
    for host in &hosts_at_risk {
        // Both calls read the same comparison of the host's data: `dispute` words it for the user, and `own_writes` returns it
        // raw.
        let Some(own_writes_finding) = dispute(cluster, evidence, host)? else { continue };
        let comparison = own_writes(cluster, evidence, host)?;
        // With a restore, the user has decided against the data of the hosts that it left out.
        let given_up_by_restore = is_left_out(cluster, host) && matches!(comparison, OwnWrites::Found(_));
        if !request.discards_writes && !given_up_by_restore {
            return Err(refuse_to_drop_own_writes(request, host, own_writes_finding));
        }
        require_saved(host, &comparison)?;
        warn_with_figures(own_writes_finding.headline(), &own_writes_finding.evidence, remarks);
    }
    Ok(())
}

/// Adds a warning, and lines of figures as a separate note. The figures change while clients write, and a changed warning would
/// make the run ask the user again.
pub(crate) fn warn_with_figures(warning: String, figures: &[String], remarks: &mut Vec<Remark>) {
    remarks.push(Remark::Warning(warning));
    remarks.push(Remark::Note(figures.join("\n") + "\n"));
}

/// Returns the hosts whose data the pass may drop: by removing their member, or by starting it under a leader with another history,
/// which would overwrite the data.
fn find_hosts_with_data_at_risk(cluster: &Cluster<'_>, evidence: &Evidence, pass: &Pass) -> Result<Vec<Host>, Halt> {
    let pass_drops_data = pass.playbook.has_task(drops_data);
    let pass_starts_members = pass.playbook.has_task(starts_member);
    let mut hosts_at_risk = Vec::new();
    for entry in pass.hosts_within_limit() {
        let Some(host) = cluster.inventory.host(&entry.name) else {
            // A leaving host outside of the inventory was not observed, so it may have data.
            if pass_drops_data && matches!(pass.step, Step::Leave(_)) {
                hosts_at_risk.push(entry.clone());
            }
            continue;
        };
        if !cluster.node(host).facts().is_known_and(HostFacts::may_have_database) {
            continue;
        }
        if pass_drops_data {
            // Only hashes show whether the member's data differs from that of the others.
            evidence.require_hashes()?;
            hosts_at_risk.push(host.clone());
        } else if pass_starts_members && suspicion(cluster, host) == Some(Suspicion::MayBeOutvoted) {
            // The others may have restarted without their data, and elected a leader that lacks this member's writes.
            hosts_at_risk.push(host.clone());
        }
    }
    Ok(hosts_at_risk)
}

/// Builds the refusal to drop writes that only `host` has. It shows the finding's evidence, how to give the writes up if the
/// intent has a way to, and that `repair` lists all choices.
fn refuse_to_drop_own_writes(request: &Request, host: &Host, finding: Finding) -> Halt {
    let name = &host.name;
    let mut refusal = Refusal::of(finding.cause).text(Joint::Line, finding.evidence.join("\n"));
    refusal.subject = Some(name.clone());
    refusal.file = Some(request.inventory.shell_path());
    match request.intent {
        Intent::Remove { .. } | Intent::Replace { .. } => {
            refusal = refusal.text(Joint::Line, "to give those writes up, add `--discard-writes`");
        }
        Intent::Deploy { prune: true, .. } => {
            let removal = Command::RemoveDiscarding(format!("{name}={}", host.address));
            refusal = refusal.run(Joint::Line, "to give those writes up, run ", removal, "");
        }
        _ => {}
    }
    let condition = format!("with `{name}` in the inventory, ");
    refusal.run(Joint::Line, &condition, Command::Repair, " lists all choices").into()
}

/// Before a restore or a destroy takes the data of all members, warns of writes that only one member has. The snapshot that those
/// commands take first has only the majority's data. A destroy is refused unless the run could save such writes. Does nothing if
/// the user wants no snapshot.
pub(crate) fn report_own_writes_before_data_loss(
    intent: &Intent,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    let user_wants_no_snapshot = *cluster.local.snapshots == SnapshotPlace::Unwanted;
    // An unfinished restore has done this already, and the engine refuses every other command until it ends.
    if user_wants_no_snapshot || cluster.unfinished_restore().is_some() {
        return Ok(());
    }
    match intent {
        Intent::Restore { data: Data::Survivor { from }, .. } => {
            warn_of_own_writes_before_restore(cluster, evidence, from.as_deref(), remarks)
        }
        Intent::Restore { data: Data::Backup { .. } | Data::Before { .. }, .. } => {
            warn_of_own_writes_before_restore(cluster, evidence, None, remarks)
        }
        Intent::Destroy { data: true } => require_own_writes_saved_before_destroy(cluster, evidence, remarks),
        _ => Ok(()),
    }
}

/// Warns of each member that may have writes that the others lack, except for `source_host`, whose data the restore uses.
/// A warning is enough, since a restore keeps the old data on the hosts.
fn warn_of_own_writes_before_restore(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    source_host: Option<&str>,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    // If a host has not sent its raft log, no comparison is possible. That must not block the restore.
    if let Some(error) = evidence.withheld_log.as_deref() {
        remarks.push(Remark::Warning(format!("the members' data was not compared: {}", line(error))));
        return Ok(());
    }
    for host in &cluster.inventory.hosts {
        if source_host == Some(host.name.as_str()) {
            continue;
        }
        if let Some(own_writes_finding) = dispute(cluster, evidence, host)? {
            warn_with_figures(own_writes_finding.headline(), &own_writes_finding.evidence, remarks);
        }
    }
    Ok(())
}

/// Warns of each member that may have writes that the others lack. A destroy deletes the data for good, so this refuses if such
/// a member's data could not be compared or saved.
fn require_own_writes_saved_before_destroy(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    evidence.require_hashes()?;
    for host in &cluster.inventory.hosts {
        let Some(own_writes_finding) = dispute(cluster, evidence, host)? else { continue };
        let headline = own_writes_finding.headline();
        // The raw comparison behind the finding. The run has tried to save the member's data when it made that comparison.
        let comparison = own_writes(cluster, evidence, host)?;
        if let OwnWrites::Unknown(why) = &comparison {
            return Err(refused(RestoreObstacle::OwnWritesUnknown { dispute: headline, why: why.to_string() }));
        }
        require_saved(host, &comparison)?;
        warn_with_figures(headline, &own_writes_finding.evidence, remarks);
    }
    Ok(())
}
