//! etcd's users, as far as a deploy has changed them, and the watches that began with their earlier rights.

use crate::act::Step;
use crate::controller::Sim;
use crate::machine::Machine;
use crate::site::Site;
use etcd::users::{AuthRequest, ROOT, UserTable};
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::host::{ClosingStep, HostFacts, identify_process};
use model::users::{UserAction, UserSurvey, name_job_user};
use operations::engine::World as _;
use operations::tasks::ApplyUsers;
use std::collections::BTreeSet;

pub fn survey_users(site: &Site) -> UserSurvey {
    let mut table = site.users.clone();
    if site.has_users {
        table.apply(&AuthRequest::grant_role(ROOT, ROOT));
        table.apply(&AuthRequest::EnableAuth);
    }
    UserSurvey { table, ..UserSurvey::default() }
}

/// Takes the task's actions. The controller may be killed before each request.
pub async fn apply_users(sim: &Sim<'_>, task: &ApplyUsers, cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let survey = task.survey.as_ref().expect("the task is informed");
    for action in task.plan(cluster, survey)?.actions {
        match action {
            UserAction::Send(request) => send(sim, &request).await?,
            UserAction::CreateJobUser { host } => {
                let user = name_job_user(&host, sim.site.borrow_mut().random.next());
                send(sim, &AuthRequest::AddUser(user.clone())).await?;
                send(sim, &AuthRequest::grant_role(&user, ROOT)).await?;
                let host = cluster.inventory.host(&host).expect("the plan has hosts of the inventory");
                sim.call(1).await;
                store_job_user(&mut sim.site.borrow_mut(), sim.place(&host.address), user);
                sim.forget(host, false).await;
            }
        }
    }
    Ok(())
}

async fn send(sim: &Sim<'_>, request: &AuthRequest) -> Result<(), TaskError> {
    sim.commit_entry(&format!("{request:?}")).await?;
    let mut site = sim.site.borrow_mut();
    let readers_before = list_readers(&survey_users(&site).table);
    site.users.apply(request);
    if !readers_before.is_subset(&list_readers(&survey_users(&site).table)) {
        for process in site.machines.iter_mut().filter_map(|machine| machine.process.as_mut()) {
            process.has_outdated_watch = true;
        }
    }
    Ok(())
}

/// Who may read which of the keys in the table of edits. Without authentication, that includes a client who has no user.
fn list_readers(table: &UserTable) -> BTreeSet<(&'static str, &'static str)> {
    let mut readers = BTreeSet::new();
    for user in ["shop", "old", "web", "pg-main", "apiserver-etcd-client", "stranger"] {
        let roles = table.users.get(user).into_iter().flatten();
        let permissions: Vec<_> = roles.filter_map(|role| table.roles.get(role)).flatten().collect();
        for key in ["/shop/x", "/shared/x", "/web/x", "/service/main/x", "/other"] {
            let has_permission = permissions.iter().any(|permission| key.as_bytes().starts_with(&permission.key));
            if has_permission || !table.is_auth_enabled || table.has_role(user, ROOT) {
                readers.insert((user, key));
            }
        }
    }
    readers
}

/// A step of the scripts that mark and close the connections of clients.
#[derive(Debug, Clone)]
pub enum ConnectionStep {
    NoteUnmarkedHost,
    Mark,
    /// Closes the connections and removes the mark, or else writes this text into the mark.
    Close(String),
    ForgetUnmarkedHost,
    Unmark,
}

pub fn list_marking_steps(has_unmarked_host: bool) -> Vec<Step> {
    let note = has_unmarked_host.then_some(ConnectionStep::NoteUnmarkedHost);
    note.into_iter().chain([ConnectionStep::Mark]).map(Step::Connections).collect()
}

pub fn list_closing_steps(facts: &HostFacts, are_all_hosts_marked: bool) -> Vec<Step> {
    let mut steps = Vec::from_iter(are_all_hosts_marked.then_some(ConnectionStep::ForgetUnmarkedHost));
    if ClosingStep::of(facts) == Some(ClosingStep::RemoveMark) {
        steps.push(ConnectionStep::Unmark);
    } else {
        steps.push(ConnectionStep::Close(identify_process(facts)));
    }
    steps.into_iter().map(Step::Connections).collect()
}

pub fn run_connection_step(machine: &mut Machine, step: &ConnectionStep) {
    let marks = &mut machine.disk.connection_marks;
    match (step, &mut machine.process) {
        (ConnectionStep::NoteUnmarkedHost, _) => marks.has_unmarked_host = true,
        (ConnectionStep::ForgetUnmarkedHost, _) => marks.has_unmarked_host = false,
        (ConnectionStep::Mark, _) => marks.own = Some(String::new()),
        (ConnectionStep::Close(text), Some(_)) if machine.cannot_close_connections => marks.own = Some(text.clone()),
        (ConnectionStep::Close(_), Some(process)) => {
            process.has_outdated_watch = false;
            marks.own = None;
        }
        (ConnectionStep::Close(_) | ConnectionStep::Unmark, _) => marks.own = None,
    }
}

/// Whether a client still watches with a right that was taken away.
pub fn has_outdated_watch(site: &Site) -> bool {
    site.machines.iter().filter_map(|machine| machine.process.as_ref()).any(|process| process.has_outdated_watch)
}

fn store_job_user(site: &mut Site, place: usize, user: String) {
    site.machines[place].disk.extras.job_user = Some(user);
    site.machines[place].facts = None;
}
