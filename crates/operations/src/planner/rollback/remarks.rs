//! What a rollback tells the user about the deploy that it undoes, and about what stays.

use super::Member;
use crate::planner::next_pass::Remark;
use crate::request::Request;
use diagnosis::command::Command;
use model::cluster::Cluster;
use model::host::{Deploy, HostFacts, Undo};
use model::inventory::{Host, Inventory, KeyChange};
use report::visible;
use time::OffsetDateTime;

/// `the deploy of 2026-11-22 10:14 UTC`
fn name_deploy(deploy: &Deploy) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp(deploy.time).ok()?;
    Some(format!("the deploy of {}", pki::format_time(time)))
}

/// The hosts of members that could not be observed.
pub(super) fn find_silent_hosts<'a>(cluster: &Cluster<'a>) -> Vec<&'a Host> {
    let hosts = cluster.inventory.hosts.iter();
    hosts.filter(|host| !cluster.node(host).is_observed() && !cluster.is_pending(host)).collect()
}

pub(super) fn warn_of_silent_host(host: &Host) -> Remark {
    Remark::Warning(format!("`{}` cannot be observed, and may have a later deploy than the other hosts", host.name))
}

pub(super) fn announce_clean_up() -> Remark {
    Remark::Note(
        "The last deploy has failed without a lasting change of a member. This only cleans up after it.\n".to_owned(),
    )
}

/// The command that goes further back than a clean-up.
pub(super) fn offer_last_applied(request: &Request, applied_deploy: Option<&Deploy>) -> String {
    let mut command = Command::RollbackLastApplied.line(&request.inventory.shell_path());
    if !request.limit.is_empty() {
        command += &format!(" --limit {}", request.limit.join(","));
    }
    let change = applied_deploy.and_then(name_deploy).unwrap_or_else(|| "the change before".to_owned());
    format!("{change} stays; to undo it, too: `{command}`")
}

/// Says which deploy is undone. A dry run shows the inventory's changed keys in its plan, so only a real run lists them here.
pub(super) fn announce_undo(
    deploy: Option<&Deploy>,
    members: &[Member<'_>],
    key_changes: &[(String, KeyChange)],
    dry_run: bool,
) -> Vec<Remark> {
    let undoes_recorded_deploy = members.iter().any(Member::returns_to_recorded_spec);
    if !undoes_recorded_deploy && key_changes.is_empty() {
        return Vec::new();
    }
    let mut text = match deploy.and_then(name_deploy) {
        Some(name) if undoes_recorded_deploy => format!("This undoes {name}.\n"),
        _ => "This undoes the last change of each member's files.\n".to_owned(),
    };
    if !dry_run {
        for (host, change) in key_changes {
            text += &format!("  {host}  {}\n", visible(&change.to_string()));
        }
    }
    let mut remarks = vec![Remark::Note(text)];
    let activates_other_files = members.iter().any(|member| member.with_kept_files().is_some());
    if key_changes.is_empty() && !activates_other_files {
        remarks.push(explain_empty_rollback(members));
    }
    remarks
}

/// Returns the lines that say that a rollback leaves etcd's users alone, and which of their keys the undone deploy has changed.
/// `key_changes` lead from the present values to the earlier ones, once for each host.
pub(super) fn describe_kept_users(inventory: &Inventory, key_changes: &[(String, KeyChange)]) -> Vec<String> {
    let mut differences = std::collections::BTreeSet::new();
    for (_host, change) in key_changes.iter().filter(|(_, change)| change.is_about_users()) {
        let present = change.old.as_deref().unwrap_or("none");
        let earlier = change.new.as_deref().unwrap_or("none");
        differences.insert(format!("not undone: {}: {earlier} → {present}", change.key));
    }
    if differences.is_empty() && !inventory.users.is_declared() {
        return Vec::new();
    }
    let deploy = Command::Deploy(Vec::new()).line(&inventory.shell_path());
    let mut lines = Vec::from_iter(differences);
    lines.push(format!(
        "a rollback changes no user, no right and not `auth.enabled`; edit the inventory, and run `{deploy}`"
    ));
    lines
}

/// Says why the rollback of a deploy changes neither a key nor a file.
fn explain_empty_rollback(members: &[Member<'_>]) -> Remark {
    let warning = if members.iter().any(|member| last_deploy_replaced_backup_job(member.facts)) {
        "that deploy has changed only the backup job's credentials, whose earlier values are not recorded: change them back in the inventory, and deploy"
    } else {
        "the members have the same settings as before that deploy; to undo an earlier one, edit the inventory, and deploy"
    };
    Remark::Warning(warning.to_owned())
}

fn last_deploy_replaced_backup_job(facts: &HostFacts) -> bool {
    let Some(timer) = &facts.backups.timer else { return false };
    let Some(state) = facts.spec_state() else { return false };
    matches!(&state.undo, Undo::To { job: Some(earlier_digest), .. } if *earlier_digest != timer.digest)
}

/// Warns if a member has joined with values that the rollback takes from the others. It has no earlier spec to return to.
pub(super) fn warn_of_kept_edit(member: &Member<'_>, members: &[Member<'_>]) -> Option<Remark> {
    let state = member.facts.spec_state()?;
    if state.undo != Undo::Nothing {
        return None;
    }
    let returning = members.iter().find(|other| other.target.is_some())?;
    let earlier_spec = &returning.target?.spec;
    let mut kept_edits = earlier_spec.changes_to(&returning.facts.spec_state()?.deployed.spec);
    let own_differences = earlier_spec.changes_to(&state.deployed.spec);
    kept_edits.retain(|edit| own_differences.contains(edit) && !edit.is_about_users());
    if kept_edits.is_empty() {
        return None;
    }
    let keys: Vec<&str> = kept_edits.iter().map(KeyChange::name).collect();
    Some(Remark::Warning(format!(
        "`{}` has joined with the new `{}`, and keeps that: revert the edit in the inventory, and deploy",
        member.host.name,
        keys.join("`, `")
    )))
}
