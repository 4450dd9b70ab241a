//! The last pass of a deploy: etcd's users, their rights, and authentication.

use super::absent_hosts::plan_report_of_prevented_work;
use super::certificates::recorded_clients::list_clients_missing_in_folder;
use super::evidence::{Evidence, Halt, Need, or_ask, refused};
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::{Closing, Playbook};
use crate::request::{Intent, Request};
use crate::tasks::{ApplyUsers, ControllerTaskKind, require_rights_to_hold};
use diagnosis::refusal::ConnectionObstacle;
use etcd::users::{AuthRequest, PasswordCheck, UserTable};
use hosts::fleet::users::find_obstacle_to_passwords;
use model::cluster::Cluster;
use model::users::{
    ClosingPlan, PlannedVersions, UserPlan, UserSurvey, list_clients_without_user, list_undeclared_access,
    list_unfit_certificates, may_have_declared_users,
};
use std::collections::BTreeSet;

const APPLY_USERS: &str = "Apply users and rights";

/// Adds a last pass to a deploy if etcd's users differ from the inventory's or cannot be read yet, or if the connections of clients
/// have to be closed. What that pass would refuse is refused now, before the other passes change anything. A restore only gets a note.
pub(super) fn add_pass_for_users(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    note_users_of_restored_data(request, passes);
    if !is_deploy(request, passes.iter().any(Draft::applies_inventory)) {
        return Ok(());
    }
    // This also concerns an inventory that has lost all of `clients`.
    if request.inventory.users.is_declared() || may_have_declared_users(cluster) {
        let survey = or_ask(planning.evidence.cluster.users.as_ref(), || Need::Users)?;
        require_rights_to_hold(cluster, survey.as_ref().map(|survey| &survey.table))?;
    }
    let mut pass = Draft::new(Step::Users, Playbook::new(APPLY_USERS, Vec::new()), &request.inventory);
    let mut takes_access = false;
    let mut blocking_hosts = Vec::new();
    if request.inventory.users.is_declared() {
        let mut task = prepare_task(planning)?;
        blocking_hosts = skip_passes_that_unreached_hosts_block(cluster, &mut task, passes)?;
        if review_changes(planning, &mut task, passes, &mut pass)? {
            takes_access = task.closes_connections;
            pass.playbook.base = Playbook::of_task(APPLY_USERS, ControllerTaskKind::ApplyUsers(task));
        }
    }
    let mut hosts_with_open_watches = Vec::new();
    if let Some(closing) = ClosingPlan::of(cluster, takes_access, &list_leaving_members(passes)) {
        if closing.sets_marks {
            hosts_with_open_watches.clone_from(&closing.unreached_hosts);
        }
        close_connections_in_last_pass(
            passes,
            &mut pass,
            Closing { plan: closing, restart_limit: request.limit.clone() },
        );
    }
    if pass.playbook.build().plays().is_empty() {
        return Ok(());
    }
    // With `--limit`, move the deploy's final health check behind the users. A dead host outside of the limit fails that check,
    // and no right could be revoked otherwise.
    if !request.limit.is_empty()
        && let Some(deploy) = passes.last_mut()
    {
        pass.playbook.final_check = deploy.playbook.build().plays().last().filter(|play| play.checks_health()).cloned();
        deploy.playbook.defers_final_check = true;
    }
    passes.push(pass);
    if !blocking_hosts.is_empty() {
        let hosts = blocking_hosts.join(", ");
        let prevented_work = format!("{hosts} cannot be reached, so this run applies only users and rights");
        passes.push(plan_report_of_prevented_work(&request.inventory, cluster, prevented_work));
    } else if !hosts_with_open_watches.is_empty() {
        let prevented_work = format!("this run cannot close the connections on {}", hosts_with_open_watches.join(", "));
        passes.push(plan_report_of_prevented_work(&request.inventory, cluster, prevented_work));
    }
    Ok(())
}

/// A member whose connections cannot be closed must not hold up the permissions that the last pass takes away.
fn close_connections_in_last_pass(earlier_passes: &mut [Draft], last_pass: &mut Draft, closing: Closing) {
    for pass in earlier_passes {
        pass.playbook.closes_marked_connections = false;
    }
    for host in &closing.plan.unreached_hosts {
        last_pass.warnings.push(format!(
            "`{host}` does not answer, or is not in the inventory; if its member runs, open watches there keep their old rights until a deploy reaches it"
        ));
    }
    last_pass.playbook.closing = Some(closing);
}

fn list_leaving_members(passes: &[Draft]) -> Vec<&str> {
    let mut members = Vec::new();
    for pass in passes {
        if let Step::Leave(member) = &pass.step {
            members.push(member.as_str());
        }
    }
    members
}

/// Whether the request applies the inventory. The user's own copy of the playbook `deploy` does that, too.
pub(super) fn is_deploy(request: &Request, do_passes_apply_inventory: bool) -> bool {
    match request.intent {
        Intent::Deploy { .. } => true,
        Intent::Playbook(_) => do_passes_apply_inventory,
        _ => false,
    }
}

/// A deploy fails at a host that it cannot reach, but a right must not wait for that host. So if enforced rights have to change, this
/// drops all other passes, and returns the hosts that would fail them.
fn skip_passes_that_unreached_hosts_block(
    cluster: &Cluster<'_>,
    task: &mut ApplyUsers,
    passes: &mut Vec<Draft>,
) -> Result<Vec<String>, Halt> {
    let Some(survey) = &task.survey else { return Ok(Vec::new()) };
    let unreached_hosts = passes.iter().flat_map(|pass| &pass.unreached_hosts);
    let host_names: BTreeSet<String> = unreached_hosts.map(|host| host.name.clone()).collect();
    if host_names.is_empty() {
        return Ok(Vec::new());
    }
    // No host gets its backup job in such a run. A limit to the unreached hosts leaves the users of all jobs alone.
    let task_without_jobs = ApplyUsers { limit: Vec::from_iter(host_names), ..task.clone() };
    let plan = task_without_jobs.plan(cluster, survey)?;
    if plan.actions.is_empty() || !plan.table.is_auth_enabled {
        return Ok(Vec::new());
    }
    passes.clear();
    *task = task_without_jobs;
    Ok(task.limit.clone())
}

/// Checks what the task would change after the `earlier_passes`, and tells the user about it. Returns whether the task has to run.
fn review_changes(
    planning: &mut Planning<'_>,
    task: &mut ApplyUsers,
    earlier_passes: &mut [Draft],
    own_pass: &mut Draft,
) -> Result<bool, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let Some(survey) = &task.survey else {
        // The users cannot be read yet, so the task may take a right away.
        task.closes_connections = true;
        return Ok(true);
    };
    let plan = task.plan(cluster, survey)?;
    warn_of_what_stays(request, &plan.table, planning.remarks);
    if plan.actions.is_empty() {
        return Ok(false);
    }
    if plan.sets_passwords()
        && let Some(refusal) = find_obstacle_to_passwords(cluster, &collect_planned_versions(earlier_passes))
    {
        return Err(refusal.into());
    }
    if !is_new_cluster(cluster) {
        protect_clients(planning, survey, &plan)?;
        announce_new_passwords(request, &plan, own_pass, planning.remarks);
        if is_deploy_of_its_own(cluster, planning.evidence, survey)? {
            record_deploy_on_hosts(earlier_passes);
        }
    }
    task.closes_connections = plan.needs_connections_closed();
    Ok(true)
}

/// Says which passwords the plan replaces. The user has to know before the question, and the end of a long run must not hide it.
fn announce_new_passwords(request: &Request, plan: &UserPlan, pass: &mut Draft, remarks: &mut Vec<Remark>) {
    let users: Vec<String> = plan.list_users_with_new_password().into_iter().map(common::words::quoted).collect();
    if users.is_empty() {
        return;
    }
    let effect = format!("this deploy sets the password of {}; no other password works afterwards", users.join(", "));
    remarks.push(Remark::Warning(effect.clone()));
    if !request.dry_run {
        pass.closing_notes.push(effect);
    }
}

/// Returns the task that applies the users, with what is known of them now, and with what the user's flags allow.
fn prepare_task(planning: &Planning<'_>) -> Result<ApplyUsers, Halt> {
    let request = planning.request;
    let mut survey = or_ask(planning.evidence.cluster.users.clone(), || Need::Users)?;
    if survey.is_none() && is_new_cluster(planning.cluster) {
        survey = Some(UserSurvey::default());
    }
    // Turning authentication on needs either a check for clients that it would cut off, or `--cut-off-clients`. The caller
    // makes that check whenever it can see that authentication is off now.
    let planner_checks_clients = survey.as_ref().is_some_and(|survey| !survey.table.is_auth_enabled);
    Ok(ApplyUsers {
        survey,
        limit: request.limit.clone(),
        may_enable_auth: planner_checks_clients || request.cuts_off_clients,
        may_disable_auth: request.may_disable_auth,
        closes_connections: false,
    })
}

/// Returns the versions that the passes give to members, and the members that they remove.
fn collect_planned_versions(passes: &[Draft]) -> PlannedVersions<'_> {
    let mut planned = PlannedVersions { leaving: list_leaving_members(passes), ..PlannedVersions::default() };
    for pass in passes {
        if let Some(version) = pass.version() {
            planned.by_host.extend(pass.hosts_within_limit().map(|host| (host, version)));
        }
    }
    planned
}

/// Whether all hosts were observed, and none has data.
fn is_new_cluster(cluster: &Cluster<'_>) -> bool {
    let empty_hosts = cluster.observed().filter(|(_, facts)| !facts.has_wal());
    empty_hosts.count() == cluster.inventory.hosts.len()
}

/// Warns of the differences between the inventory and etcd's users as they will be after the run.
fn warn_of_what_stays(request: &Request, table_after: &UserTable, remarks: &mut Vec<Remark>) {
    let mut warnings = list_undeclared_access(&request.inventory, table_after);
    if request.inventory.users.auth_enabled == Some(true) && !table_after.is_auth_enabled {
        warnings.push("authentication stays off until a deploy without `--limit`".to_owned());
    }
    remarks.extend(warnings.into_iter().map(Remark::Warning));
}

/// Returns a line for each sign that authentication may cut a client off: open connections, and known clients without a user.
fn list_signs_of_use(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    survey: &UserSurvey,
    table_after: &UserTable,
) -> Result<Vec<String>, Halt> {
    let mut signs = describe_connections(cluster, evidence)?;
    let known_clients = list_known_clients(cluster, evidence, survey)?;
    let without_user = list_clients_without_user(cluster.inventory, survey, table_after, &known_clients);
    if !without_user.is_empty() {
        signs.push(format!("recorded clients without a user that fits their certificate: {}", without_user.join(", ")));
    }
    Ok(signs)
}

/// Returns a line for each member that has clients, with their addresses, and for each member whose clients are unknown.
fn describe_connections(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<String>, Halt> {
    let connections_by_host = evidence.ask_for_client_connections(&[])?;
    let mut lines = Vec::new();
    for (host, _) in cluster.observed().filter(|(_, facts)| facts.has_wal()) {
        let Some(connections) = connections_by_host.get(&host.name) else {
            lines.push(format!("connected to {}: unknown, since the host has not listed its connections", host.name));
            continue;
        };
        // Metrics need no user.
        let metrics_port = host.metrics.map(|metrics| metrics.port);
        let to_client_port = connections.iter().filter(|connection| Some(connection.socket.port()) != metrics_port);
        let addresses: BTreeSet<String> = to_client_port.map(|connection| connection.client.to_string()).collect();
        if !addresses.is_empty() {
            lines.push(format!("connected to {}: {}", host.name, Vec::from_iter(addresses).join(", ")));
        }
    }
    Ok(lines)
}

/// Returns the applications that got a certificate or endpoints from any controller, except for Prometheus, which needs no user.
fn list_known_clients(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    survey: &UserSurvey,
) -> Result<BTreeSet<String>, Halt> {
    let mut names: BTreeSet<String> = survey.common_names.keys().cloned().collect();
    names.extend(list_clients_missing_in_folder(cluster));
    names.remove("admin");
    let recorded_clients = evidence.ask_for_recorded_clients()?;
    for scraper in recorded_clients.iter().filter(|client| client.kind == "prometheus") {
        names.remove(&scraper.name.to_string());
    }
    for client in recorded_clients.iter().filter(|client| client.kind != "prometheus") {
        names.insert(client.name.to_string());
    }
    Ok(names)
}

/// Refuses a plan that turns authentication on in a cluster that is in use. With `--cut-off-clients`, the signs of use are only a
/// warning. Also warns of declared clients whose certificates name another user.
fn protect_clients(planning: &mut Planning<'_>, survey: &UserSurvey, plan: &UserPlan) -> Result<(), Halt> {
    let request = planning.request;
    planning.remarks.extend(list_unfit_certificates(&request.inventory, survey).into_iter().map(Remark::Warning));
    if !plan.has_request(AuthRequest::EnableAuth) {
        return Ok(());
    }
    let signs_of_use = list_signs_of_use(planning.cluster, planning.evidence, survey, &plan.table)?;
    if signs_of_use.is_empty() {
        return Ok(());
    }
    let obstacle = ConnectionObstacle::AuthCutsOffClients { lines: format!("\n    {}", signs_of_use.join("\n    ")) };
    if request.cuts_off_clients {
        planning.remarks.push(Remark::Warning(obstacle.to_string()));
        return Ok(());
    }
    // A refused run prints no plan.
    let pending = report::visible(&plan.lines.join("\n  "));
    planning.remarks.push(Remark::Note(format!("pending for etcd's users:\n  {pending}\n")));
    Err(refused(obstacle))
}

/// Whether the pending changes of users are a new deploy for `rollback`, and not the rest of an interrupted one.
fn is_deploy_of_its_own(cluster: &Cluster<'_>, evidence: &Evidence, survey: &UserSurvey) -> Result<bool, Halt> {
    let sets_password = survey.password_checks.values().any(|check| *check == PasswordCheck::Wrong);
    Ok(sets_password || !cluster.was_last_deploy_interrupted(evidence.ask_for_failed_deploys()?))
}

/// Has the hosts record this deploy even if no key of the inventory has changed, as with a new password in the same file.
/// A rollback would otherwise undo the deploy before this one.
fn record_deploy_on_hosts(passes: &mut [Draft]) {
    for pass in passes {
        pass.playbook.settings.always_records_deploy = true;
    }
}

/// Tells the user after a restore that users and rights are part of the data.
fn note_users_of_restored_data(request: &Request, passes: &mut [Draft]) {
    if !request.inventory.users.is_declared() {
        return;
    }
    let file = request.inventory.shell_path();
    for pass in passes.iter_mut().filter(|pass| matches!(pass.step, Step::Restore { .. })) {
        pass.closing_notes.push(format!(
            "users and rights that are newer than the data are missing; `etcd-ha plan -i {file}` shows them"
        ));
    }
}

/// Tells how to change etcd-ha's own password if etcd refuses that of a deploy, but accepts the admin certificate. A deploy sets the
/// passwords of clients, so its user may expect that here, too. But an old file must not lock the other controllers out.
pub(super) fn explain_change_of_own_password(planning: &mut Planning<'_>) {
    let request = planning.request;
    let Some((user, _password)) = &request.inventory.auth else { return };
    let Some(health) = &planning.cluster.members else { return };
    let applies_users = matches!(request.intent, Intent::Deploy { .. }) && request.inventory.users.is_declared();
    if applies_users && health.refuses_password() && health.denial().is_none() {
        let command =
            format!("etcd-ha etcdctl -i {} user passwd {}", request.inventory.shell_path(), common::shell::quote(user));
        planning.remarks.push(Remark::Warning(format!(
            "a deploy does not change etcd-ha's own password; to set a new one, take the login out of `auth`, run `{command}`, and put the login back"
        )));
    }
}
