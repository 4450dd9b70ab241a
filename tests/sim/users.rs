//! etcd's users, as far as a deploy has changed them.

use crate::controller::Sim;
use crate::site::Site;
use etcd::users::{AuthRequest, ROOT};
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::users::{UserAction, UserSurvey, name_job_user};
use operations::engine::World as _;
use operations::tasks::ApplyUsers;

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
    sim.site.borrow_mut().users.apply(request);
    Ok(())
}

fn store_job_user(site: &mut Site, place: usize, user: String) {
    site.machines[place].disk.extras.job_user = Some(user);
    site.machines[place].facts = None;
}
