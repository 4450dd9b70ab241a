//! Carries out a plan for etcd's users.

use super::{Passwords, find_serving_host, require_passwords_to_reach_all};
use crate::fleet::scripts::StoreJobLoginScript;
use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use bytes::Bytes;
use etcd::users::{AuthRequest, ROOT};
use model::host::HostLayout;
use model::inventory::Host;
use model::users::{UserAction, UserPlan, name_job_user};
use rand::distr::{Alphanumeric, SampleString as _};
use zeroize::Zeroizing;

const PASSWORD_LENGTH: usize = 32;

#[must_use]
pub fn generate_password() -> Zeroizing<String> {
    Alphanumeric.sample_string(&mut rand::rng(), PASSWORD_LENGTH).into()
}

/// Takes the plan's actions in their order. A user who is not in `passwords` gets a random one.
///
/// # Errors
/// A password would not reach all members, the run has lost its lock, or an action has failed. The actions before it stay in effect.
pub async fn apply_user_plan_with(fleet: &Fleet, plan: &UserPlan, passwords: &Passwords) -> Result<(), TaskError> {
    let serving_host = find_serving_host(fleet).await?;
    if plan.sets_passwords() {
        require_passwords_to_reach_all(fleet).await?;
    }
    for action in &plan.actions {
        match action {
            UserAction::Send(request) => {
                send(fleet, serving_host, request, &choose_password(request, passwords)).await?
            }
            UserAction::CreateJobUser { host } => {
                if let Some(job_host) = fleet.inventory.host(host) {
                    create_job_user(fleet, serving_host, job_host).await?;
                }
            }
        }
    }
    // The open connections have no login yet, or a token that the changes have outdated.
    fleet.forget_answers().await;
    Ok(())
}

/// Takes the plan's actions, and records the users that it removes. `passwords` has those of the clients; etcd-ha's own comes from the inventory.
///
/// # Errors
/// That password cannot be read, or [`apply_user_plan_with`] fails.
pub async fn apply_user_plan(fleet: &Fleet, plan: &UserPlan, mut passwords: Passwords) -> Result<(), TaskError> {
    if let Some(own_login) = fleet.controller.login().await? {
        passwords.insert(own_login.user.clone(), own_login.password.clone());
    }
    // The record comes first, so that a killed run cannot leave a deletion without one.
    fleet.recorder.record_removal_of_users(plan.list_removed_users()).await;
    apply_user_plan_with(fleet, plan, &passwords).await
}

/// Returns the password that goes with a request. A user without a declared password gets a random one that is stored nowhere, so
/// no client can log in with it. With etcd's `--no-password` instead, that user could never get a password later.
fn choose_password(request: &AuthRequest, passwords: &Passwords) -> Zeroizing<String> {
    match request {
        AuthRequest::AddUser(user) | AuthRequest::SetPassword(user) => {
            passwords.get(user).cloned().unwrap_or_else(generate_password)
        }
        _ => Zeroizing::default(),
    }
}

/// Sends a request to the member on `host`, if the run still has its lock there.
async fn send(fleet: &Fleet, host: &Host, request: &AuthRequest, password: &str) -> Result<(), TaskError> {
    fleet.change_member(host, async |member| member.send_auth_request(request, password).await).await
}

/// Creates a user with the role `root` through the member on `serving_host`, and stores its login for the backup job on `job_host`.
///
/// # Errors
/// A request or the script has failed.
pub async fn create_job_user(fleet: &Fleet, serving_host: &Host, job_host: &Host) -> Result<(), TaskError> {
    let user = name_job_user(&job_host.name, rand::random());
    let password = generate_password();
    // etcd refuses to add a user that exists, so the role can only go to the new one.
    for request in [AuthRequest::AddUser(user.clone()), AuthRequest::grant_role(&user, ROOT)] {
        send(fleet, serving_host, &request, &password).await?;
    }
    let login = Zeroizing::new(format!("{user}:{}\n", *password).into_bytes());
    let text = StoreJobLoginScript { job: &HostLayout::of(job_host).backup_folder() }.text();
    let script = Script::new("give the backup job its login", &text).with_bytes(Bytes::from_owner(login));
    fleet.connection(job_host).await?.run(script).await?;
    fleet.observe_again(job_host).await;
    Ok(())
}
